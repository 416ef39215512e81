//! `latchkey check`: finds settings of an internal listener that need the client's connection or metadata, or that time
//! out too early, and filters that change a response twice.

use latchkey_core::config::{Execute, Rule};
use latchkey_core::http::classify::OUTCOME_HEADER;
use latchkey_core::request::headers::NO_PER_TRY_TIMEOUT;

use super::RESTORE;
use crate::checks::{Case, Findings, Lint, executing};
use crate::execution::{
    Command, HEDGE, Side, commands, commands_within, first_listener_conditions, has_retry_policy,
    hashes_by_address, header_changes, levels,
};
use crate::lint::RESTART;
use crate::node::Node;
use crate::read::{Filter, Manager, Route, http_options};
use crate::rules::execute_cluster;

/// Fields of filters, and functions of scripts, that look at the client's connection.
const CONNECTION: [&str; 7] = [
    "\"authenticated\"",
    "\"direct_remote_ip\"",
    "\"source_ip\"",
    "\"requested_server_name\"",
    "downstreamDirectRemoteAddress",
    "downstreamSslConnection",
    "requestedServerName",
];

const BEFORE: &str = "a `header_mutation` filter before Latchkey that removes a header and then sets it to \
                      this value, and a route that uses the header. `latchkey envoy-config --into` generates both";

pub(super) fn check(case: &Case<'_>, found: &mut Findings) {
    for rule in &case.config.rules {
        if rule.execute == Execute::Attached {
            for filter in case.after(rule).filter(|it| changes_bodies(it)) {
                let what = format!(
                    "`{}` changes a response before it is stored, and again in each replay",
                    filter.name()
                );
                let instead = "put it before the Latchkey filter";
                found.add(
                    Lint::ResponseChangedTwice,
                    case.place(filter.node.path()),
                    what,
                    instead,
                );
            }
        }
        let Some((_, timeout_ms)) = execute_cluster(rule) else { continue };
        for inner in executing(case, rule) {
            for route in case.routes_in(inner, rule) {
                first_listener(case, inner, &route, found);
                per_try_timeouts(case, inner, &route, timeout_ms.into(), found);
            }
            filters(case, inner, rule, found);
            hedged_clusters(case, inner, found);
        }
    }
}

fn first_listener(case: &Case<'_>, inner: &Manager<'_>, route: &Route<'_>, found: &mut Findings) {
    let mut report = |node: &Node<'_>, needed: &str| {
        let what = format!("the listener `{}` does not know {needed}", inner.listener_name());
        found.add(Lint::InnerNeedsFirstListener, case.place_in(inner, node.path()), what, BEFORE);
    };
    let mut formats: Vec<(Node<'_>, &str)> = Vec::new();
    for level in levels(route) {
        let mut changes = header_changes(&level, Side::Request);
        // The client's route adds its own value to a response, so a shared route needs none here.
        if case
            .gateway
            .all_routes(case.guard.manager)
            .iter()
            .flatten()
            .all(|it| it.node.path() != route.node.path())
        {
            changes.extend(header_changes(&level, Side::Response));
        }
        formats.extend(changes.into_iter().map(|it| (it.node, it.value)));
    }
    for field in ["route.path_rewrite", "route.host_rewrite"] {
        formats.extend(route.node.at(field).zip(route.node.text(field)));
    }
    for (node, format) in formats {
        if let Some(command) = commands(format).iter().find(|it| is_missing(case, inner, it)) {
            report(&node, &format!("`{}`", command.text));
        }
    }
    for condition in first_listener_conditions(&route.node) {
        let mut sources = condition.list().into_iter();
        let is_set = |it: Node<'_>| {
            it.text("filter").or(it.text("key")).is_some_and(|name| sets(inner, name))
        };
        let is_restored =
            has_restore(inner) && condition.path().to_ascii_lowercase().ends_with("metadata");
        if !is_restored && (condition.list().is_empty() || !sources.all(is_set)) {
            report(&condition, "what this route matches");
        }
    }
    for policy in route.node.items("route.hash_policy") {
        if hashes_by_address(&policy) && !knows_address(case, inner) {
            report(&policy, "the client's address");
        } else if let Some(key) = policy.text("filter_state.key").filter(|it| !sets(inner, it)) {
            report(&policy, &format!("the filter state `{key}`"));
        }
    }
    let mut before = case.guard.before().iter();
    let chooses = before.any(|it| it.node.value().to_string().contains("envoy.lb"));
    if chooses && !has_restore(inner) && !sets(inner, "envoy.lb") {
        let clusters = route.clusters().into_iter().filter_map(|it| case.gateway.cluster(it));
        for subsets in clusters.filter_map(|it| it.get("lb_subset_config")) {
            report(&subsets, "the metadata `envoy.lb`, which chooses a subset");
        }
    }
}

