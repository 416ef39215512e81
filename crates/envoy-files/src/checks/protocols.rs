//! `latchkey check`: finds protocol settings that break or bypass a rule: `100 Continue`, upgrades,
//! and gRPC bridges and transcoders.
//!
//! Under an *attached* rule, a request goes on to Envoy's router. Otherwise the filter sends it
//! upstream itself.

use latchkey_core::config::{Execute, Match, OnUnmatched, PathMatch, Rule, Target};

use super::{Case, Findings, Lint, executing};
use crate::node::Node;
use crate::read::{Filter, Route};

const TRANSCODER: &str = "GrpcJsonTranscoder";

/// The HTTP status that the transcoder makes of gRPC's `RESOURCE_EXHAUSTED`.
const EXHAUSTED: u16 = 429;

const MOVE: &str = "put it after the Latchkey filter, and into the internal listener of \
                    `execute.cluster`. For `--into`, put it after your authentication, and set the \
                    rule's `execute.mode` to `attached`";

pub(super) fn check(case: &Case<'_>, found: &mut Findings) {
    let manager = &case.guard.manager.node;
    if let Some(field) = manager.get("proxy_100_continue")
        && manager.is_true("proxy_100_continue")
    {
        let what = "guarded requests with `Expect: 100-continue` wait until the client sends the \
                    body anyway";
        found.add(Lint::ProxyContinue, case.place(field.path()), what, "proxy_100_continue: false");
    }

    for rule in &case.config.rules {
        check_upgrades(case, rule, found);
        check_grpc_before(case, rule, found);
        check_streaming_processor(case, rule, found);
        check_rewritten_host(case, rule, found);

        // Look for a transcoder after Latchkey, in its own listener or else in its internal
        // listener.
        let inner = executing(case, rule)
            .into_iter()
            .filter(|manager| !std::ptr::eq(*manager, case.guard.manager));
        let inside =
            inner.flat_map(|manager| &manager.filters).find(|filter| filter.kind == TRANSCODER);
        let outside = case.after(rule).find(|filter| filter.kind == TRANSCODER);
        if let Some(transcoder) = outside.or(inside) {
            check_transcoder_after(case, rule, transcoder, found);
        }
    }
}

/// Finds upgrades whose own filters lack this Latchkey filter. Envoy upgrades requests of any
/// method.
fn check_upgrades(case: &Case<'_>, rule: &Rule, found: &mut Findings) {
    let rules = case.guard.plugin.get("configuration").map(|rules| rules.value());
    for upgrade in &case.guard.manager.upgrades {
        let mut plugins = upgrade.filters.iter().filter_map(Filter::our_plugin);
        if plugins.any(|plugin| plugin.get("configuration").map(|own| own.value()) == rules) {
            continue;
        }

        let kind = upgrade.node.text("upgrade_type").unwrap_or_default();
        let is_enabled =
            |config: &Node<'_>| config.get("enabled").is_none() || config.is_true("enabled");
        let is_allowed = |route: &Route<'_>| {
            let own = route.node.items("route.upgrade_configs");
            let own = own.iter().find(|config| {
                config.text("upgrade_type").is_some_and(|other| other.eq_ignore_ascii_case(kind))
            });
            route.forwards() && is_enabled(own.unwrap_or(&upgrade.node))
        };

        let routes = case.routes(rule);
        if routes.iter().any(is_allowed) || (routes.is_empty() && is_enabled(&upgrade.node)) {
            let what = format!(
                "requests with `Upgrade: {kind}` take the filters in `upgrade_configs`, and skip \
                 the rule `{}`",
                rule.name
            );
            let instead = format!(
                "remove these `filters`, or add `upgrade_configs: [{{ upgrade_type: {kind}, \
                 enabled: false }}]` to the `route` of each guarded route"
            );
            let place = case.place(&upgrade.node.path_of("filters"));
            found.add(Lint::UpgradeSkipsFilter, place, what, instead);
        }
    }
}

