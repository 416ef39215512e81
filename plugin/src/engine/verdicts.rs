//! What the state's reply does to an execution.

use latchkey_core::config::{Execute, Rule};
use latchkey_core::fingerprint::{Candidate, Secret};
use latchkey_core::operation::{Claim, Detour, Reply, Verdict};
use latchkey_core::record::Outcome;
use latchkey_core::request::headers::{NOT_ENCODED, SENT_ONCE, ours, with_derived_key};
use latchkey_core::wire::OperationResult;

use super::execution::{Execution, Need, Op, Request, Stage, Stored};
use super::listening::Listening;
use super::{Call, Command, Engine, Forward, recount};
use crate::metric::Metric;
use crate::request::{Send, derives_key};

impl Engine {
    /// One operation was answered.
    pub(super) fn operation_answered(
        &mut self,
        id: u64,
        answer: OperationResult,
        now_us: u64,
        out: &mut Vec<Command>,
    ) {
        let Some(execution) = self.executions.get_mut(&id) else { return };
        let Op::Sent { need, at_us } = execution.op else { return };
        let reply = match answer {
            OperationResult::Reply(reply) => reply,
            OperationResult::Alone => {
                let group = self.fresh_id();
                return self.enqueue(id, Some(group), now_us);
            }
            OperationResult::Failed(why) => {
                self.warn(now_us, &format!("the state could not apply an operation: {why}"), out);
                return self.failed(id, now_us);
            }
            OperationResult::Unreadable(why) => return self.unreadable(id, &why, now_us, out),
        };
        if reply == Reply::Void {
            return self.voided(id, now_us);
        }
        execution.op = Op::Idle;
        execution.is_unpaid &= matches!(reply, Reply::Unpaid(_));
        match need {
            Need::Claim => self.claim_answered(id, reply, at_us, now_us, out),
            Need::Renew => {
                self.renewal_answered(id, &reply, at_us, now_us);
                self.drop_body_at_last(id, out);
            }
            Need::Settle => self.settlement_answered(id, reply, now_us, out),
            Need::Abandon => execution.stage = Stage::Gone,
            Need::Nothing => {}
        }
        self.go_on(id, now_us);
    }

    fn claim_answered(
        &mut self,
        id: u64,
        reply: Reply,
        sent_us: u64,
        now_us: u64,
        out: &mut Vec<Command>,
    ) {
        let Some(execution) = self.executions.get_mut(&id) else { return };
        let Some(rule) = self.config.rules.get(execution.rule) else { return };
        match reply {
            Reply::Claimed(claimed) if execution.has_candidate(&claimed.candidate) => {
                execution.granted(claimed, sent_us);
                execution.tries = 0;
                match execution.stage {
                    Stage::Claiming { .. } => self.send(id, now_us, out),
                    Stage::Waiting { .. } => {
                        if execution.has_claim(now_us) {
                            self.leave(id, now_us);
                        }
                        self.send(id, now_us, out);
                    }
                    Stage::Executing
                    | Stage::Settling { .. }
                    | Stage::Listening
                    | Stage::Abandoning
                    | Stage::Gone => {}
                }
            }
            Reply::Refused(Verdict::Spent) => {
                execution.tell_spent(rule, out);
                self.leave(id, now_us);
            }
            Reply::Refused(Verdict::InProgress { age_us, lease_left_us })
                if execution.may_wait() && rule.on_conflict.wait_ms > 0 =>
            {
                self.wait(id, Verdict::InProgress { age_us, lease_left_us }, now_us, out);
                self.seen_running(id, now_us);
            }
            // The client has its response, and this execution has no claim.
            Reply::Refused(_) | Reply::Fenced(_)
                if matches!(execution.stage, Stage::Abandoning) =>
            {
                execution.stage = Stage::Gone;
            }
            Reply::Refused(verdict) | Reply::Fenced(verdict) => {
                let Some(verdict) = execution.opened(verdict, &self.secrets) else {
                    return self.forged(id, now_us, out);
                };
                if let Stage::Waiting { .. } = execution.stage {
                    self.tell_all(id, verdict, now_us, out);
                } else {
                    execution.tell_verdict(verdict, rule, out);
                }
            }
            Reply::Unpaid(_) if !execution.is_unpaid => execution.is_unpaid = true,
            Reply::ClaimAgain(detour) => self.claim_again(id, detour, now_us, out),
            Reply::Void | Reply::Unpaid(_) => self.voided(id, now_us),
            // This is not a reply to the claim, so its result is still unknown.
            Reply::Claimed(_)
            | Reply::Renewed { .. }
            | Reply::Settled
            | Reply::Gone
            | Reply::Suspended
            | Reply::Operator(_) => {
                execution.claim_may_have_landed = true;
                self.failed(id, now_us);
            }
        }
    }

