//! Duplicates that wait for a running request (`on_conflict: wait`).
//!
//! Each request is an *execution*, which asks the server for a *claim* on its idempotency key. If
//! that is refused, the server's *verdict* says why, such as "in progress" or a stored response. A
//! *fingerprint* is a digest that shows whether two requests with one key are the same.
//!
//! All duplicates of a key on one worker queue behind a leader. Only the leader polls the server,
//! by claiming again with backoff, so two hundred duplicates cost as much as one. They stop waiting
//! when:
//!
//! * the request ends on this worker: all get its response, also if it failed;
//! * the leader's claim gets another verdict: all get that verdict;
//! * the leader's claim is granted, because the gateway that ran the request was lost: the leader
//!   runs it, and the next one leads;
//! * a duplicate times out or its client hangs up: only that duplicate leaves the queue.
//!
//! All waiters share the running request's failure, so that a burst of them does not use up the
//! key's attempts.
//!
//! Under `on_ambiguous: ask`, an unknown outcome is not such a failure. The duplicates wait until
//! the service has said whether the request ran. Then all get its response, or the leader runs the
//! request. Likewise, they wait through a timeout while the gateway listens for the late answer.
//!
//! A duplicate only waits if it has the running request's fingerprint. Either the server has
//! checked that, or the fingerprint equals that of a waiter which the server has checked.
//!
//! Webhook events without authentication share no failures, and need no equal fingerprints. The
//! failed request may have been forged, so the leader claims the key and runs. And deliveries with
//! different fingerprints wait in one queue, but each gets only the response for its own
//! fingerprint.
//!
//! Each request of a login session waits alone, because only the store knows which requests it has
//! overlapped.
//!
//! This file keeps the queues. `answers` gives the waiting duplicates their responses, and
//! `statistics` reports what they got.

mod answers;
mod statistics;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use latchkey_core::fingerprint::Fingerprint;
use latchkey_core::key::identity::{Identity, framed_digest};
use latchkey_core::operation::{Claim, Verdict};
use latchkey_core::record::Outcome;
use latchkey_core::time::micros;

use super::client::IN_PROGRESS;
use super::execution::{Execution, OperationState, Stage};
use super::policy::{Duplicates, Policy};
use super::{Command, Engine};
use crate::metric::Metric;
use crate::request::Guarded;
use crate::responses::HttpResponse;
use crate::time::{Instant, millis};

/// The first backoff before waiting duplicates poll the server. A fast execution has
/// finished by then.
const PAUSE_MIN: Duration = Duration::from_millis(50);

/// The longest backoff between polls. A waiting duplicate sees an outcome from another worker at
/// most this late.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// More doublings of [`PAUSE_MIN`] would only exceed the cap, and could overflow the shift.
const DOUBLINGS_MAX: u32 = 10;

/// All duplicates on this worker that wait for the outcome of their key.
#[derive(Debug, Default)]
pub(super) struct WaitQueues {
    /// The queues, by the id from [`queue_id_of`].
    by_key: BTreeMap<Identity, WaitQueue>,
    /// How many duplicates wait in all queues together.
    waiters: usize,
}

/// The queue of duplicates that wait for the outcome of one key.
#[derive(Debug)]
struct WaitQueue {
    rule: usize,
    fingerprint: Fingerprint,
    /// The ids of the waiting executions. The first is the leader, which polls the server for all.
    members: VecDeque<u64>,
    /// How often this queue has polled the server without getting an outcome. The backoff grows
    /// with this count.
    tries: u32,
    /// When the store last said that the key has no result yet.
    seen_at: Instant,
    /// What the duplicates were waiting for at the last poll: a running request, or the service's
    /// answer to whether an earlier attempt took effect.
    awaited: Awaited,
}

/// Where waiting duplicates expect their key's outcome from: a running request, or a query to the
/// service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Awaited {
    /// The duplicates wait for the outcome of the request that is running with their key.
    Execution,
    /// The server is asking the service whether an earlier attempt took effect. `has_open_call` is
    /// true if a gateway also still waits for that attempt's late response.
    Answer { has_open_call: bool },
}

impl Awaited {
    /// What a request with this `verdict` can wait for.
    pub(super) const fn of(verdict: &Verdict) -> Option<Self> {
        if let Verdict::Asking { has_open_call, .. } = *verdict {
            Some(Self::Answer { has_open_call })
        } else if let Verdict::InProgress { .. } = verdict {
            Some(Self::Execution)
        } else {
            None
        }
    }
}

impl WaitQueues {
    /// Adds `execution`, which has this `id` and `fingerprint`, to the end of its queue. Returns
    /// the queue's new length.
    fn push(
        &mut self,
        id: u64,
        execution: &Execution,
        fingerprint: Fingerprint,
        now: Instant,
    ) -> usize {
        let empty_queue = WaitQueue {
            rule: execution.rule,
            fingerprint,
            members: VecDeque::new(),
            tries: 0,
            seen_at: now,
            awaited: Awaited::Execution,
        };
        let queue = self.by_key.entry(execution.queue_id()).or_insert(empty_queue);
        queue.members.push_back(id);
        self.waiters = self.waiters.saturating_add(1);
        queue.members.len()
    }
}

