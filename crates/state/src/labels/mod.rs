//! Keeps the [history of each label](latchkey_core::label): the keys that were used with it. A
//! *label* is the user's own name for an operation, such as an order number.
//!
//! The server uses a history to find two keys that have paid for the same thing. A *note* is an
//! update about one key for that history.
//!
//! A labelled request runs only after the store has its key in the label's history, so a history
//! has no gaps. How the request ended is written in the background. If a crash loses that note, the
//! key's record still says it, and after the record has expired the key counts as unknown.
//!
//! Usually both the key and the label are new. The history then goes to the store as an
//! [`Addition`] to the key's record, and costs no round trip. If the label has a history already,
//! or the store skips the addition, the claim waits for a separate write. All clients share a
//! label's history. If it is full, a second write goes to a per-client history.
//!
//! [`Addition`]: crate::Addition

pub mod groups;
mod note;
mod read;
mod seen;
mod stored;
mod write;

use std::collections::{BTreeMap, BTreeSet, HashMap};

use latchkey_core::key::identity::Identity;
use latchkey_core::label::KEYS_MAX;
use latchkey_core::operation::Seen;
use parking_lot::{Mutex, MutexGuard};

pub(crate) use self::note::LabelNote;
pub(crate) use self::seen::SeenHistories;
use self::write::Expect;
use crate::tables::dropped::Dropped;
use crate::tables::rounds::UPDATE_ROUNDS_MAX;
use crate::tables::side_data::SideData;
use crate::tables::write_buffer::WriteBuffer;
use crate::{Collection, Name, StoreError, Value};

/// The most label updates that are buffered for the store.
const UNWRITTEN_MAX: usize = 100_000;

/// The most label updates in a request to the store. Claims wait while it writes them.
const WRITTEN_AT_ONCE: usize = 100;

// Each key changes its label's history about twice until the history is full. Each change can cost
// another server one compare-and-swap round, so the round limit must cover them all.
const _: () = assert!(2 * KEYS_MAX < UPDATE_ROUNDS_MAX);

/// How many new key histories of labels a server caches: 6 seconds of 5,000 payments per second.
const CREATED_MAX: usize = 1 << 15;

/// The largest key history of a label that a server caches. A history with one key usually has 250
/// bytes.
const CREATED_BYTES_MAX: usize = 1024;

/// An unauthenticated sender's key that has left the store.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DroppedKey {
    /// The stored history of the key's label.
    pub(crate) history: Name,
    pub(crate) identity: Identity,
    /// The fencing token and revision of the record that was dropped.
    pub(crate) last_seen: Seen,
}

/// The history of each label: the keys that were used with it.
///
/// **Durability: a key's claim is stored, its result is buffered.** The stored history has a key
/// before its request runs. Later updates wait in memory for the next [flush](Self::flush). A crash
/// loses them, and a full buffer drops and counts them.
#[derive(Debug)]
pub struct Labels {
    side_data: SideData,
    /// The buffered label updates, which no request waits for.
    unwritten: Mutex<WriteBuffer<Vec<LabelNote>, UNWRITTEN_MAX>>,
    /// A cache of the label histories that this server has created, so that their first update
    /// needs no read.
    created: Mutex<HashMap<Name, Value>>,
    /// The succeeded keys to check for a double payment, because another key with their label may
    /// have succeeded too.
    to_compare: Mutex<WriteBuffer<BTreeSet<Identity>, UNWRITTEN_MAX>>,
}

impl Labels {
    pub(crate) fn new(side_data: SideData) -> Self {
        Self {
            side_data,
            unwritten: Mutex::default(),
            created: Mutex::default(),
            to_compare: Mutex::default(),
        }
    }

    /// Takes the succeeded keys whose labels must be checked for a second payment.
    pub(crate) fn take_successes_to_compare(&self) -> BTreeSet<Identity> {
        self.to_compare.lock().take()
    }

    /// Buffers a succeeded key, to check its label for a second payment later. A full buffer drops
    /// the key.
    pub(crate) fn compare_later(&self, identity: Identity) {
        if let Some(successes) = self.to_compare.lock().admit() {
            successes.insert(identity);
        }
    }

    /// Writes the label updates that requests wait for, and returns one result for each update.
    pub(crate) async fn write_now(
        &self,
        notes: &[LabelNote],
        seen: &SeenHistories,
    ) -> Vec<Result<(), StoreError>> {
        self.write(notes, Expect::NewLabel, seen.take_existing().await).await
    }

    /// Caches a label's key history that the store has just created.
    pub(crate) fn remember_created(&self, name: Name, history: Value) {
        if history.bytes.len() > CREATED_BYTES_MAX {
            return;
        }

        let mut created = self.created();
        if created.len() >= CREATED_MAX {
            // Clear the full cache. Most entries are never used, because their keys' results went
            // to other servers.
            created.clear();
        }
        created.insert(name, history);
    }

    /// Buffers an update of a label's key history for the next flush, if the buffer has room.
    pub(crate) fn write_later(&self, note: LabelNote) {
        if let Some(notes) = self.unwritten.lock().admit() {
            notes.push(note);
        }
    }

    /// Writes the buffered outcomes of requests to their labels' key histories.
    ///
    /// # Errors
    /// If the store cannot be reached. The next call writes the rest.
    pub async fn flush(&self) -> Result<(), StoreError> {
        let notes = self.unwritten.lock().take();

        let mut result = Ok(());
        for chunk in notes.chunks(WRITTEN_AT_ONCE) {
            // After a failure, put the remaining chunks back without asking the store.
            let results = match &result {
                Ok(()) => self.write(chunk, Expect::History, HashMap::new()).await,
                Err(_) => vec![result.clone(); chunk.len()],
            };

            for (note, written) in chunk.iter().zip(results) {
                if written.is_err() {
                    self.write_later(note.clone());
                    result = written;
                }
            }
        }
        result
    }

    /// Takes evicted `keys` out of their labels' histories, and deletes the histories that have no
    /// other key.
    pub(crate) async fn remove_dropped(&self, keys: &[DroppedKey]) -> Result<(), StoreError> {
        let mut by_history = BTreeMap::<Name, Vec<&DroppedKey>>::new();
        for key in keys {
            by_history.entry(key.history).or_default().push(key);
        }

        let names: Vec<_> = by_history.keys().copied().collect();
        let remove_keys = |index: usize, text: Option<&str>, _| {
            (stored::without_keys(text, &by_history[&names[index]]), ())
        };
        let results = self.side_data.update_all(Collection::Labels, &names, remove_keys).await;

        for updated in results {
            match updated {
                Ok(()) | Err(StoreError::Unreadable(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Takes the cached histories with these `names` out of the cache.
    fn take_created(&self, names: &[Name]) -> HashMap<Name, Value> {
        let mut created = self.created();
        names.iter().filter_map(|name| created.remove_entry(name)).collect()
    }

    fn created(&self) -> MutexGuard<'_, HashMap<Name, Value>> {
        self.created.lock()
    }

    pub(crate) fn dropped(&self) -> Dropped {
        let mut dropped = self.unwritten.lock().dropped("label_results");
        dropped.count += self.to_compare.lock().dropped(dropped.buffer).count;
        dropped
    }
}
