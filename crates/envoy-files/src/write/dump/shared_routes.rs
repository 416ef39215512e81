//! `envoy-config --for`: chooses which of a gateway's route configurations to reuse in the internal
//! listener, through which the filter calls upstreams.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::question::Question;
use super::scope::internal_listener;
use crate::input::InputError;
use crate::node::Node;
use crate::planner::Scope;
use crate::read::{Manager, Route, Traffic};
use crate::write::site::Site;

/// The name of the route configuration that this manager gets from the control plane.
fn routes_name(manager: &Manager<'_>) -> Option<String> {
    manager.node.text("rds.route_config_name").map(str::to_owned)
}

/// Copies the settings of the existing internal listener into `site`. The new rules do not need
/// that listener, but the filter that still runs does.
pub(super) fn keep(scope: &Scope<'_>, site: &mut Site) {
    let Some(listener) = internal_listener(scope) else { return };
    site.xds_routes = routes_name(listener).unwrap_or_default();
    site.routes_ignore_certificates =
        listener.node.value().to_string().contains("local routes_ignore_certificates = true");
}

/// Sets `site.xds_routes` to the route configuration for the internal listener. Fails if none fits.
///
/// The internal listener has one set of routes for all listeners, so that set must treat each
/// guarded request as the request's own listener does.
pub(super) fn choose(
    question: &Question<'_>,
    scope: &Scope<'_>,
    site: &mut Site,
) -> Result<(), InputError> {
    let Some(routes) = best_manager(question, scope).and_then(routes_name) else {
        let names: BTreeSet<_> =
            scope.managers.iter().filter_map(|manager| routes_name(manager)).collect();
        return Err(question.error(format!(
            "guarded requests take different routes in {}, and the internal listener can use only \
             one of these. Give the rules `\"execute\": {{ \"mode\": \"attached\" }}`",
            Vec::from_iter(names).join(" and ")
        )));
    };

    site.xds_routes = routes;
    site.routes_ignore_certificates = scope.has_clients_with_certificates();
    Ok(())
}

/// The manager whose routes can serve the guarded requests of all managers.
fn best_manager<'a>(question: &Question<'_>, scope: &Scope<'a>) -> Option<&'a Manager<'a>> {
    let all: Vec<_> =
        scope.managers.iter().map(|manager| hosts(question, scope, manager)).collect();
    let mut fitting = Vec::new();
    for (manager, shared) in scope.managers.iter().zip(&all) {
        if all.iter().all(|own| can_serve(scope, shared, own)) {
            fitting.push(*manager);
        }
    }

    let current = internal_listener(scope).and_then(routes_name);
    // `false` sorts first: prefer TLS, and then the routes that are in use already. A listener for
    // plain HTTP is more likely to be removed, or to redirect one day.
    fitting.into_iter().min_by_key(|manager| {
        let is_plain = manager.chain.get("transport_socket").is_none();
        (is_plain, routes_name(manager) != current)
    })
}

/// Whether the `shared` virtual hosts can stand in for a listener's `own`.
fn can_serve(scope: &Scope<'_>, shared: &[Value], own: &[Value]) -> bool {
    // A filter that runs on all routes also sees requests for which their listener has no route.
    // The shared routes must not deliver those.
    let may_have_more = scope.enabled_routes().is_some();
    own.iter().all(|host| shared.contains(host)) && (may_have_more || shared.len() == own.len())
}

/// For each virtual host with the filter, a value that sums up what its routes do with guarded
/// requests. The values are only compared with each other.
fn hosts<'a>(question: &Question<'_>, scope: &Scope<'a>, manager: &Manager<'a>) -> Vec<Value> {
    const FIELDS: [&str; 6] = [
        "match",
        "route",
        "redirect",
        "direct_response",
        "request_headers_to_add",
        "request_headers_to_remove",
    ];

    let effects =
        |node: &Node<'a>| json!(FIELDS.map(|field| node.get(field).map(|setting| setting.value())));
    let mut all = Vec::new();
    for rule in &question.config.rules {
        let routes = scope.gateway.routes(manager, Traffic::before(rule));
        for of_host in routes.chunk_by(|a, b| a.host.path() == b.host.path()) {
            let Some(Route { host, config, .. }) =
                of_host.iter().find(|route| scope.runs_on(route))
            else {
                continue;
            };

            let routes: Vec<Value> = of_host.iter().map(|route| effects(&route.node)).collect();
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