/// Whether a command has the client's value in the first listener, and none or a wrong one in `inner`.
fn is_missing(case: &Case<'_>, inner: &Manager<'_>, command: &Command<'_>) -> bool {
    let argument = command.argument.strip_prefix("DYNAMIC:").unwrap_or(command.argument);
    let name = argument.trim_start_matches(['[', '"']).split([':', '"']).next().unwrap_or_default();
    let has_metadata = || has_restore(inner) || sets(inner, name);
    let reads = |words: &[&str]| words.iter().any(|it| argument.contains(it));
    match command.name {
        "DYNAMIC_METADATA" => !has_metadata(),
        "METADATA" => command.argument.starts_with("DYNAMIC:") && !has_metadata(),
        "FILTER_STATE" | "PER_REQUEST_STATE" => !sets(inner, name),
        "DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT" => !knows_address(case, inner),
        "CEL" | "TYPED_CEL" => {
            reads(&["connection.", "source.", "destination.", "filter_state"])
                || reads(&["metadata.filter_metadata"]) && !reads(&["xds."]) && !has_restore(inner)
        }
        "REQUESTED_SERVER_NAME" | "CONNECTION_ID" => true,
        other => other.starts_with("DOWNSTREAM_") || other.starts_with("TLS_"),
    }
}

fn has_restore(inner: &Manager<'_>) -> bool {
    inner.filters.iter().any(|it| it.name() == RESTORE)
}

/// Whether a filter of the listener may set this namespace of metadata, or this key of filter state.
fn sets(inner: &Manager<'_>, name: &str) -> bool {
    let mut writers =
        inner.filters.iter().filter(|it| !it.mutates_headers() && it.name() != RESTORE);
    writers.any(|it| it.node.value().to_string().contains(name))
}

/// An internal listener takes the last address in `x-forwarded-for`, which an Envoy at the edge has added.
fn knows_address(case: &Case<'_>, inner: &Manager<'_>) -> bool {
    let outer = &case.guard.manager.node;
    let is_last = outer.is_true("use_remote_address")
        && !outer.is_true("skip_xff_append")
        && outer.number("xff_num_trusted_hops") == inner.node.number("xff_num_trusted_hops")
        && !inner.node.is_true("use_remote_address");
    is_last || has_restore(inner) || inner.node.get("original_ip_detection_extensions").is_some()
}

fn per_try_timeouts(
    case: &Case<'_>,
    inner: &Manager<'_>,
    route: &Route<'_>,
    timeout_ms: u64,
    found: &mut Findings,
) {
    let clusters = route.clusters().into_iter().filter_map(|it| case.gateway.cluster(it));
    let mut policies: Vec<_> =
        clusters.filter_map(|it| http_options(it)?.get("retry_policy")).collect();
    policies.extend(route.inherited("retry_policy").filter(|_| route.forwards()));
    let mut fields = vec!["per_try_idle_timeout"];
    if !inner.sets("request_mutations", NO_PER_TRY_TIMEOUT) {
        fields.push("per_try_timeout");
    }
    for policy in &policies {
        for field in &fields {
            let Some(limit_ms) =
                policy.milliseconds(field).filter(|it| (1..timeout_ms).contains(it))
            else {
                continue;
            };
            let what = format!(
                "`{field}` ends an attempt after {limit_ms} ms, before its execute.timeout_ms ({timeout_ms} ms)"
            );
            let instead = format!("no `{field}` for guarded requests");
            found.add(
                Lint::RouteTimeoutTooShort,
                case.place_in(inner, &policy.path_of(field)),
                what,
                instead,
            );
        }
    }
}

