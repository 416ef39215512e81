//! The dashboard's first page in one request. It stays open all day, and headers cost more than most bodies.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use latchkey_api::budgets::BudgetQuery;
use latchkey_api::gateways::fleet;
use latchkey_api::outages::OutageQuery;
use latchkey_api::overview::Overview;
use latchkey_api::statistics::StatisticsQuery;

use super::{budgets, duplicates, gateways, observations, outages, refused_events, statistics};
use crate::Admin;
use crate::auth::extract::Viewer;
use crate::auth::scope::Scope;
use crate::http::problem::{ApiError, ApiResult};
use crate::http::query::QueryParams;
use crate::keys::open::recent_keys;
use crate::keys::operations::stored_errors;

const OBSERVED_MAX: usize = 50;

const RULES_WITHOUT_ADDRESS_MAX: usize = 10;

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
    let (admin, viewer) = (|| admin.clone(), || Viewer(actor.clone()));
    let window = QueryParams(OutageQuery { minutes: query.0.minutes.max(Some(60)) });
    let first = QueryParams(BudgetQuery { limit: Some(1), page: None });
    let mut overview = Overview {
        statistics: statistics::show(admin(), viewer(), query).await?.0,
        gateways: fleet(&gateways::list(admin(), viewer()).await.0),
        budgets: budgets::list(admin(), viewer(), first).await?.0,
        observations: observations::list(admin(), viewer()).await?.0,
        duplicates: duplicates::unchecked(&admin().0, &actor.sees()).await?,
        refused: refused_events::list(admin(), viewer()).await?.0,
        replayed_errors: stored_errors::recent(&admin().0, &actor.sees()).await?,
        outages: outages::list(admin(), viewer(), window).await?.0,
        savings: statistics::savings(admin(), viewer()).await?.0,
        rules_without_address: rules_without_address(&admin().0, &actor.sees()).await?,
    };
    overview.observations.requests.truncate(OBSERVED_MAX);
    overview.observations.orders_paid_twice.truncate(OBSERVED_MAX);
    Ok(Json(overview))
}

/// A server does not know the gateways' rules, so it finds these rules by their stuck keys.
async fn rules_without_address(admin: &Arc<Admin>, scope: &Scope) -> ApiResult<Vec<String>> {
    let open = recent_keys(admin).await?;
    let keys = open.within(scope).filter(|key| key.ask_address_missing);
    let rules: BTreeSet<&str> = keys.map(|key| key.rule.as_str()).collect();
    Ok(rules.into_iter().take(RULES_WITHOUT_ADDRESS_MAX).map(str::to_owned).collect())
}
