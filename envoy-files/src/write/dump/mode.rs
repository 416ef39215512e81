//! Chooses the simplest way to execute that gives the service the same request as its route does.

use std::collections::BTreeSet;

use latchkey_core::config::{ClientName, EXECUTE_TIMEOUT_MAX_MS, Execute, Rule};
use serde_json::{Value, json};

use super::question::Question;
use super::scope::Scope;
use crate::execution::first_effect;
use crate::input::InputError;
use crate::node::Node;
use crate::read::{
    ANY_METHOD, Manager, NOT_INTERNAL, Overlap, Route, Traffic, http_options, jwt, overlap,
};
use crate::write::choices::{Choice, EXECUTE_CLUSTER};
use crate::write::platform::Platform;
use crate::write::site::{DirectCluster, Site};

/// Settings of a connection manager that a direct call would miss, or make ineffective.
const MANAGER: [&str; 3] = ["tracing", "scheme_header_transformation", "internal_address_config"];

/// A choice for each rule.
pub(super) fn choose(
    question: &Question<'_>,
    scope: &Scope<'_>,
    notes: &mut Vec<String>,
) -> Vec<Choice> {
    let mut choices = Vec::new();
    for rule in &question.config.rules {
        let hindrance = match question.platform {
            Platform::EnvoyGateway => hindrance(scope, rule),
            Platform::IstioSidecar => None,
            // A patch would replace all HTTP options that Istio gives the service's cluster.
            Platform::IstioGateway | Platform::IstioGatewayApi => {
                Some("Istio's clusters would leave x-envoy-internal on a direct call".to_owned())
            }
        };
        let note = hindrance.as_deref().map_or_else(|| DIRECT.to_owned(), through_listener);
        if rule.has_default_execute && !notes.contains(&note) {
            notes.push(note);
        }
        choices.push(Choice {
            is_direct: hindrance.is_none(),
            timeout_ms: longer_timeout_ms(scope, rule),
            jwt_payload: jwt_payload(scope, rule),
        });
    }
    choices
}

const DIRECT: &str = "payments execute directly, because their routes change nothing. Print and \
                      apply the manifests again when you change these routes or their policies";

pub(super) fn through_listener(why: &str) -> String {
    format!("payments execute through an internal listener, because {why}")
}

/// The first reason why a rule needs an internal listener in Envoy Gateway.
fn hindrance(scope: &Scope<'_>, rule: &Rule) -> Option<String> {
    // Stage 1 would take the listener away while the filter still calls it.
    if scope.gateway.managers.iter().any(|it| it.listener_name() == EXECUTE_CLUSTER) {
        return Some("this Envoy already has one".to_owned());
    }
    let routes = possible_routes(scope, rule);
    let of_managers =
        || scope.managers.iter().find_map(|it| MANAGER.iter().find_map(|name| it.node.get(name)));
    let clusters = routes.iter().flat_map(Route::clusters);
    let of_clusters = || clusters.filter_map(|it| scope.gateway.cluster(it)).find_map(own_options);
    let setting = routes.iter().find_map(first_effect).or_else(of_managers).or_else(of_clusters)?;
    let name = setting.path().rsplit('.').next().unwrap_or_default();
    Some(format!("a direct call does not work with `{name}`"))
}

/// The routes with the filter that the rule's requests can take, also in another spelling, or with a header
/// that overrides their method.
fn possible_routes<'a>(scope: &Scope<'a>, rule: &Rule) -> Vec<Route<'a>> {
    let mut any_method = rule.clone();
    any_method.matches.methods = ANY_METHOD.map(str::to_owned).to_vec();
    let paths = &rule.matches.paths;
    let may_take = |route: &&Route<'_>| {
        paths.is_empty()
            || paths.iter().any(|it| overlap(&route.node, &any_method, Some(it)) != Overlap::None)
    };
    scope.enabled.iter().flatten().filter(may_take).cloned().collect()
}

/// An option of a cluster that our patch would replace, or that depends on the client's connection.
fn own_options<'a>(cluster: &Node<'a>) -> Option<Node<'a>> {
    let options = http_options(cluster)?;
    let is_users = |it: &Node<'_>| {
        it.text("name") != Some(NOT_INTERNAL) && it.typed_config_of("UpstreamCodec").is_none()
    };
    let filters = options.get("http_filters").filter(|it| it.list().iter().any(is_users));
    filters.or_else(|| options.get("use_downstream_protocol_config"))
}

/// The clusters that these rules call directly. Empty unless we can patch all of them.
pub(super) fn direct_clusters<'a>(
    scope: &Scope<'_>,
    rules: impl Iterator<Item = &'a Rule>,
) -> Vec<DirectCluster> {
    let routes = rules.flat_map(|rule| possible_routes(scope, rule));
    let names: BTreeSet<&str> = routes.flat_map(|it| it.clusters()).collect();
    let mut all = Vec::new();
    for name in names {
        // Envoy Gateway names a cluster that does not exist if a route has no valid backend.
        let Some(cluster) = scope.gateway.cluster(name) else { continue };
        if own_options(cluster).is_some() {
            return Vec::new();
        }
        let http1 = "explicit_http_config.http_protocol_options";
        let speaks_http1 = http_options(cluster).is_none_or(|it| it.at(http1).is_some());
        all.push(DirectCluster { name: name.to_owned(), speaks_http1 });
    }
    all
}

