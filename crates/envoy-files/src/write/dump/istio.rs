//! `envoy-config --for`: reads the workload, port and settings from the `/config_dump` of an Istio
//! gateway or sidecar.
//!
//! Users apply the manifests in two stages: stage 1 prepares Envoy, and stage 2 switches the filter
//! on.
//!
//! The filter sends a guarded request upstream itself: straight to the service's cluster
//! (*directly*), or through an *internal listener* of Envoy. For direct calls, the manifests patch
//! the cluster to remove the *mark* `x-envoy-internal`, which Envoy adds to such calls.

use latchkey_core::config::Config;

use super::MissingPart;
use super::patches::is_patched;
use super::question::Question;
use super::scope::{check_reached, guarded_routes, internal_listener, listeners};
use crate::checks::running::HIDDEN_SERVER;
use crate::input::{Document, InputError};
use crate::node::Node;
use crate::planner::{FilterRoutes, Scope};
use crate::read::{
    ControlPlane, Gateway, HTTP_2, Inner, Manager, NOT_INTERNAL, RULE, SIDECAR_LISTENER, TOKEN,
    http_options, protocol,
};
use crate::rules::calls_service;
use crate::write::platform::{Platform, Stage, Target};
use crate::write::site::{Inbound, Site};
use crate::write::surroundings::first_execute_cluster;

/// Stage 1 lists the names of the secrets' variables in `ISTIO_META_LATCHKEY`, because no dump
/// shows variables.
const VARIABLES: &str = "LATCHKEY";

/// An internal listener has this metadata if it comes from stage 1.
const STAGE: &str = "metadata.filter_metadata.latchkey.stage";

/// Istio gives this label to the pods that it makes for a Gateway of the Gateway API.
const GATEWAY_NAME: &str = "gateway.networking.k8s.io/gateway-name";

/// Finds the listeners that get the filter, and the values for the manifests' templates.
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
        port.map(|port| port.to_string()).unwrap_or_default()
    };

    let mut managers =
        if is_sidecar { inbound(gateway) } else { gateway.managers_of_control_plane() };
    let is_reached =
        |manager: &&&Manager<'a>| !guarded_routes(gateway, manager, question.config).is_empty();
    let mut ports: Vec<String> =
        managers.iter().filter(is_reached).map(|manager| port_of(manager)).collect();
    if is_sidecar {
        ports = vec![only_port(question, ports)?];
    }
    managers.retain(|manager| ports.contains(&port_of(manager)));

    let control_plane = Some(ControlPlane::Istio);
    let scope = Scope { gateway, managers, filter_routes: FilterRoutes::All, control_plane };
    check_reached(question, &scope)?;
    let (platform, target) = target(question, gateway)?;
    let listeners = listeners(&scope, port_of);
    Ok((scope, Site { is_read: true, listeners, ..Site::assumed(platform, target, &[]) }))
}

/// The connection managers for the ports of a sidecar's pod. They all share one listener.
fn inbound<'a>(gateway: &'a Gateway<'a>) -> Vec<&'a Manager<'a>> {
    let all = gateway.managers.iter().filter(|manager| manager.listener_name() == SIDECAR_LISTENER);
    all.filter(|manager| manager.chain.at("filter_chain_match.destination_port").is_some())
        .collect()
}

/// The port to guard: that of `--target`, or else the pod's only one. Each port of a pod takes
/// every path, so the routes cannot tell which port gets the payments.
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
            "the pod takes HTTP requests on the ports {}. Choose one with --target \
             NAMESPACE/APP/PORT",
            ports.join(", ")
        ))),
    }
}

