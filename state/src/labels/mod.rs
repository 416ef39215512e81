//! Keeps the [history of each label](latchkey_core::label): the keys that were used with it, as with one order number.
//!
//! A labelled request runs only after the store has its key in the label's history, so a history has no
//! gaps. How the request ended is written in the background. If a crash loses that note, the key's record
//! still says it, and after the record has expired the key counts as unknown.
//!
//! Usually both the key and the label are new. The history then goes to the store as an [`Addition`] to the key's
//! record, and costs no round trip. If the label has a history already, or the store skips the addition, the claim
//! waits for a separate write. If the label's shared history is full, a second write goes to a per-client history.

pub mod groups;
mod seen;

use std::collections::{BTreeMap, BTreeSet, HashMap};

use latchkey_core::key::identity::Identity;
use latchkey_core::label::{self, KEYS_MAX, LabelGroup, LabelHistory, LabelledKey, Standing};
use latchkey_core::operation::Seen;
use latchkey_core::record::{Record, Subject};
use latchkey_core::time::StoreTime;
use parking_lot::{Mutex, MutexGuard};

pub(crate) use self::seen::SeenHistories;
use crate::tables::dropped::Dropped;
use crate::tables::side_data::{SideData, Text, UPDATE_ROUNDS_MAX, busy, read, value};
use crate::tables::write_buffer::WriteBuffer;
use crate::{Addition, Collection, Kept, Name, StoreError, Value};

/// The most label updates that are buffered for the store.
const UNWRITTEN_MAX: usize = 100_000;

/// The most label updates in a request to the store. Claims wait while it writes them.
const WRITTEN_AT_ONCE: usize = 100;

// Each key changes its label's history about twice until the history is full. Each change can cost another server
// one compare-and-swap round, so the round limit must cover them all.
const _: () = assert!(2 * KEYS_MAX < UPDATE_ROUNDS_MAX);

/// How many new key histories of labels a server caches: 6 seconds of 5,000 payments per second.
const CREATED_MAX: usize = 1 << 15;

/// The largest key history of a label that a server caches. A history with one key usually has 250 bytes.
const CREATED_BYTES_MAX: usize = 1024;

/// An update about one key, for the list of keys that share its label.
#[derive(Clone, Debug)]
pub(crate) struct LabelNote {
    history: Name,
    /// The label's histories under the gateways' other secrets.
    aliases: BTreeSet<Name>,
    key: LabelledKey,
    label_repeats: bool,
}

impl LabelNote {
    /// The update for the key's label. `None` if the key has no label.
    pub(crate) fn of(identity: Name, record: &Record) -> Option<Self> {
        let history = Name(label::history_name(&record.subject)?);
        let key = LabelledKey::of(Identity(identity.0), record);
        let aliases = label::alias_histories(&record.subject)
            .map(|(alias, _)| Name(alias))
            .filter(|alias| *alias != history)
            .collect();
        Some(Self { history, aliases, key, label_repeats: record.terms.label_repeats })
    }

    fn histories(&self) -> impl Iterator<Item = &Name> {
        [&self.history].into_iter().chain(&self.aliases)
    }

    /// The key, if its request has succeeded and its label, such as an order number, is unique to one payment.
    pub(crate) fn success_to_compare(&self) -> Option<Identity> {
        let is_success = self.key.standing == Standing::Succeeded && !self.label_repeats;
        Identity::from_hex(&self.key.identity).filter(|_| is_success)
    }

    /// A new key history for the label, with only this key. The store creates it together with the record's write
    /// at index `write`. `None` if the key belongs in several histories.
    pub(crate) fn to_addition(&self, write: usize) -> Option<Addition> {
        let (value, end) = new_history(&self.key).filter(|_| self.aliases.is_empty())?;
        Some(Addition { write, collection: Collection::Labels, name: self.history, value, end })
    }
}

/// An unauthenticated sender's key that has left the store.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DroppedKey {
    pub(crate) history: Name,
    pub(crate) identity: Identity,
    pub(crate) last_seen: Seen,
}

