//! `latchkey check`: runs the checks of Envoy's configuration for each Latchkey filter (a `Guard`).
//! If a rule only observes, problems that need an enforced rule are reported as applying after the
//! switch to enforce.
//!
//! A `Case` is one such filter with its rules, in a `Gateway`, which is Envoy's parsed
//! configuration.

mod access;
mod admin;
mod buffers;
mod certificate;
mod clusters;
mod headers;
mod identity;
mod inner;
mod listening;
mod markers;
mod order;
mod paths;
mod plugin;
mod protocols;
mod rejections;
mod repeats;
mod replies;
mod rerouting;
mod responses;
pub(crate) mod running;
mod timeouts;

use latchkey_core::config::{Config, Execute, Rule, RuleMode};

pub(crate) use self::buffers::{BUFFER, BUFFER_DEFAULT_BYTES, ROUTE_BUFFERS, route_buffer_bytes};
pub(crate) use self::identity::{
    CERTIFICATE_HEADER, DECLARE, EARLY, NEVER_AUTHENTICATE, SAME_CLIENTS, SET_BY, declared_proxy,
    headers_to_remove, is_always_removed, is_removed_early, is_written_by_filter, removal_of,
    removed_by_us,
};
pub(crate) use self::inner::by_hand::{execute_clusters, is_hand_written, own_cluster};
pub(crate) use self::listening::{listening_max_that_fits, listening_room};
pub(crate) use self::order::ATTACHED;
pub(crate) use self::paths::Widening;
pub(crate) use self::repeats::Retries;
pub(crate) use self::replies::{OWN_REPLIES, mappers_for_our_replies};
pub(crate) use self::responses::frames::{
    FRAMES, FRAMES_DEFAULT, FRAMES_FOR_WINDOW, missing_frames,
};
pub(crate) use self::timeouts::{MARGIN_MS, STREAM_IDLE_DEFAULT_MS};
use crate::finding::{Findings, Place};
use crate::input::{Document, InputError};
use crate::lint::Lint;
use crate::network::Network;
use crate::read::{Case, Gateway, Guard, Inner, Manager};
use crate::rules::{self, execute_cluster};
pub(crate) use headers::removes_internal_mark;

/// A configuration of the filter, embedded in Envoy's.
pub(crate) struct Embedded {
    /// The path of the field in Envoy's configuration that holds it.
    pub(crate) at: String,
    pub(crate) text: String,
    pub(crate) config: Config,
}

/// Checks Envoy's configuration around every Latchkey filter. Without `file`, each filter has its
/// embedded configuration.
///
/// # Errors
/// If an embedded configuration is invalid.
pub(crate) fn check(
    gateway: &Gateway<'_>,
    document: &Document,
    file: Option<&Config>,
    network: Network,
    found: &mut Findings,
) -> Result<(), InputError> {
    let guards = gateway.guards();
    check_placement(gateway, &guards, found);
    admin::check(gateway, found);

    let mut sources = identity::Sources::default();
    for guard in &guards {
        if !gateway.may_run(guard) {
            let place =
                gateway.place(guard.filter().node.path(), Some(guard.manager.listener_name()));
            let what = "the Latchkey filter is disabled, and no route enables it";
            let instead = "enable it on a route with `typed_per_filter_config`";
            found.add(Lint::FilterNotFound, place, what, instead);
            continue;
        }

        let embedded = embedded(guard, document)?;
        let config = match (file, &embedded) {
            (Some(file), _) => file,
            (None, Some(embedded)) => &embedded.config,
            (None, None) => return Err(InputError::unconfigured(document, guard.plugin.path())),
        };

        let case = Case { gateway, guard, config };
        // Check embedded rules here. The caller checks those of a separate `file`.
        if let (None, Some(Embedded { at, text, .. })) = (file, &embedded) {
            let listener = guard.manager.listener_name();
            let place = |field: &str| gateway.place_within(at, text, field, listener);
            rules::check(config, text, &place, found);
            network.check_filter(config, &place, found);
        }

        plugin::check(&case, embedded.as_ref(), found);
        identity::check(&case, found);
        sources.check(&case, found);
        access::check(&case, found);
        paths::check(&case, found);
        rerouting::check(&case, found);
        clusters::check(&case, found);
        network.check_cluster(&case, found);
        repeats::check_observed(&case, found);

        check_rules_in(RuleMode::Enforce, &case, found);
        let mut after_switch = Findings::default();
        check_rules_in(RuleMode::Observe, &case, &mut after_switch);
        found.add_after_switch(after_switch);
    }
    Ok(())
}