    /// The next call has the changed claim. The client's patience limits how often.
    fn claim_again(&mut self, id: u64, detour: Detour, now_us: u64, out: &mut Vec<Command>) {
        let Some(execution) = self.executions.get_mut(&id) else { return };
        let Some(rule) = self.config.rules.get(execution.rule) else { return };
        match &mut execution.stage {
            Stage::Claiming { request, .. } => {
                execution
                    .first_client
                    .get_or_insert_with(|| execution.claim.subject.client.clone());
                match request.digests.follow(
                    detour,
                    &mut execution.claim,
                    &request.send,
                    &self.secrets,
                ) {
                    Some(identity) => execution.identity = identity,
                    None => execution.tell_verdict(Verdict::RuleChanged, rule, out),
                }
            }
            Stage::Waiting { .. } if execution.claim.terms.allows_forged_events() => {
                self.claim_anew(id, now_us);
            }
            // The record that they wait for is no longer there.
            Stage::Waiting { .. } => {
                self.tell_all(id, Verdict::RetryLater { after_us: 0 }, now_us, out);
            }
            Stage::Executing
            | Stage::Settling { .. }
            | Stage::Listening
            | Stage::Abandoning
            | Stage::Gone => {}
        }
    }

    fn renewal_answered(&mut self, id: u64, reply: &Reply, sent_us: u64, now_us: u64) {
        let Some(execution) = self.executions.get_mut(&id) else { return };
        match reply {
            Reply::Renewed { lease_left_us } => {
                execution.renewed(*lease_left_us, sent_us);
                match execution.stage {
                    // The outcome is still not stored, so its tries keep counting.
                    Stage::Settling { .. } => {}
                    Stage::Claiming { .. }
                    | Stage::Waiting { .. }
                    | Stage::Executing
                    | Stage::Listening
                    | Stage::Abandoning
                    | Stage::Gone => execution.tries = 0,
                }
            }
            Reply::Fenced(_) | Reply::Refused(_) => execution.stop_renewing(),
            Reply::Void => self.voided(id, now_us),
            Reply::Claimed(_)
            | Reply::Settled
            | Reply::Gone
            | Reply::Unpaid(_)
            | Reply::Suspended
            | Reply::ClaimAgain(_)
            | Reply::Operator(_) => {
                self.failed(id, now_us);
            }
        }
    }

    fn settlement_answered(&mut self, id: u64, reply: Reply, now_us: u64, out: &mut Vec<Command>) {
        let Some(execution) = self.executions.get_mut(&id) else { return };
        let Some(rule) = self.config.rules.get(execution.rule) else { return };
        match reply {
            Reply::Settled | Reply::Gone => {
                self.wake(id, now_us, out);
                if let Some(execution) = self.executions.get_mut(&id) {
                    execution.tell_fresh(Stored::Yes, out);
                    execution.stage = Stage::Gone;
                }
            }
            Reply::Fenced(verdict) | Reply::Refused(verdict) => {
                let Some(verdict) = execution.opened(verdict, &self.secrets) else {
                    return self.forged(id, now_us, out);
                };
                // After its timeout, an execution has no claim that it could lose.
                if !execution.is_late() {
                    out.push(Command::Count(Metric::Fenced));
                }
                execution.tell_verdict(verdict, rule, out);
                self.wake(id, now_us, out);
            }
            Reply::Void
            | Reply::Claimed(_)
            | Reply::Renewed { .. }
            | Reply::Unpaid(_)
            | Reply::Suspended
            | Reply::ClaimAgain(_)
            | Reply::Operator(_) => {
                self.voided(id, now_us);
            }
        }
    }

    /// The stored outcome cannot be decrypted: it was changed, or belongs to another key.
    fn forged(&mut self, id: u64, now_us: u64, out: &mut Vec<Command>) {
        out.push(Command::Count(Metric::Forged));
        self.unreadable(id, "its response was changed in the store", now_us, out);
    }

    /// The key's record is unusable. The request does not run, because it may have run before.
    fn unreadable(&mut self, id: u64, why: &str, now_us: u64, out: &mut Vec<Command>) {
        if let Some(execution) = self.executions.get_mut(&id)
            && let Some(rule) = self.config.rules.get(execution.rule)
        {
            execution.unreadable(rule, out);
        }
        self.leave(id, now_us);
        self.warn(now_us, &format!("unreadable record: {why}"), out);
    }

    /// Sends the request to the upstream, if the claim is still good.
    fn send(&mut self, id: u64, now_us: u64, out: &mut Vec<Command>) {
        let Some(execution) = self.executions.get_mut(&id) else { return };
        let Some(rule) = self.config.rules.get(execution.rule) else { return };
        if !execution.may_send(now_us) {
            return;
        }
        let stage = std::mem::replace(&mut execution.stage, Stage::Executing);
        let (Stage::Claiming { request, .. } | Stage::Waiting { request, .. }) = stage else {
            execution.stage = stage;
            return;
        };
        execution.listening =
            self.allowance.admit(id, rule, self.config.limits.listening_max, now_us);
        match execution.sent(request, rule, id) {
            Some(command) => {
                let first = execution.ticket().is_some_and(|ticket| ticket.attempt == 1);
                let metric = if first { Metric::FirstExecutions } else { Metric::Reexecutions };
                out.push(Command::Count(metric));
                out.push(command);
            }
            // Envoy's router has nothing to send any more: the client is gone.
            None => execution.abandon(),
        }
        recount(&mut self.held, execution);
    }

