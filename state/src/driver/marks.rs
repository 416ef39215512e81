//! Writes under a key's name outside of any claim or report: pointers to another name (marks), and the records of
//! requests in observe mode.

use std::collections::BTreeMap;

use latchkey_core::key::identity::Identity;
use latchkey_core::network::WRITE_LIVES_US;
use latchkey_core::record::counter::Counter;
use latchkey_core::record::mark::Stored;
use latchkey_core::time::StoreTime;
use latchkey_core::wire::{encode_mark, encode_record};

use super::Driver;
use crate::clocks::Moment;
use crate::expiries::Expiry;
use crate::formats::records;
use crate::tables::side_data::{UPDATE_ROUNDS_MAX, busy};
use crate::{
    Change, Collection, Kept, Name, StoreError, SwapResult, Swapped, Value, Version, Write,
};

/// What the store had under a key's name, and what this server has written there instead.
#[derive(Clone, Debug)]
pub(crate) struct Marked {
    pub(crate) before: Option<Stored>,
    /// The new entry. `None` if the stored entry stays as it was.
    pub(super) written: Option<Replacement>,
    /// The store's clock in its answer.
    pub(super) now: StoreTime,
    /// The version of `before`, and when the store returned it. `None` if the name was free.
    returned: Option<(Version, Moment)>,
}

/// An entry that the store has returned during a batch.
pub(super) struct Returned {
    pub(super) version: Version,
    pub(super) stored: Stored,
    pub(super) moment: Moment,
}

/// The entry that this server writes under a name.
#[derive(Clone, Debug)]
pub(super) struct Replacement {
    pub(super) version: Version,
    pub(super) stored: Stored,
}

impl Marked {
    /// The entry that the store returned. `None` if the name was free, or this server has replaced the entry.
    pub(super) fn into_unchanged(self) -> Option<Returned> {
        let (version, moment) = self.returned.filter(|_| self.written.is_none())?;
        Some(Returned { version, stored: self.before?, moment })
    }

    /// What the store now has under the key's name.
    pub(super) fn current(&self) -> Option<&Stored> {
        match &self.written {
            Some(mark) => Some(&mark.stored),
            None => self.before.as_ref(),
        }
    }
}

/// What the store has under a key's name, by a guess or by its answer.
struct Found {
    identity: Identity,
    /// `returned` and `stored` are both `None` if the store has nothing under the name.
    returned: Option<(Version, Moment)>,
    stored: Option<Stored>,
    now: StoreTime,
}

impl Found {
    const fn nothing(identity: Identity, now: StoreTime) -> Self {
        Self { identity, returned: None, stored: None, now }
    }
}

/// The bookkeeping for one write in flight.
struct PlannedMark {
    identity: Identity,
    /// The result, if the store has what the write expects.
    marked: Marked,
    /// What the audit log needs about the replaced record, if that record has expired undecided.
    replaced_expiry: Option<Expiry>,
}

/// What follows from the store's answer to a planned write.
#[expect(clippy::large_enum_variant, reason = "it is matched at once, and never kept")]
enum Answered {
    Finished(Marked),
    DecideAgain(Found),
}

impl Driver {
    /// Runs a compare-and-swap loop for each of `names`. `decide` gets the name's value in `names`, the stored entry
    /// and the time, and returns the entry to write, if any. A free or unchanged name takes one round trip.
    pub(crate) async fn mark<T: Sync>(
        &self,
        names: &BTreeMap<Identity, T>,
        mut decide: impl FnMut(&T, Option<&Stored>, StoreTime) -> Option<Stored>,
    ) -> BTreeMap<Identity, Result<Marked, StoreError>> {
        let mut plan = |found: Found| {
            let mark = decide(&names[&found.identity], found.stored.as_ref(), found.now);
            self.plan_mark(found, mark)
        };
        // The first compare-and-swap round guesses that the store has nothing under any of the names.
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
            let (planned_marks, writes): (Vec<PlannedMark>, Vec<Write>) =
                next_round.drain(..).unzip();
            if let Err(error) = self.note_replaced_keys(&planned_marks).await {
                for planned in planned_marks {
                    results.insert(planned.identity, Err(error.clone()));
                }
                break;
            }
            let answers = self.store.swap(Collection::Records, writes).await;
            for (planned, answer) in planned_marks.into_iter().zip(answers) {
                let identity = planned.identity;
                let result = match self.read_mark_answer(planned, answer) {
                    Err(error) => Err(error),
                    Ok(Answered::Finished(marked)) => Ok(marked),
                    Ok(Answered::DecideAgain(found)) => {
                        let is_taken = found.returned.is_some();
                        let (planned, write) = plan(found);
                        if is_taken && planned.marked.written.is_none() {
                            // Nothing to write, and the store has just returned the entry, so no other round is needed.
                            Ok(planned.marked)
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

    /// The write that replaces the `found` entry with `mark`. Without a mark, the write only compares versions.
    fn plan_mark(&self, found: Found, mut mark: Option<Stored>) -> (PlannedMark, Write) {
        let Found { identity, returned, stored, now } = found;
        let mut write = Write::check(Name(identity.0), returned.map(|(version, _)| version));
        let mut replaced_expiry = None;
        if let Some(Stored::Record(record)) = &stored
            && now > record.expires_at()
        {
            let moment = Moment { now, ..self.moment() };
            // While the store's clock is distrusted, some records are kept past their expiry. Never replace those.
            if !record.has_expired(now, moment.is_clock_in_doubt) {
                mark = None;
            }
            if mark.is_some() {
                replaced_expiry = Expiry::of(write.name, record, moment);
            }
            if replaced_expiry.is_some() {
                write.counts.add(Counter::ExpiredUnresolved, 1);
            }
        }
        let mut written = None;
        if let Some(mark) = mark {
            let (kept, bytes) = match mark.clone() {
                Stored::Mark(mark) => (Kept::Until(mark.until), encode_mark(mark)),
                Stored::Record(record) => (records::kept(&record), encode_record(record)),
            };
            let value = Value::new(bytes);
            written = Some(Replacement { version: value.version, stored: mark });
            write.change = Change::Put(value, kept);
            write.void_after = now.plus(WRITE_LIVES_US);
        }
        let marked = Marked { before: stored, written, now, returned };
        (PlannedMark { identity, marked, replaced_expiry }, write)
    }

    /// A record that has expired undecided must not be replaced before its expiry is saved for the audit log.
    async fn note_replaced_keys(&self, planned_marks: &[PlannedMark]) -> Result<(), StoreError> {
        let expiries: Vec<_> =
            planned_marks.iter().filter_map(|planned| planned.replaced_expiry.clone()).collect();
        if expiries.is_empty() {
            return Ok(());
        }
        Box::pin(self.bookkeeping.before_expired_keys_go(&expiries)).await
    }

    fn read_mark_answer(
        &self,
        planned: PlannedMark,
        answer: Result<SwapResult, StoreError>,
    ) -> Result<Answered, StoreError> {
        let SwapResult { now, result } = answer?;
        let identity = planned.identity;
        let name = Name(identity.0);
        let moment = self.clocks.heard(&name, now);
        Ok(match result {
            Swapped::Done => Answered::Finished(Marked { now, ..planned.marked }),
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
