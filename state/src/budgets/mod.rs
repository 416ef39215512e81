//! Enforces retry budgets, which limit how many retries reach the upstream in a window of time.
//!
//! A claim under a budget goes to the driver first. If it is a re-execution, the reply is `NeedsRetryToken`. The server
//! withdraws a retry token from the client's and the rule's accounts, and sends the claim again without its budget. If
//! that claim is refused, the tokens are returned. First executions need no extra step: they are counted in memory and
//! flushed to the store periodically.
//!
//! * **A rejected retry changes no record.**
//! * **Never more than the budget** plus any increase, however many servers there are: a withdrawal is a conditional
//!   write. If a server dies or the store is unreachable, deposits and refunds can get lost. That makes
//!   budgets smaller, never larger.
//! * If a batch has several claims for one key, only one takes a retry token, since only one can be granted.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use latchkey_core::budget::{AccountId, Entry, Limits, Posted, Posting};
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{Operation, Reply, Verdict};
use latchkey_core::record::key_standing::KeyStanding;
use parking_lot::{Mutex, MutexGuard};

use crate::tables::dropped::Dropped;
use crate::{Applied, Driver, Incident, StoreError};
use claim::BudgetedClaim;
use known::Known;
use raises::LastRaises;

mod accounts;
mod claim;
mod known;
mod raises;

pub use accounts::Accounts;
pub use known::KNOWN_MAX;
pub use raises::{Raise, Raises};

/// How often first executions are credited to the retry budgets in the store. With windows of a few seconds, this delay
/// can move a deposit into the next time slot.
pub const DEPOSIT_INTERVAL: Duration = Duration::from_millis(250);

/// The most deposits to retry budgets in one request to the store. Retries wait while it writes them.
const DEPOSITS_AT_ONCE: usize = 100;

/// From this round-trip time on, in µs, withdrawing retry tokens would noticeably delay the rest of the batch.
const FAR_US: u64 = 10_000;

/// Wraps a driver, and lets a re-execution run only if its budgets grant a retry token.
#[derive(Debug)]
pub struct Budgets {
    driver: Arc<Driver>,
    accounts: Accounts,
    /// The first executions that are not yet credited to their retry budgets in the store.
    pending: Mutex<BTreeMap<AccountId, (Limits, u64)>>,
    known: Known,
    raises: LastRaises,
}

/// The reply to an operation.
type StoreReply = Result<Reply, StoreError>;

/// A claim, and its index in the batch.
type Placed = (usize, BudgetedClaim);

// === impl Budgets ===

impl Budgets {
    /// Enforces retry budgets for the claims that go to `driver`.
    #[must_use]
    pub fn new(driver: Arc<Driver>) -> Self {
        Self {
            accounts: Accounts::new(driver.side_data().clone()),
            driver,
            pending: Mutex::default(),
            known: Known::default(),
            raises: LastRaises::default(),
        }
    }

    /// Applies `operations` as [`Driver::apply`] does, within the retry budgets. If the store's latency is high,
    /// retries get the reply `NeedsRetryToken`, unless the batch has only retries, and each has three round trips left
    /// before its deadline.
    ///
    /// # Errors
    /// The errors of [`Driver::apply`].
    pub async fn apply(&self, operations: Vec<Operation>) -> Result<Applied, StoreError> {
        let claims: Vec<_> = operations.iter().map(BudgetedClaim::of).collect();
        let mut applied = self.driver.apply(operations).await?;
        let mut needing_token = Vec::new();
        for (at, (claim, result)) in claims.into_iter().zip(&applied.results).enumerate() {
            let Some(claim) = claim else { continue };
            match result {
                Ok(Reply::NeedsRetryToken(budget)) => {
                    needing_token.push((at, claim.limited_by(*budget)));
                }
                Ok(Reply::Claimed(claimed)) if claim.is_first(claimed) => self.deposit(&claim),
                Ok(_) | Err(_) => {}
            }
        }
        let round_trip_us = self.driver.round_trip_us();
        let has_time =
            |(_, claim): &&Placed| claim.void_after.since(applied.now) >= 3 * round_trip_us;
        let is_for_retries = needing_token.iter().filter(has_time).count() == applied.results.len();
        if !needing_token.is_empty() && (round_trip_us < FAR_US || is_for_retries) {
            self.grant_retries(needing_token, &mut applied).await;
        }
        Ok(applied)
    }

