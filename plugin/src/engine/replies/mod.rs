//! Acts on the server's reply about a request's key: sends the request upstream, lets it wait, or
//! answers its client.
//!
//! An *execution* is the filter's work on one request. It sends the server one *operation* at a
//! time: it claims the key, renews that claim's lease, reports the result, or abandons the claim.
//! The reply `Fenced` means that the execution no longer owns the key, and `Void` that the
//! operation came too late and did nothing. A *verdict* says what a client gets in place of a run,
//! such as a replay.
//!
//! The *lease* is how long a granted claim lasts without a renewal. A *waiter* is a duplicate that
//! waits for another request's outcome, and polls by claiming again. A *candidate* is a fingerprint
//! of the request with the key that the upstream would get. A claim offers several, and the server
//! grants one. A *brief* claim saves time by offering only today's fingerprint, and is *completed*
//! with the older ones if the server has a record. A *retry token* is one retry's share of a rule's
//! retry budget. The methods here do no I/O: they push commands for Envoy to `out`.

mod claim;

use std::time::Duration;

use latchkey_core::config::Rule;
use latchkey_core::operation::{Claimed, Detour, Reply, Verdict};
use latchkey_core::record::key_standing::{KeyStanding, Standing};
use latchkey_core::wire::{OperationResult, STOPPED_BY_LOSS};

use super::client::{IN_PROGRESS, Stored, state_unavailable};
use super::execution::{Execution, Need, OperationState, Stage};
use super::lease::Lease;
use super::waiting::Awaited;
use super::{Command, Engine};
use crate::metric::Metric;
use crate::responses::{self, HttpResponse};
use crate::time::Instant;

/// Completing a brief claim hashes its request again. After this many bytes, one callback from Envoy
/// completes no further claim.
const REHASHED_BYTES_MAX: u64 = 1 << 20;

impl Engine {
    /// Acts on the server's `result` for the operation of execution `id`, and queues its next one.
    /// `key_standing` says whether the key is running, has succeeded or has failed, for the
    /// client's response.
    pub(super) fn on_operation_result(
        &mut self,
        id: u64,
        result: OperationResult,
        key_standing: Option<KeyStanding>,
        now: Instant,
        out: &mut Vec<Command>,
    ) {
        let Some(execution) = self.executions.get_mut(&id) else { return };
        let OperationState::Sent { need, at: sent_at } = execution.operation else { return };

        let reply = match result {
            OperationResult::Reply(Reply::Void) => return self.retry_void(id, now),
            OperationResult::Reply(reply) => reply,
            OperationResult::Alone => {
                // The server wants this operation in a call of its own.
                let group = self.allocate_id();
                return self.enqueue(id, Some(group), now);
            }
            OperationResult::Failed(why) => {
                self.warn(now, &format!("the state could not apply an operation: {why}"), out);
                return self.retry_unanswered(id, now);
            }
            OperationResult::Unreadable(why) => {
                return self.on_unreadable_record(id, &why, now, out);
            }
        };

        execution.note_reply(need, &reply, key_standing, &self.config.rules);

        match need {
            Need::Claim => self.on_claim_reply(id, reply, sent_at, now, out),
            Need::Renew => {
                self.on_renewal_reply(id, &reply, sent_at, now);
                self.drop_body_if_too_many_failures(id, out);
            }
            Need::Report => self.on_report_reply(id, reply, now, out),
            Need::Abandon => execution.stage = Stage::Gone,
            Need::Nothing => {}
        }

        self.enqueue_next_operation(id, now);
    }

