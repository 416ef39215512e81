//! `latchkey check`: finds settings of an internal listener that need the client's connection or
//! metadata, or that time out too early, and filters that change a response twice.
//!
//! A request arrives at the client's listener, the *first*. The Latchkey filter there sends it
//! upstream in a new call through an internal listener, `inner`, which sees nothing of the client's
//! connection. A *command* is a placeholder in Envoy's format strings, such as `%CONNECTION_ID%`.

use std::collections::HashSet;

use latchkey_core::config::{Execute, Rule};
use latchkey_core::http::classify::OUTCOME_HEADER;
use latchkey_core::request::headers::NO_PER_TRY_TIMEOUT;

use super::by_hand::{Author, author};
use crate::checks::{ATTACHED, Case, Findings, Lint, executing};
use crate::execution::{
    Command, Side, commands, commands_within, first_listener_conditions, formats, hashes_by_address,
};
use crate::lint::RESTART;
use crate::node::Node;
use crate::read::{
    Answer, Dots, Filter, Manager, MetadataNeed, RESTORE, Route, Script, http_options,
};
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

/// The lists of namespaces whose dynamic metadata `ext_authz` sends to its service.
const METADATA_LISTS: [&str; 2] =
    ["metadata_context_namespaces", "typed_metadata_context_namespaces"];

const GET_METADATA: &str = "dynamicMetadata():get";

/// This request header makes the router go on waiting after a per-try timeout.
const HEDGE: &str = "x-envoy-hedge-on-per-try-timeout";

const BEFORE: &str = "a `header_mutation` filter before Latchkey that removes a header and then \
                      sets it to this value, and a route that uses the header";

/// [`BEFORE`] for routes that both listeners share.
const FOR_SHARED_ROUTES: &str = "a `header_mutation` filter before Latchkey that removes a header \
    and then sets it to this value, and a route that uses only that header. Or `\"execute\": { \
    \"mode\": \"attached\" }` in the rule";

const ONLY_FIRST: &str = "this filter only in the first listener, before the Latchkey filter";

/// When a setting of `inner` reads metadata or filter state.
#[derive(Clone, Copy)]
enum Moment<'r> {
    /// When the request reaches this filter.
    Filter(&'r Filter<'r>),
    /// When the router chooses a host and applies the route, before its upstream filters run.
    Router,
    /// After all filters have seen the request's headers.
    Later,
}

pub(super) fn check(case: &Case<'_>, found: &mut Findings) {
    let mut seen_managers = HashSet::new();
    for rule in &case.config.rules {
        if rule.execute == Execute::Attached {
            check_filters_after(case, rule, found);
        }

        let Some((_, timeout_ms)) = execute_cluster(rule) else { continue };
        for inner in executing(case, rule) {
            // `/V1/Payments` is guarded too, and may take a route that sets a trusted header.
            if inner.restores_context() {
                for route in case.routes_of_other_spellings(rule, Dots::in_listener(inner)) {
                    check_formats(case, inner, &route, &[Side::Request], found);
                    check_conditions(case, inner, &route, found);
                }
            }
            for route in case.routes_in(inner, rule) {
                check_formats(case, inner, &route, &Side::BOTH, found);
                check_conditions(case, inner, &route, found);
                check_load_balancing(case, inner, &route, found);
                check_per_try_timeouts(case, inner, &route, timeout_ms.into(), found);
            }
            for filter in inner.filters.iter().filter(|filter| filter.name() != RESTORE) {
                if !filter.is_router() {
                    check_filter_inputs(case, inner, filter, ONLY_FIRST, found);
                }
                check_filter_repeats(case, inner, rule, filter, found);
            }
            if seen_managers.insert(inner.node.id()) {
                let instead = format!("this filter in the first listener's router, and {ATTACHED}");
                for filter in &inner.upstream_filters {
                    check_filter_inputs(case, inner, filter, &instead, found);
                }
                check_hedged_clusters(case, inner, found);
            }
        }
    }
}

