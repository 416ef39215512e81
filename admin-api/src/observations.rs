//! What rules that only observe would have done.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Json;
use axum::extract::State;
use latchkey_api::observations::{ObservationList, Observed, ObservedAs, ObservedRequest};
use latchkey_state::observations::{Listed, What};
use latchkey_state::statistics::{Width, read};

use super::extract::Viewer;
use super::problem::{ApiResult, Refusal};
use super::{Admin, statistics};

/// A day of statistics is read again after this. Every open dashboard asks.
const FRESH: Duration = Duration::from_secs(5);

const DAY_S: u64 = 24 * 60 * 60;

/// The numbers of the last day, and when they were read.
pub(super) type LastDay = tokio::sync::Mutex<Option<(Instant, Observed)>>;

/// List requests that rules only observed
///
/// What rules in observe mode would have done: duplicates, reused keys and rejected requests.
#[utoipa::path(
    get, path = "/observations", operation_id = "list_observations", tag = "statistics",
    responses((status = 200, body = ObservationList), Refusal),
)]
pub(super) async fn list(
    State(admin): State<Arc<Admin>>,
    _viewer: Viewer,
) -> ApiResult<Json<ObservationList>> {
    let requests = admin.endpoint.observations().list().into_iter().map(request).collect();
    Ok(Json(ObservationList { day: day(&admin).await?, requests }))
}

async fn day(admin: &Admin) -> ApiResult<Observed> {
    let mut last = admin.last_day.lock().await;
    if let Some((_, day)) = last.filter(|(at, _)| at.elapsed() < FRESH) {
        return Ok(day);
    }
    let began = Instant::now();
    let now_s = admin.driver.moment().now.0 / 1_000_000;
    let rows = read(&admin.driver, Width::Minute, now_s.saturating_sub(DAY_S), now_s + 1).await?;
    let day = statistics::sum(rows).observed;
    *last = Some((began, day));
    Ok(day)
}

fn request(listed: Listed) -> ObservedRequest {
    let observed_as = match listed.what {
        What::Prevented => ObservedAs::Prevented,
        What::Allowed => ObservedAs::Allowed,
        What::Blocked => ObservedAs::Blocked,
        What::Alike => ObservedAs::Alike,
        What::KeyReused => ObservedAs::KeyReused,
        What::Rejected => ObservedAs::Rejected,
    };
    ObservedRequest {
        observed_as,
        rule: listed.rule,
        client: listed.client,
        request: listed.request,
        request_id: listed.request_id,
        other_request_id: listed.other_request_id,
        rejected: listed.rejected,
        count: listed.count,
        last_at_us: listed.last.0,
    }
}
