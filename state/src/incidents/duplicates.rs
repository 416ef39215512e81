//! Three durable lists: requests that may have run twice, retries that ran after their stuck key was released, and
//! sessions' unknown outcomes.
//!
//! An entry's storage name has three parts: its list, its time, and a digest of its attempt. So each list is in
//! the order of time, and two servers that find the same attempt write one entry.
//!
//! A server writes an entry after the key's record, and before its reply. If that write fails, the task
//! `flush_buffers` repeats it. The entries that unauthenticated senders can cause have a daily limit.

use std::collections::{BTreeMap, BTreeSet};

use latchkey_core::hex;
use latchkey_core::key::identity::Identity;
use latchkey_core::record::Record;
use latchkey_core::time::DAY_US;
use latchkey_core::transition::duplicates::{Cause, Finding};
use latchkey_core::transition::session;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use tracing::{error, warn};

use crate::allowances::{Allowances, Share};
use crate::tables::side_data::{SideData, Text};
use crate::tables::write_buffer::WriteBuffer;
use crate::tables::{RowChange, Table};
use crate::{Collection, Kept, Name, StoreError, Write};

/// The most suspected duplicates that are buffered while store writes fail. Further ones are only logged.
const UNWRITTEN_MAX: usize = 10_000;

/// How many suspected duplicates are written or deleted at once.
const CHUNK: usize = 500;

/// How many leading bytes of a suspected duplicate's 32-byte storage name are its id. The other bytes are 0.
const ID_BYTES: usize = 16;

/// The lists of possible duplicates. The discriminant is the first byte of each duplicate's storage name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum List {
    /// Requests that may have run twice.
    Suspected = 0x00,
    /// Retries that ran after their stuck key was released.
    AfterRelease = 0x10,
    /// Sessions' entries that raise no alarm. They are stored apart, so that a flood of them hides no alarm.
    Sessions = 0x20,
}

impl List {
    /// The cursor from which this list, sorted latest first, returns only duplicates from before `end_us`.
    #[must_use]
    pub fn before(self, end_us: u64) -> Name {
        let mut name = [0xff; 32];
        name[0] = self as u8;
        name[1..9].copy_from_slice(&(!end_us).to_be_bytes());
        Name(name)
    }

    /// Where an entry of any list would stand in this one.
    #[must_use]
    pub const fn place_of(self, mut name: Name) -> Name {
        name.0[0] = self as u8;
        name
    }

    const fn has(self, name: Name) -> bool {
        name.0[0] == self as u8
    }
}

/// A request that may have run twice. It omits the client's key, which can decrypt responses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Duplicate {
    /// The key's identity, in hexadecimal.
    pub identity: String,
    /// The key's namespace.
    pub namespace: String,
    /// The key's rule.
    pub rule: String,
    /// The key's client.
    pub client: String,
    /// The key's label, such as an order number. Empty if it has none.
    pub label: String,
    /// The key that the service got.
    pub upstream_key: String,
    /// The id of the key's latest execution in the gateway's log.
    pub request_id: String,
    /// In a session: the id of the request whose outcome is unknown, if a success has followed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier_request_id: Option<String>,
    /// When the key was first used, or when the session's earlier request began, in µs.
    pub created_at_us: u64,
    /// When the second attempt began, or when the upstream's late response arrived, in µs.
    pub at_us: u64,
    /// The attempt's fencing token, which rises with each attempt of the key.
    pub fence: u64,
    /// Why the request may have run twice.
    pub cause: Cause,
    /// Whether the request ran in observe mode (not enforced).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_observed: bool,
    /// The operator's review of this suspected duplicate, if there is one.
    #[serde(default)]
    pub check: Option<Check>,
    /// The rule's daily limit of suspected duplicates: see [`Finding::daily_limit`]. It only decides whether this
    /// duplicate is stored.
    #[serde(skip)]
    pub daily_limit: Option<u32>,
    /// Whether [`Duplicates::note`] removes this entry, instead of storing it.
    #[serde(skip)]
    pub is_withdrawn: bool,
}

