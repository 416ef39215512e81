//! Builds the report (*observation*) about a request in observe mode, once its response has ended.
//!
//! The report has what the filter would have told the server if the rule were enforced: the
//! request's *claim* (its bid for the idempotency key) and its result. A *session* is a customer's
//! login, which a rule with `one_at_a_time` locks in place of a key.

use std::time::Duration;

use latchkey_core::config::{Rule, UnkeyedRetries};
use latchkey_core::fingerprint::Secret;
use latchkey_core::http::classify::{Meaning, Origin, UpstreamResponse, meaning};
use latchkey_core::key::identity::Identity;
use latchkey_core::observe;
use latchkey_core::operation::{Claim, Fail, FailKind};
use latchkey_core::record::SubjectKind;
use latchkey_core::record::journal::{CannotTell, ObservedRun};
use latchkey_core::record::{FinalKind, Outcome, Sealed};
use latchkey_core::request::cookies;
use latchkey_core::seal::Lock;
use latchkey_core::time::StoreTime;
use latchkey_core::wire::{Message as _, encode_run, state_v1 as wire};

use crate::engine::CallResult;
use crate::request::ObservedRequest;
use crate::responses::ResponseFacts;

/// The response to a request in observe mode, with its times and the rule that classifies it.
pub(super) struct Exchange<'a> {
    pub(super) call: &'a CallResult,
    pub(super) response: UpstreamResponse<'a>,
    pub(super) rule: &'a Rule,
    /// How long the response asks its client to wait before a retry.
    pub(super) retry_after: Duration,
    pub(super) began_at: StoreTime,
    pub(super) ended_at: StoreTime,
    /// Set if enforcing might have got another result than this response, with the reason.
    pub(super) cannot_tell: Option<CannotTell>,
}

impl Exchange<'_> {
    /// Completes the report about `request` with what its response shows.
    pub(super) fn observation(
        &self,
        request: ObservedRequest,
        secrets: &[Secret],
    ) -> wire::Observation {
        let result = request.claim.as_ref().and_then(|claim| self.result(claim, &request, secrets));
        let ObservedRequest { mut observation, claim, .. } = request;
        self.note_whether_it_ran(&mut observation);

        let is_rejected = !observation.rejected.is_empty();
        // There is no claim to simulate, as for a request without a key. Report only whether
        // enforce mode would have left Envoy's retries on.
        let (Some(mut claim), Some(result)) = (claim, result) else {
            observation.may_resend =
                !is_rejected && self.rule.unkeyed_retries == UnkeyedRetries::Keep;
            return observation;
        };

        if let SubjectKind::Session(session) = &mut claim.subject.kind {
            if let Some(secret) = secrets.first() {
                session.set_cookies = cookies::set_by(self.call.headers(), secret, self.ended_at);
            }
            // The server takes equal content after a request that `ran` for a retry. A session's
            // next purchase has the same content, and must not look like one.
            observation.ran = false;
        }
        // The rule's limits for unauthenticated senders, if they apply to this request.
        observation.strangers = claim.terms.strangers.map(Into::into);

        let run = ObservedRun {
            claim,
            began_at: self.began_at,
            ended_at: self.ended_at,
            result,
            may_mean_running: self.may_mean_running(),
            wait_ms: self.rule.on_conflict.wait_ms,
            is_rejected,
            is_resent: observation.resent,
            cannot_tell: self.cannot_tell,
        };
        observation.run = encode_run(run).encode_to_vec();
        observation
    }

    /// Whether the response, such as a 409, would mean "still running" after an attempt with an
    /// unknown outcome. Only the server knows of earlier attempts.
    fn may_mean_running(&self) -> bool {
        let after_unknown = UpstreamResponse { follows_unknown: true, ..self.response };
        self.meaning(&after_unknown) != self.meaning(&self.response)
    }

    fn meaning(&self, response: &UpstreamResponse<'_>) -> Meaning {
        meaning(
            observe::origin(response),
            response,
            self.rule.terms.on_ambiguous,
            &self.rule.statuses,
        )
    }

    /// The response's status, unless the response is a local reply of Envoy.
    fn status(&self) -> Option<u16> {
        match observe::origin(&self.response) {
            Origin::Upstream(status) | Origin::Filter(status) => Some(status),
            Origin::NeverSent | Origin::Unknown => None,
        }
    }

    /// Records whether the request probably took effect. An error status may hide a success, but
    /// counts as a failure here.
    fn note_whether_it_ran(&self, observation: &mut wire::Observation) {
        let meaning = self.meaning(&self.response);
        meaning.headline().clone_into(&mut observation.headline);

        observation.ran = match meaning {
            // A receipt is a response that may mean success.
            Meaning::Final(kind) => kind.may_be_receipt() || kind == FinalKind::Moved,
            // The outcome is unknown. Without any status, as after a timeout, assume that it ran.
            Meaning::Failed(FailKind::Ambiguous) => self.status().is_none(),
            // The request has neither a result nor an unknown outcome, so it counts as neither run
            // nor failed.
            Meaning::Failed(_) => return,
        };
        observation.failed = !observation.ran;
        observation.resent = observe::is_resent(&self.response);
    }

    /// The outcome that the gateway would have reported in enforce mode: `Ok` for a final response,
    /// of which only the status is stored, and `Err` for a failure. `None` if the outcome cannot be
    /// encrypted.
    fn result(
        &self,
        claim: &Claim,
        request: &ObservedRequest,
        secrets: &[Secret],
    ) -> Option<Result<Sealed, Fail>> {
        let origin = observe::origin(&self.response);
        match self.rule.meaning_under(&claim.terms, origin, &self.response) {
            Meaning::Final(kind) => self.final_outcome(kind, claim, request, secrets).map(Ok),
            Meaning::Failed(kind) => Some(Err(self.failure(kind, claim))),
        }
    }

    fn failure(&self, kind: FailKind, claim: &Claim) -> Fail {
        let status = self.status();
        // Anyone can forge an unauthenticated webhook event, so its `Retry-After` must not delay
        // the real one.
        let heeds_retry_after = status.is_some() && !claim.terms.allows_forged_events();
        let retry_after = if heeds_retry_after { self.retry_after } else { Duration::ZERO };
        Fail::observed(kind, status, retry_after)
    }

    fn final_outcome(
        &self,
        kind: FinalKind,
        claim: &Claim,
        request: &ObservedRequest,
        secrets: &[Secret],
    ) -> Option<Sealed> {
        let secret = secrets.first()?;
        let fingerprint = &claim.candidates.first()?.fingerprint;
        // Encrypt a tombstone, which is an outcome with only the status, for this key and request.
        let lock = Lock {
            identity: &Identity::of(&claim.subject),
            key: claim.subject.lock_key(),
            fingerprint,
        };
        let outcome = Outcome::Tombstone { status: self.status()?, location: None };
        let sealed = lock.seal(secrets, claim.execution.0, outcome)?;

        let redirect = self
            .call
            .location()
            .and_then(|(status, location)| request.delivery.redirect(status, location, secret));
        let facts = ResponseFacts {
            kind,
            redirect: redirect.map(Box::new),
            has_sign_of_work: self.response.has_sign_of_work(),
            missing_condition: self
                .rule
                .statuses
                .missing_condition(&self.response, self.call.headers()),
            set_cookies: Vec::new(),
            answered_by: None,
            is_resent: false,
        };
        Some(facts.attach(sealed, &claim.terms, request.recipient.as_ref(), secret))
    }
}
