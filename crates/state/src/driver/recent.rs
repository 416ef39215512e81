//! This server's most recent claims and outcomes. They reveal [a loss of data](super::lost_writes)
//! since the last *stamp* (the time that servers store every second), and after any loss, [which
//! requests ran again](super::repeated).
//!
//! A *claim* lets one *execution* of a key's request run upstream. Each *part* of the store has its
//! own stamp: each shard of a Redis cluster is a part, and any other store has only the part 0.

use std::collections::VecDeque;
use std::time::Duration;

use latchkey_core::data_loss::Trace;
use latchkey_core::operation::Reply;
use latchkey_core::record::{ExecutionId, Fence, Record, State};
use latchkey_core::time::StoreTime;
use parking_lot::Mutex;

use super::decision::grants_claim;
use crate::formats::records::VersionedRecord;
use crate::{Name, SwapResult, Swapped, Version, Write};

/// How many granted claims are remembered to check after a data loss: 10 MB, or 20 minutes at 100
/// per second.
const CLAIMS_MAX: usize = 1 << 17;

/// A restart or failover pauses writes for longer than this, and loses the newest writes
/// first. So it is enough to check the last write before each pause.
const PAUSE: Duration = Duration::from_millis(10);

/// The most writes that are tracked for data loss in one part of the store, between two stamps.
pub(super) const UNSTAMPED_MAX: usize = 128;

/// For how long after a loss of data the server checks whether lost claims have run again.
const SEARCH: Duration = Duration::from_hours(1);

/// A claim or an outcome that this server has written, remembered to detect data loss.
#[derive(Clone, Copy, Debug)]
pub(super) struct TrackedWrite {
    pub(super) name: Name,
    version: Version,
    pub(super) execution: ExecutionId,
    /// The execution's fencing token, which rises with each attempt of the key.
    pub(super) fence: Fence,
    /// After this time the key may have expired, so a missing or new record proves no data loss.
    expires_at: StoreTime,
    /// After this, a server may have dropped the key of an unauthenticated sender, so its absence
    /// proves no loss.
    droppable_from: Option<StoreTime>,
    /// Whether the write is a final outcome. Otherwise it is a claim.
    pub(super) is_final: bool,
}

/// A write that is newer than the stamp in its part of the store, so the stamp cannot reveal its
/// loss.
#[derive(Clone, Copy, Debug)]
pub(super) struct Unstamped {
    pub(super) at: StoreTime,
    pub(super) write: TrackedWrite,
}

/// The result of checking whether the store has kept or lost a write that it had acknowledged.
pub(super) struct CheckResult {
    /// Whether the store has kept the execution, has lost it, or has let the key run again.
    pub(super) trace: Trace,
    /// The key's record, if it has changed since the write.
    pub(super) changed_record: Option<VersionedRecord>,
}

#[derive(Debug, Default)]
pub(super) struct RecentWrites(Mutex<Lists>);

#[derive(Debug, Default)]
struct Lists {
    /// The claims that this server has granted, the latest first.
    claims: VecDeque<TrackedWrite>,
    /// For each part of the store: the writes since its last stamp, oldest first.
    unstamped: [Vec<Unstamped>; Name::SHARDS],
    /// The claims that the store may have lost, and until when the server checks them.
    suspects: VecDeque<TrackedWrite>,
    search_until: StoreTime,
}

impl TrackedWrite {
    /// The write to track for data loss, if `replies` grant a claim or confirm a final outcome in
    /// `record`.
    pub(super) fn of(
        name: Name,
        version: Version,
        record: &Record,
        replies: &[Reply],
    ) -> Option<Self> {
        if record.subject.is_session() {
            // Each request of a `one_at_a_time` session overwrites the previous one, which would
            // look like data loss.
            return None;
        }

        let is_final = stays_completed(record) && replies.contains(&Reply::Reported);
        if !is_final && !grants_claim(replies) {
            return None;
        }

        // Under any rule, an unauthenticated sender's key may be evicted once the service has
        // refused its request. That can still happen to a running request.
        let is_unconfirmed = record.unresolved() || record.leftover().is_some();
        let is_droppable = record.terms.strangers.is_some() && is_unconfirmed;
        Some(Self {
            name,
            version,
            execution: record.execution,
            fence: record.fence,
            expires_at: record.changed_at.plus(record.terms.ttl),
            droppable_from: is_droppable.then(|| record.droppable_from()),
            is_final,
        })
    }

