//! Where Envoy runs, and what Latchkey guards there.

use std::str::FromStr;

use serde::Serialize;

/// A control plane that configures Envoy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Platform {
    /// A Gateway of Envoy Gateway.
    EnvoyGateway,
    /// An ingress gateway of Istio.
    IstioGateway,
    /// A service's sidecar of Istio.
    IstioSidecar,
}

/// The text is not a platform.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("use envoy-gateway, istio-gateway or istio-sidecar")]
pub struct PlatformError;

impl FromStr for Platform {
    type Err = PlatformError;

    fn from_str(text: &str) -> Result<Self, PlatformError> {
        match text {
            "envoy-gateway" => Ok(Self::EnvoyGateway),
            "istio-gateway" => Ok(Self::IstioGateway),
            "istio-sidecar" => Ok(Self::IstioSidecar),
            _ => Err(PlatformError),
        }
    }
}

impl Platform {
    /// Its name on the command line, which is also that of its template.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::EnvoyGateway => "envoy-gateway",
            Self::IstioGateway => "istio-gateway",
            Self::IstioSidecar => "istio-sidecar",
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

/// The text is not a target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("write three names, as default/eg/http or istio-ingress/ingress/80")]
pub struct TargetError;

impl FromStr for Target {
    type Err = TargetError;

    fn from_str(text: &str) -> Result<Self, TargetError> {
        let is_name = |it: &str| {
            let known = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
            !it.is_empty() && it.bytes().all(known)
        };
        match text.split('/').collect::<Vec<_>>()[..] {
            [namespace, workload, listener]
                if [namespace, workload, listener].into_iter().all(is_name) =>
            {
                let [namespace, workload, listener] =
                    [namespace, workload, listener].map(str::to_owned);
                Ok(Self { namespace, workload, listener })
            }
            _ => Err(TargetError),
        }
    }
}