/// For an *attached* rule, whose requests go on to the router without an internal listener: reports
/// later filters that change response bodies, because replays pass these filters again.
fn check_filters_after(case: &Case<'_>, rule: &Rule, found: &mut Findings) {
    for filter in case.after(rule).filter(|filter| changes_bodies(filter)) {
        let what = format!(
            "`{}` changes a response before it is stored, and again in each replay",
            filter.name()
        );
        let instead = "put it before the Latchkey filter";
        found.add(Lint::ResponseChangedTwice, case.place(filter.node.path()), what, instead);
    }
}

/// Reports that the setting `node` of `inner` needs something that only the client's listener has.
fn report_unknown(
    case: &Case<'_>,
    inner: &Manager<'_>,
    node: &Node<'_>,
    needed: &str,
    found: &mut Findings,
) {
    let what = format!("the listener `{}` does not know {needed}", inner.listener_name());
    let instead = if inner.restores_context() { FOR_SHARED_ROUTES } else { BEFORE };
    found.add(Lint::InnerNeedsFirstListener, case.place_in(inner, node.path()), what, instead);
}

/// Checks the format strings in a route's header changes and rewrites.
fn check_formats(
    case: &Case<'_>,
    inner: &Manager<'_>,
    route: &Route<'_>,
    sides: &[Side],
    found: &mut Findings,
) {
    for &side in sides {
        let moment = match side {
            Side::Request => Moment::Router,
            Side::Response => Moment::Later,
        };
        for (node, format) in formats(route, &[side]) {
            if let Some(command) =
                commands(format).iter().find(|command| is_missing(case, inner, command, moment))
            {
                report_unknown(case, inner, &node, &format!("`{}`", command.text), found);
            }
        }
    }
}

/// Reports conditions of a route that need the first listener's connection, metadata or filter
/// state, unless a filter of `inner` provides what they read.
fn check_conditions(case: &Case<'_>, inner: &Manager<'_>, route: &Route<'_>, found: &mut Findings) {
    let is_set = |source: &Node<'_>| {
        let name = source.text("filter").or(source.text("key"));
        name.is_some_and(|name| sets(inner, name, Moment::Router))
    };

    for condition in first_listener_conditions(&route.node) {
        let sources = condition.list();
        let is_restored =
            inner.restores_context() && condition.path().to_ascii_lowercase().ends_with("metadata");
        if !is_restored && (sources.is_empty() || !sources.iter().all(is_set)) {
            report_unknown(case, inner, &condition, "what this route matches", found);
        }
    }
}

/// Reports hash policies and subsets that choose a host by something that `inner` does not know.
fn check_load_balancing(
    case: &Case<'_>,
    inner: &Manager<'_>,
    route: &Route<'_>,
    found: &mut Findings,
) {
    for policy in route.node.items("route.hash_policy") {
        if hashes_by_address(&policy) && !knows_address(case, inner) {
            report_unknown(case, inner, &policy, "the client's address", found);
        } else if let Some(key) = policy.text("filter_state.key")
            && !sets(inner, key, Moment::Router)
        {
            report_unknown(case, inner, &policy, &format!("the filter state `{key}`"), found);
        }
    }

    let mut before = case.guard.before().iter();
    let chooses_subset = before.any(|filter| filter.node.value().to_string().contains("envoy.lb"));
    if chooses_subset && !inner.restores_context() && !sets(inner, "envoy.lb", Moment::Router) {
        let needed = "the metadata `envoy.lb`, which chooses a subset";
        let clusters = route.clusters().into_iter().filter_map(|name| case.gateway.cluster(name));
        for subsets in clusters.filter_map(|cluster| cluster.get("lb_subset_config")) {
            report_unknown(case, inner, &subsets, needed, found);
        }
    }
}

