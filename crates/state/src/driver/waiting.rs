//! Moves keys that wait for a retry out of the list of open records, so that stuck keys, which need
//! an operator, are quick to find.
//!
//! Every version of Latchkey writes unfinished (*open*) records into that list in the store. If the
//! list is long, the server's background sweep adds a pointer to each waiting record to a separate
//! index, and then takes the record off the list (*unlists* it). So claims write nothing extra, and
//! a waiting key is always in the list or in the index.
//!
//! A pointer is only the key's storage name. When the key is retried, its record returns to the
//! list or is completed. Readers skip such a stale pointer, and the sweep deletes it.
//!
//! The sweep also unlists ended *sessions*: the records by which a rule with `one_at_a_time` lets a
//! customer run only one request at a time.

use std::collections::HashMap;
use std::time::Duration;

use latchkey_core::key::identity::Identity;
use latchkey_core::record::Record;
use latchkey_core::retention::Waiting;
use latchkey_core::time::StoreTime;
use latchkey_core::transition::Env;
use latchkey_core::transition::session::Entry;

use super::Driver;
use crate::duplicates::Duplicate;
use crate::formats::records::{read_record, unlisted_version};
use crate::tables::text::Text;
use crate::{Change, Collection, Kept, Name, StoreError, Swapped, Value, Write};

/// How long after its expiry the store may drop a key with an unknown outcome. The sweep reports
/// the expiry, so it must see the key first. The store's own deletion is a fallback for older
/// servers, which do not read the index of keys that wait for a retry.
const REPORT_MARGIN: Duration = Duration::from_hours(30 * 24);

/// A key's decoded record, with its storage name and its raw value in the store.
pub(super) struct DecodedRecord {
    pub(super) name: Name,
    pub(super) value: Value,
    pub(super) record: Record,
}

/// A pointer to a key that waits for a retry, and that key's record.
pub(super) struct Pointer {
    pub(super) name: Name,
    pub(super) value: Value,
    /// The key's record. `None` if the key no longer waits for a retry, or its kind of [`Waiting`]
    /// has changed.
    pub(super) target: Option<DecodedRecord>,
    /// The size of the key's record, also if the key no longer waits.
    pub(super) target_bytes: usize,
}

impl DecodedRecord {
    /// Decodes a stored record. `None` if the value is unreadable, or only points to a record
    /// stored elsewhere.
    pub(super) fn read((name, value): (Name, Value)) -> Option<Self> {
        let record = read_record(&name, &value)?;
        Some(Self { name, value, record })
    }
}

/// The collection that indexes keys of `kind` that wait for a retry. Each kind has its own, so that
/// a flood of keys that got 429 hides no key that may have had an effect.
pub(super) const fn collection_of(kind: Waiting) -> Collection {
    match kind {
        Waiting::Unconfirmed => Collection::Unconfirmed,
        Waiting::WithoutEffect => Collection::Waiting,
    }
}

impl Driver {
    /// Moves the `records` that wait for a retry from the list of unfinished keys to separate
    /// indexes. Returns how many it moved.
    pub(super) async fn unlist_waiting(
        &self,
        records: &[DecodedRecord],
    ) -> Result<usize, StoreError> {
        let mut unlisted = 0;
        for kind in [Waiting::Unconfirmed, Waiting::WithoutEffect] {
            let waiting: Vec<_> =
                records.iter().filter(|decoded| decoded.record.waiting() == Some(kind)).collect();
            if waiting.is_empty() {
                continue;
            }

            // Write the pointers first, so that each key is always in the list or in the index.
            let names: Vec<_> = waiting.iter().map(|decoded| decoded.name).collect();
            self.write_pointers(kind, &names).await?;

            let writes = waiting.into_iter().map(|decoded| self.unlisting(decoded)).collect();
            for answer in self.store.swap(Collection::Records, writes).await {
                if answer?.result == Swapped::Done {
                    unlisted += 1;
                }
            }
        }
        Ok(unlisted)
    }

