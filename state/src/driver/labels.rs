//! Keeps the [history of each label](latchkey_core::label).
//!
//! A labelled request runs only after the store has its key in the label's history, so a history has no
//! gaps. How the request ended is written in the background. If a crash loses that note, the key's record
//! still says it, and after the record has expired the key counts as unknown.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use latchkey_core::key::identity::Identity;
use latchkey_core::label::{self, KEYS_MAX, LabelHistory, LabelledKey};
use latchkey_core::operation::Seen;
use latchkey_core::record::{Record, Subject};

use super::{Driver, ROUNDS_MAX, Text, busy};
use crate::tables::dropped::DropCounter;
use crate::{Collection, Kept, Name, StoreError};

/// The most notes that wait for the store.
const UNWRITTEN_MAX: usize = 100_000;

/// The most notes in a request to the store. Claims wait while it writes them.
const WRITTEN_AT_ONCE: usize = 100;

/// A history changes about twice for each key until it is full, and each lost round is such a change.
const TRIES_MAX: usize = (2 * KEYS_MAX).div_ceil(ROUNDS_MAX) + 1;

/// What a label's history should know about one key.
#[derive(Clone, Debug)]
pub(super) struct LabelNote {
    history: Name,
    key: LabelledKey,
}

impl LabelNote {
    /// `None` if the key has no label.
    pub(super) fn of(identity: Name, record: &Record) -> Option<Self> {
        let history = Name(label::history_name(&record.subject)?);
        Some(Self { history, key: LabelledKey::of(Identity(identity.0), record) })
    }
}

/// A stranger's key that has left the store.
#[derive(Clone, Copy, Debug)]
pub(super) struct DroppedKey {
    pub(super) history: Name,
    pub(super) identity: Identity,
    pub(super) last_seen: Seen,
}

/// The notes that no request waits for.
#[derive(Debug, Default)]
pub(super) struct UnwrittenNotes {
    notes: Mutex<Vec<LabelNote>>,
    pub(super) dropped: DropCounter,
}

impl UnwrittenNotes {
    pub(super) fn add(&self, note: LabelNote) {
        let mut notes = self.lock();
        if notes.len() < UNWRITTEN_MAX {
            notes.push(note);
        } else {
            self.dropped.count_one();
        }
    }

    fn lock(&self) -> MutexGuard<'_, Vec<LabelNote>> {
        // Notes are independent, so a poisoned lock is safe to use.
        self.notes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Driver {
    /// The histories of the labels of `subjects`, in their order. A history is empty if the store has none.
    pub async fn label_histories(
        &self,
        subjects: &[&Subject],
    ) -> Vec<Result<LabelHistory, StoreError>> {
        let name = |subject: &Subject| label::history_name(subject).map(Name);
        let mut names: Vec<_> = subjects.iter().copied().filter_map(name).collect();
        names.sort_unstable();
        names.dedup();
        let mut histories = BTreeMap::new();
        for chunk in names.chunks(WRITTEN_AT_ONCE) {
            let read = self
                .side_data()
                .update_all(Collection::Labels, chunk, |_, text, _| (None, parse(text)));
            histories.extend(chunk.iter().copied().zip(read.await));
        }
        let history = |subject: &Subject| match name(subject).and_then(|it| histories.get(&it)) {
            Some(history) => history.clone()?,
            None => Ok(LabelHistory::default()),
        };
        subjects.iter().copied().map(history).collect()
    }

    /// Writes how labelled requests have ended since the last call.
    ///
    /// # Errors
    /// If the store cannot be reached. The next call writes the rest.
    pub async fn flush_labels(&self) -> Result<(), StoreError> {
        let notes = std::mem::take(&mut *self.label_notes.lock());
        let mut result = Ok(());
        for chunk in notes.chunks(WRITTEN_AT_ONCE) {
            let written = match &result {
                Ok(()) => self.write_label_notes(chunk, Expect::History).await,
                Err(_) => vec![result.clone(); chunk.len()],
            };
            for (note, written) in chunk.iter().zip(written) {
                if written.is_err() {
                    self.label_notes.add(note.clone());
                    result = written;
                }
            }
        }
        result
    }

    /// Takes `keys` out of their histories, and deletes the histories that have no other key.
    pub(super) async fn remove_from_labels(&self, keys: &[DroppedKey]) -> Result<(), StoreError> {
        let mut by_history = BTreeMap::<Name, Vec<&DroppedKey>>::new();
        for key in keys {
            by_history.entry(key.history).or_default().push(key);
        }
        let names: Vec<_> = by_history.keys().copied().collect();
        let updating = self.side_data().update_all(Collection::Labels, &names, |at, text, _| {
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
    pub(super) async fn write_label_notes(
        &self,
        notes: &[LabelNote],
        expect: Expect,
    ) -> Vec<Result<(), StoreError>> {
        let mut unwritten = BTreeMap::<Name, Vec<&LabelledKey>>::new();
        for note in notes {
            unwritten.entry(note.history).or_default().push(&note.key);
        }
        let mut results = BTreeMap::new();
        if expect == Expect::NewLabel {
            let mut entries = Vec::new();
            for (name, keys) in &unwritten {
                if let Some(Text::Put(text, kept)) = extended(None, keys) {
                    entries.push((*name, text, kept));
                }
            }
            let names: Vec<_> = entries.iter().map(|(name, ..)| *name).collect();
            for (name, added) in
                names.into_iter().zip(self.side_data().add_all(Collection::Labels, entries).await)
            {
                let is_taken = matches!(added, Ok(Some(_)));
                if !is_taken {
                    unwritten.remove(&name);
                    results.insert(name, added.map(drop));
                }
            }
        }
        for _ in 0..TRIES_MAX {
            if unwritten.is_empty() {
                break;
            }
            let names: Vec<_> = unwritten.keys().copied().collect();
            let updating =
                self.side_data().update_all(Collection::Labels, &names, |at, text, _| {
                    (extended(text, &unwritten[&names[at]]), ())
                });
            for (name, updated) in names.iter().zip(updating.await) {
                if updated != Err(busy()) {
                    unwritten.remove(name);
                    results.insert(*name, updated);
                }
            }
        }
        let result = |note: &LabelNote| match results.get(&note.history) {
            // An unreadable history is a doubt for all of its keys, so the note is not needed.
            Some(Ok(()) | Err(StoreError::Unreadable(_))) => Ok(()),
            Some(Err(error)) => Err(error.clone()),
            None => Err(busy()),
        };
        notes.iter().map(result).collect()
    }
}

/// What the store probably has. A right guess saves a round trip.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Expect {
    NewLabel,
    History,
}

fn parse(text: Option<&str>) -> Result<LabelHistory, StoreError> {
    let Some(text) = text else { return Ok(LabelHistory::default()) };
    serde_json::from_str(text).map_err(|error| StoreError::Unreadable(error.to_string()))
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
