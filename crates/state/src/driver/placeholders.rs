//! A compare-and-swap loop for the writes that are not a gateway's claim or outcome. It stores the
//! records of requests in observe mode, and *placeholders* (`Stored::Mark`): forwarding pointers
//! from one of a key's storage names to another.
//!
//! The server sends a write together with the version that it expects. If the store has another
//! version, it returns its value, and the server decides again.

use std::collections::BTreeMap;

use latchkey_core::key::identity::Identity;
use latchkey_core::network::WRITE_LIVES;
use latchkey_core::record::counter::Counter;
use latchkey_core::record::placeholder::Stored;
use latchkey_core::time::StoreTime;
use latchkey_core::wire::{encode_placeholder, encode_record};

use super::Driver;
use crate::clocks::Moment;
use crate::expiries::Expiry;
use crate::formats::records;
use crate::tables::rounds::{UPDATE_ROUNDS_MAX, busy};
use crate::{
    Change, Collection, Kept, Name, StoreError, SwapResult, Swapped, Value, Version, Write,
};

/// A key's previous value in the store, and the record or pointer that this server has written in
/// its place.
#[derive(Clone, Debug)]
pub(crate) struct KeyUpdate {
    /// What the key held before. `None` if it had no value.
    pub(crate) before: Option<Stored>,
    /// The record or pointer that was written for the key. `None` if the key's stored value is
    /// unchanged.
    pub(super) written: Option<Replacement>,
    /// The time that the store reported in its response.
    pub(super) now: StoreTime,
    /// The version of the key's previous value, and when the store returned it. `None` if the key
    /// had no value.
    reading: Option<Reading>,
}

/// The version of a value that the store has returned, and the time of that answer.
#[derive(Clone, Copy, Debug)]
struct Reading {
    version: Version,
    moment: Moment,
}

/// A key's stored value and its version, as read from the store during a batch.
pub(super) struct ReadValue {
    pub(super) version: Version,
    pub(super) stored: Stored,
    pub(super) moment: Moment,
}

/// The record or forwarding pointer that this server writes for a key, with its new version.
#[derive(Clone, Debug)]
pub(super) struct Replacement {
    pub(super) version: Version,
    pub(super) stored: Stored,
}

impl KeyUpdate {
    /// The key's value as read from the store. `None` if the key had no value, or this server has
    /// replaced it.
    pub(super) fn into_unchanged(self) -> Option<ReadValue> {
        if self.written.is_some() {
            return None;
        }
        let Reading { version, moment } = self.reading?;
        Some(ReadValue { version, stored: self.before?, moment })
    }

    /// Whether the store must still write this update, or confirm that the key has no value. A
    /// value that was just read, and stays as it is, needs no further compare-and-swap.
    const fn needs_store(&self) -> bool {
        self.written.is_some() || self.reading.is_none()
    }

    /// The key's current value in the store.
    pub(crate) fn current(&self) -> Option<&Stored> {
        match &self.written {
            Some(replacement) => Some(&replacement.stored),
            None => self.before.as_ref(),
        }
    }
}

/// A key's stored value, either assumed or read from the store.
struct Snapshot {
    identity: Identity,
    /// The stored value's version, and when it was read. Like `stored`, `None` if the key is not in
    /// the store.
    reading: Option<Reading>,
    stored: Option<Stored>,
    now: StoreTime,
}

impl Snapshot {
    const fn nothing(identity: Identity, now: StoreTime) -> Self {
        Self { identity, reading: None, stored: None, now }
    }
}

/// What to remember about a compare-and-swap write until the store responds.
struct PlannedUpdate {
    identity: Identity,
    /// The result to return if the compare-and-swap succeeds.
    update: KeyUpdate,
    /// What the audit log needs about the replaced record, if that record has expired with an
    /// unknown outcome.
    replaced_expiry: Option<Expiry>,
}

/// The result of one compare-and-swap round: finished, or to be retried with the value that the
/// store returned.
#[expect(clippy::large_enum_variant, reason = "it is matched at once, and never kept")]
enum RoundResult {
    Finished(KeyUpdate),
    DecideAgain(Snapshot),
}