/// Reports an attached rule whose `outcomes` recognise a redirect by a path in `Location`, on a
/// route that rewrites the host.
///
/// Such a path matches only at the request's own host, and the filter does not see the rewritten
/// one. A whole URL in `outcomes` is the fix, so a rule with `://` there is skipped.
fn check_rewritten_host(case: &Case<'_>, rule: &Rule, found: &mut Findings) {
    const REWRITES: [&str; 5] = [
        "host_rewrite",
        "host_rewrite_literal",
        "host_rewrite_header",
        "host_rewrite_path_regex",
        "auto_host_rewrite",
    ];
    if rule.execute != Execute::Attached
        || !rule.statuses.needs_hosts()
        || rule.statuses.json.contains("://")
    {
        return;
    }

    for route in case.routes(rule) {
        if let Some(rewrite) =
            REWRITES.iter().find_map(|field| route.node.at(&format!("route.{field}")))
        {
            let what = format!("a route of the attached rule `{}` rewrites the host", rule.name);
            let place = case.place(rewrite.path());
            found.add(
                Lint::RewrittenHostUnseen,
                place,
                what,
                "the whole URL as a further choice in `header:location`",
            );
        }
    }
}

/// Reports an `ext_proc` filter before an attached rule that streams responses. Both filters pause
/// the response, which then never ends.
fn check_streaming_processor(case: &Case<'_>, rule: &Rule, found: &mut Findings) {
    if rule.execute != Execute::Attached {
        return;
    }

    for filter in case.guard.before().iter().filter(|filter| filter.kind == "ExternalProcessor") {
        let routes = case.routes(rule);
        if routes.iter().any(|route| route.runs(filter) && streams_responses(filter, Some(route)))
            || routes.is_empty() && streams_responses(filter, None)
        {
            let what = format!(
                "`{}` streams the responses of the attached rule `{}`",
                filter.name(),
                rule.name
            );
            let place = case.place(filter.node.path());
            found.add(Lint::StreamHangs, place, what, "put it after the Latchkey filter");
        }
    }
}

/// Whether an `ext_proc` filter streams the bodies of responses. A route can override its mode.
fn streams_responses(filter: &Filter<'_>, route: Option<&Route<'_>>) -> bool {
    let overrides = route
        .and_then(|route| route.per_filter(filter.name())?.get("overrides"))
        .filter(|overrides| overrides.get("processing_mode").is_some());
    let Some(config) = overrides.or_else(|| filter.config()) else { return false };
    config.text("processing_mode.response_body_mode").is_some_and(|mode| mode.contains("STREAMED"))
}

/// Reports earlier filters that may turn requests into gRPC, which Latchkey rejects because it
/// cannot replay it. The lint depends on how certain it is that the rule's requests are affected.
fn check_grpc_before(case: &Case<'_>, rule: &Rule, found: &mut Findings) {
    for filter in case
        .guard
        .before()
        .iter()
        .filter(|filter| filter.kind == TRANSCODER || filter.is_grpc_bridge())
    {
        let routes = case.routes(rule);
        if !routes.is_empty() && !routes.iter().any(|route| route.runs(filter)) {
            continue;
        }

        let is_transcoder = filter.kind == TRANSCODER;
        let is_certain = case.is_for_grpc(rule)
            || (is_transcoder && case.leads_to_http2(rule))
            || services(filter).iter().any(|service| guards(rule, service));

        let name = filter.name();
        let place = case.place(filter.node.path());
        if is_certain {
            let what = format!("`{name}` turns requests of the rule `{}` into gRPC", rule.name);
            found.add(Lint::GrpcBefore, place, what, MOVE);
        } else if is_transcoder {
            let may_transcode = |route: &Route<'_>| {
                route.runs(filter)
                    && !case.gateway.translates_only_other_routes(case.guard.manager, filter, route)
            };
            if routes.is_empty() || routes.iter().any(may_transcode) {
                let what = format!("`{name}` comes before the Latchkey filter");
                let instead = format!("{}. Otherwise {MOVE}", filter.advice_to_disable());
                found.add(Lint::TranscoderBefore, place, what, instead);
            }
        } else if case.may_lead_to_grpc(rule) {
            let what = format!(
                "`{name}` comes before the rule `{}`, whose service may speak gRPC",
                rule.name
            );
            found.add(Lint::BridgeBefore, place, what, MOVE);
        } else if rule.execute == Execute::Attached && case.gateway.control_plane().is_none() {
            // Control planes add a bridge to every listener, so there it proves nothing. In a
            // hand-written file, it suggests that some clients need it.
            let what = format!(
                "`{name}` comes before the rule `{}`, which answers each call that it translates \
                 with 400",
                rule.name
            );
            found.add(Lint::BridgeBefore, place, what, MOVE);
        }
    }
}

