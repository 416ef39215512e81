//! Answers the client of an execution, which is the filter's work on one request. Answering takes
//! the HTTP stream's id out of the execution, so no client is answered twice.
//!
//! An execution first asks the server for a *claim* on its idempotency key. If that is refused, the
//! client gets a *verdict*, such as the replay of a stored response. If it is granted, the request
//! runs, and the client gets that *fresh* response, usually once the server has stored it. The
//! methods here do no I/O: they push commands for Envoy to `out`.

use std::time::Duration;

use latchkey_core::config::Rule;
use latchkey_core::http::hint::Hint;
use latchkey_core::key;
use latchkey_core::operation::{Claim, Verdict};
use latchkey_core::record::Outcome;

use super::Command;
use super::admission::delay::{Delay, OVERLOAD_WAIT_MAX};
use super::execution::{Execution, FreshResponse, NO_DEADLINE, Report, Stage};
use super::policy::Policy;
use crate::metric::Metric;
use crate::responses::{self, HttpResponse};
use crate::time::Instant;

/// The verdict "another request is running", where the gateway decides that itself. No response
/// shows the two times, so they are 0.
pub(super) const IN_PROGRESS: Verdict<Outcome> =
    Verdict::InProgress { age: Duration::ZERO, lease_left: Duration::ZERO };

/// Whether an outcome is stored when its client gets it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stored {
    Yes,
    /// Not yet: the rule answers the client before the outcome is stored.
    Later,
    /// The outcome could not be stored in time. The response is marked `unstored`.
    NotInTime,
}

impl Execution {
    /// Answers the client, if it still waits.
    pub(super) fn answer_client(&mut self, response: HttpResponse, out: &mut Vec<Command>) {
        let Some(stream) = self.stream.take() else { return };

        let response = if self.request.cross_origin { response.exposed() } else { response };
        let attempt = self.ticket().map(|ticket| ticket.attempt);
        out.push(Command::Answer { stream, answer: response, attempt });
    }

    /// Answers the client with the server's decision, such as a replay or a conflict, and ends the
    /// execution. The metric counts that response only if the client is still connected.
    pub(super) fn answer_with_verdict(
        &mut self,
        verdict: Verdict<Outcome>,
        rule: &Rule,
        out: &mut Vec<Command>,
    ) {
        let (response, metric) = HttpResponse::verdict(verdict, rule);
        if self.stream.is_some() {
            out.push(Command::Count(metric));
        }
        self.answer_client(response.with_key_standing(self.key_standing, &rule.responses), out);
        self.stage = Stage::Gone;
    }

    /// Tells the client to retry, because this execution's claim is *spent*: the server granted it
    /// earlier, but that reply was lost, and the grant has since ended. The execution then reports
    /// that it sent nothing upstream.
    pub(super) fn answer_spent(&mut self, rule: &Rule, out: &mut Vec<Command>) {
        self.answer_with_verdict(Verdict::Spent, rule, out);
        self.stage = Stage::Abandoning;
        self.claim_may_have_landed = true;
    }

    /// Stops the client's wait for the server at its deadline. A pending claim is then abandoned,
    /// but storing an outcome is still retried.
    ///
    /// The worker's own `delay` moves the deadline, up to a limit.
    pub(super) fn check_client_deadline(
        &mut self,
        rule: &Rule,
        now: Instant,
        delay: &Delay,
        is_outage: bool,
        out: &mut Vec<Command>,
    ) {
        // How long the worker itself has been too busy, since the client began to wait.
        let lost = delay.lost().saturating_sub(self.lost_before);
        let now_without_delay = now.minus(lost.min(OVERLOAD_WAIT_MAX));

        match self.stage {
            Stage::Claiming { give_up_at, .. } if now >= give_up_at => {
                let cannot_wait_longer =
                    !self.policy().may_queue || now.since(self.arrived_at) >= OVERLOAD_WAIT_MAX;
                let has_server_had_its_time = now.minus(lost) >= give_up_at;
                if !has_server_had_its_time && !cannot_wait_longer {
                    return;
                }

                // Only a failed server may let a request pass unguarded. A missing reply shows a
                // failure only if the worker was fast enough to get it.
                let was_worker_slow = delay.was_slow_since(self.lost_before);
                if is_outage || (self.has_missed_reply(now) && !was_worker_slow) {
                    self.give_up(rule, state_failure(rule, &self.claim), out);
                } else if cannot_wait_longer {
                    self.give_up_as_overloaded(rule, out);
                }
            }
            Stage::Reporting { answer_by, .. } if now_without_delay >= answer_by => {
                self.answer_with_fresh_response(Stored::NotInTime, out);
            }
            Stage::Claiming { .. }
            | Stage::Waiting { .. }
            | Stage::Executing
            | Stage::Reporting { .. }
            | Stage::Listening
            | Stage::Abandoning
            | Stage::Gone => {}
        }
    }

