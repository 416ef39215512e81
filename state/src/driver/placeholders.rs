//! Writes to a key that no claim or outcome makes itself: forwarding pointers to another storage name, and
//! the records of requests in observe mode.

use std::collections::BTreeMap;

use latchkey_core::key::identity::Identity;
use latchkey_core::network::WRITE_LIVES_US;
use latchkey_core::record::counter::Counter;
use latchkey_core::record::placeholder::Stored;
use latchkey_core::time::StoreTime;
use latchkey_core::wire::{encode_placeholder, encode_record};

use super::Driver;
use crate::clocks::Moment;
use crate::expiries::Expiry;
use crate::formats::records;
use crate::tables::side_data::{UPDATE_ROUNDS_MAX, busy};
use crate::{
    Change, Collection, Kept, Name, StoreError, SwapResult, Swapped, Value, Version, Write,
};

/// A key's previous value in the store, and the record or pointer that this server has written in its place.
#[derive(Clone, Debug)]
pub(crate) struct Reserved {
    pub(crate) before: Option<Stored>,
    /// The record or pointer that was written for the key. `None` if the key's stored value is unchanged.
    pub(super) written: Option<Replacement>,
    /// The time that the store reported in its response.
    pub(super) now: StoreTime,
    /// The version of the key's previous value, and when the store returned it. `None` if the key had no value.
    returned: Option<(Version, Moment)>,
}

/// A key's stored value and its version, as read from the store during a batch.
pub(super) struct Returned {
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

impl Reserved {
    /// The key's value as read from the store. `None` if the key had no value, or this server has replaced it.
    pub(super) fn into_unchanged(self) -> Option<Returned> {
        let (version, moment) = self.returned.filter(|_| self.written.is_none())?;
        Some(Returned { version, stored: self.before?, moment })
    }

    /// The key's current value in the store.
    pub(super) fn current(&self) -> Option<&Stored> {
        match &self.written {
            Some(placeholder) => Some(&placeholder.stored),
            None => self.before.as_ref(),
        }
    }
}

/// A key's stored value, either assumed or read from the store.
struct Found {
    identity: Identity,
    /// The stored value's version, and when it was read. Like `stored`, `None` if the key is not in the store.
    returned: Option<(Version, Moment)>,
    stored: Option<Stored>,
    now: StoreTime,
}

impl Found {
    const fn nothing(identity: Identity, now: StoreTime) -> Self {
        Self { identity, returned: None, stored: None, now }
    }
}

/// What to remember about a compare-and-swap write until the store responds.
struct PlannedPlaceholder {
    identity: Identity,
    /// The result to return if the compare-and-swap succeeds.
    reserved: Reserved,
    /// What the audit log needs about the replaced record, if that record has expired with an unknown outcome.
    replaced_expiry: Option<Expiry>,
}

/// The result of one compare-and-swap round: finished, or to be retried with the value that the store returned.
#[expect(clippy::large_enum_variant, reason = "it is matched at once, and never kept")]
enum Answered {
    Finished(Reserved),
    DecideAgain(Found),
}

impl Driver {
    /// Runs a compare-and-swap loop for each key in `names`. `decide` gets the key's `T`, its stored value and the
    /// time, and returns the value to write, if any. A new or unchanged key takes one round trip.
    pub(crate) async fn placeholder<T: Sync>(
        &self,
        names: &BTreeMap<Identity, T>,
        mut decide: impl FnMut(&T, Option<&Stored>, StoreTime) -> Option<Stored>,
    ) -> BTreeMap<Identity, Result<Reserved, StoreError>> {
        let mut plan = |found: Found| {
            let placeholder = decide(&names[&found.identity], found.stored.as_ref(), found.now);
            self.plan_placeholder(found, placeholder)
        };
        // The first compare-and-swap round assumes that none of the keys exists in the store.
        let mut next_round = Vec::new();
        for identity in names.keys() {
            let now = self.clocks.estimate(&Name(identity.0)).now;
            next_round.push(plan(Found::nothing(*identity, now)));
        }
        let mut results = BTreeMap::new();
        for _ in 0..UPDATE_ROUNDS_MAX {
            if next_round.is_empty() {
                break;
            }
            let (planned_placeholders, writes): (Vec<PlannedPlaceholder>, Vec<Write>) =
                next_round.drain(..).unzip();
            if let Err(error) = self.note_replaced_keys(&planned_placeholders).await {
                for planned in planned_placeholders {
                    results.insert(planned.identity, Err(error.clone()));
                }
                break;
            }
            let answers = self.store.swap(Collection::Records, writes).await;
            for (planned, answer) in planned_placeholders.into_iter().zip(answers) {
                let identity = planned.identity;
                let result = match self.read_placeholder_answer(planned, answer) {
                    Err(error) => Err(error),
                    Ok(Answered::Finished(reserved)) => Ok(reserved),
                    Ok(Answered::DecideAgain(found)) => {
                        let is_taken = found.returned.is_some();
                        let (planned, write) = plan(found);
                        if is_taken && planned.reserved.written.is_none() {
                            // Nothing to write, and the key's value was just read, so skip the next compare-and-swap.
                            Ok(planned.reserved)
                        } else {
                            next_round.push((planned, write));
                            continue;
                        }
                    }
                };
                results.insert(identity, result);
            }
        }
        for (planned, _) in next_round {
            results.insert(planned.identity, Err(busy()));
        }
        results
    }

