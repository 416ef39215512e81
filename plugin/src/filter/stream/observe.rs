//! Requests that pass unchanged under a rule that only observes.
//!
//! The filter copies the body while it passes, and reports the request after its response. It never
//! delays a request. If the queue is full or the server is unreachable, the report is dropped and
//! counted.
//!
//! The report says what the filter would have told the server if the rule were *enforced*: the
//! request's *claim* (its bid for the idempotency key) and its result. The server plays both
//! against its record of the key, to show operators which duplicates enforcing would have stopped.
//!
//! A *session* is a customer's login, which a rule with `one_at_a_time` locks in place of a key. A
//! rule's `outcomes` setting (`Rule::statuses` here) says which responses mean success or failure.

use latchkey_core::config::{Execute, Rule, UnkeyedRetries};
use latchkey_core::fingerprint::Secret;
use latchkey_core::http::classify::{
    HOST_HEADER, Meaning, Origin, UpstreamResponse, challenge, meaning,
};
use latchkey_core::http::problem::Problem;
use latchkey_core::http::rpc;
use latchkey_core::key::identity::Identity;
use latchkey_core::observe;
use latchkey_core::operation::{Claim, Fail, FailKind};
use latchkey_core::record::journal::{CannotTell, ObservedRun};
use latchkey_core::record::{FinalKind, Outcome, Sealed};
use latchkey_core::request::cookies;
use latchkey_core::seal::Lock;
use latchkey_core::time::StoreTime;
use latchkey_core::wire::{Message as _, encode_run, state_v1 as wire};

use super::attributes::HostAttributes;
use super::{BodyProgress, Stream, StreamState};
use crate::engine::CallResult;
use crate::filter::access_log;
use crate::filter::host::{Buffer, Host, Map, Turn, split_response};
use crate::filter::observations::BodyCopy;
use crate::filter::shared::Shared;
use crate::request::{Headers, ObservedRequest, Plan, rejected, too_large};
use crate::responses::{ResponseFacts, retry_after_us};

/// A request that has gone upstream in observe mode, and the part of its response that has arrived.
pub(super) struct Observed {
    rule: usize,
    request: ObservedRequest,
    /// When the request went upstream, as wall-clock time, so that requests of all workers and
    /// gateways can be ordered.
    began_us: u64,
    /// When the response began. Its client can send the next request before this stream has ended.
    responded_us: Option<u64>,
    /// Whether the body is needed to classify the response, as with gRPC-Web.
    needs_body: bool,
    /// The most bytes of the response's body that the filter copies.
    body_bytes_max: usize,
    headers: Vec<(String, Vec<u8>)>,
    /// A copy of the response's body. `None` if the body is not needed, or is too large.
    body: Option<BodyCopy>,
}

impl Observed {
    /// Saves the response's headers and time, and decides whether its body must be copied too.
    pub(super) fn note_headers(&mut self, host: &dyn Host, shared: &Shared) {
        let (status, mut headers) = split_response(host.map(Map::ResponseHeaders));
        headers.retain(|(name, _)| !name.starts_with("x-latchkey-"));

        // A demand for credentials or payment, or an RPC failure, may show only in the body.
        self.needs_body = status.is_some_and(|status| {
            challenge::depends_on_body(status, &headers) || rpc::depends_on_body(status, &headers)
        });
        self.responded_us = Some(host.unix_us());

        // If the rule's `outcomes` read the body, copy as much as enforcing would. If nothing reads
        // it, copy none.
        if let Some(status) = status
            && let Some(rule) = shared.config.rules.get(self.rule)
            && rule.statuses.needs_body(status, &headers)
        {
            self.body_bytes_max = rule.response_buffer_bytes() as usize;
        } else if !self.needs_body {
            self.body = None;
        }
        self.headers = headers;
    }

    /// Copies the next `size` bytes of the response's body, if the body is needed.
    pub(super) fn note_body(&mut self, host: &dyn Host, size: usize) {
        let Some(body) = &mut self.body else { return };
        if size == 0 {
            return;
        }

        let fits = body.bytes.len().saturating_add(size) <= self.body_bytes_max;
        if !fits || !body.try_append(&host.buffer(Buffer::ResponseBody, size)) {
            self.body = None;
        }
    }
}

