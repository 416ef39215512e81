//! Before a stuck key is decided, finds other keys that may have made the same payment: those with
//! the same label (a business reference, such as an order number), or with the same
//! `Idempotency-Key` value.
//!
//! A label's history (its stored list of keys) is exact, and names every key that lived at the same
//! time as the stuck one. The search index adds what no history has: keys that were stored without
//! a history, keys in other namespaces, and older successes.
//!
//! A key's *standing* says whether it has paid, has failed, is running or is unknown. A *gap* is a
//! reason why the result may lack keys, such as a store that did not answer.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::StreamExt as _;
use latchkey_core::doubt::{Gap, MatchBy, OtherKey, OtherKeys};
use latchkey_core::key::identity::Identity;
use latchkey_core::label::second_success::are_two_steps;
use latchkey_core::label::{KEYS_MAX, LabelGroup, LabelledKey, Standing};
use latchkey_core::record::{Record, Subject};
use latchkey_core::time::StoreTime;
use latchkey_state::StoreError;
use latchkey_state::search::{Indexed, PastSuccess, PastSuccesses};
use tokio::time::timeout;

use crate::Admin;
use crate::auth::scope::Scope;
use crate::keys::READ_AT_ONCE;

/// The time limit for a search, and what it grows by with each key.
const TIMEOUT: Duration = Duration::from_secs(3);
const TIMEOUT_PER_KEY: Duration = Duration::from_millis(10);

/// Where to look for other keys.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Search {
    /// In the labels' histories and in the index. With `MatchBy::Key`, also for keys with the same
    /// `Idempotency-Key` value.
    Whole(MatchBy),
    /// Only in the labels' histories. That finds each key that has run since a whole search.
    LabelHistories,
    /// For stored errors that are to run again: in the labels' histories, and among past successes.
    BeforeRerun,
}

/// What the index has for one key.
struct FromIndex {
    same_label: Indexed,
    same_key: Indexed,
    successes: PastSuccesses,
}

/// The records of other keys. A key is missing if the store did not answer.
type Records = BTreeMap<Identity, Fetched>;

/// The store's answer for one key.
enum Fetched {
    Found(Box<OtherRecord>),
    Gone,
}

/// A record without its response, which may be large.
struct OtherRecord {
    subject: Subject,
    standing: Standing,
    since: StoreTime,
    /// For an order: the names of its tries' keys.
    try_keys: Vec<Identity>,
}

impl OtherRecord {
    fn new(record: Record, search: Search) -> Self {
        Self {
            standing: match search {
                Search::Whole(_) | Search::LabelHistories => Standing::of(&record),
                Search::BeforeRerun => Standing::before_rerun(&record),
            },
            since: record.standing_since(),
            try_keys: record.tries().filter_map(Record::try_key).collect(),
            subject: record.subject,
        }
    }
}

/// The other keys for each of `keys`, in their order, as far as `scope` sees them. A failure is no
/// error, but a [`Gap`] in that key's result, which says why other keys may be missing.
pub(crate) async fn other_keys(
    admin: &Admin,
    scope: &Scope,
    keys: &[(Identity, &Record)],
    search: Search,
) -> Vec<OtherKeys> {
    let wanted: Vec<_> =
        keys.iter().copied().filter(|(_, record)| needs_search(record, search)).collect();

    let limit = TIMEOUT + TIMEOUT_PER_KEY * u32::try_from(wanted.len()).unwrap_or(u32::MAX);
    let found = timeout(limit, find(admin, scope, &wanted, search, limit / 2)).await;
    // After a timeout there are no results, so each key that needed a search is unreadable.
    let mut found = found.unwrap_or_default().into_iter();

    let unreadable = OtherKeys { keys: Vec::new(), gap: Some(Gap::Unreadable) };
    let mut all = Vec::with_capacity(keys.len());
    for (_, record) in keys {
        all.push(if needs_search(record, search) {
            found.next().unwrap_or_else(|| unreadable.clone())
        } else {
            OtherKeys::default()
        });
    }
    all
}

