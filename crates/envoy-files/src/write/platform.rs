//! Parses options of `envoy-config --for`: the control plane, the Gateway listener or workload port
//! that gets the filter (the `Target`), route names, and the rollout stage.

use std::str::FromStr;

use serde::Serialize;

/// A control plane that configures Envoy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Platform {
    /// A Gateway of Envoy Gateway.
    EnvoyGateway,
    /// An ingress gateway of Istio, from its Helm chart.
    IstioGateway,
    /// A gateway that Istio makes for a Gateway of the Gateway API.
    IstioGatewayApi,
    /// A service's sidecar of Istio.
    IstioSidecar,
}

impl FromStr for Platform {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "envoy-gateway" => Ok(Self::EnvoyGateway),
            "istio-gateway" => Ok(Self::IstioGateway),
            "istio-gateway-api" => Ok(Self::IstioGatewayApi),
            "istio-sidecar" => Ok(Self::IstioSidecar),
            _ => Err("use envoy-gateway, istio-gateway, istio-gateway-api or istio-sidecar"),
        }
    }
}

impl Platform {
    /// Its name on the command line.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::EnvoyGateway => "envoy-gateway",
            Self::IstioGateway => "istio-gateway",
            Self::IstioGatewayApi => "istio-gateway-api",
            Self::IstioSidecar => "istio-sidecar",
        }
    }

    pub(super) fn template(self) -> &'static str {
        match self {
            Self::EnvoyGateway => "envoy-gateway.yaml",
            Self::IstioGateway | Self::IstioGatewayApi => "istio-gateway.yaml",
            Self::IstioSidecar => "istio-sidecar.yaml",
        }
    }

    pub(super) fn is_istio(self) -> bool {
        self != Self::EnvoyGateway
    }

    /// The target in the manifests of `deploy/`.
    pub(super) fn example(self) -> Target {
        let [namespace, workload, listener] = match self {
            Self::EnvoyGateway => ["default", "eg", "http"],
            Self::IstioGateway => ["istio-ingress", "ingress", "80"],
            Self::IstioGatewayApi => ["istio-ingress", "gateway", "80"],
            Self::IstioSidecar => ["payments", "payments", "8080"],
        }
        .map(str::to_owned);
        Target { namespace, workload, listener }
    }
}

/// What Latchkey guards, as `istio-ingress/ingress/80`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Target {
    /// The Kubernetes namespace.
    pub namespace: String,
    /// The name of the Gateway, or the value of the workload's label.
    pub workload: String,
    /// The name of the Gateway's listener, or the workload's port.
    pub listener: String,
}

impl FromStr for Target {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.split('/').collect::<Vec<_>>()[..] {
            [namespace, workload, listener]
                if [namespace, workload, listener].into_iter().all(is_name) =>
            {
                let [namespace, workload, listener] =
                    [namespace, workload, listener].map(str::to_owned);
                Ok(Self { namespace, workload, listener })
            }
            _ => Err("write three names, as default/eg/http or istio-ingress/ingress/80"),
        }
    }
}

fn is_name(text: &str) -> bool {
    let known = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    !text.is_empty() && text.bytes().all(known)
}

/// A route of the Gateway API, as `default/payments`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct RouteName {
    pub(super) namespace: String,
    pub(super) kind: &'static str,
    pub(super) name: String,
}

impl RouteName {
    pub(super) fn http(namespace: &str, name: &str) -> Self {
        Self { namespace: namespace.to_owned(), kind: "HTTPRoute", name: name.to_owned() }
    }
}

impl FromStr for RouteName {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let names = text.split_once('/').filter(|(space, name)| is_name(space) && is_name(name));
        names
            .map(|(namespace, name)| Self::http(namespace, name))
            .ok_or("write the namespace and the name of an HTTPRoute, as default/payments")
    }
}

/// A part of the manifests that the user applies on its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// Stage 1, which changes no request.
    Prepare,
    /// Stage 2, which switches the filter on.
    Switch,
}

impl FromStr for Stage {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "1" => Ok(Self::Prepare),
            "2" => Ok(Self::Switch),
            _ => Err("use 1 to prepare the Envoys, and then 2 to switch the filter on"),
        }
    }
}