/// An operator's confirmation that they have reviewed a suspected duplicate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    /// The operator.
    pub actor: String,
    /// When the operator reviewed the suspected duplicate, in µs.
    pub at_us: u64,
    /// What the operator has found.
    pub note: String,
}

impl Duplicate {
    /// Builds a suspected duplicate from a key's `record` and the `finding` that its request may have run twice.
    #[must_use]
    pub fn new(identity: Identity, record: &Record, finding: Finding) -> Self {
        let record = record.try_with_fence(finding.fence);
        let subject = &record.subject;
        Self {
            identity: identity.to_hex(),
            namespace: subject.namespace.clone(),
            rule: subject.rule.clone(),
            client: subject.client.clone(),
            label: subject.label.clone(),
            upstream_key: record.loggable_upstream_key().to_owned(),
            request_id: subject.request_id.clone(),
            earlier_request_id: None,
            created_at_us: record.created_at.0,
            at_us: finding.at.0,
            fence: finding.fence.0,
            cause: finding.cause,
            is_observed: record.is_observed(),
            check: None,
            daily_limit: finding.daily_limit(record),
            is_withdrawn: false,
        }
    }

    pub(crate) fn in_session(identity: Identity, record: &Record, entry: session::Entry) -> Self {
        Self {
            rule: entry.rule,
            upstream_key: String::new(),
            request_id: entry.request_id,
            earlier_request_id: entry.earlier_request_id,
            created_at_us: entry.finding.fence.0,
            is_withdrawn: entry.is_withdrawn,
            ..Self::new(identity, record, entry.finding)
        }
    }

    /// Which list has the entry.
    #[must_use]
    pub fn list(&self) -> List {
        if matches!(self.cause, Cause::SessionUnknown | Cause::SessionRetried | Cause::SessionLimit)
        {
            return List::Sessions;
        }
        if self.cause.is_release() { List::AfterRelease } else { List::Suspected }
    }

    /// The entry of a session's single request that this entry withdraws, or replaces with a pair.
    fn outdated(&self) -> Option<Name> {
        let single = || Self { cause: Cause::SessionUnknown, at_us: self.fence, ..self.clone() };
        (self.is_withdrawn || self.earlier_request_id.is_some()).then(|| single().name())
    }

    fn name(&self) -> Name {
        let mut digest =
            Sha256::new().chain_update(&self.identity).chain_update(self.fence.to_be_bytes());
        // Store this duplicate under a separate name: one attempt can be both a second run of its key and a second
        // payment with its label or order.
        if self.cause == Cause::OrderPaidTwice {
            digest.update(b"order");
        }
        let mut name = self.list().before(self.at_us);
        name.0[9..ID_BYTES].copy_from_slice(&digest.finalize()[9..ID_BYTES]);
        name.0[ID_BYTES..].fill(0);
        name
    }
}

/// The id that operators see for the suspected duplicate that is stored under `name`.
#[must_use]
pub fn id_of(name: Name) -> String {
    hex::encode(&name.0[..ID_BYTES])
}

/// The storage name of the suspected duplicate with this `id`, if the id is valid.
#[must_use]
pub fn name_of(id: &str) -> Option<Name> {
    let bytes = hex::decode(id).filter(|bytes| bytes.len() == ID_BYTES)?;
    let mut name = [0; 32];
    name[..ID_BYTES].copy_from_slice(&bytes);
    Some(Name(name))
}

/// A suspected duplicate, as read from its list in the store.
#[derive(Clone, Debug)]
pub struct ListedDuplicate {
    /// The suspected duplicate's name in the store.
    pub name: Name,
    /// When the suspected duplicate occurred, in µs, as encoded in its storage name.
    pub at_us: u64,
    /// The suspected duplicate, unless its stored value is damaged or a newer version wrote it.
    pub duplicate: Option<Duplicate>,
}

/// The lists of suspected duplicates and of retries that ran after their stuck key was released.
///
/// **Durability: stored.** A server writes an entry after the key's record, and before it replies. If that write
/// fails, the payment goes on, and the entry waits in memory for `Self::flush`.
///
/// Retry budgets limit how fast the lists grow. What unauthenticated senders can cause also has a daily limit on
/// each server.
#[derive(Debug)]
pub struct Duplicates {
    side_data: SideData,
    unwritten: Mutex<WriteBuffer<BTreeMap<Name, Duplicate>, UNWRITTEN_MAX>>,
    of_strangers: Allowances,
    of_sessions: Allowances,
}