/// The pod's namespace and label. The labels also tell who made a gateway.
fn target(
    question: &Question<'_>,
    gateway: &Gateway<'_>,
) -> Result<(Platform, Target), InputError> {
    let labels = gateway.node_metadata("LABELS");
    let label =
        |name: &str| labels.as_ref().map(Node::value).and_then(|labels| labels[name].as_str());

    let (platform, label_name) = if question.platform == Platform::IstioSidecar {
        (Platform::IstioSidecar, "app")
    } else if label(GATEWAY_NAME).is_some() {
        (Platform::IstioGatewayApi, GATEWAY_NAME)
    } else {
        (Platform::IstioGateway, "istio")
    };

    let namespace =
        gateway.node_metadata("NAMESPACE").and_then(|namespace| namespace.value().as_str());
    let (Some(namespace), Some(workload)) = (namespace, label(label_name)) else {
        return Err(question.error(format!(
            "this is not the dump of an Istio pod with the label `{label_name}`. Check --for, or \
             add that label to the pod"
        )));
    };
    Ok((platform, question.confirm(namespace, workload)?))
}

/// Adds what depends on the final `rules`, and returns the first part of stage 1 that has not
/// reached this Envoy.
pub(super) fn finish(
    question: &Question<'_>,
    scope: &Scope<'_>,
    rules: &Document,
    site: &mut Site,
    notes: &mut Vec<String>,
) -> Result<Option<MissingPart>, InputError> {
    let gateway = scope.gateway;
    let config = rules.config()?;

    if gateway.cluster(question.state_cluster).is_none() {
        let reason = format!(
            "this pod has no cluster for the servers, so guarded requests would get 503. To mend \
             that, {HIDDEN_SERVER}"
        );
        if question.stage != Some(Stage::Prepare) {
            return Err(question.error(reason));
        }
        notes.push(reason);
    }

    // Earlier manifests had the internal listener in stage 2. It has to stay there, because Envoy
    // rejects a listener that comes twice.
    let is_in_second_stage =
        internal_listener(scope).is_some_and(|manager| manager.listener.at(STAGE).is_none());
    site.mesh.listener_stage = if is_in_second_stage { 2 } else { 1 };
    site.mesh.filter_name = filter_name(scope, site, &config);
    let mut routes =
        scope.managers.iter().flat_map(|manager| gateway.all_routes(manager).unwrap_or_default());
    site.mesh.routes_name_rules = routes.any(|route| route.node.at(RULE).is_some());

    let cluster = service_cluster(gateway, site);
    let calls_directly = config.rules.iter().any(calls_service);
    if let Some(cluster) = cluster {
        if calls_directly || (site.running.calls_directly && is_patched(cluster)) {
            site.mesh.inbound = Some(inbound_settings(question, cluster)?);
        } else if is_patched(cluster) {
            notes.push(
                "no filter needs the Sidecar `latchkey` any more, so it is not printed. If it has \
                 your `egress` or `outboundTrafficPolicy`, keep it until a Sidecar of your own \
                 replaces it"
                    .to_owned(),
            );
        }
    }

    let has_other_port = cluster.is_some_and(|cluster| listener_leads_elsewhere(scope, cluster));
    if has_other_port && !gateway.guards().is_empty() {
        return Err(question.error(
            "Latchkey guards another port of this pod, and these manifests would send its requests \
             to the new port. To move the filter, delete stage 2 first".to_owned(),
        ));
    }

    // `ORIGINAL_DST` takes the address from the client's connection, which a direct call does not
    // have. Stage 1 gives the cluster a fixed address.
    let lacks_address = calls_directly
        && cluster.is_some_and(|cluster| cluster.text("type") == Some("ORIGINAL_DST"));
    let lacks_listener = match first_execute_cluster(&config) {
        Some(name) if !is_in_second_stage => {
            has_other_port || !matches!(gateway.inner(name), Inner::Managers(_))
        }
        Some(_) | None => false,
    };

    if let Some(missing) = missing_variable(gateway, site, &config) {
        return Ok(Some(missing));
    }
    if lacks_address || lacks_listener {
        let what = "this Envoy does not have the resources of stage 1".to_owned();
        return Ok(Some(MissingPart { what, needs_new_pod: false }));
    }
    Ok(None)
}