    /// The write that replaces the stored value `found` with `placeholder`. With `None`, it only compares versions.
    fn plan_placeholder(
        &self,
        found: Found,
        mut placeholder: Option<Stored>,
    ) -> (PlannedPlaceholder, Write) {
        let Found { identity, returned, stored, now } = found;
        let mut write = Write::check(Name(identity.0), returned.map(|(version, _)| version));
        let mut replaced_expiry = None;
        if let Some(Stored::Record(record)) = &stored
            && now > record.expires_at()
        {
            let moment = Moment { now, ..self.moment() };
            // While the store's clock is distrusted, some records are kept past their expiry. Never replace those.
            if !record.has_expired(now, moment.is_clock_in_doubt) {
                placeholder = None;
            }
            if placeholder.is_some() {
                replaced_expiry = Expiry::of(write.name, record, moment);
            }
            if replaced_expiry.is_some() {
                write.counts.add(Counter::ExpiredUnresolved, 1);
            }
        }
        let mut written = None;
        if let Some(placeholder) = placeholder {
            let (kept, bytes) = match placeholder.clone() {
                Stored::Mark(placeholder) => {
                    (Kept::Until(placeholder.until), encode_placeholder(placeholder))
                }
                Stored::Record(record) => (records::kept(&record), encode_record(record)),
            };
            let value = Value::new(bytes);
            written = Some(Replacement { version: value.version, stored: placeholder });
            write.change = Change::Put(value, kept);
            write.void_after = now.plus(WRITE_LIVES_US);
        }
        let reserved = Reserved { before: stored, written, now, returned };
        (PlannedPlaceholder { identity, reserved, replaced_expiry }, write)
    }

    /// Saves for the audit log the records that have expired with an unknown outcome. They must not be replaced
    /// before that.
    async fn note_replaced_keys(
        &self,
        planned_placeholders: &[PlannedPlaceholder],
    ) -> Result<(), StoreError> {
        let expiries: Vec<_> = planned_placeholders
            .iter()
            .filter_map(|planned| planned.replaced_expiry.clone())
            .collect();
        if expiries.is_empty() {
            return Ok(());
        }
        Box::pin(self.bookkeeping.before_expired_keys_go(&expiries)).await
    }

    fn read_placeholder_answer(
        &self,
        planned: PlannedPlaceholder,
        answer: Result<SwapResult, StoreError>,
    ) -> Result<Answered, StoreError> {
        let SwapResult { now, result } = answer?;
        let identity = planned.identity;
        let name = Name(identity.0);
        let moment = self.clocks.heard(&name, now);
        Ok(match result {
            Swapped::Done => Answered::Finished(Reserved { now, ..planned.reserved }),
            Swapped::Changed(Some(value)) => {
                let stored = Some(records::read(&name, &value)?);
                let returned = Some((value.version, moment));
                Answered::DecideAgain(Found { identity, returned, stored, now })
            }
            Swapped::Changed(None) | Swapped::Void => {
                Answered::DecideAgain(Found::nothing(identity, now))
            }
        })
    }
}
