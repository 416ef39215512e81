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
//! `ended` and `exchange` build that report. A rule's `outcomes` setting (`Rule::statuses` here) says which
//! responses mean success or failure.

mod ended;
mod exchange;

use latchkey_core::config::{Execute, Rule};
use latchkey_core::http::classify::{HOST_HEADER, challenge};
use latchkey_core::http::problem::Problem;
use latchkey_core::http::rpc;
use latchkey_core::observe::Transport;
use latchkey_core::time::StoreTime;

pub(in crate::filter) use self::ended::EndedObservation;
use super::attributes::HostAttributes;
use super::naming::take_answers;
use super::{BodyProgress, Stream, StreamState};
use crate::filter::access_log;
use crate::filter::host::{Buffer, Host, Map, Turn, split_response};
use crate::filter::observations::BodyCopy;
use crate::filter::shared::Shared;
use crate::request::{Headers, ObservedRequest, Plan, rejected};
use crate::responses::is_stream;

/// A request that has gone upstream in observe mode, and the part of its response that has arrived.
pub(super) struct Observed {
    rule: usize,
    request: Request,
    /// Its sizes and times so far. `None` if enforcing would not guard it.
    transport: Option<Transport>,
    /// When the request went upstream, as wall-clock time, so that requests of all workers and
    /// gateways can be ordered.
    began_at: StoreTime,
    /// When the response began. Its client can send the next request before this stream has ended.
    responded_at: Option<StoreTime>,
    /// Whether the body is needed to classify the response, as with gRPC-Web.
    needs_body: bool,
    /// The most bytes of the response's body that the filter copies.
    body_bytes_max: usize,
    headers: Vec<(String, Vec<u8>)>,
    /// A copy of the response's body. `None` if the body is not needed, or is too large.
    body: Option<BodyCopy>,
}

enum Request {
    Described(Box<ObservedRequest>),
    /// The service has not said yet who calls.
    Unnamed {
        plan: Box<Plan>,
        body: BodyCopy,
    },
}

impl Observed {
    /// Counts `size` more bytes of a request's body that is too large to copy.
    pub(super) fn note_request_body(&mut self, host: &dyn Host, size: usize) {
        // A slow upload is no slow answer.
        if self.responded_at.is_none() {
            self.began_at = host.time_of_day();
        }
        if let Some(transport) = &mut self.transport {
            transport.request_bytes = transport.request_bytes.saturating_add(size as u64);
        }
    }

    /// Saves the response's headers and time, and decides whether its body must be copied too.
    pub(super) fn note_headers(&mut self, host: &dyn Host, shared: &Shared) {
        let (status, mut headers) = split_response(host.map(Map::ResponseHeaders));
        headers.retain(|(name, _)| !name.starts_with("x-latchkey-"));

        // A demand for credentials or payment, or an RPC failure, may show only in the body.
        self.needs_body = status.is_some_and(|status| {
            challenge::depends_on_body(status, &headers) || rpc::depends_on_body(status, &headers)
        });
        let now = host.time_of_day();
        self.responded_at = Some(now);
        if let Some(transport) = &mut self.transport {
            let has_length = headers.iter().any(|(name, _)| name == "content-length");
            transport.note_headers(now.since(self.began_at), has_length);
            transport.has_stream_type = is_stream(&headers);
        }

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
        if let Some(transport) = &mut self.transport {
            transport.note_body(host.time_of_day().since(self.began_at), size as u64);
        }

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
    pub(super) fn start_observing(&mut self, mut plan: Box<Plan>, progress: BodyProgress) -> Turn {
        let Some(shared) = self.shared.clone() else { return Turn::Continue };
        access_log::set_outcome(self.host.as_ref(), "observed", None);
        if let Some(rule) = shared.config.rules.get(plan.rule()) {
            self.ask_who_calls(&shared, &mut plan, rule, None);
        }

        let body = progress.passed.unwrap_or_else(|| shared.observations.new_body_copy());
        self.state = StreamState::Observing { plan, body };
        self.observe_request_body(progress.buffered, progress.is_whole)
    }

    /// Copies the next `size` bytes of the request's body, without delaying them. At the body's
    /// end, prepares the report, and waits for the response. A request that cannot be copied is not
    /// followed any further.
    pub(super) fn observe_request_body(&mut self, size: usize, end_of_stream: bool) -> Turn {
        let state = std::mem::replace(&mut self.state, StreamState::Passed);
        let StreamState::Observing { mut plan, mut body } = state else { return Turn::Continue };
        let Some(shared) = self.shared.clone() else { return Turn::Continue };
        let index = plan.rule();
        let Some(rule) = shared.config.rules.get(index) else { return Turn::Continue };

        let request_bytes = body.bytes.len().saturating_add(size);
        let transport = (!plan.would_pass).then(|| Transport::new(request_bytes as u64));
        let request = if request_bytes > rule.request_body_max_bytes as usize {
            if plan.would_pass {
                return Turn::Continue;
            }
            take_answers(&mut self.questions, &mut plan, rule);
            self.questions.clear();
            Request::Described(Box::new(plan.observe_too_large(rule, &shared.secrets)))
        } else {
            if !self.read_request_body(size).is_some_and(|piece| body.try_append(&piece)) {
                shared.observations.count_lost(&shared.metrics, &rule.name);
                return Turn::Continue;
            }
            if !end_of_stream {
                self.state = StreamState::Observing { plan, body };
                return Turn::Continue;
            }

            take_answers(&mut self.questions, &mut plan, rule);
            if self.questions.is_empty() {
                let Some(request) = describe(&shared, *plan, &body) else { return Turn::Continue };
                Request::Described(Box::new(request))
            } else {
                Request::Unnamed { plan, body }
            }
        };

        self.state = StreamState::Observed(Box::new(Observed {
            rule: index,
            request,
            transport,
            began_at: self.host.time_of_day(),
            responded_at: None,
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
        let now = self.host.now();

        let observation = rejected(rule, problem, headers, &attributes, &shared.secrets);
        shared.observations.push_observed(&shared.metrics, now, observation);
    }

    /// Reads what Envoy knows about the ended request, and reports it as soon as its client has a
    /// name.
    pub(super) fn end_observation(&mut self, shared: &Shared, mut observed: Observed) {
        let Some(rule) = shared.config.rules.get(observed.rule) else { return };
        self.add_routing_headers(&mut observed.headers, rule);

        let host = self.host.as_ref();
        let ended_at = observed.responded_at.unwrap_or_else(|| host.time_of_day());
        if let Some(transport) = &mut observed.transport
            && observed.responded_at.is_none()
        {
            transport.note_headers(ended_at.since(observed.began_at), false);
        }

        let questions = std::mem::take(&mut self.questions);
        let ended =
            EndedObservation { observed, status: self.response_status(), ended_at, questions };
        Box::new(ended).report(shared, &self.parked, host);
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
}

fn describe(shared: &Shared, plan: Plan, body: &BodyCopy) -> Option<ObservedRequest> {
    let execution = shared.next_execution_id();
    plan.observe(&shared.config, &shared.secrets, execution, &shared.gateway, &body.bytes)
}
