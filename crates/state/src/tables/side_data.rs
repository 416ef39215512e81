//! Reads and writes store entries as plain strings. Typed tables, write buffers, logs and
//! collections with a custom layout are built on this layer.
//!
//! *Side data* is everything that a server stores besides keys' records. Each write names the
//! version that it expects. The store answers `Done`, or `Changed` with its current value, or
//! `Void` if the write has missed its deadline. A read is a write without a change that expects no
//! entry, so an existing entry comes back as `Changed`.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use parking_lot::Mutex;

use super::rounds::{ROUNDS_MAX, UPDATE_ROUNDS_MAX, busy};
use super::text::{Text, read, value};
use super::update::EntryUpdate;
use crate::clocks::{Clocks, Moment};
use crate::{Change, Collection, Kept, Name, Store, StoreError, SwapResult, Swapped, Value, Write};

/// A handle to the stored data other than keys' records. A clone is cheap, and shares the store and
/// this server's estimates of the store's clocks.
#[derive(Clone, Debug)]
pub struct SideData {
    pub(crate) store: Arc<dyn Store>,
    pub(crate) clocks: Arc<Clocks>,
    remembered: Arc<Remembered>,
}

/// One server's in-memory state: the last audit log sequence number that it used, and revoked token
/// ids.
#[derive(Debug, Default)]
pub(super) struct Remembered {
    /// The last sequence number that this server has used for an audit log row, so that its own
    /// appends do not compete for a number.
    pub(super) last_log_number: AtomicU64,
    /// The ids of the revoked tokens that this server has seen, the oldest first.
    pub(super) revoked_token_ids: Mutex<Vec<String>>,
}

/// The result of a batch with one item.
fn only_result<T>(mut results: Vec<Result<T, StoreError>>) -> Result<T, StoreError> {
    results.pop().unwrap_or_else(|| Err(busy()))
}

impl SideData {
    pub(crate) fn new(store: Arc<dyn Store>, clocks: Arc<Clocks>) -> Self {
        Self { store, clocks, remembered: Arc::default() }
    }

    pub(super) fn remembered(&self) -> &Remembered {
        &self.remembered
    }

    /// The store's time, as far as this server knows.
    #[must_use]
    pub fn moment(&self) -> Moment {
        self.clocks.latest()
    }

    /// Sends one compare-and-swap to the store.
    pub(crate) async fn swap_one(
        &self,
        collection: Collection,
        write: Write,
    ) -> Result<(Moment, Swapped), StoreError> {
        let name = write.name;
        let answers = self.store.swap(collection, vec![write]).await;
        let answer = only_result(answers)?;
        Ok((self.clocks.record_reading(&name, answer.now), answer.result))
    }

    /// Updates a store entry's string value. `decide` gets the current value, and returns an
    /// optional change and a result. It may be called several times.
    ///
    /// # Errors
    /// If the store cannot be reached, the entry is unreadable, or other servers keep changing it.
    pub async fn update<T>(
        &self,
        collection: Collection,
        name: Name,
        mut decide: impl FnMut(Option<&str>, Moment) -> (Option<Text>, T),
    ) -> Result<T, StoreError> {
        let decide = |_, text: Option<&str>, moment| decide(text, moment);
        only_result(self.update_all(collection, &[name], decide).await)
    }

    /// Changes several entries at once, each by compare-and-swap. `decide` gets the entry's index
    /// in `names` and its current text, and may be called several times.
    pub async fn update_all<T>(
        &self,
        collection: Collection,
        names: &[Name],
        decide: impl FnMut(usize, Option<&str>, Moment) -> (Option<Text>, T),
    ) -> Vec<Result<T, StoreError>> {
        self.update_known(collection, names, &mut HashMap::new(), decide).await
    }

    /// Changes several entries by compare-and-swap, in one round trip if the cache `known` is
    /// current. Also updates that cache.
    pub(crate) async fn update_known<T>(
        &self,
        collection: Collection,
        names: &[Name],
        known: &mut HashMap<Name, Value>,
        mut decide: impl FnMut(usize, Option<&str>, Moment) -> (Option<Text>, T),
    ) -> Vec<Result<T, StoreError>> {
        // Begin with a write if a cached value calls for one, and with a read otherwise.
        let mut updates = Vec::new();
        for (index, name) in names.iter().enumerate() {
            let mut update = EntryUpdate::new(*name);
            let moment = self.clocks.estimate(name);
            if let Some(value) = known.get(name)
                && let Ok(text) = read(value)
                && let (Some(change), result) = decide(index, Some(text), moment)
            {
                update.prepare_write(change, Some(value.version), moment.now, result);
            }
            updates.push(update);
        }

        // Each round is one request to the store, for all updates that have not finished.
        for _ in 0..UPDATE_ROUNDS_MAX {
            let pending: Vec<_> =
                updates.iter_mut().enumerate().filter(|(_, update)| update.is_pending()).collect();
            if pending.is_empty() {
                break;
            }

            let writes = pending.iter().map(|(_, update)| update.next_write()).collect();
            let answers = self.store.swap(collection, writes).await;
            for ((index, update), answer) in pending.into_iter().zip(answers) {
                update.on_answer(answer, &self.clocks, |text, moment| decide(index, text, moment));
            }
        }

        updates.into_iter().map(|update| update.finish(known)).collect()
    }