    /// Adds `names` to the index of `kind`. Rewrites a pointer with a new version even if it
    /// exists, since another server may be about to delete it.
    async fn write_pointers(&self, kind: Waiting, names: &[Name]) -> Result<(), StoreError> {
        let put = |_, _: Option<&str>, _| (Some(Text::Put(String::new(), Kept::Listed)), ());
        self.side_data().update_all(collection_of(kind), names, put).await.into_iter().collect()
    }

    /// Adds to the list of duplicates each ended session (`one_at_a_time`) whose last request has
    /// no known end. A lost gateway reports nothing, and its customer may never come back, so only
    /// the sweep finds such a request.
    pub(super) async fn report_unseen_ends(&self, records: &[DecodedRecord]) {
        let now = self.moment().now;
        let mut entries = Vec::new();
        for DecodedRecord { name, record, .. } in records {
            if !record.is_past_session(now) {
                continue;
            }

            // The record may have expired while no server ran, so look at the moment in which its
            // lock ended.
            let no_recent_outage = StoreTime(0);
            let env = Env::new(record.session_ends_at(), no_recent_outage);
            if let Some(entry) = Entry::of_unseen_end(record, &env) {
                entries.push(Duplicate::in_session(Identity(name.0), record, entry));
            }
        }

        self.bookkeeping.duplicates.note(entries).await;
    }

    /// Takes the sessions that have ended out of `records`, and off the list. Nobody looks for
    /// them, so they need no pointer.
    pub(super) async fn unlist_past_sessions(
        &self,
        records: &mut Vec<DecodedRecord>,
    ) -> Result<(), StoreError> {
        let now = self.moment().now;
        let past = records.extract_if(.., |decoded| decoded.record.is_past_session(now));
        let writes: Vec<_> = past.map(|decoded| self.unlisting(&decoded)).collect();

        if !writes.is_empty() {
            for answer in self.store.swap(Collection::Records, writes).await {
                answer?;
            }
        }
        Ok(())
    }

    /// The write that takes a record off the list of unfinished keys. The record is not re-encoded,
    /// so that fields written by newer versions survive.
    fn unlisting(&self, decoded: &DecodedRecord) -> Write {
        let margin = if decoded.record.is_undecided() { REPORT_MARGIN } else { Duration::ZERO };
        // The store lists only entries without an expiry time, so setting one unlists the record.
        let kept = Kept::Until(decoded.record.expires_at().plus(margin));
        let value = Value {
            version: unlisted_version(decoded.value.version),
            bytes: decoded.value.bytes.clone(),
        };

        let change = Change::Put(value, kept);
        // Take only the expected version and the deadline from the deletion.
        Write { change, ..self.deletion(decoded.name, &decoded.value) }
    }

    /// Reads up to `limit` entries after the cursor `after` from the index of keys of `kind` that
    /// wait for a retry, sorted by name.
    pub(super) async fn pointers(
        &self,
        kind: Waiting,
        after: Option<Name>,
        limit: usize,
    ) -> Result<Vec<Pointer>, StoreError> {
        let listed = self.store.list(collection_of(kind), after, limit).await?;
        if listed.is_empty() {
            return Ok(Vec::new());
        }

        let names = listed.iter().map(|(name, _)| *name).collect();
        let mut targets = HashMap::new();
        let mut sizes = HashMap::new();
        for (name, value) in self.store.look_up(Collection::Records, names).await? {
            sizes.insert(name, value.bytes.len());
            if let Some(decoded) = DecodedRecord::read((name, value))
                && decoded.record.waiting() == Some(kind)
            {
                targets.insert(decoded.name, decoded);
            }
        }

        let pointers = listed.into_iter().map(|(name, value)| Pointer {
            name,
            value,
            target: targets.remove(&name),
            target_bytes: sizes.get(&name).copied().unwrap_or(0),
        });
        Ok(pointers.collect())
    }
}
