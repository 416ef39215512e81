//! From the upstream's response to the state and the client.

use latchkey_core::config::{Execute, Rule};
use latchkey_core::fingerprint::Secret;
use latchkey_core::http::classify::{Meaning, Origin, meaning, origin};
use latchkey_core::http::retry_after::RetryAfter;
use latchkey_core::operation::{FailKind, Ticket};
use latchkey_core::record::{OnAmbiguous, Redirect};
use latchkey_core::time::StoreTime;

use super::execution::{Execution, Fresh, Settlement, Stage, Stored};
use super::{CallResult, Command, route};
use crate::metric::Metric;
use crate::responses::{self, HttpResponse};

/// How the gateway holds an upstream's response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct HeldResponse {
    /// Whether the body is complete. If it was too large, the gateway did not hold it.
    pub(super) whole: bool,
    /// Whether there is enough memory to keep it until it is stored.
    pub(super) room: bool,
    /// Whether the client may get it before it is stored, if it is final.
    pub(super) early: bool,
    /// When it arrived.
    pub(super) since: Option<StoreTime>,
}

impl Execution {
    /// Where `answer` sends the same request.
    pub(super) fn redirect_in(&self, answer: &CallResult, secrets: &[Secret]) -> Option<Redirect> {
        let CallResult::Ended { status: Some(status), headers, .. } = answer else { return None };
        let (_, location) = headers.iter().find(|(name, _)| name == "location")?;
        let id = &self.ticket()?.candidate.fingerprint.secret;
        self.delivery.redirect(*status, location, secrets.iter().find(|it| it.id() == id)?)
    }

    /// The upstream call has ended. Without `room` for the body, the client gets it at once, and
    /// the state stores a tombstone.
    pub(super) fn settle(
        &mut self,
        rule: &Rule,
        answer: CallResult,
        held: HeldResponse,
        answer_by_us: u64,
        out: &mut Vec<Command>,
    ) {
        let (settlement, fresh) = self.judge(rule, answer, held);
        if settlement.is_unknown() {
            out.push(Command::Count(Metric::Ambiguous));
        }
        let completes = matches!(settlement, Settlement::Complete(_));
        self.stage = Stage::Settling { settlement, answer: Some(fresh), answer_by_us };
        self.tries = 0;
        if !held.room {
            self.tell_fresh(Stored::NotInTime, out);
        } else if held.early && completes && self.redirect.is_none() {
            // Only for final outcomes: waiting duplicates still need the response of a failure.
            // A client follows a redirect at once, and would find its key in progress.
            self.tell_fresh(Stored::Later, out);
        }
    }

    /// What `answer` means for the state, and what the client gets.
    pub(super) fn judge(
        &self,
        rule: &Rule,
        answer: CallResult,
        held: HeldResponse,
    ) -> (Settlement, Fresh) {
        // The record's policy holds, which may be stricter than the rule's.
        let on_ambiguous =
            self.ticket().map_or(rule.terms.on_ambiguous, |ticket| ticket.terms.on_ambiguous);
        let mut classified = answer.classified();
        classified.redirected |= self.redirected;
        classified.is_challenge &= !self.has_payment && !classified.redirected;
        classified.follows_unknown = self.ticket().is_some_and(Ticket::follows_unknown);
        let origin = match answer {
            CallResult::NotDispatched if !self.redirected => Origin::NeverSent,
            CallResult::NotDispatched | CallResult::Ended { .. } => {
                origin(route(rule), &classified)
            }
        };
        let meaning = meaning(origin, &classified, on_ambiguous, &rule.statuses);
        let meaning = self.claim.terms.meaning(meaning, classified.status);
        let (status, headers, body) = match answer {
            CallResult::NotDispatched => (None, Vec::new(), Vec::new()),
            CallResult::Ended { status, headers, body } => (status, headers, body),
        };
        let reexecutes = on_ambiguous == OnAmbiguous::Reexecute;
        let again = reexecutes.then(|| self.next_attempt(rule));
        let (settlement, fresh) = match (meaning, status) {
            (Meaning::Final, Some(status)) => completed(status, &headers, body, rule, held),
            (Meaning::Final, None) => unknown(None, again, rule),
            (Meaning::Failed(kind), status) => match (origin, status) {
                (Origin::Upstream(status) | Origin::Filter(status), _) => {
                    passed_on(kind, status, &headers, body, rule, held)
                }
                (Origin::NeverSent, Some(status)) if status != 503 => {
                    passed_on(kind, status, &headers, body, rule, held)
                }
                (Origin::NeverSent, _) => {
                    let fresh = own(HttpResponse::problem(
                        &responses::unreachable(self.next_attempt(rule)),
                        &rule.responses,
                    ));
                    (
                        Settlement::Fail {
                            kind,
                            status: None,
                            retry_after_us: 0,
                            has_timed_out: false,
                        },
                        fresh,
                    )
                }
                (Origin::Unknown, status) => unknown(status, again, rule),
            },
        };
        let completes = matches!(settlement, Settlement::Complete(_));
        let is_final = completes || settlement.is_unknown() && !reexecutes;
        let no_retry = is_final && status.is_some_and(responses::libraries_retry);
        let fresh = if no_retry { fresh.without_retry() } else { fresh };
        (settlement, fresh)
    }
}

