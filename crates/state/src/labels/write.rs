//! Writes updates about keys (*notes*) to the stored histories of their labels. A *label* is the
//! user's own name for an operation, such as an order number, and its *history* lists the keys that
//! have had it.
//!
//! All clients share one history of a label. Once that is full, the server also writes a history
//! for each client.

use std::collections::{BTreeMap, HashMap};

use latchkey_core::key::identity::Identity;
use latchkey_core::label::{LabelHistory, LabelledKey};

use super::{LabelNote, Labels, stored};
use crate::tables::rounds::busy;
use crate::{Collection, Kept, Name, StoreError, Value};

/// Whether the store probably has a key history for the label. A right guess saves a round trip.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Expect {
    NewLabel,
    History,
}

/// The updates to write, grouped by the label's key history that they change.
type NotesByHistory<'a> = BTreeMap<Name, Vec<&'a LabelNote>>;

/// The updates for one client's own key history, which is used once a label's shared history is
/// full.
#[derive(Default)]
struct ClientNotes<'a> {
    notes: Vec<&'a LabelNote>,
    /// The keys being updated, plus this client's keys from the label's history that all clients
    /// share.
    keys: Vec<LabelledKey>,
}

/// The updates for per-client key histories, by the history's name.
#[derive(Default)]
struct NotesByClient<'a>(BTreeMap<Name, ClientNotes<'a>>);

impl<'a> NotesByClient<'a> {
    /// Adds `note` to the history of its client, if the label's `shared` history is full. A client
    /// can have further names under the gateways' other secrets, and each name has a history.
    fn add(&mut self, shared_name: Name, shared: &LabelHistory, note: &'a LabelNote) {
        // Empty unless the client needs a history of its own.
        let keys = shared.for_client(&note.key);
        if keys.is_empty() {
            return;
        }

        for client in [&note.key.client].into_iter().chain(&note.key.client_aliases) {
            let name = stored::client_history_name(shared_name, client);
            let of_client = self.0.entry(name).or_default();
            of_client.notes.push(note);
            of_client.keys.extend_from_slice(&keys);
        }
    }
}

/// The result of the write for each label's key history.
type Results = BTreeMap<Name, Result<(), StoreError>>;

impl Labels {
    /// Adds `notes` to their labels' key histories, and returns one result for each update. `known`
    /// has the histories that this batch has already read.
    pub(super) async fn write(
        &self,
        notes: &[LabelNote],
        expect: Expect,
        mut known: HashMap<Name, Value>,
    ) -> Vec<Result<(), StoreError>> {
        let mut pending = NotesByHistory::new();
        for note in notes {
            for history in note.histories() {
                pending.entry(*history).or_default().push(note);
            }
        }

        let mut results = Results::new();
        if expect == Expect::NewLabel {
            self.create_histories(&mut pending, &mut known, &mut results).await;
        }
        self.extend_histories(&pending, known, &mut results).await;

        notes.iter().map(|note| result_of(note, &results)).collect()
    }

    /// Tries to create each label's key history. If a history exists already, its updates stay in
    /// `pending`, and its stored value is cached in `known`.
    async fn create_histories(
        &self,
        pending: &mut NotesByHistory<'_>,
        known: &mut HashMap<Name, Value>,
        results: &mut Results,
    ) {
        let mut entries = Vec::new();
        for (name, notes) in &*pending {
            // Leave a label with several updates to `extend_histories`: they can overflow its key
            // history, or show a double payment.
            let is_known = known.contains_key(name) || self.created().contains_key(name);
            if !is_known
                && let [note] = notes.as_slice()
                && let Some((history, end)) = stored::new_history(&note.key)
            {
                entries.push((*name, history, Kept::Until(end)));
            }
        }
        if entries.is_empty() {
            return;
        }

        let answers = self.side_data.add_values(Collection::Labels, entries.clone()).await;
        for ((name, history, _), answer) in entries.into_iter().zip(answers) {
            let result = match answer {
                Ok(Some(existing)) => {
                    known.insert(name, existing);
                    continue;
                }
                // There was no history, so the store has created ours.
                Ok(None) => {
                    self.remember_created(name, history);
                    Ok(())
                }
                Err(error) => Err(error),
            };

            pending.remove(&name);
            results.insert(name, result);
        }
    }

    /// Adds the updates in `pending` to each label's key history, which is cached or read from the
    /// store.
    async fn extend_histories(
        &self,
        pending: &NotesByHistory<'_>,
        known: HashMap<Name, Value>,
        results: &mut Results,
    ) {
        let names: Vec<_> = pending.keys().copied().collect();
        let mut cached = self.take_created(&names);
        cached.extend(known);

        let add_keys = |index: usize, text: Option<&str>, _| {
            let keys = pending[&names[index]].iter().map(|note| &note.key);
            stored::with_keys(text, keys, LabelHistory::add)
        };
        let answers =
            self.side_data.update_known(Collection::Labels, &names, &mut cached, add_keys).await;

        let mut by_client = NotesByClient::default();
        for (name, answer) in names.into_iter().zip(answers) {
            // `Ok(None)` means that the stored history is unreadable, and was left as it is.
            if let Ok(Some(history)) = &answer {
                let notes = &pending[&name];
                self.look_for_second_success(history, notes);
                for note in notes {
                    by_client.add(name, history, note);
                }
            }
            results.insert(name, answer.map(drop));
        }

        if !by_client.0.is_empty() {
            Box::pin(self.extend_client_histories(&by_client, results)).await;
        }
    }

    /// Writes the per-client key histories of labels whose shared history is full. A failed write
    /// is recorded in `results` under the shared history's name.
    async fn extend_client_histories(
        &self,
        NotesByClient(by_client): &NotesByClient<'_>,
        results: &mut Results,
    ) {
        let names: Vec<_> = by_client.keys().copied().collect();
        let add_keys = |index: usize, text: Option<&str>, _| {
            let keys = by_client[&names[index]].keys.iter();
            stored::with_keys(text, keys, LabelHistory::add_for_client)
        };
        let answers = self.side_data.update_all(Collection::Labels, &names, add_keys).await;

        for (client, answer) in by_client.values().zip(answers) {
            match answer {
                Ok(Some(history)) => self.look_for_second_success(&history, &client.notes),
                Ok(None) | Err(StoreError::Unreadable(_)) => {}
                Err(error) => {
                    if let Some(note) = client.notes.first() {
                        results.insert(note.history, Err(error));
                    }
                }
            }
        }
    }

    /// Queues a check for a double payment for each key in `notes` that may be its label's second
    /// success, unless the label repeats on purpose.
    fn look_for_second_success(&self, history: &LabelHistory, notes: &[&LabelNote]) {
        for note in notes {
            if !note.label_repeats
                && history.may_have_second_success(&note.key)
                && let Some(identity) = Identity::from_hex(&note.key.identity)
            {
                self.compare_later(identity);
            }
        }
    }
}

/// The first error among the writes to the histories of `note`, if there is one.
fn result_of(note: &LabelNote, results: &Results) -> Result<(), StoreError> {
    for history in note.histories() {
        match results.get(history) {
            // An unreadable history must not block the request. Operators get a warning about each
            // key with this label instead.
            Some(Ok(()) | Err(StoreError::Unreadable(_))) => {}
            Some(Err(error)) => return Err(error.clone()),
            None => return Err(busy()),
        }
    }
    Ok(())
}
