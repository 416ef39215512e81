//! Prepares the destination of a copy or restore, and keeps servers away from it until it is full.
//!
//! [`Filling`] checks that the store has nothing that must be kept, marks its [stamp](super) as
//! incomplete, and empties it. The caller then writes the entries, and calls [`Filling::finish`].

use latchkey_core::data_loss::{Found, StoreStamp};

use super::{Pages, changed_meanwhile, find, has_any, is_served, replace_stamps};
use crate::formats::stamps::stamps_of;
use crate::stores::clock::wall_time;
use crate::{Change, Collection, Entry, Inventory, StoreError, Write};

/// The destination store of a copy or restore in progress. Servers do not use it before
/// [`Self::finish`].
pub struct Filling<'a> {
    store: &'a dyn Inventory,
    /// The stamp that marks the store as incomplete meanwhile.
    mark: StoreStamp,
}

impl<'a> Filling<'a> {
    /// Like [`Self::begin_from`], without a source.
    ///
    /// # Errors
    /// If the store cannot be read or written.
    pub async fn begin(store: &'a dyn Inventory) -> Result<Option<Self>, StoreError> {
        Self::begin_from(store, None).await
    }

    /// Prepares `store` to receive a copy: marks it as incomplete, and empties it. Returns `None`
    /// if a server uses it or it has keys, tokens or an audit log, unless an interrupted copy has
    /// left them.
    ///
    /// If `store` has moved, only its own data may come back: `source` must have all that `store`
    /// had. Any other source is an error.
    ///
    /// # Errors
    /// If the store cannot be read or written.
    pub async fn begin_from(
        store: &'a dyn Inventory,
        source: Option<&Found>,
    ) -> Result<Option<Self>, StoreError> {
        let stamps = stamps_of(store).await?;
        if let Some(address) = stamps.iter().find_map(|stamp| stamp.moved_to.as_ref()) {
            ensure_moves_back(store, address, source).await?;
        }

        let is_interrupted_copy = stamps.iter().any(|stamp| stamp.incomplete);
        if !is_interrupted_copy && is_in_use(store).await? {
            return Ok(None);
        }

        Self::empty(store, &stamps).await.map(Some)
    }

    /// Like [`Self::begin`], for a store that you have `judged` to be an old copy. Returns `None`
    /// if a server has used the store since.
    ///
    /// # Errors
    /// If the store cannot be read or written.
    pub async fn replace(
        store: &'a dyn Inventory,
        judged: &Found,
    ) -> Result<Option<Self>, StoreError> {
        let stamps = stamps_of(store).await?;
        if is_served(store).await? || find(store).await?.stamp != judged.stamp {
            return Ok(None);
        }
        Self::empty(store, &stamps).await.map(Some)
    }

    /// Marks `store` as incomplete, and deletes its entries. Fails first if its `stamps` have
    /// changed.
    async fn empty(store: &'a dyn Inventory, stamps: &[StoreStamp]) -> Result<Self, StoreError> {
        let mut mark = StoreStamp::new(fastrand::u64(..), wall_time());
        mark.incomplete = true;
        replace_stamps(store, stamps, &mark).await?;

        let mut pages = Pages::of(store);
        while let Some(page) = pages.next().await? {
            for entries in page.chunk_by(|a, b| a.collection == b.collection) {
                let writes = entries.iter().map(deletion).collect();
                for result in store.swap(entries[0].collection, writes).await {
                    result?;
                }
            }
        }
        Ok(Self { store, mark })
    }

    /// Completes a copy into this store by writing the store id and last write time from `whole`.
    /// Servers can then use the store.
    ///
    /// # Errors
    /// If the store cannot be written, or was emptied meanwhile.
    pub async fn finish(self, whole: &StoreStamp) -> Result<(), StoreError> {
        let marks = vec![self.mark; self.store.parts()];
        if stamps_of(self.store).await? != marks {
            return Err(changed_meanwhile());
        }
        replace_stamps(self.store, &marks, whole).await
    }
}

/// Fails unless `source` has all that `store` had when it moved to `address`.
async fn ensure_moves_back(
    store: &dyn Inventory,
    address: &str,
    source: Option<&Found>,
) -> Result<(), StoreError> {
    let moved = find(store).await?;
    if source.is_some_and(|source| source.includes(&moved)) {
        return Ok(());
    }

    Err(StoreError::Unfit(format!(
        "it has moved to {address}, and only `latchkey store copy --move` from there brings all \
         keys back. For any other source, name an empty store"
    )))
}

/// Whether `store` has data that must not be lost, or a server uses it.
async fn is_in_use(store: &dyn Inventory) -> Result<bool, StoreError> {
    let must_not_lose = [Collection::Records, Collection::Tokens, Collection::Audit];
    Ok(has_any(store, &must_not_lose).await? || is_served(store).await?)
}

/// The write that deletes `entry`, unless it has changed.
fn deletion(entry: &Entry) -> Write {
    Write { change: Change::Delete, ..Write::check(entry.name, Some(entry.value.version)) }
}