fn needs_search(record: &Record, search: Search) -> bool {
    // A key that may have stored a success needs no search, unless it is to run again.
    if record.may_have_stored_receipt() && search != Search::BeforeRerun {
        return false;
    }
    // Without a label, other keys can share only the `Idempotency-Key` value.
    !record.subject.label.is_empty() || search == Search::Whole(MatchBy::Key)
}

/// Reads the sources that `search` names, and the records of the keys that they list. Returns the
/// other keys for each of `keys`. `index_limit` is the time limit for the index.
async fn find(
    admin: &Admin,
    scope: &Scope,
    keys: &[(Identity, &Record)],
    search: Search,
    index_limit: Duration,
) -> Vec<OtherKeys> {
    if keys.is_empty() {
        return Vec::new();
    }

    let subjects: Vec<_> = keys.iter().map(|(_, record)| &record.subject).collect();
    let histories = admin.driver.bookkeeping().labels.histories(&subjects).await;
    // Both lists below have one item for each of `keys`. They are empty if `search` does not need
    // them, or if the index fails or times out.
    let from_index = match search {
        Search::Whole(by) => {
            let searched = timeout(index_limit, search_index(admin, &subjects, by)).await;
            searched.ok().and_then(Result::ok).unwrap_or_default()
        }
        Search::LabelHistories | Search::BeforeRerun => Vec::new(),
    };
    let past_successes = match search {
        Search::BeforeRerun => {
            let reading = admin.driver.bookkeeping().search.past_successes(&subjects, KEYS_MAX);
            timeout(index_limit, reading).await.ok().and_then(Result::ok).unwrap_or_default()
        }
        Search::Whole(_) | Search::LabelHistories => Vec::new(),
    };

    let mut identities = BTreeSet::new();
    for ((own, _), history) in keys.iter().zip(&histories) {
        let named = history.iter().flat_map(|history| &history.keys).filter_map(identity_of);
        identities.extend(named.filter(|identity| identity != own));
    }
    for found in &from_index {
        identities.extend(found.same_label.identities.iter().chain(&found.same_key.identities));
    }
    let records = read_records(admin, identities, search).await;

    let mut all = Vec::with_capacity(keys.len());
    for (index, ((identity, record), history)) in keys.iter().zip(&histories).enumerate() {
        let mut gatherer = Gatherer {
            identity: *identity,
            record,
            scope,
            records: &records,
            others: OtherKeys::default(),
        };
        let is_in_history = gatherer.add_history(history);
        if let Search::Whole(by) = search {
            // The index is the only source for keys that were stored without a history, and for
            // names other than labels.
            let needs_index = !is_in_history || by == MatchBy::Key;
            gatherer.add_index(from_index.get(index), needs_index);
        }
        if search == Search::BeforeRerun {
            gatherer.add_earlier_successes(past_successes.get(index));
        }
        all.push(gatherer.others);
    }
    all
}

async fn search_index(
    admin: &Admin,
    subjects: &[&Subject],
    by: MatchBy,
) -> Result<Vec<FromIndex>, StoreError> {
    let labels: Vec<_> = subjects.iter().map(|subject| subject.label.as_str()).collect();
    // An empty text searches for nothing, and keeps the results in line with `subjects`.
    let keys: Vec<_> = subjects
        .iter()
        .map(|subject| if by == MatchBy::Key { subject.key.as_str() } else { "" })
        .collect();
    let (same_labels, same_keys, successes) = tokio::try_join!(
        admin.driver.bookkeeping().search.find_each(&labels, KEYS_MAX),
        admin.driver.bookkeeping().search.find_each(&keys, KEYS_MAX),
        admin.driver.bookkeeping().search.past_successes(subjects, KEYS_MAX),
    )?;
    let mut found = Vec::with_capacity(subjects.len());
    for ((same_label, same_key), successes) in same_labels.into_iter().zip(same_keys).zip(successes)
    {
        found.push(FromIndex { same_label, same_key, successes });
    }
    Ok(found)
}

