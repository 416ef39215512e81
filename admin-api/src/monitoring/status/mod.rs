//! The one answer to "must I act?". This file reads the facts, and `findings` judges them.

mod findings;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::extract::State;
use latchkey_api::budgets::{BudgetList, BudgetQuery};
use latchkey_api::data_loss::StoreLoss;
use latchkey_api::duplicates::Unchecked;
use latchkey_api::gateways::{Fleet, fleet};
use latchkey_api::keys::stored_errors::ReplayedError;
use latchkey_api::observations::ObservationList;
use latchkey_api::outages::{OutageList, OutageQuery};
use latchkey_api::refused_events::RefusedEventList;
use latchkey_api::statistics::{Open, Span, StatisticsQuery};

use super::{
    budgets, data_loss, duplicates, gateways, observations, outages, refused_events, statistics,
};
use crate::Admin;
use crate::auth::Actor;
use crate::auth::extract::Viewer;
use crate::auth::scope::Scope;
use crate::http::problem::ApiResult;
use crate::http::query::QueryParams;
use crate::keys::open::recent_keys;
use crate::keys::operations::stored_errors;
use crate::questions::addresses;
use crate::webhooks::host_of;

/// An outage is mentioned for this long after its end.
pub(super) const OUTAGE_MINUTES: u64 = 60;

const RULES_WITHOUT_ADDRESS_MAX: usize = 10;

/// All that a status depends on, as far as one operator may see it.
#[derive(Default)]
pub(crate) struct Facts {
    now_s: u64,
    loss: Option<StoreLoss>,
    open: Open,
    /// The requests of the last 15 minutes.
    spans: Vec<Span>,
    failing_addresses: Vec<FailingAddress>,
    /// `None` if the gateways call only other servers.
    pub(super) gateways: Option<Fleet>,
    pub(super) budgets: BudgetList,
    pub(super) observations: ObservationList,
    pub(super) duplicates: Unchecked,
    pub(super) refused: RefusedEventList,
    pub(super) stored_errors: Vec<ReplayedError>,
    pub(super) outages: OutageList,
    pub(super) rules_without_address: Vec<String>,
}

/// An address for questions that gives no valid answers.
struct FailingAddress {
    host: String,
    rules: Vec<String>,
    since_s: u64,
    /// What went wrong the last time, in sentences.
    failure: String,
}

impl Facts {
    pub(crate) async fn read(admin: &Arc<Admin>, actor: &Actor) -> ApiResult<Self> {
        let (state, viewer) = (|| State(Arc::clone(admin)), || Viewer(actor.clone()));
        let scope = actor.sees();
        let recent = statistics::show(state(), viewer(), QueryParams(StatisticsQuery::default()));
        let recent = recent.await?.0;
        let window = QueryParams(OutageQuery { minutes: Some(OUTAGE_MINUTES) });
        let first = QueryParams(BudgetQuery { limit: Some(1), page: None });
        let gateways = fleet(&gateways::list(state(), viewer()).await.0);
        Ok(Self {
            now_s: recent.now_us / 1_000_000,
            loss: data_loss::status(&admin.driver).await?.loss,
            open: recent.open,
            spans: recent.spans,
            failing_addresses: failing_addresses(admin, &scope).await?,
            gateways: admin.serves_gateways.then_some(gateways),
            budgets: budgets::list(state(), viewer(), first).await?.0,
            observations: observations::list(state(), viewer()).await?.0,
            duplicates: duplicates::unchecked(admin, &scope).await?,
            refused: refused_events::list(state(), viewer()).await?.0,
            stored_errors: stored_errors::recent(admin, &scope).await?,
            outages: outages::list(state(), viewer(), window).await?.0,
            rules_without_address: rules_without_address(admin, &scope).await?,
        })
    }
}

async fn failing_addresses(admin: &Admin, scope: &Scope) -> ApiResult<Vec<FailingAddress>> {
    let mut rules_by_url = BTreeMap::<&str, Vec<String>>::new();
    for (namespace, rule, asked) in admin.settings.webhooks.asked.rules() {
        if namespace.is_none_or(|namespace| scope.has(namespace)) {
            rules_by_url.entry(&asked.url).or_default().push(rule.to_owned());
        }
    }
    let mut failing = Vec::new();
    for (url, rules) in rules_by_url {
        if let Some(calls) = addresses::failing(admin, url).await? {
            let (host, since_s) = (host_of(url), calls.first_failure_us / 1_000_000);
            failing.push(FailingAddress { host, rules, since_s, failure: calls.failure });
        }
    }
    Ok(failing)
}

/// A server does not know the gateways' rules, so it finds these rules by their stuck keys.
async fn rules_without_address(admin: &Arc<Admin>, scope: &Scope) -> ApiResult<Vec<String>> {
    let open = recent_keys(admin).await?;
    let keys = open.within(scope).filter(|key| key.ask_address_missing);
    let rules: BTreeSet<&str> = keys.map(|key| key.rule.as_str()).collect();
    Ok(rules.into_iter().take(RULES_WITHOUT_ADDRESS_MAX).map(str::to_owned).collect())
}