    /// The retry budgets' accounts, from which retries withdraw their retry tokens.
    #[must_use]
    pub const fn accounts(&self) -> &Accounts {
        &self.accounts
    }

    /// Credits the buffered first executions to the retry budgets in the store. Deposits that fail are lost.
    ///
    /// # Errors
    /// If a write fails.
    pub async fn flush(&self) -> Result<(), StoreError> {
        let pending = std::mem::take(&mut *self.pending());
        if pending.is_empty() {
            return Ok(());
        }
        let now = self.driver.moment().now;
        self.known.note(pending.iter().map(|(id, (limits, _))| (id, *limits)), now);
        let deposit = |(id, (limits, firsts))| {
            let posting = Posting { limits, firsts, entry: Entry::Deposit };
            (id, posting)
        };
        let deposits: Vec<_> = pending.into_iter().map(deposit).collect();
        let mut result = Ok(());
        for chunk in deposits.chunks(DEPOSITS_AT_ONCE) {
            let posted = self.accounts.post(chunk.to_vec()).await;
            let is_store_away = posted.iter().all(Result::is_err);
            result = result.and(posted.into_iter().try_for_each(|posted| posted.map(drop)));
            if is_store_away {
                break;
            }
        }
        result
    }

    pub(crate) fn dropped(&self) -> Dropped {
        self.known.dropped.named("budget_list")
    }

    /// Refreshes the cache of operators' budget increases, and flushes the list of retry budgets in use.
    pub(crate) async fn exchange(&self) -> Result<(), StoreError> {
        self.raises.refresh(&self.driver).await?;
        self.known.flush(&self.driver).await
    }

    /// The retry budgets that claims used in the last day, up to [`KNOWN_MAX`].
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn known(&self) -> Result<BTreeMap<AccountId, Limits>, StoreError> {
        self.known.list(&self.driver).await
    }