    /// Sends the request upstream if its claim, which went out at `sent_at`, is granted. Otherwise
    /// lets it wait, answers its client, or claims again.
    fn on_claim_reply(
        &mut self,
        id: u64,
        reply: Reply,
        sent_at: Instant,
        now: Instant,
        out: &mut Vec<Command>,
    ) {
        let Some(execution) = self.executions.get_mut(&id) else { return };
        let Some(rule) = self.config.rules.get(execution.rule) else { return };

        // An invalid or paused request must not run. It claims only to look for a stored response,
        // and these replies mean that there is none. A server that does not know the claim's field
        // `only_looks` grants the claim, which is then withdrawn.
        if matches!(reply, Reply::Claimed(_) | Reply::NotClaimed(Verdict::Spent))
            && let Stage::Claiming { request, .. } | Stage::Waiting { request, .. } =
                &execution.stage
            && let Some(refusal) = &request.refusal
        {
            execution.answer_client(HttpResponse::problem(refusal, &rule.responses), out);
            execution.claim_may_have_landed |= matches!(reply, Reply::Claimed(_));
            execution.abandon();
            return self.remove_waiter(id, now);
        }

        match reply {
            Reply::Claimed(claimed) if execution.has_candidate(&claimed.candidate) => {
                self.on_claim_granted(id, claimed, sent_at, now, out);
            }
            // The last release's server does not ask for the fingerprints that a brief claim lacks.
            Reply::NotClaimed(
                Verdict::Mismatch(_) | Verdict::RuleChanged | Verdict::OrderCompleted { .. },
            ) if execution.lacks_fingerprints() => self.complete_claim(id),
            Reply::NotClaimed(verdict) => self.on_claim_refused(id, verdict, now, out),
            Reply::Fenced(verdict) => self.end_claim_with_verdict(id, verdict, now, out),
            // A retry budget must be charged first. With this flag, the same claim is sent again
            // through the queue for retries.
            Reply::NeedsRetryToken(_) if !execution.needs_retry_token => {
                execution.needs_retry_token = true;
            }
            // The record has another fingerprint or a redirect, so a brief claim is not enough.
            Reply::ClaimAgain(Detour::InFull) => self.complete_claim(id),
            Reply::ClaimAgain(detour) => self.claim_again(id, detour, now, out),
            // Too many of the rule's webhook events wait for an operator's decision. This request
            // ends like a waiter, whether or not it has waited.
            Reply::Full => {
                let problem = responses::too_many_held(rule.retry.backoff);
                execution.answer_client(HttpResponse::problem(&problem, &rule.responses), out);
                self.end_waiter(id, now);
            }
            Reply::Suspended => self.end_without_retry(id, STOPPED_BY_LOSS, now, out),
            // This claim did nothing: it came too late, or got no retry token although it went
            // through the queue for retries.
            Reply::Void | Reply::NeedsRetryToken(_) => self.retry_void(id, now),
            // Retry the claim: this reply does not match it, so the claim may or may not have taken
            // effect.
            Reply::Claimed(_)
            | Reply::Renewed { .. }
            | Reply::Reported
            | Reply::Gone
            | Reply::Operator(_) => {
                execution.claim_may_have_landed = true;
                self.retry_unanswered(id, now);
            }
        }
    }

    /// Completes a brief claim, unless this callback has hashed enough. The claim then goes out as it
    /// is, and the server asks again.
    fn complete_claim(&mut self, id: u64) {
        let Some(execution) = self.executions.get_mut(&id) else { return };
        let Some(rule) = self.config.rules.get(execution.rule) else { return };
        if self.rehashed_bytes < REHASHED_BYTES_MAX {
            self.rehashed_bytes = self.rehashed_bytes.saturating_add(execution.bytes);
            execution.complete_claim(rule, &self.secrets);
        }
    }