impl Fresh {
    fn without_retry(self) -> Self {
        match self {
            Self::Tell { answer, body_is_outcomes } => {
                Self::Tell { answer: answer.without_retry(), body_is_outcomes }
            }
            Self::Release { .. } => Self::Release { no_retry: true },
        }
    }
}

fn completed(
    status: u16,
    headers: &[(String, Vec<u8>)],
    body: Vec<u8>,
    rule: &Rule,
    held: HeldResponse,
) -> (Settlement, Fresh) {
    let kept = (held.whole && held.room).then_some(body.as_slice());
    let outcome = responses::outcome(status, headers, kept, &rule.store);
    let fresh = match rule.execute {
        Execute::Attached => Fresh::Release { no_retry: false },
        Execute::Detached { .. } => {
            let body_is_outcomes = matches!(outcome, latchkey_core::record::Outcome::Response(_));
            let own_body = if body_is_outcomes { Vec::new() } else { body };
            Fresh::Tell {
                answer: HttpResponse::fresh(status, headers, own_body, &rule.responses),
                body_is_outcomes,
            }
        }
    };
    (Settlement::Complete(outcome), fresh)
}

/// A failure whose answer the client gets as it is.
fn passed_on(
    kind: FailKind,
    status: u16,
    headers: &[(String, Vec<u8>)],
    body: Vec<u8>,
    rule: &Rule,
    held: HeldResponse,
) -> (Settlement, Fresh) {
    let fresh = match rule.execute {
        Execute::Attached => Fresh::Release { no_retry: false },
        Execute::Detached { .. } => {
            own(HttpResponse::fresh(status, headers, body, &rule.responses))
        }
    };
    let (status, retry_after_us) = match kind {
        // A route of Envoy can redirect too, and the client needs no budget to follow it.
        FailKind::NeverSent => (matches!(status, 307 | 308).then_some(status), 0),
        FailKind::Retryable | FailKind::SendAgain | FailKind::Ambiguous => {
            let max_s = rule.retry.retry_after_max_s;
            (Some(status), responses::retry_after_us(status, headers, max_s, held.since))
        }
    };
    (Settlement::Fail { kind, status, retry_after_us, has_timed_out: false }, fresh)
}

fn unknown(status: Option<u16>, again: Option<RetryAfter>, rule: &Rule) -> (Settlement, Fresh) {
    let problem = responses::unknown(status == Some(504), again);
    let fresh = own(HttpResponse::problem(&problem, &rule.responses));
    // Envoy answers 408 if a stream was idle for too long.
    let has_timed_out = matches!(status, Some(408 | 504));
    let kind = FailKind::Ambiguous;
    (Settlement::Fail { kind, status: None, retry_after_us: 0, has_timed_out }, fresh)
}

fn own(answer: HttpResponse) -> Fresh {
    Fresh::Tell { answer, body_is_outcomes: false }
}
