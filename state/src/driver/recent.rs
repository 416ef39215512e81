//! The executions that last claimed through this server. They show a loss that is too short for the stamp,
//! and after any loss, which requests ran again.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use latchkey_core::data_loss::{Trace, suspect};
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::Reply;
use latchkey_core::record::{ExecutionId, Fence, Record, State, Subject};
use latchkey_core::time::StoreTime;
use latchkey_core::wire::encode_record;

use super::{Driver, Incident, IncidentKind, WRITE_LIVES_US, stored};
use crate::{Change, Collection, Name, StoreError, SwapResult, Swapped, Value, Version, Write};

/// How many executions are remembered: 10 MB, and 20 minutes of 100 payments per second.
const CLAIMS_MAX: usize = 1 << 17;

/// A store that restarts or fails over takes no writes for longer than this, in µs, and loses the last
/// ones first. So the last write before each pause stands for the others.
const PAUSE_US: u64 = 10_000;

/// How many such writes of a part wait for the next stamp.
const UNSTAMPED_MAX: usize = 128;

/// How many lost executions are looked for at once, and for how long, in µs.
const SEARCH_STEP: usize = 256;
const SEARCH_US: u64 = 3_600_000_000;

/// The claim or the outcome of an execution.
#[derive(Clone, Copy, Debug)]
pub(super) struct Written {
    name: Name,
    version: Version,
    execution: ExecutionId,
    fence: Fence,
    /// After this, a retry may run.
    expires_at: StoreTime,
    /// After this, a server may have dropped the key of a stranger, so its absence proves no loss.
    droppable_from: Option<StoreTime>,
    is_final: bool,
}

#[derive(Debug, Default)]
pub(super) struct Recent(Mutex<Lists>);

#[derive(Debug, Default)]
struct Lists {
    /// The latest first.
    claims: VecDeque<Written>,
    /// By part: writes that are newer than its stamp, with their times.
    unstamped: [Vec<(StoreTime, Written)>; Name::SHARDS],
    /// What may be lost, and until when it is looked for.
    wanted: VecDeque<Written>,
    wanted_until: StoreTime,
}

// === impl Written ===

impl Written {
    /// What `record` has, if `replies` say that it is new.
    pub(super) fn of(
        name: Name,
        version: Version,
        record: &Record,
        replies: &[Reply],
    ) -> Option<Self> {
        // A record is open again when the client follows its redirect, and that is no loss.
        let stays =
            matches!(&record.state, State::Completed { outcome, .. } if outcome.redirect.is_none());
        let is_final = stays && replies.contains(&Reply::Settled);
        let is_claim = replies.iter().any(|it| matches!(it, Reply::Claimed(_)));
        let (execution, fence) = (record.execution, record.fence);
        let expires_at = record.changed_at.plus(record.terms.ttl_us);
        // A running key may be refused, also if its rule keeps all other keys.
        let is_unconfirmed = record.unresolved() || record.leftover().is_some();
        let droppable_from =
            record.terms.strangers.filter(|_| is_unconfirmed).map(|_| record.droppable_from());
        (is_final || is_claim).then_some(Self {
            name,
            version,
            execution,
            fence,
            expires_at,
            droppable_from,
            is_final,
        })
    }

    fn check(&self) -> Write {
        // The store has acknowledged the write, so no write in progress matters.
        Write::read(self.name, Some(self.version))
    }

    /// What the answer to [`Self::check`] says, with the record if it has changed.
    fn trace(&self, SwapResult { now, result }: SwapResult) -> (Trace, Option<(Version, Record)>) {
        let Swapped::Changed(value) = result else { return (Trace::Kept, None) };
        let read =
            |value: Value| Some((value.version, stored::read(&self.name, &value).ok()?.record()?));
        match value.map(|value| read(value).ok_or(())).transpose() {
            Ok(found) if now <= self.expires_at => {
                (Trace::of(self.execution, self.fence, found.as_ref().map(|(_, it)| it)), found)
            }
            Ok(_) | Err(()) => (Trace::Kept, None),
        }
    }
}

// === impl Recent ===

impl Recent {
    pub(super) fn add(&self, part: usize, written: Written, now: StoreTime) {
        let mut lists = self.lists();
        if !written.is_final {
            lists.claims.truncate(CLAIMS_MAX - 1);
            lists.claims.push_front(written);
        }
        let unstamped = &mut lists.unstamped[part];
        let is_full = unstamped.len() >= UNSTAMPED_MAX;
        unstamped.pop_if(|(at, last)| {
            is_full || now.since(*at) < PAUSE_US || last.execution == written.execution
        });
        unstamped.push((now, written));
    }