impl WaitQueue {
    /// Whether `execution` may join this queue of duplicates. It needs the same fingerprint as the
    /// queue, unless it is an unauthenticated webhook event.
    fn accepts(&self, execution: &Execution) -> bool {
        let is_same_request = execution.fingerprint() == Some(&self.fingerprint);
        self.rule == execution.rule
            && (is_same_request || execution.claim.terms.allows_forged_events())
    }
}

impl Engine {
    /// Whether a new request can join the waiting duplicates without a claim of its own, because
    /// the server has just told an identical request to wait.
    ///
    /// If their last poll is older, the running request may have failed since. A retry after that
    /// failure may run, and must not share the failure with the waiters.
    pub(super) fn can_join_waiters(&self, request: &Guarded, now: Instant) -> bool {
        let Some(queue) = self.waits.by_key.get(&queue_id_of(request.identity, &request.claim))
        else {
            return false;
        };

        let fingerprint = request.claim.candidates.first().map(|candidate| &candidate.fingerprint);
        queue.rule == request.rule
            && Some(&queue.fingerprint) == fingerprint
            && now.since(queue.seen_at) < PAUSE_MIN
    }

    /// Lets a new request wait without a claim of its own. It has found what the other waiters have
    /// just found.
    pub(super) fn join_waiters(&mut self, id: u64, now: Instant, out: &mut Vec<Command>) {
        if let Some(execution) = self.executions.get_mut(&id) {
            execution.operation = OperationState::Idle;
            let queue = self.waits.by_key.get(&execution.queue_id());
            execution.note_conflict(queue.map(|queue| queue.awaited), out);
        }

        self.wait(id, IN_PROGRESS, now, out);
        self.remove_if_finished(id);
    }

    /// Records when the store last told the waiting duplicate `id` that its key has no result yet.
    pub(super) fn note_still_undecided(&mut self, id: u64, awaited: Awaited, now: Instant) {
        if let Some(execution) = self.executions.get(&id)
            && let Some(queue) = self.waits.by_key.get_mut(&execution.queue_id())
        {
            queue.seen_at = now;
            queue.awaited = awaited;
        }
    }

    /// Makes a duplicate wait for the outcome of its key's running execution on any gateway, or for
    /// the service to say whether an earlier attempt took effect. If it cannot wait, as when too
    /// many do, its client gets the server's `verdict` at once.
    pub(super) fn wait(
        &mut self,
        id: u64,
        verdict: Verdict<Outcome>,
        now: Instant,
        out: &mut Vec<Command>,
    ) {
        let Some(execution) = self.executions.get_mut(&id) else { return };
        let Some(rule) = self.config.rules.get(execution.rule) else { return };
        if let Stage::Waiting { .. } = execution.stage {
            // This waiting duplicate has polled again and the key still has no result, so back off.
            return self.pause_leader(id, now);
        }

        let has_room = self.waits.waiters < self.config.limits.waiters_max as usize;
        let queue = self.waits.by_key.get(&execution.queue_id());
        let fits_queue = queue.is_none_or(|queue| queue.accepts(execution));
        let fingerprint = match execution.fingerprint() {
            Some(fingerprint) if has_room && fits_queue => fingerprint.clone(),
            // The request cannot wait, so its client gets the verdict now.
            Some(_) | None => {
                let (response, metric) = HttpResponse::verdict(verdict.clone(), rule);
                execution.report_waited(metric, response.status, out);
                return execution.answer_with_verdict(verdict, rule, out);
            }
        };

        let wait = millis(rule.on_conflict.wait_ms);
        execution.begin_waiting(now.plus(wait));
        out.push(Command::Count(Metric::Waits));

        let queue_length = self.waits.push(id, execution, fingerprint, now);
        if queue_length == 1 {
            self.make_leader(id, now);
        }
    }

    fn make_leader(&mut self, id: u64, now: Instant) {
        if let Some(execution) = self.executions.get_mut(&id)
            && let Stage::Waiting { leads, .. } = &mut execution.stage
        {
            *leads = true;
            self.pause_leader(id, now);
        }
    }

    /// Schedules the next poll (a repeated claim) of the first waiting duplicate, with exponential
    /// backoff and jitter.
    fn pause_leader(&mut self, id: u64, now: Instant) {
        let Some(execution) = self.executions.get_mut(&id) else { return };
        let Some(queue) = self.waits.by_key.get_mut(&execution.queue_id()) else { return };

        let pause_max =
            PAUSE_MIN.saturating_mul(1 << queue.tries.min(DOUBLINGS_MAX)).min(PAUSE_MAX);
        queue.tries = queue.tries.saturating_add(1);

        // The pause is between 50 % and 100 % of `pause_max`.
        let half = pause_max.checked_div(2).unwrap_or_default();
        let jitter_us = execution.jitter_seed().checked_rem(micros(half)).unwrap_or(0);
        let until = now.plus(half).plus(Duration::from_micros(jitter_us));
        execution.operation = OperationState::Paused { until, group: None };
    }