async fn read_records(admin: &Admin, identities: BTreeSet<Identity>, search: Search) -> Records {
    let read = |identity| async move { (identity, admin.driver.get(identity).await) };
    let mut reading =
        futures_util::stream::iter(identities).map(read).buffer_unordered(READ_AT_ONCE);
    let mut records = Records::new();
    while let Some((identity, result)) = reading.next().await {
        let Ok(record) = result else { continue };
        let fetched = match record {
            Some(record) => Fetched::Found(Box::new(OtherRecord::new(record, search))),
            None => Fetched::Gone,
        };
        records.insert(identity, fetched);
    }
    records
}

fn identity_of(key: &LabelledKey) -> Option<Identity> {
    Identity::from_hex(&key.identity)
}

/// Collects the other keys of one key.
struct Gatherer<'a> {
    identity: Identity,
    record: &'a Record,
    scope: &'a Scope,
    records: &'a Records,
    others: OtherKeys,
}

impl Gatherer<'_> {
    /// Adds the keys in the label's history, and the gap if that history is incomplete. Returns
    /// whether it also lists our own key, which may have been stored without a history.
    fn add_history(&mut self, history: &Result<LabelGroup, StoreError>) -> bool {
        let Ok(history) = history else {
            self.others.gap = Some(Gap::Unreadable);
            return false;
        };

        if history.successes_left_out > 0 {
            let named = history.keys.iter().filter(|key| {
                key.standing == Standing::Succeeded && key.client == self.record.subject.client
            });
            self.others.gap =
                Some(Gap::TooManyPayments(history.successes_left_out + named.count() as u64));
        } else if history.lacks_own_keys {
            self.others.gap = Some(Gap::TooManyKeys);
        } else if history.lacks_other_clients {
            self.others.gap = Some(Gap::OtherClients);
        }

        let mut is_in_history = false;
        for key in &history.keys {
            let Some(identity) = identity_of(key) else { continue };
            if identity == self.identity {
                is_in_history = true;
                continue;
            }
            // The record is more recent than the history's entry, unless the key has since been
            // used with another label.
            match self.records.get(&identity) {
                Some(Fetched::Found(other)) if self.has_same_label(other) => {
                    self.add_record(MatchBy::Label, identity, other);
                }
                Some(Fetched::Found(_) | Fetched::Gone) => self.add_expired(key),
                // The store did not answer.
                None => self.others.gap = Some(Gap::Unreadable),
            }
        }
        is_in_history
    }

    /// Adds the keys that the index has `found`, which is `None` if it could not be read.
    ///
    /// A gap in the index counts only if the index `is_needed`, and replaces only the mildest gap,
    /// `OtherClients`.
    fn add_index(&mut self, found: Option<&FromIndex>, is_needed: bool) {
        let gap = match found {
            Some(found) => self.add_found(found),
            None => Some(Gap::Unreadable),
        };

        let may_replace = matches!(self.others.gap, None | Some(Gap::OtherClients));
        if is_needed && may_replace && gap.is_some() {
            self.others.gap = gap;
        }
    }

    /// Adds all that the index has `found`, and returns the reason why that may lack keys.
    fn add_found(&mut self, found: &FromIndex) -> Option<Gap> {
        let mut gap = found.successes.more.then_some(Gap::TooManyKeys);
        let by_name = [(MatchBy::Label, &found.same_label), (MatchBy::Key, &found.same_key)];
        for (shares, indexed) in by_name {
            if indexed.more && gap.is_none() {
                gap = Some(Gap::TooManyKeys);
            }
            for identity in &indexed.identities {
                match self.records.get(identity) {
                    Some(Fetched::Found(other)) => self.add_indexed(shares, *identity, other),
                    Some(Fetched::Gone) => {}
                    None => gap = Some(Gap::Unreadable),
                }
            }
        }

        for success in &found.successes.found {
            self.add_success(success);
        }
        gap
    }

    /// Adds `other` if it really shares the label, or the key, as `shares` says. The index finds a
    /// text in any kind of name: one key's label may be another key's request id.
    fn add_indexed(&mut self, shares: MatchBy, identity: Identity, other: &OtherRecord) {
        let has_the_name = if shares == MatchBy::Label {
            self.has_same_label(other)
        } else {
            // A completed record no longer has its key, but its identity is made of the key.
            let key = self.record.subject.key.clone();
            let name = Identity::of_key(&Subject { key, ..other.subject.clone() });
            name.is_some_and(|name| name == identity || other.try_keys.contains(&name))
        };

        let is_known = |key: &OtherKey| key.identity == Some(identity) && key.shares == shares;
        let is_new = identity != self.identity && !self.others.keys.iter().any(is_known);
        if has_the_name && is_new && self.scope.has(&other.subject.namespace) {
            self.add_record(shares, identity, other);
        }
    }

    fn add_record(&mut self, shares: MatchBy, identity: Identity, other: &OtherRecord) {
        let own = &self.record.subject;
        self.others.keys.push(OtherKey {
            shares,
            is_same_namespace: other.subject.namespace == own.namespace,
            is_same_client: other.subject.has_client_of(own),
            is_same_rule: other.subject.rule == own.rule,
            is_order: other.subject.is_order(),
            is_other_step: are_two_steps(&own.request, &other.subject.request),
            standing: other.standing,
            at: other.since,
            identity: Some(identity),
        });
    }

    /// Adds a key of which only the entry in the label's history is left.
    fn add_expired(&mut self, key: &LabelledKey) {
        let own = &self.record.subject;
        self.others.keys.push(OtherKey {
            shares: MatchBy::Label,
            is_same_namespace: true,
            is_same_client: key.client == own.client,
            is_same_rule: key.rule == own.rule,
            is_order: key.is_order,
            is_other_step: are_two_steps(&own.request, &key.request),
            standing: key.standing.without_record(),
            at: key.at_us,
            identity: None,
        });
    }

    /// Adds the successes in the index, which still has paid keys that have expired from the
    /// label's history. `None` means that it could not be read.
    ///
    /// The index also counts a stored redirect as a success, so the key's own result is left out.
    fn add_earlier_successes(&mut self, successes: Option<&PastSuccesses>) {
        let Some(successes) = successes else {
            self.others.gap = Some(Gap::Unreadable);
            return;
        };
        if successes.more && matches!(self.others.gap, None | Some(Gap::OtherClients)) {
            self.others.gap = Some(Gap::TooManyKeys);
        }
        for success in &successes.found {
            if !success.has_identity(&self.identity) || success.at < self.record.created_at {
                self.add_success(success);
            }
        }
    }

    fn add_success(&mut self, success: &PastSuccess) {
        let own = &self.record.subject;
        let other = OtherKey {
            shares: MatchBy::Label,
            is_same_namespace: true,
            is_same_client: own.clients().any(|client| success.has_client(client)),
            is_same_rule: success.has_rule(&own.rule),
            // The index does not say. The label's history has every key that could matter to an
            // order.
            is_order: true,
            is_other_step: false,
            standing: Standing::Succeeded,
            at: success.at,
            identity: None,
        };

        let is_known = |key: &OtherKey| {
            let has_identity = key.identity.is_some_and(|identity| success.has_identity(&identity));
            *key == other || (has_identity && key.standing == Standing::Succeeded)
        };
        if !self.others.keys.iter().any(is_known) {
            self.others.keys.push(other);
        }
    }

    fn has_same_label(&self, other: &OtherRecord) -> bool {
        other.subject.has_label_of(&self.record.subject)
    }
}
