//! `latchkey check`: checks the order of HTTP filters, and finds the filters and route settings
//! that a request skips when the filter sends it itself (*detached*), through an internal listener
//! or straight to the cluster (*direct*).

use latchkey_core::config::{Execute, ExecuteTo, Rule};
use latchkey_core::request::headers::SENT_ONCE;
use serde_json::Value;

use super::inner::by_hand::{Author, WRITE_LISTENER, author};
use super::{Case, Findings, Lint, executing};
use crate::execution::filters::{is_authentication, needs_router};
use crate::execution::{Side, levels};
use crate::node::Node;
use crate::read::{DRAW, Dots, Filter, Manager, Route, is_generated, may_use_http2};

/// The fields of a route's action that a direct call skips: all but the choice of a cluster. Retry
/// policies are left out, because guarded requests use them in no mode.
const ACTION: [&str; 17] = [
    "prefix_rewrite",
    "regex_rewrite",
    "path_rewrite_policy",
    "path_rewrite",
    "host_rewrite_literal",
    "host_rewrite_header",
    "host_rewrite_path_regex",
    "host_rewrite",
    "auto_host_rewrite",
    "append_x_forwarded_host",
    "hash_policy",
    "internal_redirect_policy",
    "metadata_match",
    "timeout",
    "idle_timeout",
    "max_stream_duration",
    "request_mirror_policies",
];

/// The header changes that a direct call skips, in routes, virtual hosts and the route
/// configuration.
const HEADERS: [&str; 4] = [
    "request_headers_to_add",
    "request_headers_to_remove",
    "response_headers_to_add",
    "response_headers_to_remove",
];

const FIRST: &str = "put it before the Latchkey filter";

/// The advice for a setting that only Envoy's own router can apply.
pub(crate) const ATTACHED: &str = "`\"execute\": { \"mode\": \"attached\" }` in each rule, so that \
    Envoy's own router sends each request. A client that hangs up then leaves a stuck key";

const GENERATE: &str = "run `latchkey envoy-config --into` with Envoy's file. It generates an \
                        internal listener from your routes";

pub(super) fn check(case: &Case<'_>, found: &mut Findings) {
    for rule in &case.config.rules {
        for filter in case.after(rule) {
            let lint = if is_authentication(filter) {
                Lint::AuthenticationAfter
            } else if is_cors(filter) {
                Lint::CorsAfter
            } else {
                continue;
            };
            let what = format!("`{}` comes after the Latchkey filter", filter.name());
            found.add(lint, case.place(filter.node.path()), what, FIRST);
        }

        match &rule.execute {
            Execute::Detached { to: ExecuteTo::Direct, .. } => check_direct(case, rule, found),
            Execute::Detached { to: ExecuteTo::Cluster(_), .. } => {
                check_through_listener(case, rule, found)
            }
            Execute::Attached => {}
        }
    }
}

fn is_cors(filter: &Filter<'_>) -> bool {
    filter.kind == "Cors"
}

/// What to do about a filter after Latchkey that guarded requests skip. One that works together with
/// the router, or that makes gRPC, would not work before Latchkey either.
fn advice_for_skipped(case: &Case<'_>, filter: &Filter<'_>) -> &'static str {
    let must_stay = needs_router(case.guard.manager, filter).is_some() || filter.is_grpc_bridge();
    if must_stay { ATTACHED } else { FIRST }
}

