//! Webhook events that gateways have rejected permanently.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use latchkey_api::refused_events::{RefusedEvent, RefusedEventList};
use latchkey_state::reports::refused_events::{Refusals, Refused};

use crate::Admin;
use crate::auth::extract::Viewer;
use crate::http::problem::{ApiError, ApiResult};

/// List refused events
///
/// Events that did not reach the service, because no retry can pass or their sender does not retry.
#[utoipa::path(
    get, path = "/refused-events", operation_id = "list_refused_events", tag = "statistics",
    responses((status = 200, body = RefusedEventList), ApiError),
)]
pub(crate) async fn list(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
) -> ApiResult<Json<RefusedEventList>> {
    let refusals = Refusals::read(&admin.driver, actor.sees().only()).await?;
    let events = refusals.events.into_iter().map(event).collect();
    Ok(Json(RefusedEventList { events }))
}

fn event(refused: Refused) -> RefusedEvent {
    let Refused { id, rule, client, reason, request, request_id, deliveries, last_at_us: last_at } =
        refused;
    RefusedEvent { id, rule, client, reason, request, request_id, deliveries, last_at_us: last_at }
}
