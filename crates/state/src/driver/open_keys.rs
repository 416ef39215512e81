//! Scans the keys without a final result. Keys that wait for a retry have their own read limits, so
//! they never crowd a stuck key out of the scan.
//!
//! The server scans for operators. A *stuck* key needs an operator's decision. The store lists all
//! *open* records, those without a final result. If that list grows long, a background sweep takes
//! the waiting keys off it, and keeps *pointers* to them in a separate index. So a scan reads the
//! list first, and then the index.

use std::collections::HashSet;

use latchkey_core::key::identity::Identity;
use latchkey_core::record::Record;
use latchkey_core::retention::Waiting;

use super::{Driver, last_of_full_page};
use crate::{Name, StoreError};

/// The page size for reads. Claims can run between two pages.
const PAGE_SIZE: usize = 1_000;

/// The most unfinished keys that a scan reads, by their state. More would slow down the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadLimits {
    /// The most stuck or running keys that a scan reads.
    pub stuck_or_running: usize,
    /// The scan's limit for keys that wait for a retry, and may have had an effect
    /// ([`Waiting::Unconfirmed`]).
    pub unconfirmed: usize,
    /// The scan's limit for keys that wait for a retry, and had no effect
    /// ([`Waiting::WithoutEffect`]).
    pub without_effect: usize,
}

/// A paged scan of the records without a final result. Keys that change during the scan may be
/// missing.
#[derive(Debug)]
pub struct OpenRecords<'a> {
    driver: &'a Driver,
    /// How many more keys the scan may read, by their state.
    remaining: ReadLimits,
    source: Source,
    /// The last name that was read from `source`. `None` at its beginning.
    after: Option<Name>,
    /// The keys that wait for a retry, and were found in the list of open records. The separate
    /// index of such keys may return them again.
    listed_waiting: HashSet<Identity>,
    lacks_stuck_keys: bool,
    lacks_waiting_keys: bool,
}

/// Where the next page of unfinished keys comes from. The list of open records is read before the
/// index of keys that wait for a retry, so a key that moves from the list to the index meanwhile is
/// still found.
#[derive(Clone, Copy, Debug)]
enum Source {
    /// The store's list of open records. It has all stuck and running keys, and some waiting ones.
    Listed,
    /// The index of one kind of waiting keys, which the sweep has taken off that list.
    Pointers(Waiting),
    Ended,
}

impl ReadLimits {
    /// Limits for a scan that reads only stuck and running keys.
    pub const STUCK: Self = Self { stuck_or_running: 250_000, unconfirmed: 0, without_effect: 0 };

    /// Limits for reading stuck and running keys, and keys that wait for a retry: up to `each` that
    /// may have had an effect, and up to `each` that had none.
    #[must_use]
    pub const fn with_waiting(each: usize) -> Self {
        Self { unconfirmed: each, without_effect: each, ..Self::STUCK }
    }

    const fn of_kind(&mut self, kind: Waiting) -> &mut usize {
        match kind {
            Waiting::Unconfirmed => &mut self.unconfirmed,
            Waiting::WithoutEffect => &mut self.without_effect,
        }
    }
}

impl Driver {
    /// Begins to read the keys without a final result.
    #[must_use]
    pub fn open_records(&self, limits: ReadLimits) -> OpenRecords<'_> {
        OpenRecords {
            driver: self,
            remaining: limits,
            source: Source::Listed,
            after: None,
            listed_waiting: HashSet::new(),
            lacks_stuck_keys: false,
            lacks_waiting_keys: false,
        }
    }
}

impl OpenRecords<'_> {
    /// The next page, which may be empty. `None` after the last one.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn next(&mut self) -> Result<Option<Vec<(Identity, Record)>>, StoreError> {
        match self.source {
            Source::Listed => self.next_listed().await.map(Some),
            Source::Pointers(kind) => self.next_unlisted(kind).await.map(Some),
            Source::Ended => Ok(None),
        }
    }

    /// Whether the scan left some stuck or running keys unread, because it reached its read limit.
    #[must_use]
    pub const fn lacks_stuck_keys(&self) -> bool {
        self.lacks_stuck_keys
    }

    /// Whether some keys that wait for a retry may have been left unread.
    #[must_use]
    pub const fn lacks_waiting_keys(&self) -> bool {
        self.lacks_waiting_keys
    }

    /// Reads a page of the list of open records, and returns the keys that are within the limits.
    async fn next_listed(&mut self) -> Result<Vec<(Identity, Record)>, StoreError> {
        let after = self.after.map(|Name(name)| Identity(name));
        let (records, next) = self.driver.open(after, PAGE_SIZE).await?;

        let mut page = Vec::new();
        for (identity, record) in records {
            // `None` means that the key does not wait for a retry, so it is stuck or running.
            match record.waiting() {
                None if self.remaining.stuck_or_running == 0 => self.lacks_stuck_keys = true,
                None => {
                    self.remaining.stuck_or_running -= 1;
                    page.push((identity, record));
                }
                Some(kind) if *self.remaining.of_kind(kind) == 0 => self.lacks_waiting_keys = true,
                Some(kind) => {
                    *self.remaining.of_kind(kind) -= 1;
                    self.listed_waiting.insert(identity);
                    page.push((identity, record));
                }
            }
        }

        // Leave the list at its end, or once the limit for stuck keys is exceeded.
        self.after =
            if self.lacks_stuck_keys { None } else { next.map(|Identity(name)| Name(name)) };
        if self.after.is_none() {
            self.source = Source::Pointers(Waiting::Unconfirmed);
        }
        Ok(page)
    }

    /// Reads a page of the index of waiting keys of `kind`. Leaves out the keys that the list has
    /// returned already.
    async fn next_unlisted(
        &mut self,
        kind: Waiting,
    ) -> Result<Vec<(Identity, Record)>, StoreError> {
        let limit = PAGE_SIZE.min(*self.remaining.of_kind(kind));
        let pointers = match limit {
            0 => Vec::new(),
            _ => self.driver.pointers(kind, self.after, limit).await?,
        };
        *self.remaining.of_kind(kind) -= pointers.len();
        // If the limit is used up, the index may have more keys than were read.
        self.lacks_waiting_keys |= limit == 0;

        self.after = last_of_full_page(&pointers, limit).map(|last| last.name);
        if self.after.is_none() {
            self.source = match kind {
                Waiting::Unconfirmed => Source::Pointers(Waiting::WithoutEffect),
                Waiting::WithoutEffect => Source::Ended,
            };
        }

        let moment = self.driver.moment();
        let mut page = Vec::new();
        // A pointer has no target if its key no longer waits.
        for decoded in pointers.into_iter().filter_map(|pointer| pointer.target) {
            let identity = Identity(decoded.name.0);
            let is_shown = decoded.record.is_shown(moment.now, moment.is_clock_in_doubt);
            if is_shown && !self.listed_waiting.contains(&identity) {
                page.push((identity, decoded.record));
            }
        }
        Ok(page)
    }
}
