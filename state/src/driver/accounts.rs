//! The accounts that re-executions are paid from.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Mutex, PoisonError};

use latchkey_core::budget::{Account, AccountId, Posted, Posting};
use tokio::sync::oneshot;

use super::{Driver, Moment, busy};
use crate::tables::side_data::Text;
use crate::{Collection, Kept, Name, StoreError, Value};

/// How many accounts are remembered. Others need one more round trip.
const KNOWN_MAX: usize = 4096;

type Waiting = ((AccountId, Posting), oneshot::Sender<Result<Posted, StoreError>>);

/// One server's postings do not compete with each other. Those that have waited go out together.
#[derive(Debug, Default)]
pub(super) struct Accounts {
    waiting: Mutex<Vec<Waiting>>,
    known: tokio::sync::Mutex<HashMap<Name, Value>>,
}

// === impl Driver ===

impl Driver {
    /// Posts to accounts and answers in their order. An account that does not exist is empty. If the
    /// result is unknown, do not repeat the posting: budgets may become smaller, never larger.
    pub async fn post(
        &self,
        postings: Vec<(AccountId, Posting)>,
    ) -> Vec<Result<Posted, StoreError>> {
        let waiting = || self.accounts.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        let (senders, mut answers): (Vec<_>, Vec<_>) =
            postings.iter().map(|_| oneshot::channel()).unzip();
        waiting().extend(postings.into_iter().zip(senders));
        let mut known = self.accounts.known.lock().await;
        // An earlier caller may have taken these along.
        if answers.first().is_some_and(oneshot::Receiver::is_empty) {
            if known.len() > KNOWN_MAX {
                known.clear();
            }
            let all = std::mem::take(&mut *waiting());
            let (postings, senders): (Vec<_>, Vec<_>) =
                all.into_iter().filter(|(_, it)| !it.is_closed()).unzip();
            for (sender, result) in
                senders.into_iter().zip(self.post_now(postings, &mut known).await)
            {
                let _may_be_gone = sender.send(result);
            }
        }
        answers.iter_mut().map(|it| it.try_recv().unwrap_or_else(|_| Err(busy()))).collect()
    }

    async fn post_now(
        &self,
        postings: Vec<(AccountId, Posting)>,
        known: &mut HashMap<Name, Value>,
    ) -> Vec<Result<Posted, StoreError>> {
        let count = postings.len();
        let mut accounts = BTreeMap::<_, Vec<_>>::new();
        for (at, (id, posting)) in postings.into_iter().enumerate() {
            accounts.entry(id).or_default().push((at, posting));
        }
        let names: Vec<_> = accounts.keys().map(|id| Name(id.digest())).collect();
        let accounts: Vec<_> = accounts.into_iter().collect();
        let post = |at: usize, text: Option<&str>, moment: Moment| {
            let (id, postings): &(AccountId, Vec<(usize, Posting)>) = &accounts[at];
            let mut account = parse(text);
            let posted: Vec<_> =
                postings.iter().map(|(_, posting)| account.post(posting, moment.now)).collect();
            // A withdrawal that is denied writes nothing.
            let counts = postings.iter().any(|(_, posting)| posting.firsts > 0);
            let changed = counts || posted.contains(&Posted::Done);
            let kept = Kept::Until(account.expires_at(id.window_s));
            (changed.then(|| Text::Put(account.to_string(), kept)), posted)
        };
        let posted = self.side_data().update_known(Collection::Accounts, &names, known, post).await;
        let mut results = vec![Ok(Posted::Done); count];
        for (posted, (_, postings)) in posted.into_iter().zip(&accounts) {
            for (nth, (at, _)) in postings.iter().enumerate() {
                results[*at] = posted.as_ref().map(|posted| posted[nth]).map_err(Clone::clone);
            }
        }
        results
    }

    /// The accounts of these names, in their order. One that does not exist is empty.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn accounts(&self, ids: &[AccountId]) -> Result<Vec<Account>, StoreError> {
        let names: Vec<_> = ids.iter().map(|id| Name(id.digest())).collect();
        let read = |_, text: Option<&str>, _| (None, parse(text));
        self.side_data().update_all(Collection::Accounts, &names, read).await.into_iter().collect()
    }
}

/// A damaged account is an empty one: it is full again after a window.
fn parse(text: Option<&str>) -> Account {
    text.and_then(Account::parse).unwrap_or_default()
}