    /// An execution that has nothing under way may have something to ask at once.
    fn go_on(&mut self, id: u64, now_us: u64) {
        let Some(execution) = self.executions.get_mut(&id) else { return };
        recount(&mut self.held, execution);
        if execution.op == Op::Idle && execution.needs(now_us) != Need::Nothing {
            self.enqueue(id, None, now_us);
        }
    }
}

impl Execution {
    /// How to send the client's request, with our headers.
    fn sent(&self, request: Request, rule: &Rule, id: u64) -> Option<Command> {
        let ticket = self.ticket()?;
        let mut ours = vec![
            (ours::ATTEMPT.to_owned(), ticket.attempt.to_string()),
            (ours::FENCE.to_owned(), ticket.fence.0.to_string()),
        ];
        let Request { cluster, mut send, client_key, .. } = request;
        // All attempts of a key show the upstream the same one, also if the rule has changed.
        let derives = ticket.terms.derives_key.unwrap_or(derives_key(rule));
        if derives != derives_key(rule) || !derives && !rule.previous.is_empty() {
            match &mut send {
                Send::Detached { headers, .. } => headers.retain(|it| !client_key.contains(it)),
                Send::Attached { remove } => {
                    remove.extend(client_key.iter().map(|(name, _)| name.clone()))
                }
            }
            ours.extend(client_key.iter().filter(|_| !derives).cloned());
        }
        let derived_key = &ticket.candidate.derived_key;
        if derives {
            ours.extend(with_derived_key(rule, derived_key, &client_key));
        } else {
            ours.push((ours::OPERATION.to_owned(), derived_key.clone()));
        }
        ours.push((NOT_ENCODED.0.to_owned(), NOT_ENCODED.1.to_owned()));
        // For the router behind the filter, or that of the call.
        ours.push((SENT_ONCE.0.to_owned(), SENT_ONCE.1.to_owned()));
        match (send, &rule.execute) {
            (
                Send::Detached { mut headers, body },
                Execute::Detached { timeout_ms, listen_ms, .. },
            ) => {
                headers.retain(|(name, _)| ours.iter().all(|(own, _)| own != name));
                headers.extend(ours);
                let listen_ms = if let Listening::No = self.listening { 0 } else { *listen_ms };
                let timeout_ms = timeout_ms.saturating_add(listen_ms);
                let call = Call { cluster, headers, body, timeout_ms };
                Some(Command::CallUpstream { execution: id, call })
            }
            (Send::Attached { remove }, Execute::Attached) => {
                let response_body_max_bytes = rule.store.response_body_max_bytes;
                let attempt = ticket.attempt;
                let forward = Forward { remove, set: ours, attempt, response_body_max_bytes };
                Some(Command::Forward { stream: self.stream?, execution: id, forward })
            }
            (Send::Detached { .. }, Execute::Attached)
            | (Send::Attached { .. }, Execute::Detached { .. }) => None,
        }
    }

    /// The recipe does not count, since older servers do not keep it.
    fn has_candidate(&self, other: &Candidate) -> bool {
        let is_it = |it: &Candidate| {
            it.fingerprint == other.fingerprint && it.derived_key == other.derived_key
        };
        self.claim.candidates.iter().any(is_it)
    }

    /// The verdict with its outcome opened, if it is the outcome of this request.
    fn opened(&self, verdict: Verdict, secrets: &[Secret]) -> Option<Verdict<Outcome>> {
        let Claim { subject, candidates, .. } = &self.claim;
        verdict.open(|sealed| sealed.open(secrets, &self.identity, &subject.key, candidates))
    }

    /// Whether its client still waits for an outcome.
    fn may_wait(&self) -> bool {
        let asks = matches!(self.stage, Stage::Claiming { .. } | Stage::Waiting { .. });
        asks && self.stream.is_some()
    }

    /// The record is unreadable, and a retry will not help. Nothing runs. If the execution already
    /// has an outcome, its client gets it as unstored.
    fn unreadable(&mut self, rule: &Rule, out: &mut Vec<Command>) {
        match self.stage {
            Stage::Claiming { .. } | Stage::Waiting { .. } => self.give_up(rule, false, out),
            Stage::Settling { .. } => self.tell_fresh(Stored::NotInTime, out),
            Stage::Executing => {
                self.stop_renewing();
                self.op = Op::Idle;
                return;
            }
            Stage::Listening | Stage::Abandoning | Stage::Gone => {}
        }
        self.stage = Stage::Gone;
        self.op = Op::Idle;
    }
}
