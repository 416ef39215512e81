//! Builds a request's next message (*operation*) to the server: claim its key, renew or withdraw
//! that claim, or report the result.
//!
//! An *execution* is the filter's work on one request. A *ticket* is its granted claim, on which
//! later messages are based, and the *lease* is how long that lasts without a renewal. A *session*
//! is a customer's login under `one_at_a_time`, which takes the place of a key.

use std::time::Duration;

use latchkey_core::fingerprint::Secret;
use latchkey_core::operation::{Claim, Fail, FailKind, FilterEvent, Ticket, Timing, Unstored};
use latchkey_core::record::{Outcome, Subject, SubjectKind};
use latchkey_core::seal::Lock;

use super::STATE_TRIES;
use super::execution::{Execution, Need, Report, Stage};
use crate::time::Instant;

/// Changes the encryption salt when only the status is stored, after a large response has failed to
/// reach the server.
const DROPPED_BODY_SALT_MASK: u8 = 0xff;

impl Execution {
    /// The operation that the execution has to send to the server now.
    pub(super) fn needs(&self, now: Instant) -> Need {
        let is_renewal_due = self.lease.is_renewal_due(now);
        match &self.stage {
            // Of the duplicates that wait for one key, only the leader polls, by claiming again.
            Stage::Claiming { .. } | Stage::Waiting { leads: true, .. } => Need::Claim,
            Stage::Executing if is_renewal_due => Need::Renew,
            Stage::Reporting { .. } if is_renewal_due && self.is_report_slow() => Need::Renew,
            // The backoff after a failure to store a large response.
            Stage::Reporting { .. } if now < self.failures.pause_until => Need::Nothing,
            Stage::Reporting { .. } => Need::Report,
            Stage::Abandoning => Need::Abandon,
            Stage::Waiting { leads: false, .. }
            | Stage::Executing
            | Stage::Listening
            | Stage::Gone => Need::Nothing,
        }
    }

    /// Whether storing the outcome takes so long that the lease must be renewed meanwhile: the
    /// operation has failed, or is in a queue for slow operations. Usually the outcome is stored
    /// before a renewal would matter.
    fn is_report_slow(&self) -> bool {
        self.tries >= STATE_TRIES || self.is_large() || self.is_background_retry()
    }

    /// Builds the operation that `need` asks for: a claim, a lease renewal, an outcome, or the
    /// withdrawal of a claim. `None` if there is nothing to send, or the outcome cannot be
    /// encrypted.
    pub(super) fn event(
        &self,
        need: Need,
        secrets: &[Secret],
        now: Instant,
    ) -> Option<FilterEvent> {
        match need {
            Need::Claim => Some(FilterEvent::Claim(self.claim_at(secrets, now))),
            Need::Renew => self.ticket().cloned().map(FilterEvent::Renew),
            Need::Report => self.report_event(secrets, now),
            // To withdraw a claim, report that nothing was sent: no status, and no `Retry-After`.
            Need::Abandon => {
                Some(FilterEvent::Fail(self.fail(FailKind::NeverSent, None, Duration::ZERO)))
            }
            Need::Nothing => None,
        }
    }

    fn claim_at(&self, secrets: &[Secret], now: Instant) -> Claim {
        let mut claim = self.claim.clone();
        if !self.policy().tracks_cookies {
            return claim;
        }

        // A response may have changed the request's cookies meanwhile, and the server checks that.
        claim.age = now.since(self.arrived_at);
        if claim.is_late()
            && let Stage::Claiming { request, .. } | Stage::Waiting { request, .. } = &self.stage
        {
            request.digests.add_cookies(&mut claim.subject, secrets);
        }
        claim
    }

    /// Tells the server which cookies a session's response has changed, so that it can recognise a
    /// later request that was sent with the old ones.
    fn add_set_cookies(&self, subject: &mut Subject) {
        if let SubjectKind::Session(session) = &mut subject.kind {
            session.set_cookies.clone_from(&self.response.set_cookies);
        }
    }

    fn report_event(&self, secrets: &[Secret], now: Instant) -> Option<FilterEvent> {
        let Stage::Reporting { report, .. } = &self.stage else { return None };
        match report {
            Report::Complete(outcome) => self.complete_event(outcome, secrets),
            Report::Unstored { status } => self.unstored_event(*status),
            Report::Fail { kind, status, retry_after, has_timed_out } => {
                let timing = self.failure_timing(*has_timed_out, now);
                let fail = self.fail(*kind, *status, *retry_after);
                Some(FilterEvent::Fail(Fail { timing, ..fail }))
            }
        }
    }

    /// Tells the server whether a late answer may follow a failure.
    fn failure_timing(&self, has_timed_out: bool, now: Instant) -> Timing {
        let timing = self.listening.timing(now);
        // `InTime` only says that the upstream call is no longer open. If it has ended by a
        // timeout, the gateway has hung up, and the service may still be working.
        if has_timed_out && timing == Timing::InTime { Timing::HungUp } else { timing }
    }

    fn unstored_event(&self, status: u16) -> Option<FilterEvent> {
        let Ticket { execution, fence, subject, .. } = self.final_ticket()?;
        let kind = self.response.kind;
        Some(FilterEvent::Unstored(Unstored { execution, fence, status, kind, subject }))
    }

    /// The ticket, with what the final response adds to its subject.
    fn final_ticket(&self) -> Option<Ticket> {
        let mut ticket = self.ticket()?.clone();
        self.add_set_cookies(&mut ticket.subject);
        ticket.subject.is_resent = self.response.is_resent;
        Some(ticket)
    }

    /// The report of a final response. The `outcome` is encrypted (sealed), so that only the same
    /// key and request can open it. What the server has to know is attached unencrypted.
    fn complete_event(&self, outcome: &Outcome, secrets: &[Secret]) -> Option<FilterEvent> {
        let ticket = self.final_ticket()?;

        let lock = Lock {
            identity: &self.identity,
            key: ticket.subject.lock_key(),
            fingerprint: &ticket.candidate.fingerprint,
        };
        let sealed = lock.seal(secrets, self.salt(), outcome.clone())?;

        let secret = secrets.iter().find(|secret| secret.id() == sealed.secret)?;
        let recipient = self.request.recipient.as_ref();
        let outcome = self.response.attach(sealed, &self.claim.terms, recipient, secret);
        Some(FilterEvent::Complete { ticket, outcome })
    }

    /// The salt for encrypting the outcome: the execution's random id. A salt must never encrypt
    /// two different outcomes, so its bits are flipped if a large response is replaced by just its
    /// status.
    fn salt(&self) -> [u8; 16] {
        let has_dropped_body = self.failures.are_too_many() && !self.is_large();
        let mask = if has_dropped_body { DROPPED_BODY_SALT_MASK } else { 0 };
        self.claim.execution.0.map(|byte| byte ^ mask)
    }

    fn fail(&self, kind: FailKind, status: Option<u16>, retry_after: Duration) -> Fail {
        let ticket = self.ticket();
        // A failed webhook request may be forged, so do not store its response's `Retry-After`,
        // which would delay the real event. The sender of this request still gets the header.
        let retry_after =
            if self.claim.terms.allows_forged_events() { Duration::ZERO } else { retry_after };

        Fail {
            execution: self.claim.execution,
            fence: ticket.map(|ticket| ticket.fence),
            fingerprint: ticket.map(|ticket| ticket.candidate.fingerprint.clone()),
            kind,
            status,
            retry_after,
            subject: Subject { is_resent: self.response.is_resent, ..self.claim.subject.clone() },
            timing: Timing::InTime,
        }
    }
}
