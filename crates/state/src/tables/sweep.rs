//! The one expiry sweep for all data other than keys' records. It lists each collection, and
//! deletes the entries that have expired, as the [collection declares](crate::collections).
//!
//! A round reads a bounded part of each collection, and the next round continues from there.
//! Readers do not depend on the sweep, because an expired row already counts as missing. The sweep
//! never deletes an entry that a newer version wrote.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;

use super::SideData;
use super::expiry::{EntryEnd, time_in_name};
use super::side_data::ListedText;
use super::text::Text;
use crate::clocks::Moment;
use crate::collections::{ExpiryRule, IfDamaged, InDoubt};
use crate::{Collection, Name, StoreError};

/// The most entries that the expiry sweep handles in one request. Claims wait while the store
/// deletes them.
const PAGE: usize = 200;

/// The most pages of one collection that one run of the expiry sweep reads. It reads another page
/// only if most entries of the previous page had expired.
const PAGES_MAX: usize = 10;

/// How many of the oldest entries one expiry sweep reads in a collection whose entry names begin
/// with a timestamp. Such entries are large, and each server adds only one a minute.
const OLDEST_PAGE: usize = 8;

/// A custom function that deletes one collection's expired entries. It gets the number of the
/// sweep's run, so that it can visit the collection's partitions round-robin.
type Hook = Box<dyn Fn(u64) -> BoxFuture<'static, Result<(), StoreError>> + Send + Sync>;

/// One server's periodic deletion of expired entries, other than keys' records.
pub struct Sweep {
    side_data: SideData,
    hooks: BTreeMap<Collection, Hook>,
    position: tokio::sync::Mutex<Position>,
}

/// Where the next run of the sweep continues. `round` counts the runs.
#[derive(Default)]
struct Position {
    round: u64,
    /// For each collection, the entry name after which the next expiry sweep continues. `None`
    /// starts over.
    cursors: BTreeMap<Collection, Option<Name>>,
}

impl Sweep {
    /// Creates a sweep for expired store entries, which starts at the beginning of each collection.
    #[must_use]
    pub fn new(side_data: &SideData) -> Self {
        Self {
            side_data: side_data.clone(),
            hooks: BTreeMap::new(),
            position: tokio::sync::Mutex::default(),
        }
    }

    /// Registers the function that deletes the expired entries of a collection with
    /// [`ExpiryRule::SweptByHook`].
    #[must_use]
    pub fn with_hook<F>(
        mut self,
        collection: Collection,
        hook: impl Fn(u64) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = Result<(), StoreError>> + Send + 'static,
    {
        debug_assert!(matches!(collection.expiry(), ExpiryRule::SweptByHook { .. }));
        self.hooks.insert(collection, Box::new(move |round| hook(round).boxed()));
        self
    }

    /// Runs the expiry sweep once over all of the store's collections.
    ///
    /// # Errors
    /// The first error of any collection. The other collections are swept all the same.
    pub async fn run(&self) -> Result<(), StoreError> {
        let mut position = self.position.lock().await;
        let round = position.round;
        position.round += 1;

        let mut result = Ok(());
        for collection in Collection::ALL {
            let cursor = position.cursors.entry(collection).or_default();
            let swept = self.sweep_collection(collection, cursor, round).await;
            result = result.and(swept);
        }
        result
    }

    async fn sweep_collection(
        &self,
        collection: Collection,
        cursor: &mut Option<Name>,
        round: u64,
    ) -> Result<(), StoreError> {
        let moment = self.side_data.moment();
        if must_wait(collection, moment) {
            return Ok(());
        }

        match collection.expiry() {
            ExpiryRule::SweptByField { .. } => self.sweep_pages(collection, cursor).await,
            ExpiryRule::SweptByName { after } => self.sweep_oldest(collection, cursor, after).await,
            ExpiryRule::SweptByHook { .. } => match self.hooks.get(&collection) {
                Some(hook) => hook(round).await,
                None => Ok(()),
            },
            ExpiryRule::Never | ExpiryRule::StoreDrops | ExpiryRule::ByOwner => Ok(()),
        }
    }

    /// Deletes the expired entries that follow `cursor`, and advances it. Goes on to another page
    /// only if more than half of this one was deleted.
    async fn sweep_pages(
        &self,
        collection: Collection,
        cursor: &mut Option<Name>,
    ) -> Result<(), StoreError> {
        for _ in 0..PAGES_MAX {
            let page = self.side_data.listed_texts(collection, *cursor, PAGE).await?;
            // Only a full page has a successor. After a short one, the next run starts over.
            *cursor = page.get(PAGE - 1).map(|last| last.name);

            let deleted = self.delete_expired(collection, &page).await?;
            if cursor.is_none() || deleted <= PAGE / 2 {
                break;
            }
        }
        Ok(())
    }

    /// Deletes expired store entries whose names begin with a timestamp. The cursor advances only
    /// past a full page of expired entries, and otherwise resets. So the sweep gets past entries
    /// that it must keep because a newer Latchkey wrote them, but never reads far into the
    /// unexpired ones.
    async fn sweep_oldest(
        &self,
        collection: Collection,
        cursor: &mut Option<Name>,
        after: Duration,
    ) -> Result<(), StoreError> {
        let page = self.side_data.listed_texts(collection, *cursor, OLDEST_PAGE).await?;

        let now = self.side_data.moment().now;
        let last_name = page.get(OLDEST_PAGE - 1).map(|last| last.name);
        *cursor = last_name.filter(|name| time_in_name(*name).plus(after) <= now);

        self.delete_expired(collection, &page).await?;
        Ok(())
    }

    /// Deletes the expired entries of `page`, and returns how many.
    async fn delete_expired(
        &self,
        collection: Collection,
        page: &[ListedText],
    ) -> Result<usize, StoreError> {
        let moment = self.side_data.moment();
        let mut names = Vec::new();
        for entry in page {
            if let Ok(text) = &entry.text
                && should_delete(collection, entry.name, text, moment)
            {
                names.push(entry.name);
            }
        }

        // Recheck expiry in the compare-and-swap: another server may have renewed an entry since
        // the page was read.
        let decide = |index: usize, text: Option<&str>, moment| {
            let is_deleted =
                text.is_some_and(|text| should_delete(collection, names[index], text, moment));
            (is_deleted.then_some(Text::Delete), is_deleted)
        };

        let mut deleted = 0;
        for answer in self.side_data.update_all(collection, &names, decide).await {
            match answer {
                Ok(is_deleted) => deleted += usize::from(is_deleted),
                Err(StoreError::Unreadable(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(deleted)
    }
}

/// Whether the entry has expired. An entry without a readable expiry time also goes, if its
/// collection deletes damaged entries.
fn should_delete(collection: Collection, name: Name, text: &str, moment: Moment) -> bool {
    if must_wait(collection, moment) {
        return false;
    }

    let deletes_damaged = matches!(
        collection.expiry(),
        ExpiryRule::SweptByField { if_damaged: IfDamaged::Delete, .. }
    );
    let end = EntryEnd::of(collection, name, text);
    end.has_passed(moment.now) || (end == EntryEnd::Unknown && deletes_damaged)
}

/// Whether the collection keeps its entries now, because the store's clock is *in doubt*: it has
/// made a large jump lately, and may be wrong.
fn must_wait(collection: Collection, moment: Moment) -> bool {
    let waits_in_doubt = matches!(
        collection.expiry(),
        ExpiryRule::SweptByField { in_doubt: InDoubt::Wait, .. }
            | ExpiryRule::SweptByHook { in_doubt: InDoubt::Wait }
    );
    waits_in_doubt && moment.is_clock_in_doubt
}