/// Whether a command has the client's value in the first listener, and none or a wrong one in
/// `inner`.
fn is_missing(
    case: &Case<'_>,
    inner: &Manager<'_>,
    command: &Command<'_>,
    moment: Moment<'_>,
) -> bool {
    // `name` is the metadata's namespace or the filter state's key: `ns` in `DYNAMIC:ns:key`, in
    // `ns:key` and in `["ns", "key"]`.
    let argument = command.argument.strip_prefix("DYNAMIC:").unwrap_or(command.argument);
    let name = argument.trim_start_matches(['[', '"']).split([':', '"']).next().unwrap_or_default();
    let has_metadata = || inner.restores_context() || sets(inner, name, moment);
    let reads = |words: &[&str]| words.iter().any(|word| argument.contains(word));

    match command.name {
        "DYNAMIC_METADATA" => !has_metadata(),
        "METADATA" if command.argument.starts_with("DYNAMIC:") => !has_metadata(),
        "FILTER_STATE" | "PER_REQUEST_STATE" => !sets(inner, name, moment),
        "DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT" => !knows_address(case, inner),
        "CEL" | "TYPED_CEL" => {
            command.reads_connection()
                || reads(&["metadata.filter_metadata"])
                    && !reads(&["xds."])
                    && !inner.restores_context()
        }
        _ if inner.restores_context() => command.reads_connection(),
        // The user has written this listener, and may mean its own value of any other command.
        "REQUESTED_SERVER_NAME" | "CONNECTION_ID" => true,
        other => other.starts_with("DOWNSTREAM_") || other.starts_with("TLS_"),
    }
}

/// Whether a filter of `inner` may have set this namespace of metadata, or this key of filter state,
/// by that `moment`.
fn sets(inner: &Manager<'_>, name: &str, moment: Moment<'_>) -> bool {
    writers(inner, moment)
        .filter(|filter| filter.name() != RESTORE)
        .any(|filter| filter.node.value().to_string().contains(name))
}

/// The filters of `inner` that have run by that `moment`, and can write metadata or filter state.
fn writers<'m>(inner: &'m Manager<'_>, moment: Moment<'_>) -> impl Iterator<Item = &'m Filter<'m>> {
    let in_order = inner.filters.iter().chain(&inner.upstream_filters);
    let earlier = in_order.take_while(move |filter| match moment {
        Moment::Filter(reader) => filter.node.id() != reader.node.id(),
        Moment::Router => !filter.is_router(),
        Moment::Later => true,
    });
    earlier.filter(|filter| !filter.mutates_headers() && !filter.is_router())
}

/// Whether `inner` can learn the client's address: from `x-forwarded-for`, if the first listener
/// appends it and both trust as many hops, or from our restoring filter, or from an extension.
fn knows_address(case: &Case<'_>, inner: &Manager<'_>) -> bool {
    let outer = &case.guard.manager.node;
    let is_last = outer.is_true("use_remote_address")
        && !outer.is_true("skip_xff_append")
        && outer.number("xff_num_trusted_hops") == inner.node.number("xff_num_trusted_hops")
        && !inner.node.is_true("use_remote_address");
    is_last
        || inner.restores_context()
        || inner.node.get("original_ip_detection_extensions").is_some()
}