/// The history of each label: the keys that were used with it.
///
/// **Durability: a key's claim is stored, its result is buffered.** The stored history has a key before its
/// request runs. Later updates wait in memory for the next [flush](Self::flush). A crash loses them, and a full
/// buffer drops and counts them.
#[derive(Debug)]
pub struct Labels {
    side_data: SideData,
    /// The buffered label updates, which no request waits for.
    unwritten: Mutex<WriteBuffer<Vec<LabelNote>, UNWRITTEN_MAX>>,
    /// A cache of the label histories that this server has created, so that their first update needs no read.
    created: Mutex<HashMap<Name, Value>>,
    /// The succeeded keys to check for a double payment, because another key with their label may have succeeded too.
    to_compare: Mutex<WriteBuffer<BTreeSet<Identity>, UNWRITTEN_MAX>>,
}

/// The updates to write, grouped by the label's key history that they change.
type NotesByHistory<'a> = BTreeMap<Name, Vec<&'a LabelNote>>;

/// The updates for one client's own key history, which is used once a label's shared history is full.
#[derive(Default)]
struct ClientNotes<'a> {
    notes: Vec<&'a LabelNote>,
    /// The keys being updated, plus this client's keys from the label's history that all clients share.
    keys: Vec<LabelledKey>,
}

/// The result of the write for each label's key history.
type Results = BTreeMap<Name, Result<(), StoreError>>;

impl Labels {
    pub(crate) fn new(side_data: SideData) -> Self {
        Self {
            side_data,
            unwritten: Mutex::default(),
            created: Mutex::default(),
            to_compare: Mutex::default(),
        }
    }

    /// For each of `subjects`: the keys that were used with its label. Empty if the store has none.
    pub async fn histories(&self, subjects: &[&Subject]) -> Vec<Result<LabelGroup, StoreError>> {
        self.histories_in_batch(subjects, &SeenHistories::default()).await
    }

    /// Prefetches the labels' key histories with these `names`, for a batch that may need them later.
    pub(crate) async fn read_ahead(&self, mut names: Vec<Name>, seen: &SeenHistories) {
        names.sort_unstable();
        names.dedup();
        seen.read_ahead(&self.side_data, &names).await;
    }

    /// The key histories of the labels of `subjects`. Reads only those that the batch has not `seen` yet.
    async fn histories_in_batch(
        &self,
        subjects: &[&Subject],
        seen: &SeenHistories,
    ) -> Vec<Result<LabelGroup, StoreError>> {
        let (mut shared_names, mut clients) = (Vec::new(), Vec::new());
        for (place, subject) in subjects.iter().enumerate() {
            let own = label::history_name(subject).map(|name| (name, &subject.client));
            for (name, client) in own.into_iter().chain(label::alias_histories(subject)) {
                shared_names.push(Some(Name(name)));
                clients.push((place, client));
            }
        }
        let shared = self.read(&shared_names, seen).await;
        let mut own_names = Vec::with_capacity(subjects.len());
        for (((_, client), name), history) in clients.iter().zip(shared_names).zip(&shared) {
            let is_full =
                history.as_ref().is_ok_and(|history| history.overflows_until_us.is_some());
            own_names.push(name.filter(|_| is_full).map(|name| client_history(name, client)));
        }
        let own = self.read(&own_names, seen).await;
        let now = self.side_data.moment().now;
        let mut merged = vec![Ok(LabelGroup::default()); subjects.len()];
        for (((place, _), shared), own) in clients.into_iter().zip(shared).zip(own) {
            match (&mut merged[place], shared, own) {
                (Ok(history), Ok(shared), Ok(own)) => {
                    history.merge(LabelGroup::new(shared, &own, now), subjects[place])
                }
                (history, Err(error), _) | (history, _, Err(error)) => *history = Err(error),
                (Err(_), Ok(_), Ok(_)) => {}
            }
        }
        merged
    }