/// Reports Latchkey filters that are missing, configured elsewhere, or in the wrong list.
fn check_placement(gateway: &Gateway<'_>, guards: &[Guard<'_>], found: &mut Findings) {
    let discovered = gateway.discovered();
    // `discovered` has our filters that come from `config_discovery` and show no plugin. For the
    // `/config_dump` of a running Envoy, the module `running` reports them.
    if !gateway.is_dump {
        for (manager, filter) in &discovered {
            let place = gateway.place(filter.node.path(), Some(manager.listener_name()));
            if filter.kind.is_empty() {
                let what =
                    format!("`{}` is configured elsewhere (config_discovery)", filter.name());
                found.add(
                    Lint::NotJudged,
                    place,
                    what,
                    "check a document that contains the filter",
                );
            } else {
                let what = format!("`{}` is a filter of the type {}", filter.name(), filter.kind);
                found.add(Lint::FilterNotFound, place, what, "a Wasm filter");
            }
        }
    }

    let upstream = gateway.upstream_filters();
    for filter in &upstream {
        let what = format!("`{}` is an upstream filter", filter.name());
        let instead = "move it to the `http_filters` of the connection manager, before the router";
        found.add(Lint::UpstreamFilter, gateway.place(filter.node.path(), None), what, instead);
    }

    if guards.is_empty() && discovered.is_empty() && upstream.is_empty() {
        let instead = if gateway.managers.is_empty() && gateway.may_have_more() {
            "check the running Envoy, as in `--envoy http://127.0.0.1:9901`. This document has no \
             HTTP listener"
        } else {
            "add the filter before the router, as `latchkey envoy-config --into` does"
        };
        let place = gateway.place("", None);
        found.add(Lint::FilterNotFound, place, "no Latchkey filter found", instead);
    }
}

/// Checks the rules in this mode, as if they were the only ones and enforced.
fn check_rules_in(mode: RuleMode, case: &Case<'_>, found: &mut Findings) {
    let mut config = case.config.clone();
    config.rules.retain(|rule| rule.mode == mode);
    for rule in &mut config.rules {
        rule.mode = RuleMode::Enforce;
    }
    if !config.rules.is_empty() {
        check_as_enforced(&Case { config: &config, ..*case }, found);
    }
}

/// Finds what does no harm while a rule only observes, because its requests pass unchanged.
fn check_as_enforced(case: &Case<'_>, found: &mut Findings) {
    plugin::check_enforced(case, found);
    order::check(case, found);
    identity::check_enforced(case, found);
    protocols::check(case, found);
    rejections::check(case, found);
    buffers::check(case, found);
    responses::frames::check(case, found);
    replies::check(case, found);
    markers::check(case, found);
    responses::losses::check(case, found);
    repeats::check(case, found);
    inner::check(case, found);
    timeouts::check(case, found);
    listening::check(case, found);
    clusters::check_enforced(case, found);
    headers::check(case, found);
    responses::header_case::check(case, found);
    responses::cors::check(case, found);
}

/// The embedded configuration of a filter.
pub(crate) fn embedded(
    guard: &Guard<'_>,
    document: &Document,
) -> Result<Option<Embedded>, InputError> {
    let Some((at, text)) = guard.embedded() else { return Ok(None) };
    match Config::from_json(text.as_bytes()) {
        Ok(config) => Ok(Some(Embedded { at, text, config })),
        Err(error) => Err(InputError::config(document, &at, &error)),
    }
}

/// The connection managers whose routes send the rule's requests upstream: those of its internal
/// listener, or the filter's own for an *attached* rule, whose requests go on to the router. Empty
/// if the filter calls a cluster directly, or if the internal listener is not in this document.
fn executing<'a>(case: &Case<'a>, rule: &Rule) -> Vec<&'a Manager<'a>> {
    if rule.execute == Execute::Attached {
        return vec![case.guard.manager];
    }
    match execute_cluster(rule).map(|(cluster, _)| case.gateway.inner(cluster)) {
        Some(Inner::Managers(managers)) => managers,
        Some(Inner::NoCluster | Inner::Elsewhere(_) | Inner::NoListener(..)) | None => Vec::new(),
    }
}
