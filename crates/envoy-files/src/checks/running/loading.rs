//! `latchkey check` on a running Envoy: whether the Wasm filter has loaded, and reaches a Latchkey
//! server.
//!
//! Under a control plane, users apply our manifests in two stages: stage 1 prepares Envoy, and
//! stage 2 switches the filter on.

use latchkey_core::config::checksum;

use crate::checks::{Findings, Lint};
use crate::node::Node;
use crate::read::{ControlPlane, Gateway, Guard, Route, Traffic};
use crate::source::{STATE_REACHED_AT, Statistics};

/// Every version of the filter defines this counter when it has accepted its configuration.
const FIRST_EXECUTIONS: &str = "wasmcustom.latchkey_first_executions";

const REJECTED_CONFIGURATION: &str = "wasmcustom.latchkey_rejected_configuration";

const FETCH_FAILURES: &str = "wasm.remote_load_fetch_failures";

/// After this long without reaching a server, the filter counts as stopped. Each of Envoy's workers
/// calls a server at least every 10 s.
const SILENCE_MAX_S: u64 = 35;

pub(crate) const POLICY_STATUS: &str = "`kubectl describe envoyextensionpolicy --all-namespaces` names the cause. If the \
    filter's image could not be downloaded, correct its name with `kubectl edit`. After an outage of the registry, \
    restart Envoy Gateway. Otherwise see the status of the route, and of its other policies";

const DOWNLOAD_IN_ISTIO: &str = concat!(
    "see the log of `istio-proxy`. Each pod downloads the image when it starts, and Istio \
    does not try again. So correct the image's name or wait for the registry. Then ",
    drain_and_restart!(),
    " by replacing its pod"
);

pub(super) fn check<'a>(
    gateway: &'a Gateway<'a>,
    statistics: Option<&Statistics>,
    found: &mut Findings,
) {
    check_undelivered(gateway, found);
    check_rejected_routes(gateway, found);

    let guards = gateway.guards();
    for guard in &guards {
        check_rejected_update(gateway, guard, statistics, found);
    }

    let Some(guard) = guards.iter().find(|guard| gateway.may_run(guard)) else { return };
    let place = gateway.place(guard.filter().node.path(), Some(guard.manager.listener_name()));
    // A missing counter shows that the filter has not loaded only if Envoy does not hide counters.
    let Some(statistics) = statistics
        .filter(|statistics| statistics.get(FIRST_EXECUTIONS).is_some() || shows_counters(gateway))
    else {
        let what =
            "only Envoy's statistics show whether the filter has loaded and reaches a server";
        let instead = "pass the address of Envoy's admin endpoint, and let its `stats_matcher` \
                       keep `wasmcustom`";
        return found.add(Lint::NotJudged, place, what, instead);
    };

    let has_loaded = statistics.get(FIRST_EXECUTIONS).is_some();
    // This gauge has the time at which the filter last reached a server, or 0 after a failed call.
    match statistics.get(STATE_REACHED_AT) {
        None if has_loaded => {
            let what =
                "the filter has loaded, but this version does not show whether it reaches a server";
            found.add(Lint::NotJudged, place, what, "look for this Envoy in `latchkey gateways`");
        }
        Some(0) => {
            let what = "the filter's last call to a server has failed";
            found.add(
                Lint::StateUnreachable,
                place,
                what,
                "see Envoy's log, and the servers' readiness and token",
            );
        }
        Some(reached_at_s) if statistics.now_s.saturating_sub(reached_at_s) <= SILENCE_MAX_S => {}
        None | Some(_) => {
            let what = if has_loaded {
                "the filter no longer runs"
            } else {
                "the filter has never loaded"
            };
            found.add(Lint::FilterNotLoaded, place, what, why_not_loaded(gateway, statistics));
        }
    }
}

/// Finds an update that Envoy has rejected, so that the old filter still runs. The dump shows a
/// rejected listener as such, but shows a rejected filter from `config_discovery` as if it ran.
/// Under Istio, one update has two copies of the filter, and only the copy that Envoy has tried
/// first shows the new rules.
fn check_rejected_update(
    gateway: &Gateway<'_>,
    guard: &Guard<'_>,
    statistics: Option<&Statistics>,
    found: &mut Findings,
) {
    let listener = guard.manager.listener_name();
    let mut updates = gateway.rejected_updates.iter();
    // If the filter has rejected its latest configuration, this gauge has that text's checksum.
    let rejected = statistics.and_then(|statistics| statistics.get(REJECTED_CONFIGURATION));

    if updates.any(|update| update.text("failed_configuration.name") == Some(listener))
        || gateway
            .discovered_configurations()
            .iter()
            .any(|text| rejected == Some(checksum(text.as_bytes())))
    {
        found.add(
            Lint::FilterNotLoaded,
            gateway.place(guard.filter().node.path(), Some(listener)),
            "Envoy has rejected the last update of this filter or its listener, and keeps the old \
             rules",
            concat!(
                "see Envoy's log. If a secret's variable is not set, set it. Then ",
                drain_and_restart!()
            ),
        );
    }
}