    /// The stamp of `part` has the time `at_us`.
    pub(super) fn stamped(&self, part: usize, at_us: u64, has_new_loss: bool) {
        let mut lists = self.lists();
        let Lists { claims, unstamped, wanted, wanted_until } = &mut *lists;
        unstamped[part].retain(|(at, _)| at.0 >= at_us);
        if has_new_loss {
            wanted.clone_from(claims);
            *wanted_until = StoreTime(at_us).plus(SEARCH_US);
        }
    }

    fn lists(&self) -> MutexGuard<'_, Lists> {
        // Nothing panics while it is locked.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl Driver ===

impl Driver {
    /// For each of `parts`, when a record was written that it has lost since its last stamp. Without
    /// `all`, only the latest ones are looked at, since a claim waits.
    pub(super) async fn lost_writes(
        &self,
        parts: &[usize],
        all: bool,
    ) -> Vec<Result<Option<StoreTime>, StoreError>> {
        let mut asked = Vec::new();
        for (place, part) in parts.iter().enumerate() {
            let unstamped = &self.recent.lists().unstamped[*part];
            let latest = unstamped.iter().rev().take(if all { UNSTAMPED_MAX } else { 4 });
            asked.extend(latest.map(|(at, written)| (place, *at, *written)));
        }
        // The first claim of a key is the one that a later one can hide.
        asked.sort_by_key(|(.., it)| (it.name, it.fence, !it.is_final));
        asked.dedup_by_key(|(.., written)| written.name);
        let mut lost = vec![Ok(None); parts.len()];
        let answers =
            self.swap_records(asked.iter().map(|(.., written)| written.check()).collect()).await;
        for ((place, at, written), answer) in asked.into_iter().zip(answers) {
            let may_be_dropped = |now| written.droppable_from.is_some_and(|from| from <= now);
            if answer.as_ref().is_ok_and(|answer| may_be_dropped(answer.now)) {
                continue;
            }
            match answer.map(|answer| written.trace(answer)) {
                Ok((Trace::Kept, None)) => {}
                Ok((Trace::Kept, Some((_, it)))) if !(written.is_final && it.unresolved()) => {}
                Ok(_) => lost[place] = Ok(Some(at)),
                Err(StoreError::Unreadable(_)) => {}
                Err(error) => lost[place] = Err(error),
            }
        }
        lost
    }

    /// Looks for some of the executions that the store may have lost. Counts, logs and returns those
    /// whose key has run again, through any server.
    pub async fn find_repeated(&self) -> Vec<Incident> {
        let mut step: Vec<_> = {
            let mut lists = self.recent.lists();
            if self.moment().now > lists.wanted_until {
                lists.wanted = VecDeque::new();
            }
            let count = lists.wanted.len().min(SEARCH_STEP);
            lists.wanted.drain(..count).collect()
        };
        step.sort_by_key(|written| written.name);
        // A swap has each name once.
        let mut last = None;
        let mut again: Vec<_> =
            step.extract_if(.., |it| last.replace(it.name) == Some(it.name)).collect();
        let (mut found, mut writes) = (Vec::new(), Vec::new());
        let answers = self.swap_records(step.iter().map(Written::check).collect()).await;
        for (claim, answer) in step.into_iter().zip(answers) {
            match answer.map(|answer| claim.trace(answer)) {
                Ok((Trace::Kept, _)) => {}
                Ok((Trace::Repeated, Some((version, mut record)))) => {
                    let counts = suspect(&mut record, claim.execution, claim.fence);
                    let change = Change::Put(
                        Value::new(encode_record(record.clone())),
                        stored::kept(&record),
                    );
                    let void_after = self.clocks.estimate(&claim.name).now.plus(WRITE_LIVES_US);
                    writes.push(Write {
                        name: claim.name,
                        expected: Some(version),
                        change,
                        void_after,
                        counts,
                    });
                    found.push((claim, record));
                }
                Ok(_) | Err(_) => again.push(claim),
            }
        }
        let mut incidents = Vec::new();
        for ((claim, record), answer) in found.into_iter().zip(self.swap_records(writes).await) {
            match answer.map(|it| it.result) {
                Ok(Swapped::Done) => incidents.push(repeated(claim.name, record)),
                Ok(_) | Err(_) => again.push(claim),
            }
        }
        self.recent.lists().wanted.extend(again);
        incidents
    }

    pub(super) async fn swap_records(
        &self,
        writes: Vec<Write>,
    ) -> Vec<Result<SwapResult, StoreError>> {
        if writes.is_empty() {
            Vec::new()
        } else {
            self.store.swap(Collection::Records, writes).await
        }
    }
}

fn repeated(name: Name, record: Record) -> Incident {
    let Subject { namespace, rule, client, request_id, label, .. } = record.subject;
    let upstream_key = record.candidate.derived_key;
    tracing::error!(identity = ?name, rule, client, request_id, upstream_key, "a request ran again, because the store had lost its key");
    Incident {
        identity: Identity(name.0),
        namespace,
        rule,
        client,
        request_id,
        label,
        kind: IncidentKind::SuspectedDuplicate,
    }
}
