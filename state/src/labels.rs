//! Keeps the [history of each label](latchkey_core::label).
//!
//! A labelled request runs only after the store has its key in the label's history, so a history has no
//! gaps. How the request ended is written in the background. If a crash loses that note, the key's record
//! still says it, and after the record has expired the key counts as unknown.
//!
//! Usually both the key and the label are new. The history then goes to the store as an [`Addition`] to the
//! key's record, and costs no round trip. If the label has a history already, or the store skips the addition,
//! the claim waits for a write of its own.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Mutex, MutexGuard, PoisonError};

use latchkey_core::key::identity::Identity;
use latchkey_core::label::{self, KEYS_MAX, LabelHistory, LabelledKey};
use latchkey_core::operation::Seen;
use latchkey_core::record::{Record, Subject};
use latchkey_core::time::StoreTime;

use crate::tables::dropped::{DropCounter, Dropped};
use crate::tables::side_data::{SideData, Text, UPDATE_ROUNDS_MAX, busy, value};
use crate::{Addition, Collection, Kept, Name, StoreError, Value};

/// The most notes that wait for the store.
const UNWRITTEN_MAX: usize = 100_000;

/// The most notes in a request to the store. Claims wait while it writes them.
const WRITTEN_AT_ONCE: usize = 100;

// A history changes about twice for each key until it is full, and each lost round is such a change.
const _: () = assert!(2 * KEYS_MAX < UPDATE_ROUNDS_MAX);

/// How many new histories a server remembers: 6 seconds of 5,000 payments per second.
const CREATED_MAX: usize = 1 << 15;

/// The largest history that a server remembers. A history with one key usually has 250 bytes.
const CREATED_BYTES_MAX: usize = 1024;

/// What a label's history should know about one key.
#[derive(Clone, Debug)]
pub(crate) struct LabelNote {
    history: Name,
    key: LabelledKey,
}

impl LabelNote {
    /// `None` if the key has no label.
    pub(crate) fn of(identity: Name, record: &Record) -> Option<Self> {
        let history = Name(label::history_name(&record.subject)?);
        Some(Self { history, key: LabelledKey::of(Identity(identity.0), record) })
    }

    /// The history of a new label with only this note, which follows the record's write at the place `write`.
    pub(crate) fn to_addition(&self, write: usize) -> Option<Addition> {
        let (value, end) = new_history(&[&self.key])?;
        Some(Addition { write, collection: Collection::Labels, name: self.history, value, end })
    }
}

/// A stranger's key that has left the store.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DroppedKey {
    pub(crate) history: Name,
    pub(crate) identity: Identity,
    pub(crate) last_seen: Seen,
}

/// The histories of all labels.
///
/// **Promise: durable for a key's claim, a buffer for its result.** The store has a key in its history before
/// the key runs. Later notes wait in memory for the next [flush](Self::flush). A crash loses them, and a full
/// buffer drops and counts them.
#[derive(Debug)]
pub struct Labels {
    side_data: SideData,
    /// The notes that no request waits for.
    unwritten: Mutex<Vec<LabelNote>>,
    /// The histories that this server has created, until their next note. That note then needs no read.
    created: Mutex<HashMap<Name, Value>>,
    dropped: DropCounter,
}

/// The keys that histories have to learn, by the name of the history.
type KeysByHistory<'a> = BTreeMap<Name, Vec<&'a LabelledKey>>;

/// The result of each history's write.
type Results = BTreeMap<Name, Result<(), StoreError>>;

impl Labels {
    pub(crate) fn new(side_data: SideData) -> Self {
        Self {
            side_data,
            unwritten: Mutex::default(),
            created: Mutex::default(),
            dropped: DropCounter::default(),
        }
    }

