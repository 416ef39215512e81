//! The gateways that have called this server. Needs no store.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use latchkey_api::gateways::{GatewayList, GatewayRule, GatewayWorker};
use latchkey_state::endpoint::{GATEWAY_LIVE, GatewaySeen};

use crate::Admin;
use crate::auth::extract::Viewer;
use crate::auth::scope::Scope;
use crate::http::problem::ApiError;

const ROLLOUT_MAX: Duration = Duration::from_secs(15 * 60);

/// List the gateways that have called this server in the last day
#[utoipa::path(
    get, path = "/gateways", operation_id = "list_gateways", tag = "gateways",
    responses((status = 200, body = GatewayList), ApiError),
)]
pub(crate) async fn list(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
) -> Json<GatewayList> {
    Json(describe(seen(&admin, &actor.sees())))
}

pub(super) fn seen(admin: &Admin, scope: &Scope) -> Vec<GatewaySeen> {
    let mut workers = admin.endpoint.gateways().list();
    workers.retain(|worker| scope.has(&worker.namespace));
    workers
}

pub(super) fn is_live(worker: &GatewaySeen) -> bool {
    worker.silence() <= GATEWAY_LIVE
}

pub(super) fn describe(seen: Vec<GatewaySeen>) -> GatewayList {
    let rules = rules(&seen);
    let worker = |seen: GatewaySeen| GatewayWorker {
        live: is_live(&seen),
        silent_s: seen.silence().as_secs(),
        node: seen.node,
        worker: seen.worker,
        filter_version: seen.filter_version,
        configuration_hash: seen.configuration_hash,
        executions_in_flight: seen.executions_in_flight,
    };
    GatewayList { workers: seen.into_iter().map(worker).collect(), rules }
}

fn rules(seen: &[GatewaySeen]) -> Vec<GatewayRule> {
    let mut workers = BTreeMap::<(&str, bool), usize>::new();
    for modes in
        seen.iter().filter(|worker| is_live(worker)).filter_map(|worker| worker.rules.as_deref())
    {
        for (names, observes) in [(&modes.enforcing, false), (&modes.observing, true)] {
            for name in names {
                *workers.entry((name, observes)).or_default() += 1;
            }
        }
    }
    let rule = |((rule, observes), workers): ((&str, bool), usize)| GatewayRule {
        rule: rule.to_owned(),
        observes,
        workers,
    };
    workers.into_iter().map(rule).collect()
}

/// Whether two configurations or versions each have a live worker that is older than a rollout takes.
pub(super) fn is_rollout_stuck(seen: &[GatewaySeen]) -> bool {
    let old = seen.iter().filter(|worker| {
        is_live(worker) && worker.last_seen.duration_since(worker.first_seen) >= ROLLOUT_MAX
    });
    old.map(|worker| (&worker.configuration_hash, &worker.filter_version))
        .collect::<BTreeSet<_>>()
        .len()
        > 1
}
