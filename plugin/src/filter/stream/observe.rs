//! Requests that pass unchanged under a rule that only observes.
//!
//! The filter copies the body while it passes, and reports the request after its response. It never delays a request.
//! If the queue is full or the server is unreachable, the report is dropped and counted.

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

use super::{HostAttributes, Progress, Stream, StreamState};
use crate::engine::CallResult;
use crate::filter::host::{Buffer, Host, Map, Turn, response};
use crate::filter::observations::Copied;
use crate::filter::shared::{Shared, log};
use crate::request::{Headers, Plan, Watched, rejected, too_large};
use crate::responses::{ResponseFacts, retry_after_us};

/// A request that has gone upstream in observe mode, and the part of its response that has arrived.
pub(super) struct Observed {
    rule: usize,
    request: Watched,
    /// When the request went upstream, as wall-clock time, so that requests of all workers and gateways can be ordered.
    began_us: u64,
    /// When the response began. Its client can send the next request before this stream has ended.
    answered_us: Option<u64>,
    /// Whether the body is needed to classify the response, as with gRPC-Web.
    needs_body: bool,
    /// The most bytes of the response's body that the filter copies.
    body_bytes_max: usize,
    headers: Vec<(String, Vec<u8>)>,
    /// A copy of the response's body. `None` if the body is not needed, or is too large.
    body: Option<Copied>,
}

impl Observed {
    pub(super) fn note_headers(&mut self, host: &dyn Host, shared: &Shared) {
        let (status, mut headers) = response(host.map(Map::ResponseHeaders));
        headers.retain(|(name, _)| !name.starts_with("x-latchkey-"));
        let depends_on_body = |status| {
            challenge::depends_on_body(status, &headers) || rpc::depends_on_body(status, &headers)
        };
        (self.needs_body, self.answered_us) =
            (status.is_some_and(depends_on_body), Some(host.unix_us()));
        if let Some((status, rule)) = status.zip(shared.config.rules.get(self.rule))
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
        let Some(body) = self.body.as_mut().filter(|_| size > 0) else { return };
        let fits = body.bytes.len().saturating_add(size) <= self.body_bytes_max;
        if !fits || !body.add(&host.buffer(Buffer::ResponseBody, size)) {
            self.body = None;
        }
    }
}

impl Stream {
    pub(super) fn observe(&mut self, plan: Box<Plan>, progress: Progress) -> Turn {
        let Some(shared) = &self.shared else { return Turn::Continue };
        log::answered(self.host.as_ref(), "observed", None);
        let body = progress.passed.unwrap_or_else(|| shared.observations.copy());
        self.state = StreamState::Observing { plan, body };
        self.read_along(progress.buffered, progress.is_whole)
    }

    /// Copies the next `size` bytes of the request's body, without delaying them.
    pub(super) fn read_along(&mut self, size: usize, end_of_stream: bool) -> Turn {
        let state = std::mem::replace(&mut self.state, StreamState::Passed);
        let (StreamState::Observing { plan, mut body }, Some(shared)) = (state, &self.shared)
        else {
            return Turn::Continue;
        };
        let Some(rule) = shared.config.rules.get(plan.rule()) else { return Turn::Continue };
        if body.bytes.len().saturating_add(size) > rule.request_body_max_bytes as usize {
            self.report_refused(shared, rule, &too_large(rule));
            return Turn::Continue;
        }
        if !self.body_start(size).is_some_and(|piece| body.add(&piece)) {
            shared.observations.lose(&shared.metrics, &rule.name);
            return Turn::Continue;
        }
        if !end_of_stream {
            self.state = StreamState::Observing { plan, body };
            return Turn::Continue;
        }
        let (rule, execution) = (plan.rule(), shared.new_execution());
        if let Some(request) =
            plan.observe(&shared.config, &shared.secrets, execution, &shared.gateway, &body.bytes)
        {
            self.state = StreamState::Observed(Box::new(Observed {
                rule,
                request,
                began_us: self.host.unix_us(),
                answered_us: None,
                needs_body: false,
                body_bytes_max: challenge::BODY_BYTES_MAX,
                headers: Vec::new(),
                body: Some(shared.observations.copy()),
            }));
        }
        Turn::Continue
    }

    /// Reports that `rule`, which is in observe mode, would have rejected the request. Needs the request's headers.
    pub(super) fn report_refused(&self, shared: &Shared, rule: &Rule, problem: &Problem) {
        let headers = Headers(self.host.map(Map::RequestHeaders));
        let attributes = HostAttributes(self.host.as_ref());
        shared.observations.put(
            &shared.metrics,
            self.host.now_us(),
            rejected(rule, problem, headers, &attributes, &shared.secrets),
        );
    }

