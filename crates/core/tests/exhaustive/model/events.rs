//! Builds the events that the model checker passes to the production transition code.

use std::time::Duration;

use super::execution::Execution;
use super::message::Operation;
use super::time::{PackedFence, RETENTION, TICK_US};
use super::{Config, FOLLOWER};
use crate::budget::Budget;
use crate::fingerprint::{Candidate, Fingerprint, PartDigests};
use crate::operation::{Claim, Event, Fail, FailKind, FilterEvent, Ticket, Timing};
use crate::record::{ExecutionId, FinalKind, OnAmbiguous, Redirect, Sealed, Subject, Terms};
use crate::time::StoreTime;

/// Stands in for an execution's number when an operator has resolved the key.
pub(super) const OPERATOR: u8 = 7;

pub(super) fn execution_id(execution: u8) -> ExecutionId {
    crate::fixture::execution(execution)
}

pub(super) fn candidate(request: u8) -> Candidate {
    let fingerprint = Fingerprint { version: 1, secret: String::new(), digest: [request; 32] };
    Candidate { fingerprint, upstream_key: String::new(), recipe: 0, parts: PartDigests::default() }
}

pub(super) fn subject() -> Subject {
    Subject::default()
}

pub(super) const fn on_ambiguous(hold: bool, asks: bool) -> OnAmbiguous {
    match (hold, asks) {
        (false, _) => OnAmbiguous::Reexecute,
        (true, true) => OnAmbiguous::Ask,
        (true, false) => OnAmbiguous::Hold,
    }
}

pub(super) fn outcome_by(outcome: &Sealed) -> u8 {
    outcome.salt[0]
}

impl Config {
    /// A test outcome whose salt identifies `by`, the execution or operator that reported it.
    pub(super) fn outcome(&self, by: u8, is_success: bool) -> Sealed {
        let status = if is_success { 201 } else { self.decline.unwrap_or(402) };
        let redirects = by != OPERATOR && self.has_redirects() && self.plan(by.into()).request == 0;
        Sealed {
            status,
            kind: FinalKind::of(status, None),
            version: 1,
            salt: [by; 16],
            // An outcome with an empty ciphertext is not replayed.
            text: "x".into(),
            redirect: redirects.then(|| Box::new(Redirect { from: [0; 32], to: [FOLLOWER; 32] })),
            ..Sealed::default()
        }
    }

    pub(super) fn terms(&self, hold: bool) -> Terms {
        Terms {
            on_ambiguous: on_ambiguous(hold, self.asks),
            attempts_max: u32::from(self.attempts_max),
            lease: Duration::from_micros(u64::from(self.lease) * TICK_US),
            ttl: Duration::from_micros(u64::from(RETENTION) * TICK_US),
            held_ttl: Duration::from_micros(u64::from(RETENTION) * TICK_US),
            strangers: None,
            derives_key: None,
            second_person: false,
            label_repeats: false,
            outcomes: 0,
        }
    }

    pub(super) fn event(&self, number: u8, execution: &Execution, operation: Operation) -> Event {
        let fail = |kind| FilterEvent::Fail(self.fail(number, execution, kind));
        let event = match operation {
            Operation::Claim => FilterEvent::Claim(self.claim(number)),
            Operation::Renew => FilterEvent::Renew(self.ticket(number, execution)),
            Operation::Complete | Operation::Decline => FilterEvent::Complete {
                ticket: self.ticket(number, execution),
                outcome: self.outcome(number, operation == Operation::Complete),
            },
            Operation::FailRetryable => fail(FailKind::NotDone),
            Operation::FailNeverSent => fail(FailKind::NeverSent),
            Operation::FailAmbiguous => fail(FailKind::Ambiguous),
            Operation::FailTimedOut => FilterEvent::Fail(Fail {
                timing: Timing::TimedOut { listens: Duration::from_micros(TICK_US) },
                ..self.fail(number, execution, FailKind::Ambiguous)
            }),
        };
        Event::Filter { void_after: StoreTime(u64::MAX), event }
    }

    fn claim(&self, number: u8) -> Claim {
        let plan = self.plan(number.into());
        Claim {
            execution: execution_id(number),
            candidates: vec![candidate(plan.request)],
            terms: self.terms(plan.hold),
            subject: subject(),
            gateway: String::new(),
            budget: Budget::default(),
            waited: false,
            age: Duration::ZERO,
            heeds_loss: false,
            has_default_loss: false,
            only_looks: false,
            deliveries: self.has_requests().then_some([plan.request; 32]).into_iter().collect(),
            is_brief: false,
            previous: Vec::new(),
        }
    }

    fn ticket(&self, number: u8, execution: &Execution) -> Ticket {
        Ticket {
            execution: execution_id(number),
            fence: execution.fence.unpack(),
            attempt: 1,
            sent: u32::from(execution.sent),
            candidate: candidate(self.plan(number.into()).request),
            terms: self.terms(execution.hold),
            subject: subject(),
            gateway: String::new(),
        }
    }

    fn fail(&self, number: u8, execution: &Execution, kind: FailKind) -> Fail {
        let heard = execution.fence != PackedFence::NONE;
        let fingerprint = candidate(self.plan(number.into()).request).fingerprint;
        Fail {
            execution: execution_id(number),
            fence: heard.then(|| execution.fence.unpack()),
            fingerprint: heard.then_some(fingerprint),
            kind,
            status: None,
            retry_after: Duration::ZERO,
            subject: subject(),
            timing: if execution.is_late { Timing::Late } else { Timing::InTime },
        }
    }
}
