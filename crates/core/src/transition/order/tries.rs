//! The records of all keys that have tried to pay an order, unpacked into a list while a transition
//! works on them.
//!
//! Such a record is a *try*. The *current* try is stored as the order's top-level record, and
//! carries the others. A try *frees* the order if it is not running, and surely has not paid.

use super::{Decided, stuck};
use crate::record::counter::{Counter, Counts};
use crate::record::key_standing::Standing;
use crate::record::order::{TRIES_MAX, Try};
use crate::record::{ExecutionId, Fence, Record, Sealed, State};
use crate::transition::{Env, Step};

/// How many bytes of its earlier keys' responses an order keeps, since every lease renewal rewrites
/// them.
const EARLIER_RESPONSES_BYTES_MAX: usize = 64 * 1024;

/// An order's tries. Methods take a try's index as an `Option`, where `None` is a key without a
/// try.
pub(super) struct Tries {
    /// One record for each key that has tried to pay the order, oldest first, but with the current
    /// key last. Their own `earlier` lists are empty.
    list: Vec<Record>,
    /// How many declined keys were dropped from `list`.
    dropped_declines: u32,
    /// The revision of the stored order.
    revision: u64,
    /// Whether the record of any key other than the order's current key has changed.
    has_other_changed: bool,
}

impl Tries {
    /// Lists the tries of the stored `order`. Empty if there is none.
    pub(super) fn unpack(order: Option<Record>) -> Self {
        let mut tries =
            Self { list: Vec::new(), dropped_declines: 0, revision: 0, has_other_changed: false };
        if let Some(mut current) = order {
            tries.list = std::mem::take(&mut current.order_fields().earlier);
            tries.dropped_declines = std::mem::take(&mut current.order_fields().dropped_declines);
            tries.revision = current.revision;
            tries.list.push(current);
        }
        tries
    }

    /// Packs the order's per-key records into the one record that is stored. `None` if there are
    /// none.
    pub(super) fn pack(mut self) -> Option<Record> {
        let mut current = self.list.pop()?;
        if self.has_other_changed {
            // Raise the revision, so that an operator's decision based on a stale view of the order
            // is rejected.
            current.revision = current.revision.max(self.revision.saturating_add(1));
        }

        let fields = current.order_fields();
        fields.earlier = self.list;
        fields.dropped_declines = self.dropped_declines;
        Some(current)
    }

    pub(super) const fn count(&self) -> usize {
        self.list.len()
    }

    /// The index of the current try. `None` for a new order.
    pub(super) const fn current(&self) -> Option<usize> {
        self.list.len().checked_sub(1)
    }

