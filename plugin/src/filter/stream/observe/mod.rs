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
//! `exchange` builds that report. A rule's `outcomes` setting (`Rule::statuses` here) says which
//! responses mean success or failure.

mod exchange;

use latchkey_core::config::{Execute, Rule};
use latchkey_core::http::classify::{HOST_HEADER, UpstreamResponse, challenge};
use latchkey_core::http::problem::Problem;
use latchkey_core::http::rpc;
use latchkey_core::observe;
use latchkey_core::record::journal::CannotTell;
use latchkey_core::time::StoreTime;

use self::exchange::Exchange;
use super::attributes::HostAttributes;
use super::{BodyProgress, Stream, StreamState};
use crate::engine::CallResult;
use crate::filter::access_log;
use crate::filter::host::{Buffer, Host, Map, Turn, split_response};
use crate::filter::observations::BodyCopy;
use crate::filter::shared::Shared;
use crate::request::{Headers, ObservedRequest, Plan, rejected, too_large};
use crate::responses::retry_after_us;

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