    /// Lets the request wait if its key has no result yet and its rule allows that. Otherwise
    /// answers its client.
    fn on_claim_refused(
        &mut self,
        id: u64,
        verdict: Verdict,
        now: Instant,
        out: &mut Vec<Command>,
    ) {
        let Some(execution) = self.executions.get_mut(&id) else { return };
        let Some(rule) = self.config.rules.get(execution.rule) else { return };

        if let Stage::Claiming { .. } = execution.stage {
            execution.note_conflict(Awaited::of(&verdict), out);
        }

        let may_wait = execution.may_wait() && rule.on_conflict.wait_ms > 0;
        if let Verdict::Spent = verdict {
            // An earlier copy of this claim was granted, its reply was lost, and the grant has
            // ended.
            execution.answer_spent(rule, out);
            self.remove_waiter(id, now);
        } else if may_wait && let Verdict::InProgress { age, lease_left } = verdict {
            self.wait(id, Verdict::InProgress { age, lease_left }, now, out);
            self.note_still_undecided(id, Awaited::Execution, now);
        } else if may_wait && let Verdict::Asking { last_status, has_open_call } = verdict {
            // The server is asking the service whether an earlier attempt took effect.
            self.wait(id, Verdict::Asking { last_status, has_open_call }, now, out);
            self.note_still_undecided(id, Awaited::Answer { has_open_call }, now);
        } else {
            self.end_claim_with_verdict(id, verdict, now, out);
        }
    }

    /// Gives `verdict` to the client of a refused claim, and to the waiters behind it.
    fn end_claim_with_verdict(
        &mut self,
        id: u64,
        verdict: Verdict,
        now: Instant,
        out: &mut Vec<Command>,
    ) {
        let Some(execution) = self.executions.get_mut(&id) else { return };
        let Some(rule) = self.config.rules.get(execution.rule) else { return };

        // The client already has its response and the claim was refused, so there is nothing to
        // withdraw.
        if let Stage::Abandoning = execution.stage {
            execution.stage = Stage::Gone;
            return;
        }

        let Some(verdict) = execution.decrypt_verdict(verdict, &self.secrets) else {
            return self.on_forged_outcome(id, now, out);
        };
        if let Stage::Waiting { .. } = execution.stage {
            self.answer_waiters_with_verdict(id, verdict, now, out);
        } else {
            execution.answer_with_verdict(verdict, rule, out);
        }
    }

    fn on_claim_granted(
        &mut self,
        id: u64,
        claimed: Claimed,
        sent_at: Instant,
        now: Instant,
        out: &mut Vec<Command>,
    ) {
        // Two attempts of a key must not run at once. `sent` counts the attempts that have reached
        // the service since the key's last release, and this one. If there was an earlier one, look
        // for its upstream call on this worker, even if the server believes that the call has
        // ended.
        let may_meet_open_call = claimed.may_meet_open_call || claimed.sent > 1;
        let meets_open_call = may_meet_open_call && self.has_other_open_call(id);

        let Some(execution) = self.executions.get_mut(&id) else { return };
        let Some(rule) = self.config.rules.get(execution.rule) else { return };
        execution.accept_grant(claimed, sent_at);
        execution.tries = 0;

        match execution.stage {
            // Answer "in progress" and withdraw the claim: an earlier attempt is still open on this
            // worker. The server does not know that, because the attempt has lost its lease.
            Stage::Claiming { .. } | Stage::Waiting { .. } if meets_open_call => {
                execution.note_conflict(Some(Awaited::Execution), out);
                execution.key_standing =
                    Some(KeyStanding { standing: Standing::Running, status: None });
                execution.answer_with_verdict(IN_PROGRESS, rule, out);
                execution.abandon();
                self.remove_waiter(id, now);
            }
            Stage::Claiming { .. } => self.send(id, now, out),
            Stage::Waiting { .. } => {
                // If the granted lease has already expired, this duplicate stays first in its
                // queue, and claims again.
                if execution.lease.is_valid(now) {
                    self.remove_waiter(id, now);
                }
                self.send(id, now, out);
            }
            // The client has given up meanwhile, and the next operation takes the claim back.
            Stage::Abandoning => {}
            Stage::Executing | Stage::Reporting { .. } | Stage::Listening | Stage::Gone => {}
        }
    }

