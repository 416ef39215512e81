//! The handlers for the status, and for the dashboard's first page, the overview.
//!
//! The overview gets all its data in one request, because it polls all day, and the headers of
//! separate requests would cost more than most of their bodies.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use latchkey_api::outages::OutageQuery;
use latchkey_api::overview::Overview;
use latchkey_api::overview::status::Status;
use latchkey_api::statistics::StatisticsQuery;

use super::status::{Facts, OUTAGE_MINUTES, with_finding};
use super::{observations, outages, statistics};
use crate::Admin;
use crate::auth::extract::Viewer;
use crate::http::problem::{ApiError, ApiResult};
use crate::http::query::QueryParams;
use crate::statistics::{MINUTES_MAX, Question};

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
    let state = || admin.clone();
    let viewer = || Viewer(actor.clone());
    // `Facts` has only the outages of the last `OUTAGE_MINUTES`. A longer window needs its own
    // read.
    let longer_window = query.0.minutes.filter(|minutes| *minutes > OUTAGE_MINUTES);
    let longer_outages = async {
        let Some(minutes) = longer_window else { return Ok(None) };
        let window = QueryParams(OutageQuery { minutes: Some(minutes.min(MINUTES_MAX)) });
        outages::list(state(), viewer(), window).await.map(|outages| Some(outages.0))
    };

    // `Facts` also has only the observations of all rules and clients together.
    let (rule, client) = (query.0.rule.clone(), query.0.client.clone());
    let selected_observations = async {
        if rule.is_none() && client.is_none() {
            return Ok(None);
        }
        let selected = Question { rule, client, ..Question::total(actor.sees()) };
        observations::read(&admin, &selected).await.map(Some)
    };

    let (Json(statistics), facts, Json(savings), longer_outages, selected_observations) =
        tokio::try_join!(
            statistics::show(state(), viewer(), query),
            Facts::read(&admin, &actor),
            statistics::savings(state(), viewer()),
            longer_outages,
            selected_observations,
        )
        .map_err(|error| with_finding(&admin, error))?;

    let mut overview = Overview {
        status: facts.status(),
        statistics,
        gateways: facts.gateways.unwrap_or_default(),
        budgets: facts.budgets,
        observations: selected_observations.unwrap_or(facts.observations),
        duplicates: facts.duplicates,
        refused: facts.refused,
        replayed_errors: facts.stored_errors,
        outages: longer_outages.unwrap_or(facts.outages),
        savings,
        rules_without_address: facts.rules_without_address,
    };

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
    let facts = Facts::read(&admin, &actor).await.map_err(|error| with_finding(&admin, error))?;
    Ok(Json(facts.status()))
}