fn why_not_loaded(gateway: &Gateway<'_>, statistics: &Statistics) -> &'static str {
    if statistics.get(FETCH_FAILURES).is_some_and(|failures| failures > 0) {
        concat!(
            "Envoy could not fetch the module, and does not try again. Let it reach the source, \
             which is port 18002 of Envoy Gateway. Then ",
            drain_and_restart!()
        )
    } else if gateway.control_plane().is_some() {
        concat!(
            "see Envoy's log. If a variable is not set, finish stage 1. Then ",
            drain_and_restart!(),
            " by replacing its pod"
        )
    } else {
        "see Envoy's log"
    }
}

/// Whether Envoy would show the filter's counters if they existed.
fn shows_counters(gateway: &Gateway<'_>) -> bool {
    let matcher =
        gateway.bootstrap.as_ref().and_then(|bootstrap| bootstrap.at("stats_config.stats_matcher"));
    let keeps = |pattern: &Node<'_>| {
        pattern.text("prefix").is_some_and(|prefix| FIRST_EXECUTIONS.starts_with(prefix))
    };
    matcher.is_none_or(|matcher| matcher.items("inclusion_list.patterns").iter().any(keeps))
}

/// Finds a filter that a listener names, and that Envoy has not got.
fn check_undelivered(gateway: &Gateway<'_>, found: &mut Findings) {
    for (manager, filter) in gateway.discovered() {
        let name = filter.name();
        let kind = filter.kind;
        let place = gateway.place(filter.node.path(), Some(manager.listener_name()));

        // `kind` is the type of the filter that Envoy has got under our name. It is empty for none.
        if !kind.is_empty() {
            // Istio sends a filter of another type if it cannot download the image. Only older
            // manifests accept that type.
            found.add(
                Lint::FilterNotFound,
                place,
                format!("`{name}` is a filter of the type {kind}"),
                DOWNLOAD_IN_ISTIO,
            );
        } else if gateway.control_plane() == Some(ControlPlane::Istio) {
            found.add(
                Lint::FilterNotLoaded,
                place,
                format!("Envoy has not got the filter `{name}`"),
                DOWNLOAD_IN_ISTIO,
            );
        } else {
            let what = format!("`{name}` is configured elsewhere (config_discovery)");
            found.add(Lint::NotJudged, place, what, "check a document that contains the filter");
        }
    }
}

/// Finds routes for guarded requests that Envoy Gateway has replaced with a 500. If no Latchkey
/// filter runs, its rules are unknown, so every route counts.
fn check_rejected_routes<'a>(gateway: &'a Gateway<'a>, found: &mut Findings) {
    let configs = gateway.running_configs();
    for manager in gateway
        .managers
        .iter()
        .filter(|manager| manager.listener.get("internal_listener").is_none())
    {
        let rules = configs.iter().flat_map(|config| &config.rules);
        let routes: Vec<Route<'a>> = if configs.is_empty() {
            gateway.all_routes(manager).unwrap_or_default()
        } else {
            rules.flat_map(|rule| gateway.routes(manager, Traffic::before(rule))).collect()
        };

        for route in routes {
            let Some(resource) = route.rejected_resource() else { continue };
            let what =
                format!("Envoy Gateway answers all requests of the route {resource} with 500");
            let place = gateway.place(route.node.path(), Some(manager.listener_name()));
            found.add(Lint::FilterNotLoaded, place, what, POLICY_STATUS);
        }
    }
}

/// The advice for an Envoy without the filter.
pub(super) const fn without_filter(control_plane: ControlPlane) -> &'static str {
    match control_plane {
        ControlPlane::EnvoyGateway => {
            "apply stage 2, and wait until it has reached this Envoy. If it is applied, `kubectl \
             describe envoyextensionpolicy --all-namespaces` says whether another policy overrides \
             it"
        }
        ControlPlane::Istio => "apply stage 2, and wait until it has reached this Envoy",
    }
}
