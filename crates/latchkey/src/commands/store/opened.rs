//! A database or backup that a `latchkey store` command reads or fills. Errors name it, and long
//! work shows progress.

use std::fmt::Display;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use latchkey_core::data_loss::{Found, StoreStamp};
use latchkey_core::time::StoreTime;
use latchkey_core::wire::decode_record;
use latchkey_state::open::connect;
use latchkey_state::stores::sqlite::SqliteStore;
use latchkey_state::transfer::{
    Pages, find, latest_block_number, log_since, raise_counts, whole_stamp,
};
use latchkey_state::{Collection, Entry, Inventory, StoreError, StoreUrl, Version};

use super::count_keys;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::open_store::wait_for_store;
use crate::output::print_aside;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

pub(super) struct Opened {
    pub(super) store: Arc<dyn Inventory>,
    pub(super) url: StoreUrl,
}

impl Opened {
    /// Creates the store if it is missing, and `url` allows that.
    pub(super) async fn at(url: StoreUrl) -> Result<Self, Failure> {
        let url = url.patient();
        Ok(Self {
            store: wait_for_store(connect(&url)).await.map_err(|error| failure(&url, &error))?,
            url,
        })
    }

    /// Opens a store for reading, and fails if it has moved. Does not change a SQLite file, which
    /// may be a backup.
    pub(super) async fn to_read(url: StoreUrl) -> Result<Self, Failure> {
        let opened = match url.file() {
            Some(file) => Self::file(file)?,
            None => Self::at(url).await?,
        };
        // The caller reports other faults, such as damage.
        if let Ok(found) = opened.find().await {
            let must_exist = false;
            crate::store::admit(&found, None, must_exist)
                .map_err(|error| failure(&opened.url, &error))?;
        }
        Ok(opened)
    }

    /// The store's *stamp* (its id, and the time of its last write), and whether it has data.
    pub(super) async fn find(&self) -> Result<Found, Failure> {
        self.name_in_error(find(&*self.store)).await
    }

    pub(super) fn file(file: &Path) -> Result<Self, Failure> {
        let url = StoreUrl::sqlite(file);
        let store = SqliteStore::open_to_read(file)
            .map_err(|error| Failure::NotDone(format!("{url}: {error}.")))?;
        Ok(Self { store: Arc::new(store), url })
    }

    /// Names this store in the error of `work`.
    pub(super) async fn name_in_error<T>(
        &self,
        work: impl Future<Output = Result<T, StoreError>>,
    ) -> Result<T, Failure> {
        work.await.map_err(|error| failure(&self.url, &error))
    }

    pub(super) async fn verify(&self, thorough: bool) -> Result<(), Failure> {
        let progress = |seconds| print_aside(&format!("Checking {}: {seconds} s\n", self.url));
        self.name_in_error(crate::store::with_progress(self.store.verify(thorough), progress)).await
    }

    /// The stamp for a copy. A store of an older version has none, so this makes one with a random
    /// id and the time of its latest key.
    pub(super) async fn stamp(&self) -> Result<StoreStamp, Failure> {
        if let Some(stamp) = self.name_in_error(whole_stamp(&*self.store)).await? {
            return Ok(stamp);
        }

        let mut latest = None;
        let look = async |page: Vec<Entry>| {
            latest = page.iter().map(changed_at).max().max(latest);
            Ok(())
        };
        self.read("Reading", look).await?;

        let empty = || {
            Failure::NotDone(format!("{} is empty. Check that it is the server's store.", self.url))
        };
        Ok(StoreStamp::new(Version::random().0, latest.ok_or_else(empty)?))
    }

    /// Reads all entries, and gives each page to `take`. `doing` begins the lines that show
    /// progress.
    pub(super) async fn read(
        &self,
        doing: &str,
        take: impl AsyncFnMut(Vec<Entry>) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        self.read_joined(doing, 0, take).await
    }

    /// Like [`Self::read`], but joins pages until they take `joined_bytes`.
    pub(super) async fn read_joined(
        &self,
        doing: &str,
        joined_bytes: usize,
        mut take: impl AsyncFnMut(Vec<Entry>) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let mut pages = Pages::of(&*self.store).joined_to(joined_bytes);
        let mut count = 0;
        let mut shown = Instant::now();
        while let Some(page) = self.name_in_error(pages.next()).await? {
            count += page.len();
            take(page).await?;
            if shown.elapsed() > PROGRESS_INTERVAL {
                shown = Instant::now();
                print_aside(&format!("{doing} {}: {count} entries\n", self.url));
            }
        }
        Ok(())
    }

    /// Gives `write` all entries that a copy or a backup needs. `write` must replace an entry that
    /// it gets twice, and return the entries that it has added. Returns how many of them are keys.
    pub(super) async fn copy_entries(
        &self,
        joined_bytes: usize,
        mut write: impl AsyncFnMut(Vec<Entry>) -> Result<Vec<Entry>, Failure>,
    ) -> Result<usize, Failure> {
        let mut keys = 0;
        let mut take = async |page: Vec<Entry>| {
            keys += count_keys(&write(page).await?);
            Ok(())
        };

        // Servers may write during a backup, and the scan misses some of their audit entries. So
        // copy the latest part of the audit log again afterwards, or it would look tampered with.
        let block_number = self.name_in_error(latest_block_number(&*self.store)).await?;
        self.read_joined("Copying", joined_bytes, &mut take).await?;
        log_since(&*self.store, block_number, take, |error| failure(&self.url, &error)).await?;
        Ok(keys)
    }

    /// Raises this store's counters to those of `from`.
    pub(super) async fn take_counts(&self, from: &Self) -> Result<(), Failure> {
        self.name_in_error(raise_counts(
            &*self.store,
            from.name_in_error(from.store.counts()).await?,
        ))
        .await
    }
}

/// When a record was last changed. Other entries count as never changed.
fn changed_at(entry: &Entry) -> StoreTime {
    match (entry.collection, decode_record(&entry.value.bytes)) {
        (Collection::Records, Ok(record)) => record.changed_at,
        _ => StoreTime(0),
    }
}

pub(super) fn failure(store: &dyn Display, error: &StoreError) -> Failure {
    let text = format!("{store}: {error}.");
    match error {
        StoreError::Damaged(_) | StoreError::Unreadable(_) | StoreError::Absent => {
            Failure::NotDone(text)
        }
        StoreError::Down(_) | StoreError::Late(_) | StoreError::Busy(_) | StoreError::Unfit(_) => {
            Failure::Unreachable(text)
        }
    }
}