    pub(super) fn get(&self, index: Option<usize>) -> Option<&Record> {
        self.list.get(index?)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Record> {
        self.list.iter()
    }

    pub(super) fn last_index(&self, is_wanted: impl Fn(&Record) -> bool) -> Option<usize> {
        self.list.iter().rposition(is_wanted)
    }

    /// The index of the order's per-key record that `execution` has claimed.
    pub(super) fn index_of(&self, execution: ExecutionId) -> Option<usize> {
        self.last_index(|tried| tried.knows(execution))
    }

    /// The index of another key that may pay or have paid the order, and so blocks the key at
    /// `index`. Prefers a key that has succeeded.
    pub(super) fn holder_besides(&self, index: Option<usize>) -> Option<usize> {
        let mut last_holder = None;
        let mut last_success = None;
        for (other, tried) in self.list.iter().enumerate() {
            if Some(other) == index || tried.frees_order() {
                continue;
            }
            last_holder = Some(other);
            if tried.try_standing() == Standing::Succeeded {
                last_success = Some(other);
            }
        }
        last_success.or(last_holder)
    }

    pub(super) fn latest_fence(&self) -> Fence {
        self.list.iter().map(|tried| tried.fence).max().unwrap_or_default()
    }

    /// How many payments of this order have ever been declined.
    pub(super) fn declines(&self) -> u32 {
        let kept = self.list.iter().filter(|tried| tried.try_standing() == Standing::Declined);
        self.dropped_declines.saturating_add(kept.count() as u32)
    }

    /// Lets `decide` change the order's per-key record at `index`, or add one if `index` is `None`.
    /// A new record goes before the current one, and only [`Self::settle`] may make it the current
    /// one.
    pub(super) fn change(
        &mut self,
        index: Option<usize>,
        decide: impl FnOnce(Option<Record>) -> Step,
    ) -> Decided {
        let is_current = index == self.current();
        let before_current = self.current().unwrap_or(0);
        let index = index.filter(|index| *index < self.list.len());

        let tried = index.map(|index| self.list.remove(index));
        let Step { record, changed, reply, counts } = decide(tried);

        self.has_other_changed |= changed && (!is_current || record.is_none());
        if let Some(tried) = record {
            self.list.insert(index.unwrap_or(before_current), tried);
        }
        Decided { reply, changed, counts }
    }

    /// Call this after a change. Makes the record of the key that blocks the order the top-level
    /// record, so that key listings and operators see that key, and the service is asked about it.
    /// Holds the order for an operator if that key's result is unclear, and drops old tries and
    /// responses.
    pub(super) fn settle(&mut self, counts: &mut Counts, env: &Env) {
        if self.list.last().is_some_and(Record::frees_order)
            && let Some(holder) = self.holder_besides(self.current())
        {
            let holder = self.list.remove(holder);
            self.list.push(holder);
            self.has_other_changed = true;
        }

        let Some(mut current) = self.list.pop() else { return };
        if stuck::has_unclear_result(&current) {
            stuck::hold(&mut current, env);
            counts.add(Counter::Holds, 1);
        }

        self.drop_expired(env);
        self.drop_old_responses();
        self.list.push(current);
    }

    /// Drops the records of earlier keys that surely have not paid, if they have expired or the
    /// order has too many.
    fn drop_expired(&mut self, env: &Env) {
        // `settle` has taken the current key out of the list, so leave one place for it.
        let mut excess = self.list.len().saturating_sub(TRIES_MAX - 1);
        self.list.retain(|tried| {
            let is_dropped = tried.frees_order()
                && (excess > 0 || tried.has_expired(env.now, env.is_clock_in_doubt));
            if is_dropped {
                excess = excess.saturating_sub(1);
                let is_decline = tried.try_standing() == Standing::Declined;
                self.dropped_declines = self.dropped_declines.saturating_add(is_decline.into());
            }
            !is_dropped
        });
    }

    /// Drops an order's old responses that exceed the size limit. A declined key keeps its status,
    /// and never reruns.
    fn drop_old_responses(&mut self) {
        let mut bytes_left = EARLIER_RESPONSES_BYTES_MAX;
        for tried in self.list.iter_mut().rev().filter(|tried| tried.frees_order()) {
            if let State::Completed { outcome, .. } = &mut tried.state {
                keep_if_it_fits(outcome, &mut bytes_left);
            }
            if let Some(trail) = &mut tried.trail {
                for hop in &mut trail.hops {
                    keep_if_it_fits(&mut hop.outcome, &mut bytes_left);
                }
            }
        }
    }
}

/// Subtracts the size of the response from `bytes_left`, or drops the response if it is larger.
fn keep_if_it_fits(outcome: &mut Sealed, bytes_left: &mut usize) {
    match bytes_left.checked_sub(outcome.text.len()) {
        Some(left) => *bytes_left = left,
        None => outcome.text = Vec::new(),
    }
}

/// Lets `change` add, remove and alter the per-key records of `order`, outside of any claim or
/// gateway report.
///
/// The most important record becomes the top-level one: a key that is running or held for an
/// operator, or else a success, or else any key that keeps other keys from paying the order.
pub(crate) fn rearrange(
    order: Option<Record>,
    change: impl FnOnce(&mut Vec<Record>),
) -> Option<Record> {
    let mut tries = Tries::unpack(order);
    change(&mut tries.list);

    // `true` sorts last, and the last record becomes the top-level one.
    tries.list.sort_by_key(|tried| {
        let is_open = matches!(tried.state, State::InProgress { .. } | State::Held { .. });
        (is_open, tried.try_standing() == Standing::Succeeded, !tried.frees_order())
    });

    let revision = tries.revision;
    tries.pack().map(|order| Record { revision: order.revision.max(revision), ..order })
}

impl Record {
    /// The fields that this record has only as part of an order. Creates them if they are missing.
    pub(super) fn order_fields(&mut self) -> &mut Try {
        self.of_order.get_or_insert_default()
    }
}
