//! The names in a dump of Istio's proxy.

use super::question::Question;
use super::scope::{Scope, check_reached, guarded_routes, of_control_plane};
use crate::input::InputError;
use crate::node::Node;
use crate::read::{Gateway, Manager};
use crate::write::platform::{Platform, Target};
use crate::write::site::Site;

/// Istio gives this label to the pods that it makes for a Gateway of the Gateway API.
const GATEWAY_NAME: &str = "gateway.networking.k8s.io/gateway-name";

pub(super) fn read<'a>(
    question: &Question<'_>,
    gateway: &'a Gateway<'a>,
) -> Result<(Scope<'a>, Site), InputError> {
    let is_sidecar = question.platform == Platform::IstioSidecar;
    let port_of = |manager: &Manager<'_>| {
        let port = if is_sidecar {
            manager.chain.number("filter_chain_match.destination_port")
        } else {
            manager.listener.number("address.socket_address.port_value")
        };
        port.map(|it| it.to_string()).unwrap_or_default()
    };
    let mut managers = if is_sidecar { inbound(gateway) } else { of_control_plane(gateway) };
    let is_reached = |it: &&&Manager<'a>| !guarded_routes(gateway, it, question.config).is_empty();
    let mut ports: Vec<String> = managers.iter().filter(is_reached).map(|it| port_of(it)).collect();
    if is_sidecar {
        ports = vec![only_port(question, ports)?];
    }
    managers.retain(|it| ports.contains(&port_of(it)));
    let scope = Scope { gateway, managers, enabled: None };
    check_reached(question, &scope)?;
    let (platform, target) = target(question, gateway)?;
    let listeners = scope.listeners(port_of);
    Ok((scope, Site { is_read: true, listeners, ..Site::assumed(platform, target, &[]) }))
}

/// A sidecar has one listener for all ports of its pod.
fn inbound<'a>(gateway: &'a Gateway<'a>) -> Vec<&'a Manager<'a>> {
    let all = gateway.managers.iter().filter(|it| it.listener_name() == "virtualInbound");
    all.filter(|it| it.chain.at("filter_chain_match.destination_port").is_some()).collect()
}

/// Each port of a pod takes every path, so the routes cannot tell which port gets the payments.
fn only_port(question: &Question<'_>, mut ports: Vec<String>) -> Result<String, InputError> {
    ports.sort();
    ports.dedup();
    match (question.target, ports.as_slice()) {
        (Some(target), _) if ports.contains(&target.listener) => Ok(target.listener.clone()),
        (None, [port]) => Ok(port.clone()),
        (_, []) => Err(question.error(
            "this Envoy takes no HTTP requests for a pod. Pass the dump of your service's sidecar, \
             and set `appProtocol: http` on the port of its Service",
        )),
        (_, _) => Err(question.error(format!(
            "the pod takes HTTP requests on the ports {}. Choose one with --target NAMESPACE/APP/PORT",
            ports.join(", ")
        ))),
    }
}

/// The pod's namespace and label. The labels also tell who made a gateway.
fn target(
    question: &Question<'_>,
    gateway: &Gateway<'_>,
) -> Result<(Platform, Target), InputError> {
    let metadata = gateway.bootstrap.as_ref().and_then(|it| it.at("node.metadata"));
    let labels = metadata.as_ref().and_then(|it| it.get("LABELS"));
    let label = |name: &str| labels.as_ref().map(Node::value).and_then(|it| it[name].as_str());
    let (platform, label_name) = if question.platform == Platform::IstioSidecar {
        (Platform::IstioSidecar, "app")
    } else if label(GATEWAY_NAME).is_some() {
        (Platform::IstioGatewayApi, GATEWAY_NAME)
    } else {
        (Platform::IstioGateway, "istio")
    };
    let namespace = metadata.as_ref().and_then(|it| it.text("NAMESPACE"));
    let (Some(namespace), Some(workload)) = (namespace, label(label_name)) else {
        return Err(question.error(format!(
            "this is not the dump of an Istio pod with the label `{label_name}`. Check --for, or add \
             that label to the pod"
        )));
    };
    Ok((platform, question.confirm(namespace, workload)?))
}
