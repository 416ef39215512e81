//! `envoy-config --for`: chooses which of a gateway's route configurations to reuse in the internal
//! listener, through which the filter calls upstreams.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::question::Question;
use super::scope::Scope;
use crate::input::InputError;
use crate::node::Node;
use crate::read::{Manager, Route, Traffic};
use crate::write::site::Site;

/// The name of the route configuration that this manager gets from the control plane.
fn name(manager: &Manager<'_>) -> Option<String> {
    manager.node.text("rds.route_config_name").map(str::to_owned)
}

/// Copies the settings of the existing internal listener into `site`. The new rules do not need
/// that listener, but the filter that still runs does.
pub(super) fn keep(scope: &Scope<'_>, site: &mut Site) {
    let Some(listener) = scope.internal_listener() else { return };
    site.xds_routes = name(listener).unwrap_or_default();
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
    let all: Vec<_> =
        scope.managers.iter().map(|manager| hosts(question, scope, manager)).collect();
    // The shared routes must have each virtual host of a listener's own. If the filter runs on all
    // routes, they must have no others: the filter then also sees requests for which their listener
    // has no route, and the shared routes must not deliver those.
    let serves = |shared: &[Value], own: &[Value]| {
        own.iter().all(|host| shared.contains(host))
            && (scope.enabled.is_some() || shared.len() == own.len())
    };

    let fitting = scope
        .managers
        .iter()
        .zip(&all)
        .filter(|(_, shared)| all.iter().all(|own| serves(shared, own)));
    let current = scope.internal_listener().and_then(name);
    // `false` sorts first: prefer TLS, and then the routes that are in use already. A listener for
    // plain HTTP is more likely to be removed, or to redirect one day.
    let best = fitting.min_by_key(|(manager, _)| {
        (manager.chain.get("transport_socket").is_none(), name(manager) != current)
    });
    let Some(routes) = best.and_then(|(manager, _)| name(manager)) else {
        let names: BTreeSet<_> =
            scope.managers.iter().filter_map(|manager| name(manager)).collect();
        return Err(question.error(format!(
            "guarded requests take different routes in {}, and the internal listener can use only \
             one of these. Give the rules `\"execute\": {{ \"mode\": \"attached\" }}`",
            Vec::from_iter(names).join(" and ")
        )));
    };

    site.xds_routes = routes;
    // The internal listener cannot see a client's certificate. It may still let such clients pass,
    // because `preview` refuses the manifests if a guarded route reads the certificate.
    let asks_for_certificates = |manager: &&Manager<'_>| {
        let socket = manager.chain.get("transport_socket").map(|socket| socket.value().to_string());
        socket.is_some_and(|text| {
            // Without its first letter, the second word fits camel case with `v` or `V`.
            text.contains("validation_context") || text.contains("alidationContext")
        })
    };
    site.routes_ignore_certificates = scope.managers.iter().any(asks_for_certificates);
    Ok(())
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
