//! Retry budgets: what is spent, and what is left.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use latchkey_api::budgets::{BudgetList, BudgetView};
use latchkey_core::budget::{Account, AccountId, Limits};
use latchkey_core::time::StoreTime;
use latchkey_state::statistics::{Row, Statistic, Width, read};

use super::Admin;
use super::extract::Viewer;
use super::problem::{ApiResult, Refusal};

/// How far back rejected retries are counted, in s.
const SHED_S: u64 = 60;

/// List the retry budgets
///
/// Budgets that this server used in the last hour. Their numbers are those of all servers.
#[utoipa::path(
    get, path = "/budgets", operation_id = "list_budgets", tag = "statistics",
    responses((status = 200, body = BudgetList), Refusal),
)]
pub(super) async fn list(
    State(admin): State<Arc<Admin>>,
    _viewer: Viewer,
) -> ApiResult<Json<BudgetList>> {
    let mut known = admin.endpoint.budgets().known();
    known.sort_by(|(a, _), (b, _)| {
        let key = |id: &AccountId| (id.client.is_some(), id.rule.clone(), id.client.clone());
        key(a).cmp(&key(b))
    });
    let ids: Vec<_> = known.iter().map(|(id, _)| id.clone()).collect();
    let accounts = admin.driver.accounts(&ids).await?;
    let now = admin.driver.moment().now;
    let now_s = now.0 / 1_000_000;
    let from_s = now_s.saturating_sub(SHED_S);
    let rows = read(&admin.driver, Width::TenSeconds, from_s, now_s + 1).await?;
    let views = known.into_iter().zip(accounts);
    let budgets = views.map(|((id, limits), account)| view(id, limits, &account, &rows, now));
    Ok(Json(BudgetList { budgets: budgets.collect() }))
}

fn view(
    id: AccountId,
    limits: Limits,
    account: &Account,
    rows: &[Row],
    now: StoreTime,
) -> BudgetView {
    let (first_executions, spent) = account.sums(&limits, now);
    let quota = limits.quota(first_executions);
    let of_it = |row: &&Row| {
        row.what == Statistic::OverBudget
            && row.rule == id.rule
            && id.client.as_ref().is_none_or(|client| row.client == *client)
    };
    BudgetView {
        shed_in_a_minute: rows.iter().filter(of_it).map(|row| row.n).sum(),
        namespace: id.namespace,
        rule: id.rule,
        client: id.client,
        window_s: limits.window_s,
        ratio: f64::from(limits.ratio_permille) / 1000.0,
        min_per_s: limits.min_per_s,
        first_executions,
        spent,
        quota,
        left: quota.saturating_sub(spent),
    }
}
