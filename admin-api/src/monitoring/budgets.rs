//! The handlers that list retry budgets and raise them, with the limits for a raise.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use futures_util::future::try_join_all;
use latchkey_api::audit::Action;
use latchkey_api::budgets::{BudgetList, BudgetQuery, BudgetRaise, BudgetView, RaiseBudget};
use latchkey_api::statistics::By;
use latchkey_core::budget::{Account, AccountId, Limits};
use latchkey_state::budgets::{KNOWN_MAX, Raise};

use crate::Admin;
use crate::audit::audited::{About, audited};
use crate::auth::extract::{Operator, Viewer};
use crate::http::json::Body;
use crate::http::problem::{ApiError, ApiResult};
use crate::http::query::{QueryParams, within};

/// The most budgets on a page.
const LIMIT_MAX: usize = 1024;

/// The highest and the longest raise.
const PER_S_MAX: u32 = 10_000;
const MINUTES_MAX: usize = 1440;

/// List the retry budgets
///
/// Budgets that were used in the last day, with the numbers of all servers.
#[utoipa::path(
    get, path = "/budgets", operation_id = "list_budgets", tag = "statistics", params(BudgetQuery),
    responses((status = 200, body = BudgetList), ApiError),
)]
pub(crate) async fn list(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
    QueryParams(query): QueryParams<BudgetQuery>,
) -> ApiResult<Json<BudgetList>> {
    let limit = within("limit", query.limit.unwrap_or(LIMIT_MAX), LIMIT_MAX)?;
    let page = within("page", query.page.unwrap_or(1), KNOWN_MAX)?;
    let scope = actor.sees();
    let minute = admin.statistics.wholes(&scope, By::Client, 1).await?;
    let mut rejected = HashMap::<_, u64>::new();
    for whole in &minute {
        for client in [None, Some(whole.client.as_str())] {
            *rejected.entry((whole.rule.as_str(), client)).or_default() += whole.sums.over_budget;
        }
    }
    let shed =
        |id: &AccountId| rejected.get(&(&*id.rule, id.client.as_deref())).copied().unwrap_or(0);
    let budgets = admin.endpoint.budgets();
    let mut known: Vec<_> =
        budgets.known().await?.into_iter().filter(|(id, _)| scope.has(&id.namespace)).collect();
    known.sort_by_cached_key(|(id, _)| {
        let urgency = query.limit.map(|_| Reverse(shed(id)));
        (urgency, id.client.is_some(), id.rule.clone(), id.client.clone())
    });
    let (total, rejecting) = (known.len(), known.iter().filter(|(id, _)| shed(id) > 0).count());
    let known: Vec<_> = known.into_iter().skip((page - 1) * limit).take(limit).collect();
    let ids: Vec<_> = known.iter().map(|(id, _)| id.clone()).collect();
    let accounts = budgets.accounts().read(&ids).await?;
    let (raises, now) = (budgets.raises().await?, admin.driver.moment().now);
    let view = |((id, limits), account): ((AccountId, Limits), Account)| {
        let (first_executions, spent) = account.sums(&limits, now);
        let quota = raises.applied(&id, limits, now).quota(first_executions);
        BudgetView {
            shed_in_a_minute: shed(&id),
            raise: raises.of(&id, now).map(shown),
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
    };
    let budgets = known.into_iter().zip(accounts).map(view).collect();
    Ok(Json(BudgetList { budgets, total, rejecting }))
}

/// Raise a rule's retry budgets for a while
///
/// The rule's own budget and that of each client allow more retries, in all of your namespaces. This replaces an earlier raise.
#[utoipa::path(
    post, path = "/budgets/raise", operation_id = "raise_budget", tag = "operations", request_body = RaiseBudget,
    responses((status = 200, body = BudgetRaise), ApiError),
)]
pub(crate) async fn raise(
    State(admin): State<Arc<Admin>>,
    Operator(actor): Operator,
    Body(RaiseBudget { rule, per_s, minutes, reason }, _room): Body<RaiseBudget>,
) -> ApiResult<Json<BudgetRaise>> {
    let invalid = |why: String| Err(ApiError::unprocessable(why));
    if per_s > PER_S_MAX {
        return invalid(format!("per_s: {per_s} is out of range. Use 0 to {PER_S_MAX}."));
    }
    if !(1..=MINUTES_MAX).contains(&(minutes as usize)) {
        return invalid(format!("minutes: {minutes} is out of range. Use 1 to {MINUTES_MAX}."));
    }
    let budgets = admin.endpoint.budgets();
    let (known, scope) = (budgets.known().await?.into_keys(), actor.changes());
    let own = known.filter(|id| id.rule == rule && scope.has(&id.namespace));
    let namespaces: BTreeSet<_> = own.map(|id| id.namespace).collect();
    if namespaces.is_empty() {
        let why =
            "rule: no budget of this rule was used in the last day. Check its name in the list.";
        return invalid(why.to_owned());
    }
    let until_us = admin.driver.moment().now.0 + u64::from(minutes) * 60_000_000;
    let (raise, what) =
        (Raise { per_s, until_us }, format!("{rule}: +{per_s}/s for {minutes} min"));
    let raising = try_join_all(namespaces.iter().map(|it| budgets.raise(it, &rule, raise)));
    let about = About { action: Action::RaiseBudget, subject: rule.clone(), label: what };
    audited(&admin, &actor, &reason, about, raising).await?;
    Ok(Json(shown(raise)))
}

const fn shown(Raise { per_s, until_us }: Raise) -> BudgetRaise {
    BudgetRaise { per_s, until_us }
}