    /// Classifies the response of a finished request in observe mode, and queues a report for the server.
    pub(super) fn report(&self, shared: &Shared, observed: Observed) {
        let Observed {
            rule, request, began_us, answered_us, needs_body, mut headers, body, ..
        } = observed;
        let Some(rule) = shared.config.rules.get(rule) else { return };
        headers.extend(self.who_answered());
        // Envoy shows a rewritten host only now, which would be too late for an attached rule that enforces.
        if rule.statuses.needs_hosts() && rule.execute != Execute::Attached {
            headers.extend(
                self.host.property(&["request", "host"]).map(|host| (HOST_HEADER.to_owned(), host)),
            );
        }
        let status = self.response_status();
        let described = rule.statuses.describe_at(
            request.claim.as_ref().and_then(|claim| claim.subject.own_hosts.as_deref()),
            status.unwrap_or(0),
            &headers,
            body.as_ref().map(|body| &body.bytes[..]),
        );
        // Decompress the body, because in enforce mode the gateway would have asked for an uncompressed response.
        let encoding = headers
            .extract_if(.., |(name, _)| name == "content-encoding")
            .last()
            .unwrap_or_default()
            .1;
        let body = body.and_then(|body| challenge::decoded(&body.bytes, &encoding));
        let has_body = body.is_some();
        let (began_at, ended_at) =
            (StoreTime(began_us), StoreTime(answered_us.unwrap_or_else(|| self.host.unix_us())));
        let retry_after_us = retry_after_us(
            status.unwrap_or(0),
            &headers,
            rule.retry.retry_after_max_s,
            Some(ended_at),
        );
        let answer = CallResult::Ended { status, headers, body: body.unwrap_or_default() };
        let response = answer
            .classified_for(&request.delivery, request.has_payment)
            .with_ending(answer.rpc_ending(has_body));
        let response = UpstreamResponse { described, ..response };
        let needs_body = needs_body || described.is_unreadable() && response.word().is_none();
        let cannot_tell = observe::cannot_tell(&response, ended_at.since(began_at), rule)
            .or((needs_body && !has_body).then_some(CannotTell::UnreadableBody));

        let reading = Reading { answer: &answer, response, rule, retry_after_us };
        let result = request
            .claim
            .as_ref()
            .and_then(|claim| reading.result(claim, &request, &shared.secrets));
        let Watched { mut observation, claim, .. } = request;
        reading.note_whether_it_ran(&mut observation);
        let age_us = self.host.unix_us().saturating_sub(ended_at.0);
        let at_us = self.host.now_us().saturating_sub(age_us);
        if let Some((mut claim, result)) = claim.zip(result) {
            if claim.subject.is_session
                && let Some(secret) = shared.secrets.first()
            {
                claim.subject.session.get_or_insert_default().set_cookies =
                    cookies::set_by(answer.headers(), secret, ended_at);
            }
            let after_unknown = UpstreamResponse { follows_unknown: true, ..response };
            let run = ObservedRun {
                claim,
                began_at,
                ended_at,
                result,
                may_mean_running: reading.meaning(&after_unknown) != reading.meaning(&response),
                wait_ms: rule.on_conflict.wait_ms,
                is_rejected: !observation.rejected.is_empty(),
                is_resent: observation.resent,
                cannot_tell,
            };
            // A session's next purchase has the same content, and must not look like a retry.
            observation.ran &= !run.claim.subject.is_session;
            observation.strangers = run.claim.terms.strangers.map(Into::into);
            observation.run = encode_run(run).encode_to_vec();
        } else {
            observation.may_resend =
                observation.rejected.is_empty() && rule.unkeyed_retries == UnkeyedRetries::Keep;
        }
        shared.observations.put(&shared.metrics, at_us, observation);
    }
}

/// The response to a request in observe mode, with the rule that classifies it.
struct Reading<'a> {
    answer: &'a CallResult,
    response: UpstreamResponse<'a>,
    rule: &'a Rule,
    retry_after_us: u64,
}

impl Reading<'_> {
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
            Meaning::Final(kind) => kind.may_be_receipt() || kind == FinalKind::Moved,
            Meaning::Failed(FailKind::Ambiguous) => self.status().is_none(),
            Meaning::Failed(_) => return,
        };
        (observation.failed, observation.resent) =
            (!observation.ran, observe::is_resent(&self.response));
    }

    /// The outcome that the gateway would have reported in enforce mode. Only the response's status is stored.
    fn result(
        &self,
        claim: &Claim,
        request: &Watched,
        secrets: &[Secret],
    ) -> Option<Result<Sealed, Fail>> {
        let status = self.status();
        let kind = match self.rule.meaning_under(
            &claim.terms,
            observe::origin(&self.response),
            &self.response,
        ) {
            Meaning::Final(kind) => kind,
            Meaning::Failed(kind) => {
                let is_heeded = status.is_some() && !claim.terms.allows_forged_events();
                return Some(Err(Fail::observed(
                    kind,
                    status,
                    if is_heeded { self.retry_after_us } else { 0 },
                )));
            }
        };
        let (secret, fingerprint) = (secrets.first()?, &claim.candidates.first()?.fingerprint);
        let lock = Lock {
            identity: &Identity::of(&claim.subject),
            key: claim.subject.lock_key(),
            fingerprint,
        };
        let sealed = lock.seal(
            secrets,
            claim.execution.0,
            Outcome::Tombstone { status: status?, location: None },
        )?;
        let redirect = self
            .answer
            .location()
            .and_then(|(status, to)| request.delivery.redirect(status, to, secret));
        let facts = ResponseFacts {
            kind,
            redirect: redirect.map(Box::new),
            has_sign_of_work: self.response.has_sign_of_work(),
            missing_condition: self
                .rule
                .statuses
                .missing_condition(&self.response, self.answer.headers()),
            set_cookies: Vec::new(),
        };
        Some(Ok(facts.attach(sealed, &claim.terms, request.recipient.as_ref(), secret)))
    }
}