/// Reports what a direct call skips or breaks: later filters, the route's settings, and clusters
/// that have no address of their own or that CDS can replace.
fn check_direct(case: &Case<'_>, rule: &Rule, found: &mut Findings) {
    for filter in case.after(rule) {
        let what = format!("the rule `{}` skips `{}`", rule.name, filter.name());
        let place = case.place(filter.node.path());
        found.add(Lint::DirectSkipsFilters, place, what, advice_for_skipped(case, filter));
    }

    for filter in &case.guard.manager.upstream_filters {
        let what = format!("the rule `{}` skips `{}`", rule.name, filter.name());
        let instead = match author(case) {
            Author::Into => GENERATE.to_owned(),
            Author::Manifests => ATTACHED.to_owned(),
            Author::User => format!("{WRITE_LISTENER}. Give its router this filter too"),
        };
        found.add(Lint::DirectSkipsFilters, case.place(filter.node.path()), what, instead);
    }

    // For manifests, the module `running` replaces the advice of the following findings.
    let instead = match author(case) {
        Author::Into | Author::Manifests => GENERATE,
        Author::User => WRITE_LISTENER,
    };
    for route in case.routes(rule) {
        let mut clusters =
            route.clusters().into_iter().filter_map(|name| case.gateway.cluster(name));
        if let Some(cluster) = clusters.find(|cluster| cluster.text("type") == Some("ORIGINAL_DST"))
        {
            let name = cluster.text("name").unwrap_or_default();
            let what = format!("the cluster `{name}` has no address of its own");
            let instead = "in Istio, a `Sidecar` with a `defaultEndpoint`, as `latchkey \
                           envoy-config --for istio-sidecar` prints it";
            let place = case.gateway.place(&cluster.path_of("type"), None);
            found.add(Lint::DirectWithoutAddress, place, what, instead);
        }

        if let Some(name) = route.clusters().into_iter().find(|name| case.gateway.can_replace(name))
        {
            let what = format!(
                "the rule `{}` calls the cluster `{name}` directly, which comes from CDS",
                rule.name
            );
            let instead = match author(case) {
                Author::Into | Author::Manifests => {
                    "give the rule `\"execute\": { \"cluster\": \"latchkey_execute\" }`, and run \
                     `latchkey envoy-config --into` with these rules"
                }
                Author::User => WRITE_LISTENER,
            };
            let place = case.place(case.guard.filter().node.path());
            found.add(Lint::ClusterUpdateCuts, place, what, instead);
        }

        for skipped in skipped(&route) {
            let field = skipped.path().rsplit('.').next().unwrap_or_default();
            let what = format!("the rule `{}` skips {field}", rule.name);
            found.add(Lint::DirectSkipsRoute, case.place(skipped.path()), what, instead);
        }
    }

    for skipped in skipped_by_other_spellings(case, rule) {
        let what = format!(
            "the rule `{}` skips these changes of headers if a client reaches this route with \
             another spelling of a guarded path, such as one with `..`",
            rule.name
        );
        found.add(Lint::DirectSkipsRoute, case.place(skipped.path()), what, instead);
    }
}

/// The changes of request headers that a client could evade under a direct rule. The filter guards
/// `/public/../v1/payments` too, and sends it to the cluster of `/public` with the client's headers.
fn skipped_by_other_spellings<'a>(case: &Case<'a>, rule: &Rule) -> Vec<Node<'a>> {
    let routes = case.routes_of_other_spellings(rule, Dots::Pass);
    let mut lists = Vec::new();
    for level in routes.iter().filter(|route| route.forwards()).flat_map(levels) {
        lists.extend(level.get(Side::Request.to_remove()));
        lists.extend(level.get(Side::Request.to_add()));
    }
    lists.retain(|list| !is_default(list.value()));
    lists
}

/// The settings of a route that a direct execution skips.
fn skipped<'a>(route: &Route<'a>) -> Vec<Node<'a>> {
    if !route.forwards() {
        return Vec::new();
    }

    let action = ACTION.iter().filter_map(|field| route.inherited(field));
    let headers = [&route.node, &route.host, &route.config].into_iter();
    let headers = headers.flat_map(|level| HEADERS.iter().filter_map(|field| level.get(field)));
    let weighted = route.node.items("route.weighted_clusters.clusters");
    let of_clusters = weighted.iter().flat_map(|cluster| {
        let fields = HEADERS.iter().chain(&["host_rewrite_literal", "metadata_match"]);
        fields.filter_map(|field| cluster.get(field))
    });
    let all = action.chain(headers).chain(of_clusters);
    all.filter(|setting| !is_default(setting.value())).collect()
}

/// Whether skipping a field loses nothing: it is empty or off, or lists only Latchkey's headers.
fn is_default(field: &Value) -> bool {
    match field {
        Value::Array(items) => items.iter().all(is_for_the_filter),
        Value::Object(fields) => fields.values().all(is_default),
        Value::String(text) => text.is_empty() || text == "0s",
        Value::Bool(is_set) => !is_set,
        Value::Null | Value::Number(_) => false,
    }
}

/// Whether an entry of a list of header changes is one that only serves Latchkey: its own headers,
/// and the one that turns Envoy's retries off. A direct call does not need them.
fn is_for_the_filter(header: &Value) -> bool {
    let name = header.pointer("/header/key").and_then(Value::as_str).unwrap_or_default();
    name.starts_with("x-latchkey-") || name == SENT_ONCE.0 || *header == DRAW
}