/// Reports timeouts in retry policies that end a call before the rule's own `timeout_ms`.
fn check_per_try_timeouts(
    case: &Case<'_>,
    inner: &Manager<'_>,
    route: &Route<'_>,
    timeout_ms: u64,
    found: &mut Findings,
) {
    let clusters = route.clusters().into_iter().filter_map(|name| case.gateway.cluster(name));
    let mut policies: Vec<_> =
        clusters.filter_map(|cluster| http_options(cluster)?.get("retry_policy")).collect();
    if let Some(policy) = route.inherited("retry_policy")
        && route.forwards()
    {
        policies.push(policy);
    }

    let mut fields = vec!["per_try_idle_timeout"];
    if !inner.sets("request_mutations", NO_PER_TRY_TIMEOUT) {
        fields.push("per_try_timeout");
    }

    for policy in &policies {
        for field in &fields {
            let Some(limit_ms) = policy.milliseconds(field) else { continue };
            // A limit of 0 is off.
            if !(1..timeout_ms).contains(&limit_ms) {
                continue;
            }

            let what = format!(
                "`{field}` ends an attempt after {limit_ms} ms, before its execute.timeout_ms \
                 ({timeout_ms} ms)"
            );

            let instead = format!("no `{field}` for guarded requests");
            let place = case.place_in(inner, &policy.path_of(field));
            found.add(Lint::RouteTimeoutTooShort, place, what, instead);
        }
    }
}

/// Finds a cluster with a retry policy behind a route that sets [`HEDGE`]. If that policy excludes a
/// request, Envoy hedges it in spite of `x-envoy-max-retries: 0`.
fn check_hedged_clusters(case: &Case<'_>, inner: &Manager<'_>, found: &mut Findings) {
    let has_retry_policy = |cluster: &&Node<'_>| {
        let options = cluster.get("typed_extension_protocol_options");
        let text = options.map(|options| options.value().to_string()).unwrap_or_default();
        text.contains("retry_policy") || text.contains("retryPolicy")
    };

    for route in case.gateway.all_routes(inner).unwrap_or_default() {
        let settings = route.per_filter("latchkey_execute");
        if !settings.is_some_and(|settings| settings.value().to_string().contains(HEDGE)) {
            continue;
        }

        let clusters = route.clusters().into_iter().filter_map(|name| case.gateway.cluster(name));
        for cluster in clusters.filter(has_retry_policy) {
            let what = "with this cluster's `retry_policy`, Envoy can try to hedge, which ends a \
                        slow request's call";
            let remedy = match author(case) {
                Author::Into | Author::Manifests => "run `latchkey envoy-config --into` again",
                Author::User => "remove this cluster's `retry_policy`",
            };
            let instead = format!("{remedy}. Then {RESTART}");
            found.add(Lint::RouteHedges, case.gateway.place(cluster.path(), None), what, instead);
        }
    }
}

/// Finds a filter of `inner` that reads what only the client's listener knows.
fn check_filter_inputs(
    case: &Case<'_>,
    inner: &Manager<'_>,
    filter: &Filter<'_>,
    instead: &str,
    found: &mut Findings,
) {
    let Some(needed) = missing_input(case, inner, filter) else { return };

    let what = format!(
        "`{}` needs `{needed}`, which the listener `{}` does not know",
        filter.name(),
        inner.listener_name()
    );
    let place = case.place_in(inner, filter.node.path());
    found.add(Lint::InnerNeedsFirstListener, place, what, instead);
}

/// The command, field or function by which `filter` reads something that `inner` does not know.
fn missing_input<'a>(case: &Case<'_>, inner: &Manager<'_>, filter: &Filter<'a>) -> Option<&'a str> {
    let config = filter.config().filter(|_| filter.mutates_headers());
    let mutations = config.and_then(|config| config.get("mutations"));
    for (list, changes) in mutations.iter().flat_map(Node::fields) {
        let moment = match list.as_str() {
            "request_mutations" | "query_parameter_mutations" => Moment::Filter(filter),
            _ => Moment::Later,
        };
        let commands = commands_within(changes.value());
        if let Some(command) =
            commands.iter().find(|command| is_missing(case, inner, command, moment))
        {
            return Some(command.text);
        }
    }

    let text = filter.node.in_snake_case().to_string();
    if let Some(word) = CONNECTION.iter().find(|word| text.contains(**word)) {
        return Some(word.trim_matches('"'));
    }

    // Metadata is surely missing only if no other filter can have written it.
    let (reader, moment) = metadata_reader(filter)?;
    writers(inner, moment).all(|writer| writer.node.id() == filter.node.id()).then_some(reader)
}