    /// Inserts `text` into the store unless an entry with this `name` exists. Returns whether it
    /// did.
    ///
    /// # Errors
    /// If the store cannot be reached. Whether the text was added is unknown then.
    pub async fn add(
        &self,
        collection: Collection,
        name: Name,
        text: String,
        kept: Kept,
    ) -> Result<bool, StoreError> {
        let results = self.add_all(collection, vec![(name, text, kept)]).await;
        let existing = only_result(results)?;
        Ok(existing.is_none())
    }

    /// Inserts each text into the store unless an entry with its name exists, and returns the texts
    /// of the existing entries. Names must be distinct.
    pub(crate) async fn add_all(
        &self,
        collection: Collection,
        entries: Vec<(Name, String, Kept)>,
    ) -> Vec<Result<Option<String>, StoreError>> {
        let values =
            entries.into_iter().map(|(name, text, kept)| (name, value(&text), kept)).collect();

        let mut texts = Vec::new();
        for existing in self.add_values(collection, values).await {
            texts.push(match existing {
                Ok(Some(value)) => read(&value).map(|text| Some(text.to_owned())),
                Ok(None) => Ok(None),
                Err(error) => Err(error),
            });
        }
        texts
    }

    /// Creates each store entry unless it exists, and returns the existing values. Storage names
    /// must be distinct. Build each value with [`value()`].
    pub(crate) async fn add_values(
        &self,
        collection: Collection,
        entries: Vec<(Name, Value, Kept)>,
    ) -> Vec<Result<Option<Value>, StoreError>> {
        let mut writes = Vec::with_capacity(entries.len());
        for (name, value, kept) in entries {
            let now = self.clocks.estimate(&name).now;
            writes.push(Write::decided_at(now, name, None, Change::Put(value, kept)));
        }
        self.values_before(collection, writes).await
    }

    /// Reads the values that are stored under `names`, which must be distinct, in one round trip.
    pub(crate) async fn values(
        &self,
        collection: Collection,
        names: &[Name],
    ) -> Vec<Result<Option<Value>, StoreError>> {
        let reads = names.iter().map(|name| Write::read(*name, None));
        self.values_before(collection, reads.collect()).await
    }

    /// Sends `writes`, each of which expects that its store entry does not exist. Returns the
    /// values that do exist.
    async fn values_before(
        &self,
        collection: Collection,
        writes: Vec<Write>,
    ) -> Vec<Result<Option<Value>, StoreError>> {
        let answers = self.store.swap(collection, writes).await;
        answers.into_iter().map(existing_value).collect()
    }

    /// Reads the text that is stored under `name`.
    ///
    /// # Errors
    /// If the store cannot be reached, or the entry is unreadable.
    pub async fn text(
        &self,
        collection: Collection,
        name: Name,
    ) -> Result<Option<String>, StoreError> {
        self.update(collection, name, |text, _| (None, text.map(str::to_owned))).await
    }

    /// Deletes an entry, also an unreadable one. Returns whether there was one.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn delete(&self, collection: Collection, name: Name) -> Result<bool, StoreError> {
        // Read first, to learn the version to delete. The read is `Done` if there is no entry.
        let mut write = Write::read(name, None);
        for _ in 0..ROUNDS_MAX {
            let existed = write.expected.is_some();
            let (moment, swapped) = self.swap_one(collection, write).await?;

            write = match swapped {
                Swapped::Done => return Ok(existed),
                Swapped::Changed(None) => return Ok(false),
                Swapped::Changed(Some(value)) => {
                    Write { expected: Some(value.version), ..Text::Delete.write(name, moment.now) }
                }
                Swapped::Void => Write::read(name, None),
            };
        }
        Err(busy())
    }

    /// Lists up to `limit` entries of `collection` after the name `after`, sorted by name.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn listed_texts(
        &self,
        collection: Collection,
        after: Option<Name>,
        limit: usize,
    ) -> Result<Vec<ListedText>, StoreError> {
        let mut texts = Vec::new();
        for (name, value) in self.store.list(collection, after, limit).await? {
            let text = read(&value).map(str::to_owned);
            if let Err(error) = &text {
                tracing::error!(collection = collection.name(), ?name, %error, "unreadable entry");
            }
            texts.push(ListedText { name, text });
        }
        Ok(texts)
    }

    /// Lists up to `limit` entries after `after`, with an empty text for each unreadable entry.
    /// Never delete or replace an entry because of what this returns: a newer server may need it.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn texts(
        &self,
        collection: Collection,
        after: Option<Name>,
        limit: usize,
    ) -> Result<Vec<(Name, String)>, StoreError> {
        let listed = self.listed_texts(collection, after, limit).await?;
        Ok(listed.into_iter().map(|entry| (entry.name, entry.text.unwrap_or_default())).collect())
    }
}

/// The value that a write has found, given that it expected no entry.
fn existing_value(answer: Result<SwapResult, StoreError>) -> Result<Option<Value>, StoreError> {
    match answer?.result {
        Swapped::Done => Ok(None),
        Swapped::Changed(value) => Ok(value),
        Swapped::Void => Err(StoreError::void_write()),
    }
}

/// An entry that the store returns when it lists a collection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedText {
    /// The name that identifies this entry in the store.
    pub name: Name,
    /// The store entry's string value, or why this version of Latchkey cannot read it.
    pub text: Result<String, StoreError>,
}