impl Stream {
    /// Starts copying the request's body, beginning with the part that has already arrived.
    pub(super) fn start_observing(&mut self, plan: Box<Plan>, progress: BodyProgress) -> Turn {
        let Some(shared) = &self.shared else { return Turn::Continue };
        access_log::set_outcome(self.host.as_ref(), "observed", None);

        let body = progress.passed.unwrap_or_else(|| shared.observations.new_body_copy());
        self.state = StreamState::Observing { plan, body };
        self.observe_request_body(progress.buffered, progress.is_whole)
    }

    /// Copies the next `size` bytes of the request's body, without delaying them. At the body's
    /// end, prepares the report, and waits for the response. A request that is too large, or cannot
    /// be copied, is not followed any further.
    pub(super) fn observe_request_body(&mut self, size: usize, end_of_stream: bool) -> Turn {
        let state = std::mem::replace(&mut self.state, StreamState::Passed);
        let StreamState::Observing { plan, mut body } = state else { return Turn::Continue };
        let Some(shared) = &self.shared else { return Turn::Continue };
        let index = plan.rule();
        let Some(rule) = shared.config.rules.get(index) else { return Turn::Continue };

        if body.bytes.len().saturating_add(size) > rule.request_body_max_bytes as usize {
            self.report_refused(shared, rule, &too_large(rule));
            return Turn::Continue;
        }
        if !self.read_request_body(size).is_some_and(|piece| body.try_append(&piece)) {
            shared.observations.count_lost(&shared.metrics, &rule.name);
            return Turn::Continue;
        }
        if !end_of_stream {
            self.state = StreamState::Observing { plan, body };
            return Turn::Continue;
        }

        let execution = shared.next_execution_id();
        let request =
            plan.observe(&shared.config, &shared.secrets, execution, &shared.gateway, &body.bytes);
        let Some(request) = request else { return Turn::Continue };

        self.state = StreamState::Observed(Box::new(Observed {
            rule: index,
            request,
            began_us: self.host.unix_us(),
            responded_us: None,
            needs_body: false,
            body_bytes_max: challenge::BODY_BYTES_MAX,
            headers: Vec::new(),
            body: Some(shared.observations.new_body_copy()),
        }));
        Turn::Continue
    }

    /// Reports that `rule`, which is in observe mode, would have rejected the request. Needs the
    /// request's headers.
    pub(super) fn report_refused(&self, shared: &Shared, rule: &Rule, problem: &Problem) {
        let headers = Headers(self.host.map(Map::RequestHeaders));
        let attributes = HostAttributes(self.host.as_ref());
        let now_us = self.host.now_us();

        let observation = rejected(rule, problem, headers, &attributes, &shared.secrets);
        shared.observations.push_observed(&shared.metrics, now_us, observation);
    }

