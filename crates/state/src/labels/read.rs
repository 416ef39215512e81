//! Reads the keys that were used with a label, such as an order number, and merges all *histories*
//! (stored lists of keys) that have them.
//!
//! All clients share one history of a label. If that is full, each client gets its own. A label can
//! also have a history under each of the gateways' other secrets: its *aliases*.
//!
//! A `Subject` describes a request, with its client and label. A `LabelGroup` is the merged list of
//! keys for one subject.

use std::collections::BTreeMap;

use latchkey_core::label::{self, LabelGroup, LabelHistory};
use latchkey_core::record::Subject;

use super::{Labels, SeenHistories, WRITTEN_AT_ONCE, stored};
use crate::{Name, StoreError};

/// One of the shared histories that belong to a subject's label.
struct Lookup<'a> {
    subject_index: usize,
    shared_name: Name,
    /// Selects the per-client history, if the shared one is full.
    client: &'a str,
}

impl<'a> Lookup<'a> {
    /// For each subject, its label's history and then that history's aliases.
    fn all_of(subjects: &[&'a Subject]) -> Vec<Self> {
        let mut lookups = Vec::new();
        for (subject_index, subject) in subjects.iter().enumerate() {
            let own = label::history_name(subject).map(|name| (name, &subject.client));
            for (name, client) in own.into_iter().chain(label::alias_histories(subject)) {
                lookups.push(Self { subject_index, shared_name: Name(name), client });
            }
        }
        lookups
    }

    /// The name of the client's own history. `None` unless the `shared` history is full.
    fn name_of_client_history(&self, shared: &Result<LabelHistory, StoreError>) -> Option<Name> {
        let is_full = shared.as_ref().is_ok_and(|shared| shared.overflows_until_us.is_some());
        is_full.then(|| stored::client_history_name(self.shared_name, self.client))
    }
}

impl Labels {
    /// For each of `subjects`: the keys that were used with its label. Empty if the store has none.
    pub async fn histories(&self, subjects: &[&Subject]) -> Vec<Result<LabelGroup, StoreError>> {
        self.histories_in_batch(subjects, &SeenHistories::default()).await
    }

    /// Prefetches the labels' key histories with these `names`, for a batch that may need them
    /// later.
    pub(crate) async fn read_ahead(&self, mut names: Vec<Name>, seen: &SeenHistories) {
        names.sort_unstable();
        names.dedup();
        seen.read_ahead(&self.side_data, &names).await;
    }

    /// The key histories of the labels of `subjects`. Reads only those that the batch has not
    /// `seen` yet.
    pub(super) async fn histories_in_batch(
        &self,
        subjects: &[&Subject],
        seen: &SeenHistories,
    ) -> Vec<Result<LabelGroup, StoreError>> {
        let lookups = Lookup::all_of(subjects);
        let shared_names: Vec<_> = lookups.iter().map(|lookup| Some(lookup.shared_name)).collect();
        let shared_histories = self.read(&shared_names, seen).await;

        let mut client_names = Vec::with_capacity(subjects.len());
        for (lookup, shared) in lookups.iter().zip(&shared_histories) {
            client_names.push(lookup.name_of_client_history(shared));
        }
        let client_histories = self.read(&client_names, seen).await;

        // One failed read fails the whole group of its subject.
        let now = self.side_data.moment().now;
        let mut groups = vec![Ok(LabelGroup::default()); subjects.len()];
        let histories = shared_histories.into_iter().zip(client_histories);
        for (lookup, histories) in lookups.iter().zip(histories) {
            let index = lookup.subject_index;
            match histories {
                (Ok(shared), Ok(of_client)) => {
                    if let Ok(group) = &mut groups[index] {
                        group.merge(LabelGroup::new(shared, &of_client, now), subjects[index]);
                    }
                }
                (Err(error), _) | (_, Err(error)) => groups[index] = Err(error),
            }
        }
        groups
    }

    /// Reads the labels' key histories with the `wanted` names, in their order. `None` gives an
    /// empty history.
    async fn read(
        &self,
        wanted: &[Option<Name>],
        seen: &SeenHistories,
    ) -> Vec<Result<LabelHistory, StoreError>> {
        let mut names: Vec<_> = wanted.iter().flatten().copied().collect();
        names.sort_unstable();
        names.dedup();

        let mut by_name = BTreeMap::new();
        for chunk in names.chunks(WRITTEN_AT_ONCE) {
            for (name, value) in seen.read(&self.side_data, chunk).await {
                let history = value.and_then(|value| stored::decode(value.as_ref()));
                by_name.insert(name, history);
            }
        }

        let mut histories = Vec::with_capacity(wanted.len());
        for name in wanted {
            let history = name.and_then(|name| by_name.get(&name)).cloned();
            histories.push(history.unwrap_or_else(|| Ok(LabelHistory::default())));
        }
        histories
    }
}