    /// Gives up on getting a claim, and withdraws it if it may have been granted. The client gets
    /// `response`. Without one, the request goes upstream unguarded.
    pub(super) fn give_up(
        &mut self,
        rule: &Rule,
        response: Option<HttpResponse>,
        out: &mut Vec<Command>,
    ) {
        out.push(Command::Count(Metric::StateFailures));

        if let Some(response) = response {
            self.answer_client(response, out);
        } else if let Some(stream) = self.stream.take() {
            out.extend(Command::pass(stream, rule));
        }

        self.abandon();
    }

    /// Gives up on getting a claim, because the worker itself is too slow.
    fn give_up_as_overloaded(&mut self, rule: &Rule, out: &mut Vec<Command>) {
        out.push(Command::Count(Metric::Overloads));
        self.answer_client(overloaded(rule), out);
        self.abandon();
    }

    /// Gives the client the response of its own execution, unless the client already has it.
    pub(super) fn answer_with_fresh_response(&mut self, stored: Stored, out: &mut Vec<Command>) {
        let Stage::Reporting { report, response, answer_by } = &mut self.stage else { return };
        let unstored = stored == Stored::NotInTime;

        // Count the unstored outcome even if the client already has its response. Clearing the
        // deadline prevents a second count.
        if unstored && *answer_by != NO_DEADLINE {
            *answer_by = NO_DEADLINE;
            out.push(Command::Count(Metric::Unstored));
        }

        let Some(fresh) = response.take() else { return };
        // If a refusal, such as a decline, never reaches the store, a retry may still run the
        // request. So tell the client that the outcome is unknown. (A receipt is a response that
        // may mean success.)
        let is_refusal = !self.response.may_be_receipt() && Policy::of(&self.claim).has_retries;
        let is_final = matches!(report, Report::Complete(_));
        let unstored_hint =
            if unstored && is_final && is_refusal { Some(Hint::UNSTORED_FAILURE) } else { None };

        match fresh {
            FreshResponse::FromFilter { mut response, is_body_in_outcome } => {
                // To save memory, only the report to the server has had the body so far.
                if is_body_in_outcome && let Report::Complete(Outcome::Response(outcome)) = report {
                    response.body = body_for_client(&mut outcome.body, stored);
                }
                if unstored {
                    response = response.unstored().with_hint(unstored_hint);
                }
                self.answer_client(response, out);
            }
            // Envoy's router has sent the request, and still has the response.
            FreshResponse::PausedInEnvoy { hint } => {
                if let Some(stream) = self.stream.take() {
                    let expose = self.request.cross_origin;
                    let hint = unstored_hint.or(hint);
                    out.push(Command::Release { stream, unstored, expose, hint });
                }
            }
        }
    }
}

/// What a client gets if no server answers its `claim`. `None` if its request passes unguarded, as
/// under `on_state_failure: pass`.
pub(super) fn state_failure(rule: &Rule, claim: &Claim) -> Option<HttpResponse> {
    // A key that looks like an unfilled template never passes unguarded. Nor does a request that
    // must not run.
    let is_template = key::template(&claim.subject.key).is_some();
    let passes = rule.passes_without_state() && !is_template && !claim.only_looks;
    (!passes).then(|| state_unavailable(rule))
}

pub(super) fn state_unavailable(rule: &Rule) -> HttpResponse {
    HttpResponse::problem(&responses::state_unavailable(rule.retry.backoff), &rule.responses)
}

/// Overload never lets a request pass, whatever its rule says.
pub(super) fn overloaded(rule: &Rule) -> HttpResponse {
    HttpResponse::problem(&responses::overloaded(rule.retry.backoff), &rule.responses)
}

/// The body of an outcome, for its client. It is moved out only once the server has stored the
/// outcome. Until then, the report needs it too.
fn body_for_client(body: &mut Vec<u8>, stored: Stored) -> Vec<u8> {
    match stored {
        Stored::Yes => std::mem::take(body),
        Stored::Later | Stored::NotInTime => body.clone(),
    }
}