/// Finds a cluster that has got a retry policy since `--into` let its route report timeouts.
fn hedged_clusters(case: &Case<'_>, inner: &Manager<'_>, found: &mut Findings) {
    for route in case.gateway.all_routes(inner).unwrap_or_default() {
        let settings = route.per_filter("latchkey_execute");
        if !settings.is_some_and(|settings| settings.value().to_string().contains(HEDGE)) {
            continue;
        }
        let clusters = route.clusters().into_iter().filter_map(|name| case.gateway.cluster(name));
        for cluster in clusters.filter(|cluster| has_retry_policy(cluster)) {
            let what = "with this cluster's `retry_policy`, Envoy can try to hedge, which ends a slow payment's call";
            let instead = format!("run `latchkey envoy-config --into` again. Then {RESTART}");
            found.add(Lint::RouteHedges, case.gateway.place(cluster.path(), None), what, instead);
        }
    }
}

fn filters(case: &Case<'_>, inner: &Manager<'_>, rule: &Rule, found: &mut Findings) {
    let listener = inner.listener_name();
    for filter in inner.filters.iter().filter(|it| it.name() != RESTORE) {
        let place = || case.place_in(inner, filter.node.path());
        let text = filter.node.value().to_string();
        let mutations = filter.config().filter(|_| filter.mutates_headers());
        let all = mutations.map(|it| commands_within(it.value())).unwrap_or_default();
        let command = all.iter().find(|it| is_missing(case, inner, it)).map(|it| it.text);
        let is_alone = inner
            .filters
            .iter()
            .all(|it| it.mutates_headers() || it.is_router() || std::ptr::eq(it, filter));
        let metadata = ["dynamicMetadata():get", "metadata_context_namespaces"];
        let mut words = CONNECTION.iter().chain(metadata.iter().filter(|_| is_alone));
        if let Some(needed) =
            command.or_else(|| words.find(|it| text.contains(**it)).map(|it| it.trim_matches('"')))
        {
            let what = format!(
                "`{}` needs `{needed}`, which the listener `{listener}` does not know",
                filter.name()
            );
            let instead = "this filter only in the first listener, before the Latchkey filter";
            found.add(Lint::InnerNeedsFirstListener, place(), what, instead);
        }

        let may_act = text.contains("httpCall")
            || ["ExternalProcessor", "Wasm", "DynamicModuleFilter"].contains(&filter.kind);
        if may_act && !text.to_ascii_lowercase().contains(OUTCOME_HEADER) {
            let what = format!("`{}` can run five times for one request", filter.name());
            let instead = "this filter before the Latchkey filter. If it moves money: `Idempotency-Outcome: ambiguous` on a 503";
            found.add(Lint::InnerFilterRunsAgain, place(), what, instead);
        }

        // The filter's reply passes all filters of the first listener.
        let is_same = |it: &Filter<'_>| {
            it.config().map(|it| it.value()) == filter.config().map(|it| it.value())
        };
        let is_like = |it: &Filter<'_>| it.kind == filter.kind && changes_responses(it);
        if changes_responses(filter)
            && (case.after(rule).any(is_like) || case.guard.before().iter().any(is_same))
        {
            let what = format!("`{}` changes each response in both listeners", filter.name());
            let instead = "this filter only in the first listener, before the Latchkey filter";
            found.add(Lint::ResponseChangedTwice, place(), what, instead);
        }
    }
}

/// The part of a filter's scripts that handles responses.
fn response_script(filter: &Filter<'_>) -> String {
    let text = filter.node.value().to_string();
    let script = text.split_once("envoy_on_response").filter(|_| filter.kind == "Lua");
    let script = script.map(|(_, rest)| rest).unwrap_or_default();
    script.split("envoy_on_request").next().unwrap_or_default().to_owned()
}

fn changes_bodies(filter: &Filter<'_>) -> bool {
    let mode = filter.config().and_then(|it| it.text("processing_mode.response_body_mode"));
    response_script(filter).contains("setBytes") || mode.is_some_and(|it| it != "NONE")
}

/// Whether a second run of the filter changes a response again.
fn changes_responses(filter: &Filter<'_>) -> bool {
    let mutations =
        filter.config().map(|it| it.items("mutations.response_mutations")).unwrap_or_default();
    let mut additions = mutations.iter().filter_map(|it| it.get("append"));
    changes_bodies(filter)
        || response_script(filter).contains(":add(")
        || additions
            .any(|it| it.text("append_action").is_none_or(|it| it == "APPEND_IF_EXISTS_OR_ADD"))
}