/// The field or function by which `filter` reads the dynamic metadata of other filters, and when.
fn metadata_reader<'r>(filter: &'r Filter<'_>) -> Option<(&'static str, Moment<'r>)> {
    let config = filter.config()?;
    if filter.kind == "ExtensionWithMatcher" {
        // The filters within this wrapper are only searched as text. That does not show when they
        // read, so the latest moment is assumed.
        let text = config.in_snake_case().to_string();
        let word =
            METADATA_LISTS.into_iter().chain([GET_METADATA]).find(|word| text.contains(word));
        return word.map(|word| (word, Moment::Later));
    }
    if let Some(list) = METADATA_LISTS.into_iter().find(|list| !config.items(list).is_empty()) {
        return Some((list, Moment::Filter(filter)));
    }

    let moment = match own_script(filter).metadata_need() {
        MetadataNeed::Never => return None,
        MetadataNeed::ForResponse => Moment::Later,
        MetadataNeed::ForRequest => Moment::Filter(filter),
    };
    Some((GET_METADATA, moment))
}

/// Finds a filter of `inner` that does its work more than once for one request.
fn check_filter_repeats(
    case: &Case<'_>,
    inner: &Manager<'_>,
    rule: &Rule,
    filter: &Filter<'_>,
    found: &mut Findings,
) {
    let place = || case.place_in(inner, filter.node.path());
    let text = filter.node.value().to_string();

    // After a failed connection Latchkey calls again, so a filter that calls other services acts
    // again. A filter that mentions `OUTCOME_HEADER` is taken to tell Latchkey when that is unsafe.
    let may_act = own_script(filter).calls_service() == Answer::Yes
        || ["ExternalProcessor", "Wasm", "DynamicModuleFilter"].contains(&filter.kind);
    if may_act && !text.to_ascii_lowercase().contains(OUTCOME_HEADER) {
        let what = format!("`{}` can run five times for one request", filter.name());
        let instead = "this filter before the Latchkey filter. If it has side effects: \
                       `Idempotency-Outcome: ambiguous` on a 503";
        found.add(Lint::InnerFilterRunsAgain, place(), what, instead);
    }

    // The response passes the filters of `inner`, and then all filters of the first listener.
    let is_same = |other: &Filter<'_>| other.has_settings_of(filter);
    let is_like = |other: &Filter<'_>| other.kind == filter.kind && changes_responses(other);
    if changes_responses(filter)
        && (case.after(rule).any(is_like) || case.guard.before().iter().any(is_same))
    {
        let what = format!("`{}` changes each response in both listeners", filter.name());
        found.add(Lint::ResponseChangedTwice, place(), what, ONLY_FIRST);
    }
}

/// The code of a Lua filter, without that of routes. Empty for any other filter.
fn own_script(filter: &Filter<'_>) -> Script {
    Script::new(&filter.config().filter(|_| filter.kind == "Lua"))
}

fn changes_bodies(filter: &Filter<'_>) -> bool {
    let mode = filter.config().and_then(|config| config.text("processing_mode.response_body_mode"));
    own_script(filter).replaces_response_body() == Answer::Yes
        || mode.is_some_and(|mode| mode != "NONE")
}

/// Whether a second run of the filter changes a response again.
fn changes_responses(filter: &Filter<'_>) -> bool {
    let mutations = filter
        .config()
        .map(|config| config.items("mutations.response_mutations"))
        .unwrap_or_default();
    let mut additions = mutations.iter().filter_map(|mutation| mutation.get("append"));
    changes_bodies(filter)
        || own_script(filter).adds_response_header() == Answer::Yes
        || additions.any(|append| {
            append.text("append_action").is_none_or(|action| action == "APPEND_IF_EXISTS_OR_ADD")
        })
}
