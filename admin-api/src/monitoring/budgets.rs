//! The handlers that list retry budgets and raise them, with the limits for a raise.
//!
//! A retry budget limits how many retries may run within a window of time, so that they cannot
//! overload a failing service. A rule has one budget of its own, and one for each client. A *raise*
//! allows `per_s` more retries a second for a while.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use futures_util::future::try_join_all;
use latchkey_api::audit::Action;
use latchkey_api::budgets::{BudgetList, BudgetQuery, BudgetRaise, BudgetView, RaiseBudget};
use latchkey_api::statistics::Sums;
use latchkey_core::budget::AccountId;
use latchkey_state::StoreError;
use latchkey_state::budgets::{KNOWN_MAX, Raise};
use latchkey_state::statistics::{Counted, each};

use crate::Admin;
use crate::audit::audited::{About, audited};
use crate::auth::extract::{Operator, Viewer};
use crate::auth::scope::Scope;
use crate::http::json::Body;
use crate::http::problem::{ApiError, ApiResult};
use crate::http::query::{QueryParams, within};
use crate::statistics::add_counted;

/// The most budgets on a page.
const LIMIT_MAX: usize = 1024;

/// The highest raise, in retries a second.
const PER_S_MAX: u32 = 10_000;
/// The longest raise.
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
    let (page, _rejecting_rules) = read(&admin, &actor.sees(), &query).await?;
    Ok(Json(page))
}

/// One page of the budgets in `scope`. The second value names the rule of each budget that rejects
/// retries, on any page.
pub(super) async fn read(
    admin: &Admin,
    scope: &Scope,
    query: &BudgetQuery,
) -> ApiResult<(BudgetList, Vec<String>)> {
    let limit = within("limit", query.limit.unwrap_or(LIMIT_MAX), LIMIT_MAX)?;
    let page = within("page", query.page.unwrap_or(1), KNOWN_MAX)?;

    let budgets = admin.endpoint.budgets();
    let (last_minute, known, raises) =
        tokio::try_join!(LastMinute::read(admin), budgets.known(), budgets.raises())?;

    let is_wanted = |id: &AccountId| {
        scope.has(&id.namespace)
            && query.rule.as_ref().is_none_or(|rule| *rule == id.rule)
            && (query.client.is_none() || query.client == id.client)
    };
    let mut known: Vec<_> = known.into_iter().filter(|(id, _)| is_wanted(id)).collect();
    known.sort_by_cached_key(|(id, _)| {
        // Only with a `limit` do the budgets that reject the most come first, and then those that
        // allow the most.
        let Retries { allowed, rejected } = last_minute.of(id);
        let urgency =
            query.limit.map(|_| (Reverse(rejected), id.client.is_some(), Reverse(allowed)));
        (urgency, id.client.is_some(), id.rule.clone(), id.client.clone())
    });

    let rejecting = known.iter().filter(|(id, _)| last_minute.of(id).rejected > 0);
    let rejecting_rules: Vec<_> = rejecting.map(|(id, _)| id.rule.clone()).collect();
    let total = known.len();
    let known: Vec<_> = known.into_iter().skip((page - 1) * limit).take(limit).collect();

    let ids: Vec<_> = known.iter().map(|(id, _)| id.clone()).collect();
    let accounts = budgets.accounts().read(&ids).await?;
    let now = admin.driver.moment().now;
    let mut views = Vec::with_capacity(known.len());
    for ((id, limits), account) in known.into_iter().zip(accounts) {
        let (first_executions, spent) = account.sums(&limits, now);
        // The quota comes from first attempts and from a raise. These can leave the window before
        // the retries that they allowed. So `spent` can exceed the quota, which is then shown as
        // `spent`.
        let quota = raises.applied(&id, limits, now).quota(first_executions).max(spent);
        let retries = last_minute.of(&id);
        views.push(BudgetView {
            allowed_in_a_minute: retries.allowed,
            shed_in_a_minute: retries.rejected,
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
            left: quota - spent,
        });
    }
    Ok((BudgetList { budgets: views, total, rejecting: rejecting_rules.len() }, rejecting_rules))
}

/// A budget's namespace, rule and client. The rule's own budget has no client.
type Owner = (String, String, Option<String>);

#[derive(Clone, Copy, Default)]
struct Retries {
    allowed: u64,
    rejected: u64,
}

/// Each budget's retries in the last minute. A retry that ran counts for both its client's and its
/// rule's budget. A rejection counts only for the budget that has rejected it.
#[derive(Default)]
struct LastMinute(BTreeMap<Owner, Retries>);

impl LastMinute {
    async fn read(admin: &Admin) -> Result<Self, StoreError> {
        let mut last_minute = Self::default();
        let (_, range) = admin.statistics.window(1);
        each(&admin.driver, range, |counted: Counted<'_>| last_minute.add(&counted)).await?;
        Ok(last_minute)
    }

    fn of(&self, id: &AccountId) -> Retries {
        let owner = (id.namespace.clone(), id.rule.clone(), id.client.clone());
        self.0.get(&owner).copied().unwrap_or_default()
    }

    fn add(&mut self, counted: &Counted<'_>) {
        let mut sums = Sums::default();
        add_counted(&mut sums, counted);
        if sums.re_executions + sums.over_budget + sums.over_rule_budget == 0 {
            return;
        }

        // `over_budget` has all rejections, and `over_rule_budget` those by the rule's own budget.
        let by_rule = sums.over_rule_budget;
        let by_client = sums.over_budget.saturating_sub(by_rule);

        for (client, rejected) in [(None, by_rule), (Some(counted.client), by_client)] {
            let client = client.map(str::to_owned);
            let owner = (counted.namespace.to_owned(), counted.rule.to_owned(), client);
            let retries = self.0.entry(owner).or_default();
            retries.allowed += sums.re_executions;
            retries.rejected += rejected;
        }
    }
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
    Body(RaiseBudget { rule, per_s, minutes, reason }, _memory_permit): Body<RaiseBudget>,
) -> ApiResult<Json<BudgetRaise>> {
    let invalid = |why: String| Err(ApiError::unprocessable(why));
    if per_s > PER_S_MAX {
        return invalid(format!("per_s: {per_s} is out of range. Use 0 to {PER_S_MAX}."));
    }
    if !(1..=MINUTES_MAX).contains(&(minutes as usize)) {
        return invalid(format!("minutes: {minutes} is out of range. Use 1 to {MINUTES_MAX}."));
    }

    let budgets = admin.endpoint.budgets();
    let known = budgets.known().await?.into_keys();
    let scope = actor.changes();
    let own = known.filter(|id| id.rule == rule && scope.has(&id.namespace));
    let namespaces: BTreeSet<_> = own.map(|id| id.namespace).collect();
    if namespaces.is_empty() {
        let why =
            "rule: no budget of this rule was used in the last day. Check its name in the list.";
        return invalid(why.to_owned());
    }

    let until = admin.driver.moment().now.plus(Duration::from_mins(minutes.into()));
    let raise = Raise { per_s, until_us: until };
    let what = match per_s {
        0 => format!("{rule}: raise ended"),
        _ => format!("{rule}: +{per_s}/s for {minutes} min"),
    };
    let raising =
        try_join_all(namespaces.iter().map(|namespace| budgets.raise(namespace, &rule, raise)));

    let about = About { action: Action::RaiseBudget, subject: rule.clone(), label: what };
    audited(&admin, &actor, &reason, about, raising).await?;
    Ok(Json(shown(raise)))
}

const fn shown(Raise { per_s, until_us: until }: Raise) -> BudgetRaise {
    BudgetRaise { per_s, until_us: until }
}