    /// Asks whether the store still has this write.
    pub(super) fn check(&self) -> Write {
        // A plain read is enough: the store has acknowledged the write, so no write in progress
        // matters.
        Write::read(self.name, Some(self.version))
    }

    /// Whether a server may have evicted the key on purpose by `now`.
    pub(super) fn may_be_dropped(&self, now: StoreTime) -> bool {
        self.droppable_from.is_some_and(|from| from <= now)
    }

    /// Interprets the store's answer to [`Self::check`].
    pub(super) fn check_result(&self, answer: SwapResult) -> CheckResult {
        let no_sign_of_loss = CheckResult { trace: Trace::Kept, changed_record: None };
        // If nothing has changed, the store still has the very version that we wrote.
        let Swapped::Changed(value) = answer.result else { return no_sign_of_loss };

        let mut changed_record = None;
        if let Some(value) = value {
            changed_record = VersionedRecord::read(&self.name, &value);
            if changed_record.is_none() {
                // The key now holds a forwarding pointer or an unreadable record. Neither proves
                // data loss.
                return no_sign_of_loss;
            }
        }
        if answer.now > self.expires_at {
            return no_sign_of_loss;
        }

        let record = changed_record.as_ref().map(|changed| &changed.record);
        CheckResult { trace: Trace::of(self.execution, self.fence, record), changed_record }
    }
}

/// Whether the key is completed, and a further run would mean that the store has lost it.
///
/// Some completed keys can run again: when the client follows the stored `redirect`, or when the
/// real webhook event follows a refused forgery, whose outcome is `only_for` that forgery.
fn stays_completed(record: &Record) -> bool {
    let State::Completed { outcome, .. } = &record.state else { return false };
    outcome.redirect.is_none() && outcome.only_for.is_none()
}

impl RecentWrites {
    /// Remembers a `write` that this `part` of the store has acknowledged at `now`.
    pub(super) fn add(&self, part: usize, write: TrackedWrite, now: StoreTime) {
        let mut lists = self.0.lock();
        if !write.is_final {
            lists.claims.truncate(CLAIMS_MAX - 1);
            lists.claims.push_front(write);
        }

        let unstamped = &mut lists.unstamped[part];
        // Of a burst of writes, keep only the last one: see `PAUSE`.
        if let Some(last) = unstamped.last() {
            let supersedes_last =
                now.since(last.at) < PAUSE || last.write.execution == write.execution;
            if supersedes_last || unstamped.len() >= UNSTAMPED_MAX {
                unstamped.pop();
            }
        }
        unstamped.push(Unstamped { at: now, write });
    }

    /// Stops tracking the writes to this `part` of the store that precede its stamp `at`. After
    /// a new data loss, starts the search for lost claims whose requests ran again.
    pub(super) fn note_stamp(&self, part: usize, at: StoreTime, has_new_loss: bool) {
        let mut lists = self.0.lock();
        let Lists { claims, unstamped, suspects, search_until } = &mut *lists;
        unstamped[part].retain(|unstamped| unstamped.at >= at);
        if has_new_loss {
            suspects.clone_from(claims);
            *search_until = at.plus(SEARCH);
        }
    }

    /// Up to `limit` writes that are newer than the stamp in this `part` of the store, latest
    /// first.
    pub(super) fn latest_unstamped(&self, part: usize, limit: usize) -> Vec<Unstamped> {
        self.0.lock().unstamped[part].iter().rev().take(limit).copied().collect()
    }

    /// Takes up to `limit` of the claims that the store may have lost. Returns none once the search
    /// has lasted for [`SEARCH`].
    pub(super) fn take_suspects(&self, limit: usize, now: StoreTime) -> Vec<TrackedWrite> {
        let mut lists = self.0.lock();
        if now > lists.search_until {
            lists.suspects = VecDeque::new();
        }

        let count = lists.suspects.len().min(limit);
        lists.suspects.drain(..count).collect()
    }

    /// Puts back `claims` that must be checked again.
    pub(super) fn requeue_suspects(&self, claims: Vec<TrackedWrite>) {
        self.0.lock().suspects.extend(claims);
    }
}