impl Duplicates {
    pub(crate) fn new(side_data: SideData) -> Self {
        Self {
            side_data,
            unwritten: Mutex::default(),
            of_strangers: Allowances::default(),
            of_sessions: Allowances::default(),
        }
    }

    /// Stores the suspected duplicates that are not stored yet. After a failure, `Self::flush` writes them.
    pub async fn note(&self, duplicates: Vec<Duplicate>) {
        let mut duplicates: Vec<_> =
            duplicates.into_iter().filter_map(|duplicate| self.within_limit(duplicate)).collect();
        let outdated: BTreeSet<_> = duplicates.iter().filter_map(Duplicate::outdated).collect();
        duplicates.retain(|duplicate| !duplicate.is_withdrawn);
        for Duplicate { rule, request_id, .. } in
            duplicates.iter().filter(|it| it.cause == Cause::Contradiction)
        {
            error!(
                rule,
                request_id,
                "the service has contradicted a key's result, or its own answer. See `latchkey duplicates`"
            );
        }
        // Buffer the duplicates for the next flush first, because the caller can be cancelled during the write.
        self.remember(&duplicates);
        if let Err(error) = self.write(duplicates).await {
            warn!(%error, "cannot record yet that a request may have run twice. The server tries again");
        } else if !outdated.is_empty() {
            let delete = |_, row: Option<Duplicate>, _| {
                (row.filter(|row| row.check.is_none()).map(|_| RowChange::Delete), ())
            };
            // After a failure, an operator checks one entry too many.
            self.table().update_all(&Vec::from_iter(outdated), delete).await;
        }
    }

    /// Writes the buffered suspected duplicates to the store.
    pub(crate) async fn flush(&self) -> Result<(), StoreError> {
        let waiting: Vec<_> = self.unwritten.lock().items().values().cloned().collect();
        self.write(waiting).await
    }

    /// Stores the suspected duplicates that are not stored yet.
    ///
    /// # Errors
    /// If the store cannot be reached. Some of the entries may have been written.
    pub async fn write(&self, duplicates: Vec<Duplicate>) -> Result<(), StoreError> {
        self.write_new(duplicates).await.map(drop)
    }

    /// Stores the suspected duplicates that are not stored yet, and returns how many were new.
    pub(crate) async fn write_new(&self, duplicates: Vec<Duplicate>) -> Result<u64, StoreError> {
        let mut added = 0;
        let mut by_name = BTreeMap::new();
        for duplicate in duplicates {
            by_name.entry(duplicate.name()).or_insert(duplicate);
        }
        let mut rows: Vec<_> =
            by_name.into_iter().map(|(name, duplicate)| (name, duplicate, Kept::Listed)).collect();
        while !rows.is_empty() {
            let chunk = rows.split_off(rows.len().saturating_sub(CHUNK));
            let names: Vec<_> = chunk.iter().map(|(name, ..)| *name).collect();
            let answers = self.table().add_all(chunk).await;
            let mut result = Ok(());
            for (name, answer) in names.into_iter().zip(answers) {
                added += u64::from(matches!(answer, Ok(None)));
                match answer {
                    Ok(_) | Err(StoreError::Unreadable(_)) => {
                        self.unwritten.lock().items_mut().remove(&name);
                    }
                    Err(error) => result = Err(error),
                }
            }
            result?;
        }
        Ok(added)
    }