    /// The histories of the labels of `subjects`, in their order. A history is empty if the store has none.
    pub async fn histories(&self, subjects: &[&Subject]) -> Vec<Result<LabelHistory, StoreError>> {
        let history_name = |subject: &Subject| label::history_name(subject).map(Name);
        let mut names: Vec<_> = subjects.iter().copied().filter_map(history_name).collect();
        names.sort_unstable();
        names.dedup();
        let mut by_name = BTreeMap::new();
        for chunk in names.chunks(WRITTEN_AT_ONCE) {
            let only_read = |_, text: Option<&str>, _| (None, parse(text));
            let read = self.side_data.update_all(Collection::Labels, chunk, only_read).await;
            for (name, history) in chunk.iter().zip(read) {
                by_name.insert(*name, history.flatten());
            }
        }
        let mut histories = Vec::with_capacity(subjects.len());
        for subject in subjects {
            let history = history_name(subject).and_then(|name| by_name.get(&name).cloned());
            histories.push(history.unwrap_or_else(|| Ok(LabelHistory::default())));
        }
        histories
    }

    /// Writes the notes that requests wait for, and answers in their order.
    pub(crate) async fn write_now(&self, notes: &[LabelNote]) -> Vec<Result<(), StoreError>> {
        self.write(notes, Expect::NewLabel).await
    }

    /// The store has created the history `name` with this value.
    pub(crate) fn remember_created(&self, name: Name, history: Value) {
        if history.bytes.len() > CREATED_BYTES_MAX {
            return;
        }
        let mut created = self.created();
        if created.len() >= CREATED_MAX {
            // Most of them never get a note here, because their results went to other servers.
            created.clear();
        }
        created.insert(name, history);
    }

    /// Keeps `note` for the next flush, if the buffer has room.
    pub(crate) fn write_later(&self, note: LabelNote) {
        let mut unwritten = self.unwritten();
        if unwritten.len() < UNWRITTEN_MAX {
            unwritten.push(note);
        } else {
            self.dropped.count_one();
        }
    }

    /// Writes how labelled requests have ended since the last call.
    ///
    /// # Errors
    /// If the store cannot be reached. The next call writes the rest.
    pub async fn flush(&self) -> Result<(), StoreError> {
        let notes = std::mem::take(&mut *self.unwritten());
        let mut result = Ok(());
        for chunk in notes.chunks(WRITTEN_AT_ONCE) {
            let written = match &result {
                Ok(()) => self.write(chunk, Expect::History).await,
                Err(_) => vec![result.clone(); chunk.len()],
            };
            for (note, written) in chunk.iter().zip(written) {
                if written.is_err() {
                    self.write_later(note.clone());
                    result = written;
                }
            }
        }
        result
    }

