//! Enforces retry budgets, which limit how many retries reach the upstream in a window of time.
//!
//! A claim under a budget goes to the driver first. If it is a re-execution, the reply is
//! `NeedsRetryToken`. The server withdraws a retry token from the client's and the rule's accounts,
//! and sends the claim again without its budget. If that claim is refused, the tokens are returned.
//! First executions need no extra step: they are counted in memory and flushed to the store
//! periodically.
//!
//! * **A rejected retry changes no record.**
//! * **Never more than the budget** plus any increase, however many servers there are: a withdrawal
//!   is a conditional write. If a server dies or the store is unreachable, deposits and refunds can
//!   get lost. That makes budgets smaller, never larger.
//! * If a batch has several claims for one key, only one takes a retry token, since only one can be
//!   granted.
//!
//! A *claim* is a gateway's request to run a key, and the *driver* applies it to the store. Each
//! budget has an *account*: first executions make deposits, and each retry withdraws a token.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use latchkey_core::budget::{AccountId, Entry, Limits, Posting};
use latchkey_core::operation::{Operation, Reply};
use parking_lot::{Mutex, MutexGuard};

use crate::tables::dropped::Dropped;
use crate::{Applied, Driver, StoreError};
use claim::BudgetedClaim;
use known::KnownBudgets;
use raises::RaiseCache;

mod accounts;
mod claim;
mod known;
mod raises;
mod retries;

pub use accounts::Accounts;
pub use known::KNOWN_MAX;
pub use raises::{Raise, Raises};

/// How often first executions are credited to the retry budgets in the store. With windows of a few
/// seconds, this delay can move a deposit into the next time slot.
pub const DEPOSIT_INTERVAL: Duration = Duration::from_millis(250);

/// With a distant store, retries are granted only if this many round trips to the store still fit
/// before their deadlines.
const GRANT_ROUND_TRIPS: u32 = 3;

/// The most deposits to retry budgets in one request to the store. Retries wait while it writes
/// them.
const DEPOSITS_AT_ONCE: usize = 100;

/// From this round-trip time on, withdrawing retry tokens would noticeably delay the rest of
/// the batch.
const FAR_ROUND_TRIP: Duration = Duration::from_millis(10);

/// Wraps a driver, and lets a re-execution run only if its budgets grant a retry token.
#[derive(Debug)]
pub struct Budgets {
    driver: Arc<Driver>,
    accounts: Accounts,
    /// The first executions that are not yet credited to their retry budgets in the store.
    pending: Mutex<BTreeMap<AccountId, PendingDeposit>>,
    known: KnownBudgets,
    raises: RaiseCache,
}

/// The first executions that one retry budget has not been credited with yet.
#[derive(Debug)]
struct PendingDeposit {
    limits: Limits,
    firsts: u64,
}

// === impl Budgets ===

impl Budgets {
    /// Enforces retry budgets for the claims that go to `driver`.
    #[must_use]
    pub fn new(driver: Arc<Driver>) -> Self {
        Self {
            accounts: Accounts::new(driver.side_data().clone()),
            driver,
            pending: Mutex::default(),
            known: KnownBudgets::default(),
            raises: RaiseCache::default(),
        }
    }

    /// Applies `operations` as [`Driver::apply`] does, within the retry budgets.
    ///
    /// Granting a retry takes more round trips. If the store's latency is high, the server makes
    /// them only if the batch has nothing but retries, and each has three round trips left before
    /// its deadline. Otherwise the retries get the reply `NeedsRetryToken`.
    ///
    /// # Errors
    /// The errors of [`Driver::apply`].
    pub async fn apply(&self, operations: Vec<Operation>) -> Result<Applied, StoreError> {
        let claims: Vec<_> = operations
            .iter()
            .enumerate()
            .map(|(index, operation)| BudgetedClaim::of(index, operation))
            .collect();
        let mut applied = self.driver.apply(operations).await?;

        // `claims` has `None` for each operation that is not a claim with a budget.
        let mut retries = Vec::new();
        for (claim, result) in claims.into_iter().zip(&applied.results) {
            let Some(claim) = claim else { continue };
            match result {
                Ok(Reply::NeedsRetryToken(budget)) => retries.push(claim.limited_by(*budget)),
                Ok(Reply::Claimed(claimed)) if claim.is_first(claimed) => self.deposit(&claim),
                Ok(_) | Err(_) => {}
            }
        }

        if !retries.is_empty() && self.has_time_to_grant(&retries, &applied) {
            self.grant_retries(retries, &mut applied).await;
        }
        Ok(applied)
    }