    /// Reads the labels' key histories with the `wanted` names, in their order. `None` gives an empty history.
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
                by_name.insert(
                    name,
                    value.and_then(|stored| parse(stored.as_ref().map(read).transpose()?)),
                );
            }
        }
        let history = |name: &Option<Name>| by_name.get(name.as_ref()?).cloned();
        wanted
            .iter()
            .map(|name| history(name).unwrap_or_else(|| Ok(LabelHistory::default())))
            .collect()
    }

    /// Takes the succeeded keys whose labels must be checked for a second payment.
    pub(crate) fn take_successes_to_compare(&self) -> BTreeSet<Identity> {
        self.to_compare.lock().take()
    }

    /// Buffers a succeeded key, to check its label for a second payment later. A full buffer drops the key.
    pub(crate) fn compare_later(&self, identity: Identity) {
        if let Some(successes) = self.to_compare.lock().admit() {
            successes.insert(identity);
        }
    }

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
            // Clear the full cache. Most entries are never used, because their keys' results went to other servers.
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
            let written = match &result {
                Ok(()) => self.write(chunk, Expect::History, HashMap::new()).await,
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

    /// Takes evicted `keys` out of their labels' histories, and deletes the histories that have no other key.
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

    /// Adds `notes` to their labels' key histories, and returns one result for each update. `known` has the
    /// histories that this batch has already read.
    async fn write(
        &self,
        notes: &[LabelNote],
        expect: Expect,
        mut known: HashMap<Name, Value>,
    ) -> Vec<Result<(), StoreError>> {
        let mut left = NotesByHistory::new();
        for note in notes {
            for history in note.histories() {
                left.entry(*history).or_default().push(note);
            }
        }
        let mut results = Results::new();
        if expect == Expect::NewLabel {
            self.create_histories(&mut left, &mut known, &mut results).await;
        }
        self.extend_histories(&left, known, &mut results).await;
        let result = |history: &Name| match results.get(history) {
            // Skip the update if the label's history is unreadable: operators are warned about all its keys.
            Some(Ok(()) | Err(StoreError::Unreadable(_))) => Ok(()),
            Some(Err(error)) => Err(error.clone()),
            None => Err(busy()),
        };
        notes.iter().map(|note| note.histories().try_for_each(result)).collect()
    }

    /// Tries to create each label's key history. If a history exists already, its updates stay in `left`, and
    /// its stored value is cached in `known`.
    async fn create_histories(
        &self,
        left: &mut NotesByHistory<'_>,
        known: &mut HashMap<Name, Value>,
        results: &mut Results,
    ) {
        let mut entries = Vec::new();
        for (name, notes) in &*left {
            // Leave a label with several updates to `extend_histories`: they can overflow its key history, or show a
            // double payment.
            let is_known = known.contains_key(name) || self.created().contains_key(name);
            if let ([note], false) = (notes.as_slice(), is_known)
                && let Some((history, end)) = new_history(&note.key)
            {
                entries.push((*name, history, Kept::Until(end)));
            }
        }
        if entries.is_empty() {
            return;
        }
        let answers = self.side_data.add_values(Collection::Labels, entries.clone()).await;
        for ((name, history, _), answer) in entries.into_iter().zip(answers) {
            match answer {
                Ok(Some(existing)) => {
                    known.insert(name, existing);
                    continue;
                }
                Ok(None) => self.remember_created(name, history),
                Err(_) => {}
            }
            left.remove(&name);
            results.insert(name, answer.map(drop));
        }
    }

    /// Adds the updates in `left` to each label's key history, which is cached or read from the store.
    async fn extend_histories(
        &self,
        left: &NotesByHistory<'_>,
        known: HashMap<Name, Value>,
        results: &mut Results,
    ) {
        let names: Vec<_> = left.keys().copied().collect();
        let extend = |at: usize, text: Option<&str>, _| {
            extended(text, left[&names[at]].iter().map(|note| &note.key), LabelHistory::add)
        };
        let mut guesses = self.take_created(&names);
        guesses.extend(known);
        let answers =
            self.side_data.update_known(Collection::Labels, &names, &mut guesses, extend).await;

        let mut for_clients = BTreeMap::<Name, ClientNotes<'_>>::new();
        for (name, answer) in names.into_iter().zip(answers) {
            if let Ok(Some(history)) = &answer {
                self.look_for_second_success(history, &left[&name]);
                for note in &left[&name] {
                    let keys = history.for_client(&note.key);
                    let clients = [&note.key.client].into_iter().chain(&note.key.client_aliases);
                    for client in clients.filter(|_| !keys.is_empty()) {
                        let own = for_clients.entry(client_history(name, client)).or_default();
                        own.notes.push(note);
                        own.keys.extend_from_slice(&keys);
                    }
                }
            }
            results.insert(name, answer.map(drop));
        }
        if !for_clients.is_empty() {
            Box::pin(self.extend_client_histories(&for_clients, results)).await;
        }
    }

    /// Writes the per-client key histories of labels whose shared history is full. A failed write is recorded
    /// in `results` under the shared history's name.
    async fn extend_client_histories(
        &self,
        all: &BTreeMap<Name, ClientNotes<'_>>,
        results: &mut Results,
    ) {
        let names: Vec<_> = all.keys().copied().collect();
        let extend = |at: usize, text: Option<&str>, _| {
            extended(text, all[&names[at]].keys.iter(), LabelHistory::add_for_client)
        };
        let answers = self.side_data.update_all(Collection::Labels, &names, extend).await;
        for (client, answer) in all.values().zip(answers) {
            match answer {
                Ok(Some(history)) => self.look_for_second_success(&history, &client.notes),
                Ok(None) | Err(StoreError::Unreadable(_)) => {}
                Err(error) => {
                    results.extend(client.notes.first().map(|note| (note.history, Err(error))))
                }
            }
        }
    }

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

/// Whether the store probably has a key history for the label. A right guess saves a round trip.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Expect {
    NewLabel,
    History,
}

