//! The gateways that have called this server. Needs no store.

use std::sync::Arc;
use std::time::Instant;

use axum::Json;
use axum::extract::State;
use latchkey_api::gateways::{GatewayList, GatewayWorker};
use latchkey_state::endpoint::{GATEWAY_LIVE, GatewaySeen};

use crate::Admin;
use crate::auth::extract::Viewer;
use crate::http::problem::ApiError;

/// List the gateways that have called this server in the last day
#[utoipa::path(
    get, path = "/gateways", operation_id = "list_gateways", tag = "gateways",
    responses((status = 200, body = GatewayList), ApiError),
)]
pub(crate) async fn list(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
) -> Json<GatewayList> {
    let now = Instant::now();
    let worker = |seen: GatewaySeen| {
        let silent = now.saturating_duration_since(seen.last_seen);
        GatewayWorker {
            node: seen.node,
            worker: seen.worker,
            filter_version: seen.filter_version,
            configuration_hash: seen.configuration_hash,
            executions_in_flight: seen.executions_in_flight,
            silent_s: silent.as_secs(),
            live: silent <= GATEWAY_LIVE,
        }
    };
    let (all, scope) = (admin.endpoint.gateways().list().into_iter(), actor.sees());
    Json(GatewayList { workers: all.filter(|it| scope.has(&it.namespace)).map(worker).collect() })
}