    /// Up to `limit` duplicates of `list` after the cursor `after`, the latest first. Only the last page is short.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn page(
        &self,
        list: List,
        after: Name,
        limit: usize,
    ) -> Result<Vec<ListedDuplicate>, StoreError> {
        let mut page = Vec::new();
        for (name, text) in self.side_data.texts(Collection::Duplicates, Some(after), limit).await?
        {
            if list.has(name) {
                let mut time = [0; 8];
                time.copy_from_slice(&name.0[1..9]);
                let duplicate = serde_json::from_str(&text).ok();
                page.push(ListedDuplicate { name, at_us: !u64::from_be_bytes(time), duplicate });
            }
        }
        Ok(page)
    }

    /// The suspected duplicates that are stored under `names`, in the same order.
    ///
    /// # Errors
    /// If the store cannot be reached, or an entry is unreadable.
    pub async fn get_all(&self, names: &[Name]) -> Result<Vec<Option<Duplicate>>, StoreError> {
        self.table().get_all(names).await.into_iter().collect()
    }

    /// Marks suspected duplicates as reviewed by an operator. `names` must be distinct. An entry keeps its first
    /// review. Returns the updated entries, in the order of `names`.
    ///
    /// # Errors
    /// If the store cannot be reached. Some of the entries may have been marked.
    pub async fn check_all(
        &self,
        names: &[Name],
        check: &Check,
    ) -> Result<Vec<Option<Duplicate>>, StoreError> {
        let table = self.table();
        let marking = table.update_all(names, |_, row, _| match row {
            Some(mut duplicate) if duplicate.check.is_none() => {
                duplicate.check = Some(check.clone());
                (Some(RowChange::Put(duplicate.clone(), Kept::Listed)), Some(duplicate))
            }
            unchanged => (None, unchanged),
        });
        marking.await.into_iter().collect()
    }

    /// Deletes some of the suspected duplicates from before `oldest_us`. The next call deletes more.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn trim(&self, oldest_us: u64) -> Result<(), StoreError> {
        let store = &self.side_data.store;
        for list in [List::Suspected, List::AfterRelease, List::Sessions] {
            let old =
                store.list(Collection::Duplicates, Some(list.before(oldest_us)), CHUNK).await?;
            let mut deletions = Vec::new();
            for (name, value) in old {
                if list.has(name) {
                    let deletion =
                        Text::Delete.write(name, self.side_data.clocks.estimate(&name).now);
                    deletions.push(Write { expected: Some(value.version), ..deletion });
                }
            }
            if !deletions.is_empty() {
                for answer in store.swap(Collection::Duplicates, deletions).await {
                    answer?;
                }
            }
        }
        Ok(())
    }

    /// Returns `duplicate`, unless its rule is over its daily limit in the list of suspected duplicates. The first
    /// duplicate above the limit is kept, as a notice that the limit was reached.
    fn within_limit(&self, duplicate: Duplicate) -> Option<Duplicate> {
        let Some(limit) = duplicate.daily_limit.filter(|_| !duplicate.is_withdrawn) else {
            return Some(duplicate);
        };
        let (name, now) = (duplicate.name(), self.side_data.moment().now);
        let share =
            Share { namespace: &duplicate.namespace, rule: &duplicate.rule, lifetime_us: DAY_US };
        let (allowances, notice) = match duplicate.list() {
            List::Sessions => (&self.of_sessions, Cause::SessionLimit),
            List::Suspected | List::AfterRelease => (&self.of_strangers, Cause::DailyLimit),
        };
        if allowances.admit(share, &name.0, limit, now) {
            return Some(duplicate);
        }
        if allowances.admit(share, &name.0, limit.saturating_add(1), now) {
            return Some(Duplicate { cause: notice, ..duplicate });
        }
        warn!(
            ?duplicate,
            "a request may have run twice, and is not listed, because its rule is open to strangers and \
             has reached its daily limit. Raise stranger_keys_max if these requests are real"
        );
        None
    }

    fn remember(&self, duplicates: &[Duplicate]) {
        let mut unwritten = self.unwritten.lock();
        for duplicate in duplicates {
            if let Some(entries) = unwritten.admit() {
                entries.entry(duplicate.name()).or_insert_with(|| duplicate.clone());
            } else {
                error!(
                    ?duplicate,
                    "a request may have run twice, and may be missing from the list, because the store \
                     takes no entries. Keep this line"
                );
            }
        }
    }

    fn table(&self) -> Table<Duplicate> {
        Table::new(&self.side_data, Collection::Duplicates)
    }
}