    /// Whether the batch can wait for the round trips that granting its `retries` takes.
    fn has_time_to_grant(&self, retries: &[BudgetedClaim], applied: &Applied) -> bool {
        let round_trip = self.driver.round_trip();
        if round_trip < FAR_ROUND_TRIP {
            return true;
        }

        let has_only_retries = retries.len() == applied.results.len();
        has_only_retries
            && retries.iter().all(|claim| {
                let until_deadline = claim.void_after.since(applied.now);
                until_deadline >= GRANT_ROUND_TRIPS * round_trip
            })
    }

    /// The retry budgets' accounts, from which retries withdraw their retry tokens.
    #[must_use]
    pub const fn accounts(&self) -> &Accounts {
        &self.accounts
    }

    /// Credits the buffered first executions to the retry budgets in the store. Deposits that fail
    /// are lost.
    ///
    /// # Errors
    /// If a write fails.
    pub async fn flush(&self) -> Result<(), StoreError> {
        let pending = std::mem::take(&mut *self.pending());
        if pending.is_empty() {
            return Ok(());
        }

        let now = self.driver.moment().now;
        self.known.note(pending.iter().map(|(id, deposit)| (id, deposit.limits)), now);

        let mut deposits = Vec::with_capacity(pending.len());
        for (id, PendingDeposit { limits, firsts }) in pending {
            deposits.push((id, Posting { limits, firsts, entry: Entry::Deposit }));
        }

        let mut result = Ok(());
        for chunk in deposits.chunks(DEPOSITS_AT_ONCE) {
            let posted = self.accounts.post(chunk.to_vec()).await;
            let is_store_down = posted.iter().all(Result::is_err);
            if result.is_ok()
                && let Some(error) = posted.into_iter().find_map(Result::err)
            {
                result = Err(error);
            }
            if is_store_down {
                break;
            }
        }
        result
    }

    pub(crate) fn dropped(&self) -> Dropped {
        self.known.dropped.named("budget_list")
    }

    /// Refreshes the cache of operators' budget increases, and flushes the list of retry budgets in
    /// use.
    pub(crate) async fn refresh_and_flush_limits(&self) -> Result<(), StoreError> {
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

    /// Replaces the temporary increase of the retry budgets of `rule`. Each other server applies it
    /// two seconds after it handles its next retry.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn raise(&self, namespace: &str, rule: &str, raise: Raise) -> Result<(), StoreError> {
        self.raises.set(&self.driver, namespace, rule, raise).await
    }

    fn pending(&self) -> MutexGuard<'_, BTreeMap<AccountId, PendingDeposit>> {
        self.pending.lock()
    }

    /// Counts a first execution in memory, for each of the claim's budgets, until the next flush.
    fn deposit(&self, claim: &BudgetedClaim) {
        let mut pending = self.pending();
        for (_, id, limits) in claim.accounts() {
            pending.entry(id).or_insert(PendingDeposit { limits, firsts: 0 }).firsts += 1;
        }
    }

    /// Refunds unused retry tokens. If that fails, the retry budget is smaller until its window
    /// ends.
    async fn refund(&self, accounts: Vec<(AccountId, Limits)>) {
        if accounts.is_empty() {
            return;
        }

        let refunds = accounts
            .into_iter()
            .map(|(id, limits)| (id, Posting { limits, firsts: 0, entry: Entry::Refund }))
            .collect();
        for posted in self.accounts.post(refunds).await {
            if let Err(error) = posted {
                tracing::debug!(%error, "a withdrawal that came to nothing stays withdrawn");
            }
        }
    }
}