    /// Classifies the response of a finished request in observe mode, and queues a report for the
    /// server.
    pub(super) fn report_observed(&self, shared: &Shared, observed: Observed) {
        let Observed {
            rule, request, began_us, responded_us, needs_body, mut headers, body, ..
        } = observed;
        let Some(rule) = shared.config.rules.get(rule) else { return };

        self.add_routing_headers(&mut headers, rule);
        let status = self.response_status();
        // The service's own host names, with which a condition can compare a redirect's target.
        let own_hosts = request.claim.as_ref().and_then(|claim| claim.subject.own_hosts.as_deref());
        let raw_body = body.as_ref().map(|body| body.bytes.as_slice());
        // Find the conditions in the rule's `outcomes` that fit the response.
        let described =
            rule.statuses.describe_at(own_hosts, status.unwrap_or(0), &headers, raw_body);

        let body = decompress(body, &mut headers);
        let has_body = body.is_some();

        let began_at = StoreTime(began_us);
        let ended_at = StoreTime(responded_us.unwrap_or_else(|| self.host.unix_us()));
        let retry_after_us = retry_after_us(
            status.unwrap_or(0),
            &headers,
            rule.retry.retry_after_max_s,
            Some(ended_at),
        );

        let call = CallResult::Ended { status, headers, body: body.unwrap_or_default() };
        let response = call
            .facts_for(&request.delivery, request.has_payment)
            .with_ending(call.rpc_ending(has_body));
        let response = UpstreamResponse { described, ..response };

        let mut cannot_tell = observe::cannot_tell(&response, ended_at.since(began_at), rule);
        let lacks_needed_body = !has_body && (needs_body || condition_needs_body(&response));
        if cannot_tell.is_none() && lacks_needed_body {
            cannot_tell = Some(CannotTell::UnreadableBody);
        }

        let exchange = Exchange {
            call: &call,
            response,
            rule,
            retry_after_us,
            began_at,
            ended_at,
            cannot_tell,
        };
        let observation = exchange.observation(request, &shared.secrets);
        shared.observations.push_observed(
            &shared.metrics,
            self.monotonic_us(ended_at),
            observation,
        );
    }

    /// Adds what only Envoy knows about a response to its `headers`: who has answered, and for
    /// which host.
    fn add_routing_headers(&self, headers: &mut Vec<(String, Vec<u8>)>, rule: &Rule) {
        headers.extend(self.origin_headers());

        // The rule's `outcomes` may need the host to which the route has rewritten the request.
        // Envoy shows that only now. In attached mode (Envoy's router sends the request), an
        // enforcing rule would not get it in time, so observe mode does without it too.
        if rule.statuses.needs_hosts()
            && rule.execute != Execute::Attached
            && let Some(host) = self.host.property(&["request", "host"])
        {
            headers.push((HOST_HEADER.to_owned(), host));
        }
    }

    /// Converts a time of day to this worker's monotonic clock.
    fn monotonic_us(&self, at: StoreTime) -> u64 {
        let age_us = self.host.unix_us().saturating_sub(at.0);
        self.host.now_us().saturating_sub(age_us)
    }
}

/// Decompresses a response's `body`, because in enforce mode the gateway would have asked for an
/// uncompressed response. Removes all `Content-Encoding` headers, of which the last one counts.
fn decompress(body: Option<BodyCopy>, headers: &mut Vec<(String, Vec<u8>)>) -> Option<Vec<u8>> {
    let encodings = headers.extract_if(.., |(name, _)| name == "content-encoding");
    let encoding = encodings.last().map(|(_, value)| value).unwrap_or_default();

    let body = body?;
    challenge::decoded(&body.bytes, &encoding)
}

/// Whether a condition in the rule's `outcomes` could not read the body, and the service has not
/// named the outcome in a header (`word`) instead.
fn condition_needs_body(response: &UpstreamResponse<'_>) -> bool {
    response.described.is_unreadable() && response.word().is_none()
}

/// The response to a request in observe mode, with its times and the rule that classifies it.
struct Exchange<'a> {
    call: &'a CallResult,
    response: UpstreamResponse<'a>,
    rule: &'a Rule,
    /// How long the response asks its client to wait before a retry.
    retry_after_us: u64,
    began_at: StoreTime,
    ended_at: StoreTime,
    /// Set if enforcing might have got another result than this response, with the reason.
    cannot_tell: Option<CannotTell>,
}

impl Exchange<'_> {
    /// Completes the report about `request` with what its response shows.
    fn observation(&self, request: ObservedRequest, secrets: &[Secret]) -> wire::Observation {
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

        if claim.subject.is_session {
            if let Some(secret) = secrets.first() {
                claim.subject.session.get_or_insert_default().set_cookies =
                    cookies::set_by(self.call.headers(), secret, self.ended_at);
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
        let retry_after_us = if heeds_retry_after { self.retry_after_us } else { 0 };
        Fail::observed(kind, status, retry_after_us)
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
        };
        Some(facts.attach(sealed, &claim.terms, request.recipient.as_ref(), secret))
    }
}
