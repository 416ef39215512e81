//! `envoy-config --into`: keeps what Envoy learns from its router: which hosts time out, the
//! counters of routes, and the facts for access logs. A payment is safe without these, but a direct
//! call loses them.
//!
//! A *direct call* goes from the filter straight to the cluster. A call through the generated
//! internal listener passes a router, with copies of the routes of the client's listener (the
//! *first*). Hedging lets that router report a timeout, and still wait for the response.

use serde_json::{Value, json};

use super::carried::Carried;
use super::logs;
use crate::checks::ROUTE_TIMEOUT_DEFAULT_MS;
use crate::execution::{HEDGE, may_hedge};
use crate::into::plan::Target;
use crate::into::reach::Reach;
use crate::node::Node;
use crate::read::Route;

/// What a generated listener tells Envoy. Each level includes the one before it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::into) enum Monitoring {
    /// Nothing. `--into` writes such routes for a file that has no logs, counters or outlier
    /// detection. If the user adds these later, the listener is still safe.
    Off,
    /// Logs and counters see each call, and a host fails after its route's timeout.
    ByRoutes,
    /// A longer timeout that the user has given a rule replaces that of the route.
    ByRules,
}

/// The script of an upstream filter, which runs for each try. It answers a second try with 504, a
/// status that Latchkey takes as an unknown outcome.
const ONE_TRY: &str = r#"function envoy_on_request(request)
  local metadata = request:streamInfo():dynamicMetadata()
  if metadata:get("latchkey_one_try") then request:respond({ [":status"] = "504" }, "") end
  metadata:set("latchkey_one_try", "sent", true)
end
"#;

/// Whether a direct call on these routes would leave a log, a counter or outlier detection blind.
pub(in crate::into) fn is_monitored(target: &Target<'_>, reach: &Reach<'_>) -> bool {
    let has_log = !logs::copies(target.manager).is_empty();
    reach.routes.iter().any(|route| {
        has_log
            || failure_ms(target, route).is_some()
            || route.node.get("stat_prefix").is_some()
            || !route.host.items_if_list("virtual_clusters").is_empty()
    })
}

/// The time after which the user's route reports a failure, if outlier detection can learn of it.
pub(super) fn failure_ms(target: &Target<'_>, route: &Route<'_>) -> Option<u64> {
    outlier_detection(target, route).and(timeout_ms(route))
}

/// The outlier detection to which the route can report timeouts.
fn outlier_detection<'a>(target: &Target<'a>, route: &Route<'_>) -> Option<Node<'a>> {
    let clusters = target.gateway.clusters_of(route);
    let detection = clusters.iter().find_map(|cluster| cluster.get("outlier_detection"))?;
    may_hedge(target.gateway, route).then_some(detection)
}

/// The time after which the user's route counts a host as failed.
fn timeout_ms(route: &Route<'_>) -> Option<u64> {
    // An unreadable timeout, such as `${TIMEOUT}`, is no reason to refuse the file. A `Node` from
    // the file would record it as unreadable, but a new root does not.
    let read = |node: Node<'_>, field| Node::root(node.value()).milliseconds(field);
    let whole = read(route.node.get("route")?, "timeout").unwrap_or(ROUTE_TIMEOUT_DEFAULT_MS);
    let per_try =
        route.inherited("retry_policy").and_then(|policy| read(policy, "per_try_timeout"));
    per_try.into_iter().chain([whole]).filter(|ms| *ms != 0).min()
}

/// Adds [`ONE_TRY`] to the router if a route of the `manager` hedges. Somebody may give the cluster
/// a retry policy later, and hedging would then send the payment twice.
pub(super) fn forbid_second_tries(manager: &mut Value) {
    let hedges = manager["route_config"].to_string().contains(HEDGE);
    let router = manager["http_filters"].as_array_mut().and_then(|filters| filters.last_mut());
    let Some(router) = router else { return };
    if !hedges {
        return;
    }

    let filters = &mut router["typed_config"]["upstream_http_filters"];
    let mut all = filters.as_array().cloned().unwrap_or_default();
    if all.is_empty() {
        all.push(json!({ "name": "envoy.filters.http.upstream_codec", "typed_config": {
            "@type": "type.googleapis.com/envoy.extensions.filters.http.upstream_codec.v3.UpstreamCodec",
        } }));
    }

    let guard = json!({ "name": "latchkey_one_try", "typed_config": {
        "@type": "type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua",
        "default_source_code": { "inline_string": ONE_TRY },
    } });
    all.insert(0, guard);
    *filters = all.into();
}

/// Makes the copied routes call the weighted cluster that the first listener has chosen and logs.
pub(super) fn follow_chosen_clusters(route_config: &mut Value, carried: &mut Carried) {
    let hosts =
        route_config.get_mut("virtual_hosts").and_then(Value::as_array_mut).into_iter().flatten();
    for routes in hosts.filter_map(|host| host.get_mut("routes")?.as_array_mut()) {
        for route in std::mem::take(routes) {
            routes.extend(routes_by_cluster(&route, carried).unwrap_or_default());
            routes.push(route);
        }
    }
}

/// One route for each weighted cluster of `copy`, which matches if the first listener has chosen
/// that cluster. Empty or `None` if there is no choice to follow.
fn routes_by_cluster(copy: &Value, carried: &mut Carried) -> Option<Vec<Value>> {
    let clusters = copy["route"]["weighted_clusters"]["clusters"].as_array()?;
    let mut names: Vec<&str> =
        clusters.iter().map(|cluster| cluster["name"].as_str()).collect::<Option<_>>()?;
    names.sort_unstable();
    names.dedup();

    if names.len() < 2 {
        return Some(Vec::new());
    }

    let mut routes = Vec::new();
    for name in &names {
        // Subsets of one cluster share its name.
        let mut chosen = clusters.clone();
        chosen.retain(|cluster| cluster["name"] == *name);
        // The runtime can raise a weight of 0, but Envoy rejects a route without weight.
        if chosen.iter().all(|cluster| Node::root(cluster).number("weight").unwrap_or(0) == 0) {
            chosen[0]["weight"] = 1.into();
        }

        let mut route = copy.clone();
        route["route"]["weighted_clusters"] = json!({ "clusters": chosen });
        let mut conditions = copy["match"]["headers"].as_array().cloned().unwrap_or_default();
        conditions.push(json!({ "name": carried.cluster(), "string_match": { "exact": name } }));
        route["match"].as_object_mut()?.insert("headers".to_owned(), conditions.into());
        routes.push(route);
    }
    Some(routes)
}