    /// Whether another execution of the same key still waits for the upstream. Checked only for
    /// retries.
    fn has_other_open_call(&self, id: u64) -> bool {
        let Some(execution) = self.executions.get(&id) else { return false };
        self.executions.iter().any(|(other_id, other)| {
            *other_id != id && other.identity == execution.identity && other.has_open_call()
        })
    }

    /// Changes the claim as the server has asked, for example to find a record stored under a
    /// previous rule. The next call resends the claim. The claim's deadline limits how often this
    /// repeats.
    fn claim_again(&mut self, id: u64, detour: Detour, now: Instant, out: &mut Vec<Command>) {
        let Some(execution) = self.executions.get_mut(&id) else { return };
        let Some(rule) = self.config.rules.get(execution.rule) else { return };

        match execution.stage {
            Stage::Claiming { .. } => {
                execution.change_claim(detour, rule, &self.config, &self.secrets, out);
            }
            // Anyone can forge an unauthenticated webhook. So the request that this one has waited
            // for may be a forgery, whose record says nothing about it. It claims as a new request.
            Stage::Waiting { .. } if execution.claim.terms.allows_forged_events() => {
                self.restart_claim(id, now);
            }
            // Tell the waiting duplicates to retry, because the record that they wait for no longer
            // exists.
            Stage::Waiting { .. } => {
                let verdict = Verdict::RetryLater { after: Duration::ZERO };
                self.answer_waiters_with_verdict(id, verdict, now, out);
            }
            Stage::Executing
            | Stage::Reporting { .. }
            | Stage::Listening
            | Stage::Abandoning
            | Stage::Gone => {}
        }
    }

    /// Extends the lease. If the execution has lost its key, it stops renewing, but its upstream
    /// call goes on.
    fn on_renewal_reply(&mut self, id: u64, reply: &Reply, sent_at: Instant, now: Instant) {
        let Some(execution) = self.executions.get_mut(&id) else { return };
        match reply {
            Reply::Renewed { lease_left } => {
                execution.lease = Lease::new(*lease_left, *lease_left, sent_at);
                // Reset the backoff after a lease renewal, unless the outcome still has to be
                // stored.
                if !matches!(execution.stage, Stage::Reporting { .. }) {
                    execution.tries = 0;
                }
            }
            Reply::Fenced(_) | Reply::NotClaimed(_) => execution.lease = Lease::NONE,
            Reply::Void => self.retry_void(id, now),
            Reply::Claimed(_)
            | Reply::Reported
            | Reply::Gone
            | Reply::NeedsRetryToken(_)
            | Reply::Suspended
            | Reply::Full
            | Reply::ClaimAgain(_)
            | Reply::Operator(_) => {
                self.retry_unanswered(id, now);
            }
        }
    }

    /// Ends the execution once the server has its outcome, and answers its client and its waiters.
    /// If another execution has taken the key over, the client gets the server's verdict instead.
    fn on_report_reply(&mut self, id: u64, reply: Reply, now: Instant, out: &mut Vec<Command>) {
        let Some(execution) = self.executions.get_mut(&id) else { return };
        let Some(rule) = self.config.rules.get(execution.rule) else { return };

        match reply {
            // `Gone` means that the key has no record, so the failure that was reported changes
            // nothing.
            Reply::Reported | Reply::Gone => {
                self.wake_waiters(id, now, out);
                if let Some(execution) = self.executions.get_mut(&id) {
                    execution.answer_with_fresh_response(Stored::Yes, out);
                    execution.stage = Stage::Gone;
                }
            }
            Reply::Fenced(verdict) | Reply::NotClaimed(verdict) => {
                let Some(verdict) = execution.decrypt_verdict(verdict, &self.secrets) else {
                    return self.on_forged_outcome(id, now, out);
                };

                // Count the lost claim in the metrics, unless the response came after the timeout,
                // which had ended the claim.
                if !execution.is_late() {
                    out.push(Command::Count(Metric::Fenced));
                }
                execution.answer_with_verdict(verdict, rule, out);
                self.wake_waiters(id, now, out);
            }
            Reply::Void
            | Reply::Claimed(_)
            | Reply::Renewed { .. }
            | Reply::NeedsRetryToken(_)
            | Reply::Suspended
            | Reply::Full
            | Reply::ClaimAgain(_)
            | Reply::Operator(_) => {
                self.retry_void(id, now);
            }
        }
    }

