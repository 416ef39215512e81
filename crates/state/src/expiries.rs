//! Queues an audit log entry for each key that expires [with an unknown
//! outcome](Record::is_undecided).
//!
//! A server that finds such a record first queues an expiry event in the store, and only then
//! deletes or replaces the record. That can happen during a retry, which must not wait for the
//! audit log. So a background task writes the audit entry.
//!
//! Each event (a *note*) is one store entry, and goes through three steps. `write` queues it.
//! `take` reserves it for one server, which then writes the audit entry. `finish` takes it out of
//! the queue.

use std::collections::BTreeMap;
use std::time::Duration;

use latchkey_core::key::identity::Identity;
use latchkey_core::record::Record;
use latchkey_core::time::StoreTime;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use tracing::warn;

use crate::clocks::Moment;
use crate::tables::side_data::SideData;
use crate::tables::text::Text;
use crate::{Collection, Kept, Name, StoreError};

/// How long a server may take to write an expired key's audit entry before another server tries.
const TAKEN: Duration = Duration::from_mins(1);

/// How long an expired key's [`Expiry`] is kept after it is written to the audit log. If the
/// key's record could not be deleted, this keeps the next sweep from logging the key again.
const REPORTED: Duration = Duration::from_hours(1);

/// What the audit log needs about a key that has expired with an unknown outcome. It omits the
/// client's key, which can decrypt responses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Expiry {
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
    /// The key that the upstream got.
    pub upstream_key: String,
    /// The id of the key's latest execution in the gateway's log.
    pub request_id: String,
    /// When the key was first used.
    pub created_at_us: StoreTime,
    /// When a server found that the key had expired.
    #[serde(default)]
    noted_at_us: StoreTime,
    /// When a server began to write the key's audit entry.
    #[serde(default)]
    taken_at_us: Option<StoreTime>,
}

impl Expiry {
    /// What the audit log needs about `record`, if by `moment` it has expired with an unknown
    /// outcome.
    pub(crate) fn of(name: Name, record: &Record, moment: Moment) -> Option<Self> {
        if !record.has_expired(moment.now, moment.is_clock_in_doubt) || !record.is_undecided() {
            return None;
        }

        let subject = &record.subject;
        Some(Self {
            identity: Identity(name.0).to_hex(),
            namespace: subject.namespace.clone(),
            rule: subject.rule.clone(),
            client: subject.client.clone(),
            label: subject.label.clone(),
            upstream_key: record.candidate.upstream_key.clone(),
            request_id: subject.request_id.clone(),
            created_at_us: record.created_at,
            noted_at_us: moment.now,
            taken_at_us: None,
        })
    }

    /// The storage name of this expiry event. All servers derive the same name for one record, and
    /// another name for a later record of the key.
    fn name(&self) -> Name {
        let digest = Sha256::new()
            .chain_update(&self.identity)
            .chain_update(self.created_at_us.0.to_be_bytes());
        Name(digest.finalize().into())
    }

    /// Whether the expiry was found at least `age` ago, and no server has just reserved it.
    fn can_be_taken(&self, age: Duration, now: StoreTime) -> bool {
        let is_old_enough = self.noted_at_us.distance(now) >= age;
        let is_taken = self.taken_at_us.is_some_and(|at| at.distance(now) < TAKEN);
        is_old_enough && !is_taken
    }

    fn parse(text: &str) -> Option<Self> {
        serde_json::from_str(text).ok()
    }

    fn text(&self) -> String {
        // Serialising strings and numbers cannot fail.
        serde_json::to_string(self).unwrap_or_default()
    }

    fn log(&self) {
        let Self { identity, namespace, rule, client, label, upstream_key, request_id, .. } = self;
        warn!(
            label,
            client,
            rule,
            namespace,
            upstream_key,
            request_id,
            identity,
            "a key has expired undecided, so its next retry runs as a new request. Ask the \
             upstream whether the request went through"
        );
    }
}

/// A queue of events for the audit log: one for each key that has expired with an unknown outcome.
///
/// **Durability: stored.** A key's event is stored before its record is removed. The event stays
/// until an hour after its audit entry is written.
#[derive(Debug)]
pub struct ExpiryNotes {
    side_data: SideData,
}

impl ExpiryNotes {
    pub(crate) const fn new(side_data: SideData) -> Self {
        Self { side_data }
    }

    /// Queues expired keys for the audit log and logs them, unless they are queued already. After
    /// an error, the caller must not remove their records.
    pub(crate) async fn write(&self, expiries: &[Expiry]) -> Result<(), StoreError> {
        let by_name: BTreeMap<_, _> =
            expiries.iter().map(|expiry| (expiry.name(), expiry)).collect();
        if by_name.is_empty() {
            return Ok(());
        }

        let notes = by_name.iter().map(|(name, expiry)| (*name, expiry.text(), Kept::Listed));
        let answers = self.side_data.add_all(Collection::Expired, notes.collect()).await;

        let mut result = Ok(());
        for (expiry, answer) in by_name.values().zip(answers) {
            match answer {
                // Log only a new entry. If the store had one, the key was logged before.
                Ok(None) => expiry.log(),
                Ok(Some(_)) | Err(StoreError::Unreadable(_)) => {}
                Err(error) => result = Err(error),
            }
        }
        result
    }

    /// Reserves up to `limit` expired keys that need an audit log entry, except those that another
    /// server has just reserved. Call [`Self::finish`] after you have written the entries.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn take(&self, limit: usize) -> Result<Vec<Expiry>, StoreError> {
        self.take_of_age(Duration::ZERO, limit).await
    }

    /// Reserves up to `limit` expired keys that need an audit log entry, and were found at least
    /// `age` ago.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn take_of_age(
        &self,
        age: Duration,
        limit: usize,
    ) -> Result<Vec<Expiry>, StoreError> {
        let listed = self.side_data.store.list(Collection::Expired, None, limit).await?;
        let names: Vec<_> = listed.into_iter().map(|(name, _)| name).collect();

        let take = |_, text: Option<&str>, moment: Moment| reserve(text, age, moment.now);

        let mut taken = Vec::new();
        for answer in self.side_data.update_all(Collection::Expired, &names, take).await {
            match answer {
                Ok(expiry) => taken.extend(expiry),
                Err(StoreError::Unreadable(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(taken)
    }

    /// Marks these expired keys as written to the audit log.
    ///
    /// # Errors
    /// If the store cannot be reached. The audit log may then get their entries twice.
    pub async fn finish(&self, expiries: &[Expiry]) -> Result<(), StoreError> {
        let names: Vec<_> = expiries.iter().map(Expiry::name).collect();
        let finish = |_, _: Option<&str>, moment: Moment| {
            // An entry with an expiry time leaves the store's list, and so this queue. The empty
            // entry only keeps the key from being queued again.
            let kept = Kept::Until(moment.now.plus(REPORTED));
            (Some(Text::Put(String::new(), kept)), ())
        };
        self.side_data.update_all(Collection::Expired, &names, finish).await.into_iter().collect()
    }
}

/// Reserves the queued expiry in `text` for this server, if it is at least `age` old and free.
/// Returns what to write, and the reserved expiry.
fn reserve(text: Option<&str>, age: Duration, now: StoreTime) -> (Option<Text>, Option<Expiry>) {
    let Some(mut expiry) = text.and_then(Expiry::parse) else { return (None, None) };
    if !expiry.can_be_taken(age, now) {
        return (None, None);
    }

    expiry.taken_at_us = Some(now);
    (Some(Text::Put(expiry.text(), Kept::Listed)), Some(expiry))
}