fn parse(text: Option<&str>) -> Result<LabelHistory, StoreError> {
    let Some(text) = text else { return Ok(LabelHistory::default()) };
    serde_json::from_str(text).map_err(|error| StoreError::Unreadable(error.to_string()))
}

fn client_history(shared: Name, client: &str) -> Name {
    Name(label::client_history_name(&shared.0, client))
}

/// A label's history with only `key`, and its expiry. `None` if the key needs no history.
fn new_history(key: &LabelledKey) -> Option<(Value, StoreTime)> {
    let (change, _) = extended(None, [key].into_iter(), LabelHistory::add);
    let Text::Put(text, Kept::Until(end)) = change? else { return None };
    Some((value(&text), end))
}

/// The change that adds `keys` to the label's history in `text`, and the updated history. The change is `None` if
/// the history is already up to date. Both are `None` if `text` is unreadable.
fn extended<'a>(
    text: Option<&str>,
    keys: impl Iterator<Item = &'a LabelledKey>,
    add: fn(&mut LabelHistory, &LabelledKey) -> bool,
) -> (Option<Text>, Option<LabelHistory>) {
    let Ok(mut history) = parse(text) else { return (None, None) };
    let mut has_changed = false;
    for key in keys {
        has_changed |= add(&mut history, key);
    }
    let text = has_changed.then(|| serde_json::to_string(&history).ok()).flatten();
    (text.map(|text| Text::Put(text, Kept::Until(history.expires_at()))), Some(history))
}

/// The label's history in `text` without `keys`. `None` if it has none of them, or if `text` is unreadable.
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

/// The name of [`groups`] up to 0.6.0.
pub mod orders {
    /// The name of [`super::groups::LabelGroups`] up to 0.6.0.
    #[deprecated = "use `LabelGroups`"]
    pub type Orders = super::groups::LabelGroups;
}
