//! Three durable lists: requests that may have run twice, retries that ran after their stuck key
//! was released, and unknown outcomes in sessions (rules with `one_at_a_time`).
//!
//! An entry's storage name has three parts: its list, its time, and a digest of its attempt. So
//! each list is in the order of time, and two servers that find the same attempt write one entry.
//!
//! A server writes an entry after the key's record, and before its reply. If that write fails, the
//! task `flush_buffers` repeats it. The entries that unauthenticated senders can cause have a daily
//! limit.
//!
//! Operators review these lists. An entry is *checked* once an operator has reviewed it.

mod entry;

use std::collections::{BTreeMap, BTreeSet};

use latchkey_core::time::{DAY, StoreTime};
use latchkey_core::transition::duplicates::Cause;
use parking_lot::Mutex;
use tracing::{error, warn};

use self::entry::time_in_name;
pub use self::entry::{Check, Duplicate, List, id_of, name_of};
use crate::tables::allowances::{Allowances, Share};
use crate::tables::side_data::SideData;
use crate::tables::text::Text;
use crate::tables::write_buffer::WriteBuffer;
use crate::tables::{RowChange, Table};
use crate::{Collection, Kept, Name, StoreError, Write};

/// The most suspected duplicates that are buffered while store writes fail. Further ones are only
/// logged.
const UNWRITTEN_MAX: usize = 10_000;

/// How many suspected duplicates are written or deleted at once.
const CHUNK: usize = 500;

/// A suspected duplicate, as read from its list in the store.
#[derive(Clone, Debug)]
pub struct ListedDuplicate {
    /// The suspected duplicate's name in the store.
    pub name: Name,
    /// When the suspected duplicate occurred, as encoded in its storage name.
    pub at: StoreTime,
    /// The suspected duplicate, unless its stored value is damaged or a newer version wrote it.
    pub duplicate: Option<Duplicate>,
}

/// The lists of suspected duplicates and of retries that ran after their stuck key was released.
///
/// **Durability: stored.** A server writes an entry after the key's record, and before it replies.
/// If that write fails, the payment goes on, and the entry waits in memory for `Self::flush`.
///
/// Retry budgets limit how fast the lists grow. What unauthenticated senders can cause also has a
/// daily limit on each server.
#[derive(Debug)]
pub struct Duplicates {
    side_data: SideData,
    /// The entries that the store has not confirmed yet.
    unwritten: Mutex<WriteBuffer<BTreeMap<Name, Duplicate>, UNWRITTEN_MAX>>,
    unauthenticated_quota: Allowances,
    /// The daily limit for the list of sessions. `unauthenticated_quota` serves the other two
    /// lists.
    session_quota: Allowances,
}

impl Duplicates {
    pub(crate) fn new(side_data: SideData) -> Self {
        Self {
            side_data,
            unwritten: Mutex::default(),
            unauthenticated_quota: Allowances::default(),
            session_quota: Allowances::default(),
        }
    }

    /// Stores the suspected duplicates that are not stored yet, and deletes the entries that they
    /// make obsolete. After a failure, `Self::flush` writes them.
    pub async fn note(&self, duplicates: Vec<Duplicate>) {
        let mut duplicates: Vec<_> = duplicates
            .into_iter()
            .filter_map(|duplicate| self.apply_daily_limit(duplicate))
            .collect();
        // A session's unknown outcome leaves its list once it is known (`is_withdrawn`), or once an
        // entry that pairs it with a later success replaces it.
        let outdated: BTreeSet<_> = duplicates.iter().filter_map(Duplicate::outdated).collect();
        duplicates.retain(|duplicate| !duplicate.is_withdrawn);
        log_contradictions(&duplicates);

        // Buffer the duplicates for the next flush first, because the caller can be cancelled
        // during the write.
        self.buffer(&duplicates);
        if let Err(error) = self.write(duplicates).await {
            warn!(
                %error,
                "cannot record yet that a request may have run twice. The server tries again"
            );
            return;
        }

        if !outdated.is_empty() {
            self.delete_unchecked(&Vec::from_iter(outdated)).await;
        }
    }

