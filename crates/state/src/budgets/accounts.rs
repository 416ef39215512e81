//! The accounts of retry budgets. First executions make deposits, and each re-execution withdraws a
//! retry token. A *posting* is one deposit, withdrawal or refund.
//!
//! A retry budget limits how many retries reach the upstream in a window of time. Each budget's
//! account is one store entry, which all servers change by compare-and-swap.

use std::collections::{BTreeMap, HashMap};

use latchkey_core::budget::{Account, AccountId, Posted, Posting};
use latchkey_core::time::StoreTime;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::clocks::Moment;
use crate::tables::rounds::busy;
use crate::tables::side_data::SideData;
use crate::tables::text::Text;
use crate::{Collection, Kept, Name, StoreError, Value};

/// How many accounts of retry budgets are cached. An uncached account costs one more round trip to
/// the store.
const CACHED_MAX: usize = 4096;

/// The accounts of all retry budgets.
///
/// **Durability: stored before the reply.** A deposit, withdrawal or refund returns only after it
/// is stored.
///
/// A server batches these updates, so they do not conflict with each other: one caller at a time
/// writes to the store, and includes all queued updates.
#[derive(Debug)]
pub struct Accounts {
    side_data: SideData,
    waiting: Mutex<Vec<WaitingPosting>>,
    /// The retry budgets' accounts as this server last wrote them. The task that calls the store
    /// holds the lock.
    cache: tokio::sync::Mutex<HashMap<Name, Value>>,
}

/// A posting that is not written yet, and the channel on which its caller gets the result.
#[derive(Debug)]
struct WaitingPosting {
    account: AccountId,
    posting: Posting,
    sender: oneshot::Sender<Result<Posted, StoreError>>,
}

impl Accounts {
    /// The retry budgets' accounts in the store of `side_data`. A server needs only one such value.
    #[must_use]
    pub fn new(side_data: SideData) -> Self {
        Self { side_data, waiting: Mutex::default(), cache: tokio::sync::Mutex::default() }
    }

    /// Applies deposits, withdrawals and refunds to retry budgets, and returns the results in their
    /// order. A missing account is empty. If a result is unknown, do not repeat the posting:
    /// budgets may become smaller, never larger.
    pub async fn post(
        &self,
        postings: Vec<(AccountId, Posting)>,
    ) -> Vec<Result<Posted, StoreError>> {
        let mut receivers = self.enqueue(postings);

        let mut cache = self.cache.lock().await;
        // An earlier caller's batch may already have written these updates to the store.
        if receivers.first().is_some_and(oneshot::Receiver::is_empty) {
            self.post_all_waiting(&mut cache).await;
        }

        // A result is missing only if the caller that took our postings was cancelled.
        receivers
            .iter_mut()
            .map(|receiver| receiver.try_recv().unwrap_or_else(|_| Err(busy())))
            .collect()
    }

    /// Queues `postings`, and returns a receiver for the result of each.
    fn enqueue(
        &self,
        postings: Vec<(AccountId, Posting)>,
    ) -> Vec<oneshot::Receiver<Result<Posted, StoreError>>> {
        let mut receivers = Vec::with_capacity(postings.len());
        // Queue under one lock, so that these updates of retry budgets all end up in the same
        // batch.
        let mut waiting = self.waiting.lock();
        for (account, posting) in postings {
            let (sender, receiver) = oneshot::channel();
            waiting.push(WaitingPosting { account, posting, sender });
            receivers.push(receiver);
        }
        receivers
    }

    /// Writes each retry budget's account once, with all of its queued updates.
    async fn post_all_waiting(&self, cache: &mut HashMap<Name, Value>) {
        if cache.len() > CACHED_MAX {
            cache.clear();
        }

        let all_waiting = std::mem::take(&mut *self.waiting.lock());
        let mut by_account = BTreeMap::<AccountId, Vec<WaitingPosting>>::new();
        for waiting in all_waiting {
            let has_given_up = waiting.sender.is_closed();
            if !has_given_up {
                by_account.entry(waiting.account.clone()).or_default().push(waiting);
            }
        }

        let names: Vec<_> = by_account.keys().map(|id| Name(id.digest())).collect();
        let accounts: Vec<_> = by_account.into_iter().collect();
        let decide = |index: usize, text: Option<&str>, moment: Moment| {
            let (id, postings) = &accounts[index];
            post_to_account(id, text, postings, moment.now)
        };
        let results =
            self.side_data.update_known(Collection::Accounts, &names, cache, decide).await;

        for ((_, postings), result) in accounts.into_iter().zip(results) {
            for (index, waiting) in postings.into_iter().enumerate() {
                let posted = result.as_ref().map(|posted| posted[index]).map_err(Clone::clone);
                let _may_be_gone = waiting.sender.send(posted);
            }
        }
    }

    /// Reads the retry budgets' accounts with these `ids`, in the same order. A missing account is
    /// empty.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn read(&self, ids: &[AccountId]) -> Result<Vec<Account>, StoreError> {
        let names: Vec<_> = ids.iter().map(|id| Name(id.digest())).collect();
        // An update that makes no change (`None`) is a read.
        let read = |_, text: Option<&str>, _| (None, parse(text));
        self.side_data.update_all(Collection::Accounts, &names, read).await.into_iter().collect()
    }
}

/// Applies the deposits, withdrawals and refunds in `postings` to the retry budget that is
/// serialised in `text`. Returns what to write, and the result of each posting.
fn post_to_account(
    id: &AccountId,
    text: Option<&str>,
    postings: &[WaitingPosting],
    now: StoreTime,
) -> (Option<Text>, Vec<Posted>) {
    let mut account = parse(text);
    let mut results = Vec::with_capacity(postings.len());
    let mut has_changed = false;
    for WaitingPosting { posting, .. } in postings {
        let posted = account.post(posting, now);
        // A denied retry token causes no write, unless the same update also credits first
        // executions to the budget.
        has_changed |= posted == Posted::Done || posting.firsts > 0;
        results.push(posted);
    }

    let kept = Kept::Until(account.expires_at(id.window_s));
    (has_changed.then(|| Text::Put(account.to_string(), kept)), results)
}

/// Parses a retry budget's account. A damaged account counts as empty, and is accurate again after
/// one window.
fn parse(text: Option<&str>) -> Account {
    text.and_then(Account::parse).unwrap_or_default()
}
