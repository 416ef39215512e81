//! `envoy-config --into`: decides whether the filter can call a route's cluster itself (*direct*) without changing what
//! the upstream gets. Otherwise the call needs an internal listener with a copy of the route.

use latchkey_core::config::Rule;

use super::plan::Target;
use super::reach::Reach;
use super::request::IntoRequest;
use super::{filters, rules};
use crate::execution::{Side, first_effect, header_changes, levels};
use crate::node::Node;
use crate::read::{Filter, Route, http_options};

/// Settings of the router that change no request and no response.
const ROUTER: [&str; 2] = ["dynamic_stats", "start_child_span"];

/// Settings of a connection manager that a direct call would miss, or make ineffective.
const MANAGER: [&str; 2] = ["tracing", "scheme_header_transformation"];

/// Fields of a cluster that treat a direct call like every other request.
const CLUSTER: [&str; 23] = [
    "alt_stat_name",
    "circuit_breakers",
    "common_lb_config",
    "connect_timeout",
    "dns_lookup_family",
    "dns_refresh_rate",
    "eds_cluster_config",
    "health_checks",
    "ignore_health_on_host_removal",
    "lb_policy",
    "least_request_lb_config",
    "load_assignment",
    "metadata",
    "name",
    "outlier_detection",
    "per_connection_buffer_limit_bytes",
    "respect_dns_ttl",
    "round_robin_lb_config",
    "track_cluster_stats",
    "transport_socket",
    "type",
    "typed_extension_protocol_options",
    "upstream_connection_options",
];

/// The same for its HTTP options.
const OPTIONS: [&str; 4] =
    ["auto_config", "common_http_protocol_options", "explicit_http_config", "http_filters"];

/// The first reason why a rule needs an internal listener, as the end of a sentence.
pub(super) fn hindrance(target: &Target<'_>, reach: &Reach<'_>) -> Option<String> {
    if let Some(route) = reach.routes.iter().find(|it| !it.forwards()) {
        return Some(format!("the route in {} answers by itself", target.line(route.node.path())));
    }
    let forwarding = || reach.all().filter(|it| it.forwards());
    let clusters: Vec<&str> = forwarding().flat_map(Route::clusters).collect();
    let setting = forwarding().find_map(first_effect).or_else(|| of_manager(target));
    if let Some(setting) = setting {
        return Some(skipped(target, &setting));
    }
    for name in &clusters {
        let Some(cluster) = target.gateway.cluster(name) else {
            return Some(format!("the cluster `{name}` is not in this file"));
        };
        if let Some(setting) = of_cluster(cluster) {
            return Some(skipped(target, &setting));
        }
    }
    // Envoy marks a direct call with `x-envoy-internal`. Only its cluster can remove that mark, and
    // then removes it from all requests.
    let mut managers = target.gateway.managers.iter();
    if let Some(trusted) = managers.find_map(|it| it.node.get("internal_address_config")) {
        let line = target.line(trusted.path());
        return Some(format!(
            "a direct call could not tell the internal clients of {line} from others"
        ));
    }
    let mut filters = target.gateway.managers.iter().flat_map(filters::of_user);
    if let Some(caller) = filters.find(|it| clusters.iter().any(|name| calls(it, name))) {
        let name = caller.name();
        return Some(format!(
            "the filter `{name}` calls the same cluster, and its calls must stay internal"
        ));
    }
    let is_exposed = |route: &&Route<'_>| {
        let changes = |level: &Node<'_>| !header_changes(level, Side::Request).is_empty();
        let has_other_cluster = route.clusters().iter().any(|it| !clusters.contains(it));
        route.forwards() && (has_other_cluster || levels(route).iter().any(changes))
    };
    let line = target.line(reach.others.iter().find(is_exposed)?.node.path());
    Some(format!(
        "a guarded path with `..` in it can take the route in {line}, which a direct call would skip"
    ))
}

/// Whether the user has asked for direct calls. In Envoy's file, `direct` without `mode` may be an earlier run's choice.
pub(super) fn is_chosen(target: &Target<'_>, rule: &Rule, request: &IntoRequest) -> bool {
    let at = target.config.rules.iter().position(|other| other.name == rule.name);
    let execute = &rules::json(&target.rules)["rules"][at.unwrap_or_default()]["execute"];
    let is_from_config = request.rules.is_some() && !request.is_from_flags;
    execute["direct"] == true && (is_from_config || execute["mode"] == "detached")
}

/// For a rule that stays direct only because a change needs a restart.
pub(super) fn how_to_leave(target: &Target<'_>, rule: &Rule, setting: &Node<'_>) -> String {
    format!(
        "The rule `{}` stays direct, although {}. To change that, write `\"cluster\": \"latchkey_execute\"` in \
         place of its `direct`, run this command again, and restart Envoy.",
        rule.name,
        skipped(target, setting)
    )
}

/// Whether a filter names the cluster, in its settings or in a script.
fn calls(filter: &Filter<'_>, cluster: &str) -> bool {
    let settings = filter.node.value().to_string().replace('\\', "").replace('\'', "\"");
    ["cluster\":", "cluster_name\":", "clusterName\":", "httpCall("]
        .iter()
        .any(|it| settings.contains(&format!("{it}\"{cluster}\"")))
}

pub(super) fn skipped(target: &Target<'_>, setting: &Node<'_>) -> String {
    let name = setting.path().rsplit('.').next().unwrap_or_default();
    format!("a direct call would skip `{name}` in {}", target.line(setting.path()))
}

fn of_manager<'a>(target: &Target<'a>) -> Option<Node<'a>> {
    let manager = target.manager;
    let router = manager.filters.last().and_then(|it| it.config());
    let of_router = router.and_then(|it| other_field(&it, &ROUTER));
    of_router.or_else(|| MANAGER.iter().find_map(|it| manager.node.get(it)))
}

fn of_cluster<'a>(cluster: &Node<'a>) -> Option<Node<'a>> {
    // The filter's call has a hash of its own, which would send all requests to one host.
    let hashes = matches!(cluster.text("lb_policy"), Some("RING_HASH" | "MAGLEV"));
    let options = http_options(cluster);
    // With these, we could not add the filter that removes `x-envoy-internal` without changing more.
    let filters = options.as_ref().and_then(|it| it.get("http_filters"));
    let own_filters = filters.filter(|it| !it.value().to_string().contains("x-envoy-internal"));
    cluster
        .get("lb_policy")
        .filter(|_| hashes)
        .or_else(|| other_field(cluster, &CLUSTER))
        .or_else(|| other_field(&options?, &OPTIONS))
        .or(own_filters)
}

fn other_field<'a>(message: &Node<'a>, harmless: &[&str]) -> Option<Node<'a>> {
    let mut all = message.fields().into_iter();
    all.find(|(name, _)| !harmless.contains(&name.as_str())).map(|(_, field)| field)
}