/// The service's cluster at the guarded port. Only a sidecar has one.
fn service_cluster<'g, 'a>(gateway: &'g Gateway<'a>, site: &Site) -> Option<&'g Node<'a>> {
    if site.platform != Platform::IstioSidecar {
        return None;
    }
    let port = &site.listeners.first()?.name;
    gateway.cluster(&format!("inbound|{port}||"))
}

/// Whether the existing internal listener has a route to another cluster than `service`.
fn listener_leads_elsewhere(scope: &Scope<'_>, service: &Node<'_>) -> bool {
    let Some(name) = service.text("name") else { return false };
    let Some(manager) = internal_listener(scope) else { return false };
    let routes = scope.gateway.all_routes(manager).unwrap_or_default();
    routes.iter().flat_map(|route| route.clusters()).any(|other| other != name)
}

/// The first variable with a secret or the token that the pod lacks. Envoy would reject the filter
/// in such a pod.
fn missing_variable(gateway: &Gateway<'_>, site: &Site, config: &Config) -> Option<MissingPart> {
    let listed = gateway.node_metadata(VARIABLES).and_then(|list| list.value().as_str());
    let pod_has = |name: &str| match listed {
        Some(all) => all.split(',').any(|variable| variable == name),
        // Without the list, a filter that runs in the pod proves that the pod has its variables.
        None => site.running.variables.contains(name),
    };

    let secrets = config.secrets.iter().map(|secret| secret.env.as_str());
    let token = config.state.token_env.as_deref().unwrap_or(TOKEN);
    let name = secrets.chain([token]).find(|name| !pod_has(name))?;
    let what = format!("ISTIO_META_{VARIABLES} in this pod does not list the variable {name}");
    Some(MissingPart { what, needs_new_pod: true })
}

/// The name under which the listeners ask for the filter: the current one, unless the *carriers*
/// come or go.
///
/// These are two filters around ours that hand a request's context to a gateway's internal
/// listener. A draining listener keeps its old filters, so it must not get the new rules. It keeps
/// the old rules if the new filter has another name.
fn filter_name(scope: &Scope<'_>, site: &Site, config: &Config) -> &'static str {
    const USUAL: &str = "latchkey";
    const ALTERNATE: &str = "latchkey-2";

    let Some(manager) = scope.managers.first() else { return USUAL };
    let has_filter = |name: &str| manager.filters.iter().any(|filter| filter.name() == name);
    let (current, other) = if has_filter(USUAL) {
        (USUAL, ALTERNATE)
    } else if has_filter(ALTERNATE) {
        (ALTERNATE, USUAL)
    } else {
        return USUAL;
    };

    let needs_carriers =
        first_execute_cluster(config).is_some() && site.platform != Platform::IstioSidecar;
    let has_carriers = manager.filters.iter().any(|filter| filter.is_carrier());
    if needs_carriers == has_carriers { current } else { other }
}

/// A patch can only replace all HTTP options of the service's cluster, so it repeats those that the
/// cluster has.
fn inbound_settings(question: &Question<'_>, cluster: &Node<'_>) -> Result<Inbound, InputError> {
    let is_patched = is_patched(cluster);
    let mut options = Vec::new();
    for (name, field) in http_options(cluster).map(|options| options.fields()).unwrap_or_default() {
        if name == "use_downstream_protocol_config" || (name == "http_filters" && !is_patched) {
            return Err(question.error(format!(
                "a direct call does not work with `{name}` in the service's cluster. Remove \
                 `direct` from the rules, or set `appProtocol` on the port of the Service"
            )));
        }
        if name != "http_filters" {
            options.push((name, field.value().to_string()));
        }
    }

    if options.iter().all(|(name, _)| name != "explicit_http_config") {
        options
            .push(("explicit_http_config".to_owned(), "{ http_protocol_options: {} }".to_owned()));
    }

    let protocol = if protocol(cluster, HTTP_2).is_some() { "HTTP2" } else { "HTTP" };
    let is_assumed = is_patched && !cluster.value().to_string().contains(NOT_INTERNAL);
    Ok(Inbound { protocol, options, is_assumed })
}
