//! The executions that last ended through this server. They show a loss that is too short for the stamp,
//! and after any loss, which requests ran again.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use latchkey_core::counter::Counts;
use latchkey_core::identity::Identity;
use latchkey_core::record::{ExecutionId, Record, State};
use latchkey_core::stamp::Trace;
use latchkey_core::time::StoreTime;

use super::{Driver, Incident, IncidentKind, records};
use crate::store::count;
use crate::{Collection, Name, StoreError, SwapResult, Swapped, Version, Write};

/// How many executions are remembered: 10 MB, and 20 minutes of 100 payments per second.
const ENDED_MAX: usize = 1 << 17;

/// A store that restarts or fails over takes no writes for longer than this, in µs, and loses the last
/// ones first. So the last outcome before each pause stands for the others.
const PAUSE_US: u64 = 10_000;

/// How many such outcomes of a part wait for the next stamp.
const UNSTAMPED_MAX: usize = 128;

/// How many lost executions are looked for at once, and for how long, in µs.
const SEARCH_STEP: usize = 256;
const SEARCH_US: u64 = 3_600_000_000;

/// An execution that has had an effect, or may have.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ended {
    name: Name,
    version: Version,
    execution: ExecutionId,
    /// After this, a retry may run.
    expires_at: StoreTime,
    is_final: bool,
}

#[derive(Debug, Default)]
pub(super) struct Recent(Mutex<Lists>);

#[derive(Debug, Default)]
struct Lists {
    /// The latest first.
    ended: VecDeque<Ended>,
    /// By part: outcomes that are newer than its stamp, with their times.
    unstamped: [Vec<(StoreTime, Ended)>; Name::SHARDS],
    /// What may be lost, and until when it is looked for.
    wanted: VecDeque<Ended>,
    wanted_until: StoreTime,
}

// === impl Ended ===

impl Ended {
    pub(super) fn of(name: Name, version: Version, record: &Record) -> Option<Self> {
        let is_final = match record.state {
            State::Completed { .. } => true,
            State::Held { lost_lease: false, .. } => false,
            State::Held { .. } | State::InProgress { .. } | State::Retryable { .. } => return None,
        };
        let (execution, expires_at) = (record.execution, record.expires_at());
        Some(Self { name, version, execution, expires_at, is_final })
    }

    fn check(&self) -> Write {
        Write::check(self.name, Some(self.version))
    }

    /// What the answer to [`Self::check`] says, with the record if it has changed.
    fn trace(&self, SwapResult { now, result }: SwapResult) -> (Trace, Option<Record>) {
        let Swapped::Changed(value) = result else { return (Trace::Kept, None) };
        match value.map(|value| records::read(&self.name, &value)).transpose() {
            Ok(record) if now <= self.expires_at => {
                (Trace::of(self.execution, record.as_ref()), record)
            }
            Ok(_) | Err(_) => (Trace::Kept, None),
        }
    }
}

// === impl Recent ===

impl Recent {
    pub(super) fn add(&self, part: usize, ended: Ended, now: StoreTime) {
        let mut lists = self.lists();
        lists.ended.truncate(ENDED_MAX - 1);
        lists.ended.push_front(ended);
        if ended.is_final {
            let unstamped = &mut lists.unstamped[part];
            let is_full = unstamped.len() >= UNSTAMPED_MAX;
            unstamped.pop_if(|(at, _)| is_full || now.since(*at) < PAUSE_US);
            unstamped.push((now, ended));
        }
    }

    /// The stamp of `part` has the time `at_us`.
    pub(super) fn stamped(&self, part: usize, at_us: u64, has_new_loss: bool) {
        let mut lists = self.lists();
        let Lists { ended, unstamped, wanted, wanted_until } = &mut *lists;
        unstamped[part].retain(|(at, _)| at.0 >= at_us);
        if has_new_loss {
            ended.extend(wanted.drain(..).take(ENDED_MAX - ended.len()));
            std::mem::swap(ended, wanted);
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
    /// For each of `parts`, when an outcome was written that it has lost since its last stamp. Without
    /// `all`, only the latest ones are looked at, since a claim waits.
    pub(super) async fn lost_outcomes(
        &self,
        parts: &[usize],
        all: bool,
    ) -> Vec<Result<Option<StoreTime>, StoreError>> {
        let mut asked = Vec::new();
        for (place, part) in parts.iter().enumerate() {
            let unstamped = &self.recent.lists().unstamped[*part];
            let latest = unstamped.iter().rev().take(if all { UNSTAMPED_MAX } else { 4 });
            asked.extend(latest.map(|(at, ended)| (place, *at, *ended)));
        }
        asked.sort_by_key(|(.., ended)| ended.name);
        asked.dedup_by_key(|(.., ended)| ended.name);
        let mut lost = vec![Ok(None); parts.len()];
        let answers = self.check_all(asked.iter().map(|(.., ended)| ended.check()).collect()).await;
        for ((place, at, ended), answer) in asked.into_iter().zip(answers) {
            match answer.map(|answer| ended.trace(answer)) {
                Ok((Trace::Kept, record)) if !record.as_ref().is_some_and(Record::unresolved) => {}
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
        step.sort_by_key(|ended| ended.name);
        step.dedup_by_key(|ended| ended.name);
        let (mut found, mut again) = (Vec::new(), Vec::new());
        for (ended, answer) in
            step.iter().zip(self.check_all(step.iter().map(Ended::check).collect()).await)
        {
            match answer.map(|answer| ended.trace(answer)) {
                Ok((Trace::Kept, _)) => {}
                Ok((Trace::Repeated, Some(record))) => found.push((*ended, record)),
                Ok(_) | Err(_) => again.push(*ended),
            }
        }
        let counts = Counts { suspected_duplicates: found.len() as u64, ..Counts::default() };
        if !found.is_empty() && count(&*self.store, counts).await.is_err() {
            again.extend(found.drain(..).map(|(ended, _)| ended));
        }
        self.recent.lists().wanted.extend(again);
        found.into_iter().map(|(ended, record)| repeated(ended.name, record)).collect()
    }

    async fn check_all(&self, checks: Vec<Write>) -> Vec<Result<SwapResult, StoreError>> {
        if checks.is_empty() {
            Vec::new()
        } else {
            self.store.swap(Collection::Records, checks).await
        }
    }
}

fn repeated(name: Name, record: Record) -> Incident {
    let (rule, client) = (record.subject.rule, record.subject.client);
    let upstream_key = record.candidate.derived_key;
    tracing::error!(identity = ?name, rule, client, upstream_key, "a request ran again, because the store had lost its key");
    Incident { identity: Identity(name.0), rule, client, kind: IncidentKind::SuspectedDuplicate }
}