    /// Deletes the entries under `names`, except those that an operator has reviewed.
    async fn delete_unchecked(&self, names: &[Name]) {
        let delete = |_, row: Option<Duplicate>, _| {
            let is_unchecked = row.is_some_and(|duplicate| duplicate.check.is_none());
            (is_unchecked.then_some(RowChange::Delete), ())
        };
        // Ignore a failure: it only leaves operators one entry too many to check.
        self.table().update_all(names, delete).await;
    }

    /// Writes the buffered suspected duplicates to the store.
    pub(crate) async fn flush(&self) -> Result<(), StoreError> {
        let waiting: Vec<_> = self.unwritten.lock().items().values().cloned().collect();
        self.write(waiting).await
    }

    /// Stores the suspected duplicates that are not stored yet.
    ///
    /// # Errors
    /// If the store cannot be reached. Some of the entries may have been written.
    pub async fn write(&self, duplicates: Vec<Duplicate>) -> Result<(), StoreError> {
        self.write_new(duplicates).await.map(drop)
    }

    /// Stores the suspected duplicates that are not stored yet, and returns how many were new.
    pub(crate) async fn write_new(&self, duplicates: Vec<Duplicate>) -> Result<u64, StoreError> {
        let mut by_name = BTreeMap::new();
        for duplicate in duplicates {
            by_name.entry(duplicate.name()).or_insert(duplicate);
        }
        let mut rows: Vec<_> =
            by_name.into_iter().map(|(name, duplicate)| (name, duplicate, Kept::Listed)).collect();

        let mut added = 0;
        while !rows.is_empty() {
            let chunk = rows.split_off(rows.len().saturating_sub(CHUNK));
            added += self.write_chunk(chunk).await?;
        }
        Ok(added)
    }

    /// Adds `rows` in one request, and takes the stored ones out of the buffer. Returns how many
    /// were new.
    async fn write_chunk(&self, rows: Vec<(Name, Duplicate, Kept)>) -> Result<u64, StoreError> {
        let names: Vec<_> = rows.iter().map(|(name, ..)| *name).collect();
        let answers = self.table().add_all(rows).await;

        let mut added = 0;
        let mut last_error = None;
        for (name, answer) in names.into_iter().zip(answers) {
            match answer {
                Ok(None) => added += 1,
                // The store already had an entry under this name.
                Ok(Some(_)) | Err(StoreError::Unreadable(_)) => {}
                Err(error) => {
                    last_error = Some(error);
                    continue;
                }
            }
            self.unwritten.lock().items_mut().remove(&name);
        }
        last_error.map_or(Ok(added), Err)
    }