/// Only the rule's timeout ends a detached execution, so it must allow what the routes allow.
fn longer_timeout_ms(scope: &Scope<'_>, rule: &Rule) -> Option<u64> {
    let Execute::Detached { timeout_ms, .. } = rule.execute else { return None };
    let routes = scope.routes(rule);
    let longest =
        routes.iter().filter_map(|(_, it)| it.node.milliseconds("route.timeout")).max()?;
    Some(longest.min(EXECUTE_TIMEOUT_MAX_MS.into())).filter(|it| *it > timeout_ms.into())
}

/// The providers that can verify the tokens of the rule's requests on this route.
pub(super) fn providers<'a>(
    manager: &Manager<'a>,
    route: &Route<'a>,
    rule: &Rule,
) -> Vec<Node<'a>> {
    let running = manager.filters.iter().filter(|it| route.runs(it));
    let all = running.flat_map(|it| jwt::providers(it, rule, std::slice::from_ref(route)));
    all.map(|(_, provider)| provider).collect()
}

/// The name of the token's payload, if the rule reads a claim and all its routes agree.
fn jwt_payload(scope: &Scope<'_>, rule: &Rule) -> Option<String> {
    let ClientName::JwtClaim { .. } = rule.client.name else { return None };
    let all = scope.routes(rule).into_iter().flat_map(|(of, route)| providers(of, &route, rule));
    let mut names: BTreeSet<&str> = all.filter_map(|it| it.text("payload_in_metadata")).collect();
    names.pop_first().filter(|_| names.is_empty()).map(str::to_owned)
}

/// Finds the routes for the internal listener. It has one set of routes for all listeners, so that set must
/// treat each guarded request as the request's own listener does.
pub(super) fn share_routes(
    question: &Question<'_>,
    scope: &Scope<'_>,
    site: &mut Site,
) -> Result<(), InputError> {
    let all: Vec<_> = scope.managers.iter().map(|it| hosts(question, scope, it)).collect();
    // A filter that runs on all routes also runs if a listener has no route for a request.
    let serves = |shared: &[Value], own: &[Value]| {
        own.iter().all(|it| shared.contains(it))
            && (scope.enabled.is_some() || shared.len() == own.len())
    };
    let shared = all.iter().position(|shared| all.iter().all(|own| serves(shared, own)));
    let name =
        |manager: &Manager<'_>| manager.node.text("rds.route_config_name").map(str::to_owned);
    let Some(routes) = shared.and_then(|at| name(scope.managers.get(at)?)) else {
        let names: BTreeSet<_> = scope.managers.iter().filter_map(|it| name(it)).collect();
        return Err(question.error(format!(
            "guarded requests take different routes in {}, and the internal listener can use only \
             one of these. Give the rules `\"execute\": {{ \"mode\": \"attached\" }}`",
            Vec::from_iter(names).join(" and ")
        )));
    };
    site.xds_routes = routes;
    // `preview` refuses a guarded route that reads the certificate.
    let asks_for_certificates = |it: &&Manager<'_>| {
        let socket = it.chain.get("transport_socket").map(|it| it.value().to_string());
        socket
            .is_some_and(|it| it.contains("validation_context") || it.contains("alidationContext"))
    };
    site.routes_ignore_certificates = scope.managers.iter().any(asks_for_certificates);
    Ok(())
}

/// For each virtual host with the filter, what its routes do with guarded requests.
fn hosts<'a>(question: &Question<'_>, scope: &Scope<'a>, manager: &Manager<'a>) -> Vec<Value> {
    const FIELDS: [&str; 6] = [
        "match",
        "route",
        "redirect",
        "direct_response",
        "request_headers_to_add",
        "request_headers_to_remove",
    ];
    let effects = |node: &Node<'a>| json!(FIELDS.map(|field| node.get(field).map(|it| it.value())));
    let mut all = Vec::new();
    for rule in &question.config.rules {
        let routes = scope.gateway.routes(manager, Traffic::before(rule));
        for of_host in routes.chunk_by(|a, b| a.host.path() == b.host.path()) {
            let Some(Route { host, config, .. }) = of_host.iter().find(|it| scope.runs_on(it))
            else {
                continue;
            };
            let routes: Vec<Value> = of_host.iter().map(|it| effects(&it.node)).collect();
            let is_tls_only = host.text("require_tls");
            all.push(json!([
                host.texts("domains"),
                is_tls_only,
                effects(config),
                effects(host),
                routes
            ]));
        }
    }
    all
}