    /// The stored outcome cannot be decrypted: it was changed, or belongs to another key.
    fn on_forged_outcome(&mut self, id: u64, now: Instant, out: &mut Vec<Command>) {
        out.push(Command::Count(Metric::Forged));
        self.on_unreadable_record(id, "its response was changed in the store", now, out);
    }

    /// The key's record is unusable. The request does not run, because it may have run before.
    fn on_unreadable_record(&mut self, id: u64, why: &str, now: Instant, out: &mut Vec<Command>) {
        self.end_without_retry(id, &format!("unreadable record: {why}"), now, out);
    }

    /// Ends an operation that fails until an operator acts, so that no client waits in vain. The
    /// request is not sent. If it has already run, its client gets the response marked `unstored`.
    fn end_without_retry(&mut self, id: u64, warning: &str, now: Instant, out: &mut Vec<Command>) {
        self.warn(now, warning, out);
        let Some(execution) = self.executions.get_mut(&id) else { return };
        let Some(rule) = self.config.rules.get(execution.rule) else { return };

        match execution.stage {
            Stage::Waiting { .. } => {
                execution.operation = OperationState::Idle;
                let response = state_unavailable(rule);
                return self.answer_waiters(id, response, Metric::StateFailures, now, out);
            }
            Stage::Claiming { .. } => execution.give_up(rule, Some(state_unavailable(rule)), out),
            Stage::Reporting { .. } => execution.answer_with_fresh_response(Stored::NotInTime, out),
            Stage::Executing => {
                execution.lease = Lease::NONE;
                execution.operation = OperationState::Idle;
                return;
            }
            Stage::Listening | Stage::Abandoning | Stage::Gone => {}
        }

        execution.stage = Stage::Gone;
        execution.operation = OperationState::Idle;
    }

    /// Queues the execution's next operation, if one is due and no other is pending.
    fn enqueue_next_operation(&mut self, id: u64, now: Instant) {
        let Some(execution) = self.executions.get_mut(&id) else { return };
        execution.recount(&mut self.memory);
        if execution.operation == OperationState::Idle && execution.needs(now) != Need::Nothing {
            self.enqueue(id, None, now);
        }
    }
}

impl Execution {
    /// Ends the operation that was sent for `need`, and keeps what its `reply` says about the key.
    fn note_reply(
        &mut self,
        need: Need,
        reply: &Reply,
        key_standing: Option<KeyStanding>,
        rules: &[Rule],
    ) {
        self.operation = OperationState::Idle;
        // The client will get this reply's verdict, so keep the key's state to go with it.
        if need != Need::Renew && matches!(reply, Reply::NotClaimed(_) | Reply::Fenced(_)) {
            self.key_standing = key_standing;
        }

        // "Running" after a report means that the server has recorded a timeout whose upstream call
        // is still open. A retry would only wait or get 409, so the client may be told to retry.
        if *reply == Reply::Reported
            && key_standing.is_some_and(|key| key.standing == Standing::Running)
            && let Some(rule) = rules.get(self.rule)
        {
            self.invite_retry(rule);
        }

        if !matches!(reply, Reply::NeedsRetryToken(_)) {
            self.needs_retry_token = false;
        }
    }

    /// Whether the request may wait as a duplicate: it has not been sent, and its client is still
    /// connected.
    fn may_wait(&self) -> bool {
        let is_claiming = matches!(self.stage, Stage::Claiming { .. } | Stage::Waiting { .. });
        is_claiming && self.stream.is_some()
    }
}