    /// Up to `limit` duplicates of `list` after the cursor `after`, the latest first. Only the last
    /// page is short.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn page(
        &self,
        list: List,
        after: Name,
        limit: usize,
    ) -> Result<Vec<ListedDuplicate>, StoreError> {
        let texts = self.side_data.texts(Collection::Duplicates, Some(after), limit).await?;

        let mut page = Vec::new();
        for (name, text) in texts {
            if list.has(name) {
                let duplicate = serde_json::from_str(&text).ok();
                page.push(ListedDuplicate { name, at: StoreTime(time_in_name(name)), duplicate });
            }
        }
        Ok(page)
    }

    /// The suspected duplicates that are stored under `names`, in the same order.
    ///
    /// # Errors
    /// If the store cannot be reached, or an entry is unreadable.
    pub async fn get_all(&self, names: &[Name]) -> Result<Vec<Option<Duplicate>>, StoreError> {
        self.table().get_all(names).await.into_iter().collect()
    }

    /// Marks suspected duplicates as reviewed by an operator. `names` must be distinct. An entry
    /// keeps its first review. Returns the updated entries, in the order of `names`.
    ///
    /// # Errors
    /// If the store cannot be reached. Some of the entries may have been marked.
    pub async fn check_all(
        &self,
        names: &[Name],
        check: &Check,
    ) -> Result<Vec<Option<Duplicate>>, StoreError> {
        let add_check = |_, row: Option<Duplicate>, _| match row {
            Some(mut duplicate) if duplicate.check.is_none() => {
                duplicate.check = Some(check.clone());
                (Some(RowChange::Put(duplicate.clone(), Kept::Listed)), Some(duplicate))
            }
            unchanged => (None, unchanged),
        };
        self.table().update_all(names, add_check).await.into_iter().collect()
    }

    /// Deletes some of the suspected duplicates from before `oldest`. The next call deletes
    /// more.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn trim(&self, oldest: StoreTime) -> Result<(), StoreError> {
        for list in [List::Suspected, List::AfterRelease, List::Sessions] {
            self.trim_list(list, oldest).await?;
        }
        Ok(())
    }

    /// Deletes up to [`CHUNK`] entries of `list` from before `oldest`.
    async fn trim_list(&self, list: List, oldest: StoreTime) -> Result<(), StoreError> {
        let store = &self.side_data.store;
        let old = store.list(Collection::Duplicates, Some(list.before(oldest)), CHUNK).await?;

        let mut deletions = Vec::new();
        for (name, value) in old {
            if list.has(name) {
                let now = self.side_data.clocks.estimate(&name).now;
                let deletion = Text::Delete.write(name, now);
                deletions.push(Write { expected: Some(value.version), ..deletion });
            }
        }
        if deletions.is_empty() {
            return Ok(());
        }

        for answer in store.swap(Collection::Duplicates, deletions).await {
            answer?;
        }
        Ok(())
    }

    /// Counts `duplicate` against its rule's daily limit, and returns the entry to store. The first
    /// duplicate above the limit becomes a notice that the limit was reached. Later duplicates are
    /// only logged, and return `None`.
    fn apply_daily_limit(&self, duplicate: Duplicate) -> Option<Duplicate> {
        if duplicate.is_withdrawn {
            return Some(duplicate);
        }
        let Some(limit) = duplicate.daily_limit else { return Some(duplicate) };

        let name = duplicate.name();
        let now = self.side_data.moment().now;
        let share = Share { namespace: &duplicate.namespace, rule: &duplicate.rule, lifetime: DAY };
        let (allowances, notice) = match duplicate.list() {
            List::Sessions => (&self.session_quota, Cause::SessionLimit),
            List::Suspected | List::AfterRelease => {
                (&self.unauthenticated_quota, Cause::DailyLimit)
            }
        };

        if allowances.admit(share, &name.0, limit, now) {
            return Some(duplicate);
        }
        // One more place is for the notice.
        if allowances.admit(share, &name.0, limit.saturating_add(1), now) {
            return Some(Duplicate { cause: notice, ..duplicate });
        }

        warn!(
            ?duplicate,
            "a request may have run twice, and is not listed, because its rule is open to \
             unauthenticated senders and has reached its daily limit. Raise stranger_keys_max if these \
             requests are real"
        );
        None
    }

    /// Keeps `duplicates` in memory until the store has them. If the buffer is full, logs them
    /// instead.
    fn buffer(&self, duplicates: &[Duplicate]) {
        let mut unwritten = self.unwritten.lock();
        for duplicate in duplicates {
            if let Some(entries) = unwritten.admit() {
                entries.entry(duplicate.name()).or_insert_with(|| duplicate.clone());
            } else {
                error!(
                    ?duplicate,
                    "a request may have run twice, and may be missing from the list, because \
                     the store takes no entries. Keep this line"
                );
            }
        }
    }

    fn table(&self) -> Table<Duplicate> {
        Table::new(&self.side_data, Collection::Duplicates)
    }
}

fn log_contradictions(duplicates: &[Duplicate]) {
    for Duplicate { cause, rule, request_id, .. } in duplicates {
        if *cause == Cause::Contradiction {
            error!(
                rule,
                request_id,
                "the service has contradicted a key's result, or its own answer. \
                 See `latchkey duplicates`"
            );
        }
    }
}
