//! Updates a record with what a gateway has reported about one attempt.
//!
//! It does not matter here whether the attempt is the latest one, or why its answer comes late. The
//! caller then decides what the key's state becomes.
//!
//! An attempt's *fate* is whether it has taken effect, and the key's *standing* is the same for all
//! attempts together. A *receipt* is any response that may mean success, even a redirect to a
//! result page. `env.is_enabled` is always true in a server. Only tests turn a safeguard off, to
//! show that it is needed.

use super::{Env, Safeguard};
use crate::operation::{Fail, Timing};
use crate::record::attempts::{Attempt, Call, Fate};
use crate::record::key_standing::Standing;
use crate::record::{CompletedBy, Fence, Record, Sealed, State};

/// What a gateway reports about an attempt.
#[derive(Clone, Copy)]
pub(super) struct Answer {
    pub(super) fate: Fate,
    status: Option<u16>,
    /// How the gateway's call to the service stands: still open after a timeout, hung up, or ended.
    call: Call,
    /// Whether the response is one to store and replay.
    is_final: bool,
    may_be_receipt: bool,
}

impl Answer {
    pub(super) fn of_result(outcome: &Sealed) -> Self {
        let fate = Fate::of_result(outcome.kind);
        Self {
            fate,
            status: Some(outcome.status),
            call: Call::Ended,
            is_final: true,
            may_be_receipt: outcome.may_be_receipt(),
        }
    }

    pub(super) fn of_failure(fail: &Fail, env: &Env) -> Self {
        let mut fate = Fate::of_failure(fail.kind, fail.status);
        let call = match fail.timing {
            Timing::TimedOut { listens } => Call::Open { until: env.now.plus(listens) },
            Timing::HungUp => Call::HungUp,
            // The gateway has waited beyond the timeout, and still got no response.
            Timing::Late if fate == Fate::MayRun && fail.status.is_none() => Call::HungUp,
            Timing::InTime | Timing::Late => Call::Ended,
        };

        if fate == Fate::MayRun && !env.is_enabled(Safeguard::UnseenEndMayRun) {
            fate = Fate::Unknown;
        }
        Self { fate, status: fail.status, call, is_final: false, may_be_receipt: false }
    }

    /// Whether this answer says more than the stored `attempt` does: the call has got further, or
    /// has a final response with another status. Reports can be repeated and reordered.
    fn adds_to(self, attempt: &Attempt) -> bool {
        let is_other_result = self.is_final && self.status != attempt.status;
        self.call.progress() > attempt.call.progress() || is_other_result
    }
}

impl Record {
    /// The attempt with the fencing token `fence`. If the record lacks it, returns an attempt with
    /// no reported result.
    pub(super) fn attempt_with(&self, fence: Fence, env: &Env) -> Attempt {
        if let Some(attempt) = self.attempts.get(fence) {
            return *attempt;
        }
        if fence != self.fence {
            // An earlier attempt that the record does not list. 0 means that its number is unknown.
            return Attempt::unreported(fence, 0, env.now);
        }
        // If the lease has ended, the gateway was last known to be alive at that time.
        let last_contact = self.lease_until(env.resumed_at).unwrap_or(env.now).min(env.now);
        Attempt::unreported(fence, self.attempt, last_contact)
    }

    /// Adds the latest attempt, which may still be running, to `attempts`. Call before the key
    /// leaves `InProgress`.
    pub(super) fn note_unreported_attempt(&mut self, env: &Env) {
        if matches!(self.state, State::InProgress { .. }) {
            self.attempts.put(self.attempt_with(self.fence, env));
        }
    }

    /// Records the `answer` to the attempt with the fencing token `fence`. Returns false if it was
    /// already recorded.
    pub(super) fn note_answer(&mut self, fence: Fence, answer: Answer, env: &Env) -> bool {
        let mut attempt = self.attempt_with(fence, env);
        if !answer.adds_to(&attempt) {
            return false;
        }

        let standing_before = Standing::of(self);
        attempt.contradicts_result |=
            self.is_contradicted(&attempt, answer) && env.is_enabled(Safeguard::ContradictionsKept);
        attempt.call = answer.call;
        attempt.status = answer.status;
        attempt.at = env.now;
        if attempt.fate != Fate::Succeeded {
            attempt.fate = answer.fate;
            // A possible success overrides an earlier "no effect" from an operator or the service.
            if answer.may_be_receipt {
                attempt.cleared_by = None;
            }
        }
        self.attempts.put(attempt);

        // A new revision rejects an operator's decision that is based on the old facts. Raise it
        // here only if the state stays the same, as for an earlier attempt or a completed key: a
        // state transition raises it anyway.
        let keeps_state = fence != self.fence || !self.unresolved();
        if keeps_state && (attempt.contradicts_result || Standing::of(self) != standing_before) {
            self.revision = self.revision.saturating_add(1);
        }
        true
    }

    /// Whether the key's result, or the service's "not done", cannot be true if `attempt` has this
    /// `answer`.
    ///
    /// A decline of attempt 2 does not contradict the success of attempt 1. But it contradicts an
    /// operator's "paid" if no other attempt can have paid.
    fn is_contradicted(&self, attempt: &Attempt, answer: Answer) -> bool {
        if answer.may_be_receipt {
            let is_completed_without_receipt =
                !self.unresolved() && !self.may_have_stored_receipt();
            // `is_closed`: the service has said "not done" about this attempt.
            return is_completed_without_receipt || attempt.is_closed();
        }

        match answer.fate {
            Fate::Declined | Fate::NoEffect | Fate::Partial => {
                let is_resolved_as_paid = matches!(
                    &self.state,
                    State::Completed { outcome, by: CompletedBy::Operator }
                        if outcome.may_be_receipt()
                );
                let is_called_paid = attempt.said_done.is_some() || is_resolved_as_paid;

                let mut others = self.attempts.iter().filter(|other| other.fence != attempt.fence);
                let other_may_have_paid = others.any(|other| other.counted_fate().may_be_success());
                is_called_paid && !other_may_have_paid
            }
            Fate::MayRun | Fate::Unknown | Fate::Succeeded => false,
        }
    }
}
