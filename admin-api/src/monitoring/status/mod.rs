//! The deployment's status, which tells operators whether to act. This file reads the facts;
//! `findings` judges them.
//!
//! A calm status is made of evidence: this server can write to the store, requests succeed and are
//! guarded, no gateway has fallen silent, no key waits for a person, and the store is known to keep
//! what it has.

mod findings;
mod fleet;
mod ignored_keys;
mod overload;
mod payments;
mod rules;
mod spent_budgets;
mod statuses;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use futures_util::TryFutureExt as _;
use futures_util::future::try_join_all;
use latchkey_api::budgets::{BudgetList, BudgetQuery};
use latchkey_api::data_loss::StoreLoss;
use latchkey_api::duplicates::Unchecked;
use latchkey_api::gateways::{Fleet, fleet};
use latchkey_api::keys::stored_errors::ReplayedError;
use latchkey_api::keys::{KeyState, KeySummary};
use latchkey_api::observations::ObservationList;
use latchkey_api::outages::OutageList;
use latchkey_api::overview::status::{Finding, Status};
use latchkey_api::problem::Code;
use latchkey_api::refused_events::RefusedEventList;
use latchkey_api::statistics::Open;
use latchkey_state::budgets::Raise;
use latchkey_state::duplicates::List;
use latchkey_state::endpoint::GatewaySeen;
use latchkey_state::stores::StoreRisk;

use super::{budgets, data_loss, duplicates, gateways, observations, outages, refused_events};
use crate::Admin;
use crate::auth::Actor;
use crate::auth::extract::Viewer;
use crate::auth::scope::Scope;
use crate::http::problem::{ApiError, ApiResult};

use super::evidence::Evidence;
use crate::keys::open::{OpenKeys, count_open_keys, recent_keys};
use crate::keys::operations::stored_errors;
use crate::questions::addresses;
use crate::webhooks::host_of;

/// An outage is mentioned for this long after its end.
pub(super) const OUTAGE_MINUTES: u64 = 60;

const RULES_WITHOUT_ADDRESS_MAX: usize = 10;

/// All that a status depends on, as far as one operator may see it.
#[derive(Default)]
pub(crate) struct Facts {
    loss: Option<StoreLoss>,
    store_risks: Vec<StoreRisk>,
    /// The numbers of keys without a final result.
    open: Open,
    /// What each rule's and each client's requests got in the last day.
    evidence: Evidence,
    /// The statuses of the services' recent 4xx.
    refusals: Vec<statuses::Refusals>,
    /// Why this server cannot write to the store.
    write_failure: Option<String>,
    /// How many sessions stay taken, because nobody has seen the end of their request. A session is
    /// the requests with one customer's cookie or token, which must run one at a time.
    unseen_sessions: u64,
    /// Sessions' unchecked entries in the list of duplicates that raise no alarm.
    unknown_in_sessions: u64,
    /// Stuck keys whose outcome is unknown because the service has answered 503.
    held_after_503: u64,
    /// Stuck keys for which a proposal waits for approval.
    proposed_stuck_keys: u64,
    /// The workers that have called any server.
    workers: Vec<GatewaySeen>,
    /// The rule of each retry budget that rejects retries.
    rejecting_rules: Vec<String>,
    /// The raises of these rules' budgets.
    raises: BTreeMap<String, Raise>,
    failing_addresses: Vec<FailingAddress>,
    /// The rules that this server's settings give an address, for questions or for lookups.
    rules_with_address: BTreeSet<String>,
    /// `None` if the gateways call only other servers, which do not share them.
    pub(super) gateways: Option<Fleet>,
    pub(super) budgets: BudgetList,
    pub(super) observations: ObservationList,
    pub(super) duplicates: Unchecked,
    pub(super) refused: RefusedEventList,
    pub(super) stored_errors: Vec<ReplayedError>,
    pub(super) outages: OutageList,
    /// Rules that say `ask`, but for which this server has no address to ask.
    pub(super) rules_without_address: Vec<String>,
}

/// A service's address that gives no valid answers to the server's questions ("did this request
/// take effect?").
struct FailingAddress {
    host: String,
    rules: Vec<String>,
    is_lookup: bool,
    since_s: u64,
    /// What went wrong the last time, in sentences.
    failure: String,
}

/// The status for notifications and metrics, also while the store cannot be read.
pub(crate) async fn read(admin: &Arc<Admin>, actor: &Actor) -> ApiResult<Status> {
    match Facts::read(admin, actor).await {
        Ok(facts) => Ok(facts.status()),
        Err(error) => {
            let finding = finding_behind(admin, &error).ok_or(error)?;
            Ok(Status { must_act: true, findings: vec![finding], ..Status::default() })
        }
    }
}

/// If `error` is about an unavailable store, gives it the text and the remedy of that finding. It
/// stays an error, because probes alert on its 503.
pub(super) fn with_finding(admin: &Admin, error: ApiError) -> ApiError {
    match finding_behind(admin, &error) {
        Some(Finding { text, remedy, .. }) => {
            ApiError::new(error.code, format!("{text}. {remedy}"))
        }
        None => error,
    }
}

/// The finding for an `error` that is about an unavailable store, from what the server has in its
/// own memory. `None` for any other error.
fn finding_behind(admin: &Admin, error: &ApiError) -> Option<Finding> {
    let why = admin.driver.write_failure().unwrap_or_else(|| "it does not answer".to_owned());
    (error.code == Code::StoreUnavailable).then(|| findings::unusable_store(&why))
}