    /// The temporary increases that operators have given to retry budgets.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn raises(&self) -> Result<Raises, StoreError> {
        self.raises.read(&self.driver).await
    }

    /// Replaces the temporary increase of the retry budgets of `rule`. Each other server applies it two seconds after
    /// it handles its next retry.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn raise(&self, namespace: &str, rule: &str, raise: Raise) -> Result<(), StoreError> {
        self.raises.set(&self.driver, (namespace, rule), raise).await
    }

    fn pending(&self) -> MutexGuard<'_, BTreeMap<AccountId, (Limits, u64)>> {
        self.pending.lock()
    }

    fn deposit(&self, claim: &BudgetedClaim) {
        let mut pending = self.pending();
        for (_, id, limits) in claim.accounts() {
            pending.entry(id).or_insert((limits, 0)).1 += 1;
        }
    }

    /// Withdraws retry tokens for the claims that need them, sends these claims again, and puts their replies into
    /// `applied`.
    async fn grant_retries(&self, needing_token: Vec<Placed>, applied: &mut Applied) {
        let Applied { results, standings, incidents, .. } = applied;
        let mut first_per_key = BTreeMap::new();
        let mut others = Vec::new();
        for (at, claim) in needing_token {
            match first_per_key.entry(claim.identity) {
                std::collections::btree_map::Entry::Vacant(free) => drop(free.insert((at, claim))),
                std::collections::btree_map::Entry::Occupied(_) => others.push((at, claim)),
            }
        }
        let (granted, denied) = self.withdraw(first_per_key.into_values().collect()).await;
        let mut place = |at: usize, answered: StoreReply| {
            if let Some(result) = results.get_mut(at) {
                *result = answered;
            }
        };
        others.retain(|(at, claim)| {
            let denied = denied.get(&claim.identity);
            if let Some((_, why)) = denied {
                place(*at, why.clone());
            }
            denied.is_none()
        });
        for (at, why) in denied.into_values() {
            place(at, why);
        }
        let answers = self.claim_again(&granted, &others, standings, incidents).await;
        let mut refunds = Vec::new();
        for (at, answered) in answers {
            if let Some((_, claim)) = granted.iter().find(|(index, _)| *index == at)
                && matches!(&answered, Ok(reply) if !matches!(reply, Reply::Claimed(_)))
            {
                refunds.extend(claim.accounts().map(|(_, id, limits)| (id, limits)));
            }
            place(at, answered);
        }
        self.refund(refunds).await;
    }

    /// Withdraws retry tokens for `claims`. Returns the claims that got their tokens, and the replies to the others.
    async fn withdraw(
        &self,
        claims: Vec<Placed>,
    ) -> (Vec<Placed>, BTreeMap<Identity, (usize, StoreReply)>) {
        let mut postings = Vec::new();
        for (_, id, limits) in claims.iter().flat_map(|(_, claim)| claim.accounts()) {
            let firsts = self.pending().remove(&id).map_or(0, |(_, firsts)| firsts);
            postings.push((id, Posting { limits, firsts, entry: Entry::Withdraw }));
        }
        let now = self.driver.moment().now;
        self.known.note(postings.iter().map(|(id, posting)| (id, posting.limits)), now);
        for (id, posting) in &mut postings {
            posting.limits = self.raises.applied(id, posting.limits, now);
        }
        let mut posted = self.accounts.post(postings).await.into_iter();
        let (mut granted, mut denied, mut refunds) = (Vec::new(), BTreeMap::new(), Vec::new());
        for (at, claim) in claims {
            let (mut withdrawn, mut verdict) = (Vec::new(), Ok(None));
            for (scope, id, limits) in claim.accounts() {
                match posted.next().unwrap_or_else(|| Err(no_answer())) {
                    Ok(Posted::Done) => withdrawn.push((id, limits)),
                    Ok(Posted::Denied(denied)) => {
                        let window_s = limits.window_s;
                        verdict =
                            verdict.map(|_| Some(Verdict::OverBudget { scope, denied, window_s }));
                    }
                    Err(error) => verdict = Err(error),
                }
            }
            match verdict {
                Ok(None) => granted.push((at, claim)),
                Ok(Some(verdict)) => {
                    denied.insert(claim.identity, (at, Ok(Reply::NotClaimed(verdict))));
                    refunds.extend(withdrawn);
                }
                Err(error) => {
                    denied.insert(claim.identity, (at, Err(error)));
                    refunds.extend(withdrawn);
                }
            }
        }
        self.refund(refunds).await;
        (granted, denied)
    }

    /// Sends the claims again: first those with a retry token, then the other claims for the same keys.
    async fn claim_again(
        &self,
        granted: &[Placed],
        others: &[Placed],
        standings: &mut [Option<KeyStanding>],
        incidents: &mut Vec<Incident>,
    ) -> Vec<(usize, StoreReply)> {
        let with_token = granted.iter().map(|(_, claim)| claim.without_budget());
        let needing_token = others.iter().map(|(_, claim)| claim.with_budget());
        let operations: Vec<_> = with_token.chain(needing_token).collect();
        let places = granted.iter().chain(others).map(|(at, _)| *at);
        let count = operations.len();
        if count == 0 {
            return Vec::new();
        }
        let applied = self.driver.apply(operations).await;
        let results = match applied {
            Ok(applied) => {
                incidents.extend(applied.incidents);
                for (at, standing) in places.clone().zip(applied.standings) {
                    standings[at] = standing;
                }
                applied.results
            }
            Err(error) => vec![Err(error); count],
        };
        let retry_later_without_token = |answered| match answered {
            // Answer "retry later": another claim in the batch took this key's retry token, and did not use it.
            Ok(Reply::NeedsRetryToken(_)) => {
                Ok(Reply::NotClaimed(Verdict::RetryLater { after_us: 0 }))
            }
            other => other,
        };
        places.zip(results.into_iter().map(retry_later_without_token)).collect()
    }

    /// Refunds unused retry tokens. If that fails, the retry budget is smaller until its window ends.
    async fn refund(&self, accounts: Vec<(AccountId, Limits)>) {
        if accounts.is_empty() {
            return;
        }
        let refund = |(id, limits)| (id, Posting { limits, firsts: 0, entry: Entry::Refund });
        for posted in self.accounts.post(accounts.into_iter().map(refund).collect()).await {
            if let Err(error) = posted {
                tracing::debug!(%error, "a withdrawal that came to nothing stays withdrawn");
            }
        }
    }
}

fn no_answer() -> StoreError {
    StoreError::Down("the store gave no result".to_owned())
}