/// Reports two risks of a transcoder after Latchkey: native gRPC calls that no rule guards, and a
/// retry after its 429.
fn check_transcoder_after(
    case: &Case<'_>,
    rule: &Rule,
    transcoder: &Filter<'_>,
    found: &mut Findings,
) {
    let place = || case.gateway.place(transcoder.node.path(), None);
    // The check cannot tell which service has the rule's methods, so one guarded service is enough.
    let services = services(transcoder);
    let is_guarded = |service: &&str| case.config.rules.iter().any(|rule| guards(rule, service));

    if let Some(service) = services.first()
        && !services.iter().any(is_guarded)
        && case.config.on_unmatched == OnUnmatched::Pass
    {
        let what = format!("no rule guards gRPC calls of `{service}`");
        let instead = format!(
            "add `/{service}/METHOD` to the paths of the rule `{}`, for each guarded method",
            rule.name
        );
        found.add(Lint::GrpcUnguarded, place(), what, instead);
    }

    // With `auto_mapping`, JSON clients call the paths of the gRPC methods.
    let maps_same_paths = transcoder.config().is_some_and(|config| config.is_true("auto_mapping"));
    let has_only_grpc_paths = case.config.rules.iter().all(|rule| {
        let paths = &rule.matches.paths;
        !paths.is_empty() && paths.iter().all(|path| is_of_service(path, &services))
    });
    if has_only_grpc_paths && !maps_same_paths && case.config.on_unmatched == OnUnmatched::Pass {
        let what = format!(
            "no rule guards the JSON requests that `{}` turns into gRPC",
            transcoder.name()
        );
        let instead = format!("add their paths, as clients send them, to the rule `{}`", rule.name);
        found.add(Lint::JsonUnguarded, place(), what, instead);
    }

    // A gRPC service can fail with `RESOURCE_EXHAUSTED` after its work. So the filter takes the
    // transcoder's 429 for an unknown outcome, unless the rule lists 429 as safe to run again.
    let lists = [("retryable", &rule.statuses.retryable), ("not_done", &rule.statuses.not_done)];
    if rule.terms.on_ambiguous.holds()
        && let Some((word, _)) = lists.iter().find(|(_, statuses)| statuses.contains(&EXHAUSTED))
    {
        let what = format!("the rule `{}` runs a request again after {EXHAUSTED}", rule.name);
        let instead = format!("`outcomes.{word}` without {EXHAUSTED}");
        found.add(Lint::GrpcExhausted, place(), what, instead);
    }
}

/// The gRPC services of a transcoder.
fn services<'a>(filter: &Filter<'a>) -> Vec<&'a str> {
    filter.config().map(|config| config.texts("services")).unwrap_or_default()
}

/// Whether a rule's `path` begins with the name of one of these gRPC `services`.
fn is_of_service(path: &PathMatch, services: &[&str]) -> bool {
    let text = match path {
        PathMatch::Prefix(path) | PathMatch::Exact(path) => path.clone(),
        PathMatch::Regex(regex) => regex.pattern().replace('\\', ""),
    };
    let first_segment = text.split('/').nth(1).unwrap_or_default();
    services.iter().any(|service| service.eq_ignore_ascii_case(first_segment))
}

/// Whether the rule has the path of one of the service's methods, or of all of them.
fn guards(rule: &Rule, service: &str) -> bool {
    let start = format!("/{service}/").to_ascii_lowercase();
    let names_method = rule.matches.paths.iter().any(|path| match path {
        PathMatch::Prefix(path) | PathMatch::Exact(path) => {
            path.to_ascii_lowercase().starts_with(&start)
        }
        PathMatch::Regex(regex) => regex.pattern().replace('\\', "").contains(service),
    });

    let any_host = Match { hosts: Vec::new(), ..rule.matches.clone() };
    let method = format!("/{service}/Method");
    names_method || any_host.matches(&Target::new(vec![b"POST"], b"", method.as_bytes()))
}
