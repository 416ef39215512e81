//! The dashboard's first page in one request. It stays open all day, and headers cost more than most bodies.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use latchkey_api::outages::OutageQuery;
use latchkey_api::overview::Overview;
use latchkey_api::overview::status::Status;
use latchkey_api::statistics::StatisticsQuery;

use super::status::{Facts, OUTAGE_MINUTES};
use super::{outages, statistics};
use crate::Admin;
use crate::auth::extract::Viewer;
use crate::http::problem::{ApiError, ApiResult};
use crate::http::query::QueryParams;

const OBSERVED_MAX: usize = 50;

/// Get what the dashboard's overview shows
#[utoipa::path(
    get, path = "/overview", operation_id = "show_overview", tag = "statistics", params(StatisticsQuery),
    responses((status = 200, body = Overview), ApiError),
)]
pub(crate) async fn show(
    admin: State<Arc<Admin>>,
    Viewer(actor): Viewer,
    query: QueryParams<StatisticsQuery>,
) -> ApiResult<Json<Overview>> {
    let (state, viewer) = (|| admin.clone(), || Viewer(actor.clone()));
    let longer_window = query.0.minutes.filter(|minutes| *minutes > OUTAGE_MINUTES);
    let statistics = statistics::show(state(), viewer(), query).await?.0;
    let facts = Facts::read(&admin, &actor).await?;
    let mut overview = Overview {
        status: facts.status(),
        statistics,
        gateways: facts.gateways.unwrap_or_default(),
        budgets: facts.budgets,
        observations: facts.observations,
        duplicates: facts.duplicates,
        refused: facts.refused,
        replayed_errors: facts.stored_errors,
        outages: facts.outages,
        savings: statistics::savings(state(), viewer()).await?.0,
        rules_without_address: facts.rules_without_address,
    };
    if longer_window.is_some() {
        let window = QueryParams(OutageQuery { minutes: longer_window });
        overview.outages = outages::list(state(), viewer(), window).await?.0;
    }
    overview.observations.requests.truncate(OBSERVED_MAX);
    overview.observations.orders_paid_twice.truncate(OBSERVED_MAX);
    Ok(Json(overview))
}

/// Find out whether you must act
///
/// The dashboard's overview, notifications and `latchkey status` all show this answer.
#[utoipa::path(
    get, path = "/status", operation_id = "show_status", tag = "statistics",
    responses((status = 200, body = Status), ApiError),
)]
pub(crate) async fn status(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
) -> ApiResult<Json<Status>> {
    Ok(Json(Facts::read(&admin, &actor).await?.status()))
}