impl Facts {
    pub(crate) async fn read(admin: &Arc<Admin>, actor: &Actor) -> ApiResult<Self> {
        let state = || State(Arc::clone(admin));
        let viewer = || Viewer(actor.clone());
        let scope = actor.sees();
        let requests = async {
            let evidence = Evidence::read(admin, &scope).await?;
            let (outages, refusals) = tokio::try_join!(
                outages::describe(admin, &scope, &evidence, OUTAGE_MINUTES),
                statuses::stored(admin, &scope, &evidence),
            )?;
            Ok::<_, ApiError>((evidence, outages, refusals))
        };
        // The overview shows only the budget that rejects the most.
        let first = BudgetQuery { limit: Some(1), ..BudgetQuery::default() };

        // All at once, because the store may be far away.
        let (
            (evidence, outages, mut refusals),
            open,
            store,
            failing_addresses,
            budgets,
            observations,
            duplicates,
            unknown_in_sessions,
            refused,
            stored_errors,
            workers,
        ) = tokio::try_join!(
            requests,
            recent_keys(admin),
            data_loss::status(&admin.driver).err_into(),
            failing_addresses(admin, &scope),
            budgets::read(admin, &scope, &first),
            observations::list(state(), viewer()).map_ok(|Json(list)| list),
            duplicates::unchecked(admin, &scope, &[List::Suspected]).err_into(),
            duplicates::unchecked(admin, &scope, &[List::Sessions]).err_into(),
            refused_events::list(state(), viewer()).map_ok(|Json(list)| list),
            stored_errors::recent(admin, &scope),
            super::fleet::read(admin, &scope).err_into(),
        )?;

        let (budgets, rejecting_rules) = budgets;
        let raises = spent_budgets::raises(admin, &evidence, &rejecting_rules).await?;
        let fleet_summary = workers.clone().map(|workers| fleet(&gateways::describe(workers)));
        let workers = workers.unwrap_or_default();
        let unseen_sessions =
            open.within(&scope).filter(|key| key.frees_itself_at_us.is_some()).count() as u64;
        let held_after_503 =
            open.within(&scope).filter(|key| is_held_after_503(key)).count() as u64;
        let proposed_stuck_keys =
            open.within(&scope).filter(|key| key.stuck && key.proposed_by.is_some()).count() as u64;
        refusals.extend(open.within(&scope).filter_map(statuses::of_open_key));

        Ok(Self {
            loss: store.loss,
            store_risks: admin.driver.store_risks(),
            open: count_open_keys(admin, &scope).await?,
            evidence,
            refusals,
            write_failure: admin.driver.write_failure(),
            unknown_in_sessions: unknown_in_sessions.count,
            unseen_sessions,
            held_after_503,
            proposed_stuck_keys,
            rejecting_rules,
            raises,
            failing_addresses,
            rules_with_address: rules_with_address(admin, &scope),
            gateways: fleet_summary,
            workers,
            budgets,
            observations,
            duplicates,
            refused,
            stored_errors,
            outages,
            rules_without_address: rules_without_address(&open, &scope),
        })
    }
}

fn is_held_after_503(key: &KeySummary) -> bool {
    key.stuck && key.state.known() == Some(KeyState::Held) && key.last_status == Some(503)
}

async fn failing_addresses(admin: &Admin, scope: &Scope) -> ApiResult<Vec<FailingAddress>> {
    let mut rules_by_url = BTreeMap::<&str, Vec<String>>::new();
    for (namespace, rule, asked) in admin.settings.webhooks.asked.rules() {
        if namespace.is_none_or(|namespace| scope.has(namespace)) {
            rules_by_url.entry(&asked.url).or_default().push(rule.to_owned());
        }
    }
    let calls = try_join_all(rules_by_url.keys().map(|url| addresses::failing(admin, url))).await?;

    let mut failing = Vec::new();
    for ((url, rules), calls) in rules_by_url.into_iter().zip(calls) {
        if let Some(calls) = calls {
            failing.push(FailingAddress {
                host: host_of(url),
                is_lookup: admin
                    .settings
                    .webhooks
                    .lookups
                    .iter()
                    .any(|lookup| lookup.address() == url),
                rules,
                since_s: calls.first_failure_us.unix_s(),
                failure: calls.failure,
            });
        }
    }
    Ok(failing)
}

/// A setting without a namespace may be for gateways that a narrower `scope` does not see.
fn rules_with_address(admin: &Admin, scope: &Scope) -> BTreeSet<String> {
    let mut rules = BTreeSet::new();
    for (namespace, rule, _) in admin.settings.webhooks.asked.rules() {
        if namespace.map_or(*scope == Scope::ALL, |namespace| scope.has(namespace)) {
            rules.insert(rule.to_owned());
        }
    }
    rules
}

/// A server does not know what the gateways' rules say, so it finds these rules by their stuck keys.
fn rules_without_address(open: &OpenKeys, scope: &Scope) -> Vec<String> {
    let keys = open.within(scope).filter(|key| key.ask_address_missing);
    let rules: BTreeSet<&str> = keys.map(|key| key.rule.as_str()).collect();
    rules.into_iter().take(RULES_WITHOUT_ADDRESS_MAX).map(str::to_owned).collect()
}