    /// Takes `keys` out of their histories, and deletes the histories that have no other key.
    pub(crate) async fn remove_dropped(&self, keys: &[DroppedKey]) -> Result<(), StoreError> {
        let mut by_history = BTreeMap::<Name, Vec<&DroppedKey>>::new();
        for key in keys {
            by_history.entry(key.history).or_default().push(key);
        }
        let names: Vec<_> = by_history.keys().copied().collect();
        let updating = self.side_data.update_all(Collection::Labels, &names, |at, text, _| {
            (reduced(text, &by_history[&names[at]]), ())
        });
        for updated in updating.await {
            match updated {
                Ok(()) | Err(StoreError::Unreadable(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Adds `notes` to their histories, and answers in their order.
    async fn write(&self, notes: &[LabelNote], expect: Expect) -> Vec<Result<(), StoreError>> {
        let mut left = KeysByHistory::new();
        for note in notes {
            left.entry(note.history).or_default().push(&note.key);
        }
        let mut results = Results::new();
        if expect == Expect::NewLabel {
            self.create_histories(&mut left, &mut results).await;
        }
        self.extend_histories(&left, &mut results).await;
        let result = |note: &LabelNote| match results.get(&note.history) {
            // An unreadable history is a doubt for all of its keys, so the note is not needed.
            Some(Ok(()) | Err(StoreError::Unreadable(_))) => Ok(()),
            Some(Err(error)) => Err(error.clone()),
            None => Err(busy()),
        };
        notes.iter().map(result).collect()
    }

    /// Writes each history as a new one. The histories that exist already stay in `left`.
    async fn create_histories(&self, left: &mut KeysByHistory<'_>, results: &mut Results) {
        let mut entries = Vec::new();
        for (name, keys) in &*left {
            let is_known = self.created().contains_key(name);
            if !is_known && let Some((history, end)) = new_history(keys) {
                entries.push((*name, history, Kept::Until(end)));
            }
        }
        if entries.is_empty() {
            return;
        }
        let answers = self.side_data.add_values(Collection::Labels, entries.clone()).await;
        for ((name, history, _), answer) in entries.into_iter().zip(answers) {
            if matches!(answer, Ok(None)) {
                self.remember_created(name, history);
            }
            let exists_already = matches!(answer, Ok(Some(_)));
            if !exists_already {
                left.remove(&name);
                results.insert(name, answer.map(drop));
            }
        }
    }

    /// Reads or guesses each history, and extends it.
    async fn extend_histories(&self, left: &KeysByHistory<'_>, results: &mut Results) {
        let names: Vec<_> = left.keys().copied().collect();
        let extend = |at: usize, text: Option<&str>, _| (extended(text, &left[&names[at]]), ());
        let mut guesses = self.take_created(&names);
        let answers =
            self.side_data.update_known(Collection::Labels, &names, &mut guesses, extend).await;
        results.extend(names.into_iter().zip(answers));
    }

    fn take_created(&self, names: &[Name]) -> HashMap<Name, Value> {
        let mut created = self.created();
        names.iter().filter_map(|name| created.remove_entry(name)).collect()
    }

    fn created(&self) -> MutexGuard<'_, HashMap<Name, Value>> {
        // The store checks each guess, so a poisoned lock does no harm.
        self.created.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn dropped(&self) -> Dropped {
        self.dropped.named("label_results")
    }

    fn unwritten(&self) -> MutexGuard<'_, Vec<LabelNote>> {
        // Notes are independent, so a poisoned lock is safe to use.
        self.unwritten.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What the store probably has. A right guess saves a round trip.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Expect {
    NewLabel,
    History,
}

fn parse(text: Option<&str>) -> Result<LabelHistory, StoreError> {
    let Some(text) = text else { return Ok(LabelHistory::default()) };
    serde_json::from_str(text).map_err(|error| StoreError::Unreadable(error.to_string()))
}

/// A history with only `keys`, and its end. `None` if they need no history.
fn new_history(keys: &[&LabelledKey]) -> Option<(Value, StoreTime)> {
    let Text::Put(text, Kept::Until(end)) = extended(None, keys)? else { return None };
    Some((value(&text), end))
}

/// The history in `text` with `keys` added. `None` if they change nothing, or if `text` is unreadable.
fn extended(text: Option<&str>, keys: &[&LabelledKey]) -> Option<Text> {
    let mut history = parse(text).ok()?;
    let mut has_changed = false;
    for key in keys {
        has_changed |= history.add(key);
    }
    let text = serde_json::to_string(&history).ok().filter(|_| has_changed)?;
    Some(Text::Put(text, Kept::Until(history.expires_at())))
}

/// The history in `text` without `keys`. `None` if it has none of them, or if `text` is unreadable.
fn reduced(text: Option<&str>, keys: &[&DroppedKey]) -> Option<Text> {
    let mut history = parse(text).ok()?;
    let mut has_changed = false;
    for key in keys {
        has_changed |= history.remove_dropped(key.identity, key.last_seen);
    }
    if !has_changed {
        return None;
    }
    if history.keys.is_empty() {
        return Some(Text::Delete);
    }
    Some(Text::Put(serde_json::to_string(&history).ok()?, Kept::Until(history.expires_at())))
}