impl Driver {
    /// Runs a compare-and-swap loop for each key in `names`. `decide` gets the key's `T`, its
    /// stored value and the time, and returns the value to write, if any. A new or unchanged key
    /// takes one round trip.
    pub(crate) async fn update_keys<T: Sync>(
        &self,
        names: &BTreeMap<Identity, T>,
        mut decide: impl FnMut(&T, Option<&Stored>, StoreTime) -> Option<Stored>,
    ) -> BTreeMap<Identity, Result<KeyUpdate, StoreError>> {
        let mut plan = |snapshot: Snapshot| {
            let new_value =
                decide(&names[&snapshot.identity], snapshot.stored.as_ref(), snapshot.now);
            self.plan_update(snapshot, new_value)
        };

        // The first compare-and-swap round assumes that none of the keys exists in the store.
        let mut next_round = Vec::new();
        for identity in names.keys() {
            let now = self.clocks.estimate(&Name(identity.0)).now;
            next_round.push(plan(Snapshot::nothing(*identity, now)));
        }

        let mut results = BTreeMap::new();
        for _ in 0..UPDATE_ROUNDS_MAX {
            if next_round.is_empty() {
                break;
            }

            let (updates, writes): (Vec<PlannedUpdate>, Vec<Write>) = next_round.drain(..).unzip();
            if let Err(error) = self.note_replaced_keys(&updates).await {
                for planned in updates {
                    results.insert(planned.identity, Err(error.clone()));
                }
                break;
            }

            let answers = self.store.swap(Collection::Records, writes).await;
            for (planned, answer) in updates.into_iter().zip(answers) {
                let identity = planned.identity;
                let result = match self.read_update_answer(planned, answer) {
                    Ok(RoundResult::Finished(update)) => Ok(update),
                    Ok(RoundResult::DecideAgain(snapshot)) => {
                        let (planned, write) = plan(snapshot);
                        if planned.update.needs_store() {
                            next_round.push((planned, write));
                            continue;
                        }
                        Ok(planned.update)
                    }
                    Err(error) => Err(error),
                };
                results.insert(identity, result);
            }
        }

        // These keys have lost every round to other servers.
        for (planned, _) in next_round {
            results.insert(planned.identity, Err(busy()));
        }
        results
    }

    /// The write that replaces the stored value `snapshot` with `new_value`. With `None`, it only
    /// compares versions.
    fn plan_update(
        &self,
        snapshot: Snapshot,
        mut new_value: Option<Stored>,
    ) -> (PlannedUpdate, Write) {
        let Snapshot { identity, reading, stored, now } = snapshot;
        let expected = reading.map(|reading| reading.version);
        let mut write = Write::check(Name(identity.0), expected);

        let mut replaced_expiry = None;
        if let Some(Stored::Record(record)) = &stored
            && now > record.expires_at()
        {
            let moment = Moment { now, ..self.moment() };
            if !record.has_expired(now, moment.is_clock_in_doubt) {
                // While the store's clock is distrusted, some records are kept past their expiry.
                // Never replace those.
                new_value = None;
            } else if new_value.is_some() {
                replaced_expiry = Expiry::of(write.name, record, moment);
            }
        }
        if replaced_expiry.is_some() {
            write.counts.add(Counter::ExpiredUnresolved, 1);
        }

        let mut written = None;
        if let Some(new_value) = new_value {
            let (value, kept) = encode(new_value.clone());
            written = Some(Replacement { version: value.version, stored: new_value });
            write.change = Change::Put(value, kept);
            write.void_after = now.plus(WRITE_LIVES);
        }

        let update = KeyUpdate { before: stored, written, now, reading };
        (PlannedUpdate { identity, update, replaced_expiry }, write)
    }

    /// Saves for the audit log the records that have expired with an unknown outcome. They must not
    /// be replaced before that.
    async fn note_replaced_keys(&self, updates: &[PlannedUpdate]) -> Result<(), StoreError> {
        let expiries: Vec<_> =
            updates.iter().filter_map(|planned| planned.replaced_expiry.clone()).collect();
        if expiries.is_empty() {
            return Ok(());
        }
        Box::pin(self.bookkeeping.before_expired_keys_go(&expiries)).await
    }

    /// Interprets the store's `answer` to the `planned` write, and takes note of the store's clock.
    fn read_update_answer(
        &self,
        planned: PlannedUpdate,
        answer: Result<SwapResult, StoreError>,
    ) -> Result<RoundResult, StoreError> {
        let SwapResult { now, result } = answer?;
        let identity = planned.identity;
        let name = Name(identity.0);
        let moment = self.clocks.record_reading(&name, now);

        Ok(match result {
            Swapped::Done => RoundResult::Finished(KeyUpdate { now, ..planned.update }),
            Swapped::Changed(Some(value)) => {
                let stored = Some(records::read(&name, &value)?);
                let reading = Some(Reading { version: value.version, moment });
                RoundResult::DecideAgain(Snapshot { identity, reading, stored, now })
            }
            // The key is gone, or the write has missed its deadline. Start over as with a new key.
            Swapped::Changed(None) | Swapped::Void => {
                RoundResult::DecideAgain(Snapshot::nothing(identity, now))
            }
        })
    }
}

/// Encodes `stored` with a new version, and says how long the store keeps it.
fn encode(stored: Stored) -> (Value, Kept) {
    match stored {
        Stored::Mark(placeholder) => {
            let kept = Kept::Until(placeholder.until);
            (Value::new(encode_placeholder(placeholder)), kept)
        }
        Stored::Record(record) => {
            let kept = records::kept(&record);
            (Value::new(encode_record(record)), kept)
        }
    }
}