    /// Removes a waiting duplicate from its queue. If it was the first, the next duplicate takes
    /// over polling.
    pub(super) fn remove_waiter(&mut self, id: u64, now: Instant) {
        let Some(execution) = self.executions.get(&id) else { return };
        let queue_id = execution.queue_id();
        let Some(queue) = self.waits.by_key.get_mut(&queue_id) else { return };
        let Some(position) = queue.members.iter().position(|member| *member == id) else { return };

        queue.members.remove(position);
        self.waits.waiters = self.waits.waiters.saturating_sub(1);

        match queue.members.front().copied() {
            None => {
                self.waits.by_key.remove(&queue_id);
            }
            Some(next) if position == 0 => self.make_leader(next, now),
            Some(_) => {}
        }
    }

    /// Takes a webhook event out of the queue of waiting duplicates and restarts its claim, because
    /// a forged event has changed the key's record.
    pub(super) fn restart_claim(&mut self, id: u64, now: Instant) {
        self.remove_waiter(id, now);

        let Some(execution) = self.executions.get_mut(&id) else { return };
        execution.stage = match std::mem::replace(&mut execution.stage, Stage::Gone) {
            Stage::Waiting { until, request, .. } => Stage::Claiming { give_up_at: until, request },
            stage @ (Stage::Claiming { .. }
            | Stage::Executing
            | Stage::Reporting { .. }
            | Stage::Listening
            | Stage::Abandoning
            | Stage::Gone) => stage,
        };
    }

    /// Ends a waiting duplicate whose client has hung up or has been answered.
    pub(super) fn end_waiter(&mut self, id: u64, now: Instant) {
        self.remove_waiter(id, now);
        if let Some(execution) = self.executions.get_mut(&id) {
            execution.stop_waiting();
        }
        self.remove_if_finished(id);
    }

    /// Takes the leader, and the waiters with its fingerprint, out of their queue. The first of the
    /// others becomes the leader. `None` if there is no such queue.
    fn dequeue_same_requests(&mut self, leader_id: u64, now: Instant) -> Option<Vec<u64>> {
        let leader = self.executions.get(&leader_id)?;
        let queue_id = leader.queue_id();
        let mut queue = self.waits.by_key.remove(&queue_id)?;

        let mut dequeued = Vec::new();
        for id in std::mem::take(&mut queue.members) {
            let member = self.executions.get(&id);
            if member.is_none_or(|member| member.fingerprint() == leader.fingerprint()) {
                dequeued.push(id);
            } else {
                queue.members.push_back(id);
            }
        }

        if let Some(next) = queue.members.front().copied() {
            self.waits.by_key.insert(queue_id, queue);
            self.make_leader(next, now);
        }

        self.waits.waiters = self.waits.waiters.saturating_sub(dequeued.len());
        Some(dequeued)
    }
}

/// The id of the queue of duplicates in which a claim on the record `identity` waits.
fn queue_id_of(identity: Identity, claim: &Claim) -> Identity {
    match Policy::of(claim).duplicates {
        Duplicates::SameRecord => identity,
        Duplicates::SameKeyAndRequest => {
            let candidate = claim.candidates.first();
            let fingerprint =
                candidate.map(|candidate| candidate.fingerprint.digest).unwrap_or_default();
            Identity(framed_digest([&identity.0, claim.subject.key.as_bytes(), &fingerprint]))
        }
        Duplicates::ServerDecides => session_queue_id(identity, claim.execution.0),
    }
}

/// The id of the wait queue of one request in a login `session`. A session's queues share a prefix,
/// for range scans.
fn session_queue_id(mut session: Identity, execution: [u8; 16]) -> Identity {
    if let Some(end) = session.0.last_chunk_mut() {
        *end = execution;
    }
    session
}

impl Execution {
    fn queue_id(&self) -> Identity {
        queue_id_of(self.identity, &self.claim)
    }

    fn begin_waiting(&mut self, until: Instant) {
        let stage = std::mem::replace(&mut self.stage, Stage::Gone);
        self.stage = match stage {
            Stage::Claiming { request, .. } => Stage::Waiting { until, request, leads: false },
            Stage::Waiting { .. }
            | Stage::Executing
            | Stage::Reporting { .. }
            | Stage::Listening
            | Stage::Abandoning
            | Stage::Gone => stage,
        };
        self.tries = 0;

        // A duplicate shares the failure that it has waited for, so the server does not let a claim
        // with `waited` run after it. An unauthenticated webhook event must still run then, because
        // the failed request may be forged.
        self.claim.waited = !self.claim.terms.allows_forged_events();
    }

    /// Ends a waiting duplicate without sending its request upstream. A claim in flight may still
    /// be granted, so it has to be withdrawn.
    fn stop_waiting(&mut self) {
        if let OperationState::Sent { .. } = self.operation {
            self.claim_may_have_landed = true;
        }
        self.abandon();
    }
}