/// Whether a direct execution would do the same as one through the listener `inner`, which then
/// only sends requests to the cluster of the client's route.
fn is_like_direct<'a>(case: &Case<'a>, rule: &Rule, inner: &Manager<'a>) -> bool {
    let is_plain = |filter: &Filter<'a>| {
        let more = filter.config().and_then(|config| config.get("upstream_http_filters"));
        filter.mutates_headers() || (filter.is_router() && more.is_none())
    };

    // Routes from RDS belong to a control plane, which can change them at any time.
    let is_shared = inner.node.get("rds").is_some();
    let observes = ["access_log", "tracing"].iter().any(|field| inner.node.get(field).is_some());

    let inside = only_cluster(&case.routes_in(inner, rule));
    case.after(rule).next().is_none()
        && inner.filters.iter().all(is_plain)
        && !observes
        && !is_shared
        && inside.is_some_and(|name| !case.gateway.can_replace(name))
        && !inside.and_then(|name| case.gateway.cluster(name)).is_some_and(may_use_http2)
        && inside == only_cluster(&case.routes(rule))
        && skipped_by_other_spellings(case, rule).is_empty()
}

/// The one cluster to which all `routes` forward, if a direct execution skips nothing on them.
fn only_cluster<'a>(routes: &[Route<'a>]) -> Option<&'a str> {
    let mut clusters: Vec<_> = routes.iter().map(Route::clusters).collect();
    clusters.dedup();
    if !routes.iter().all(|route| route.forwards() && skipped(route).is_empty()) {
        return None;
    }

    let [names] = clusters.as_slice() else { return None };
    let [name] = names.as_slice() else { return None };
    Some(name)
}

/// Reports an internal listener that is not needed, and filters after Latchkey that it lacks.
fn check_through_listener(case: &Case<'_>, rule: &Rule, found: &mut Findings) {
    for inner in executing(case, rule) {
        if !is_generated(&inner.listener) && is_like_direct(case, rule, inner) {
            let listener = inner.listener_name();
            let what =
                format!("the listener `{listener}` does nothing for the rule `{}`", rule.name);
            let place = case.place_in(inner, inner.listener.path());
            found.add(Lint::ListenerNotNeeded, place, what, "`\"execute\": { \"direct\": true }`");
        }

        // Other lints report filters that must come first.
        let after =
            case.after(rule).filter(|filter| !is_authentication(filter) && !is_cors(filter));
        for filter in after {
            // All scripts have one type, and often one name, so only their settings tell them apart.
            let runs_code = matches!(filter.kind, "Lua" | "Wasm");
            let is_like = |own: &Filter<'_>| {
                own.kind == filter.kind
                    && !own.name().starts_with("latchkey_")
                    && (!runs_code || own.has_settings_of(filter))
            };
            if inner.filters.iter().any(is_like) {
                continue;
            }
            let name = filter.name();
            let listener = inner.listener_name();
            let what = format!("the listener `{listener}` has no filter like `{name}`");
            // Advise moving the filter, and not copying it. A copy in the internal listener would
            // lack the client's metadata, and change responses again.
            let place = case.place(filter.node.path());
            found.add(Lint::ClusterSkipsFilters, place, what, advice_for_skipped(case, filter));
        }

        check_upstream_filters(case, inner, found);
    }
}

/// Reports the first filter of the client's router that the router of the listener `inner` lacks, or
/// has in another order.
fn check_upstream_filters(case: &Case<'_>, inner: &Manager<'_>, found: &mut Findings) {
    // Each search goes on after the last copy that was found.
    let mut copies = inner.upstream_filters.iter().map(|copy| copy.node.in_snake_case());
    let lacks_copy = |filter: &&Filter<'_>| {
        let original = filter.node.in_snake_case();
        !copies.any(|copy| copy == original)
    };
    let Some(filter) = case.guard.manager.upstream_filters.iter().find(lacks_copy) else { return };

    let what = format!(
        "the router of the listener `{}` has no exact copy of `{}` in the same order",
        inner.listener_name(),
        filter.name()
    );
    let instead = match author(case) {
        Author::Into => GENERATE,
        Author::Manifests => ATTACHED,
        Author::User => "the same `upstream_http_filters` in that router",
    };
    found.add(Lint::ClusterSkipsFilters, case.place(filter.node.path()), what, instead);
}
