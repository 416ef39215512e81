//! Requests that pass unchanged under a rule that only observes.
//!
//! The filter copies the body while it passes, and reports the request after its response. It holds
//! nothing up. If there is no room, or the server is away, a report is dropped and counted.

use latchkey_core::config::Rule;
use latchkey_core::http::classify::challenge;
use latchkey_core::http::problem::Problem;
use latchkey_core::http::rpc;
use latchkey_core::observe::note_outcome;
use latchkey_core::request::redirect::Delivery;
use latchkey_core::wire::state_v1::Observation;

use super::{HostAttributes, Stream, StreamState};
use crate::engine::CallResult;
use crate::filter::host::{Buffer, Host, Map, Turn, response};
use crate::filter::observations::Copied;
use crate::filter::shared::{Shared, log};
use crate::metric::Metric;
use crate::request::{Headers, Plan, rejected, too_large};

/// A request that has passed, and what has come of its response.
pub(super) struct Observed {
    rule: usize,
    observation: Observation,
    delivery: Delivery,
    has_payment: bool,
    headers: Vec<(String, Vec<u8>)>,
    /// `None` if the body does not tell what the response means.
    body: Option<Copied>,
}

impl Observed {
    pub(super) fn note_headers(&mut self, host: &dyn Host) {
        let (status, mut headers) = response(host.map(Map::ResponseHeaders));
        headers.retain(|(name, _)| !name.starts_with("x-latchkey-"));
        let depends_on_body =
            |status| challenge::depends_on_body(status) || rpc::depends_on_body(status, &headers);
        if !status.is_some_and(depends_on_body) {
            self.body = None;
        }
        self.headers = headers;
    }

    /// The next `size` bytes of the response's body pass.
    pub(super) fn note_body(&mut self, host: &dyn Host, size: usize) {
        let Some(body) = self.body.as_mut().filter(|_| size > 0) else { return };
        let fits = body.bytes.len().saturating_add(size) <= challenge::BODY_BYTES_MAX;
        if !fits || !body.add(&host.buffer(Buffer::ResponseBody, size)) {
            self.body = None;
        }
    }
}

impl Stream {
    pub(super) fn observe(&mut self, plan: Box<Plan>, end_of_stream: bool) -> Turn {
        let Some(shared) = &self.shared else { return Turn::Continue };
        log::answered(self.host.as_ref(), "observed", None);
        self.state = StreamState::Observing { plan, body: shared.observations.copy() };
        if end_of_stream { self.read_along(0, true) } else { Turn::Continue }
    }

    /// The next `size` bytes of the request's body pass.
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
        let part = if size == 0 { Vec::new() } else { self.host.buffer(Buffer::RequestBody, size) };
        if part.len() != size || !body.add(&part) {
            shared.metrics.count(Metric::Unreported);
            return Turn::Continue;
        }
        self.state = match shared.secrets.first() {
            Some(secret) if end_of_stream => {
                let rule_index = plan.rule();
                let (delivery, has_payment) = (plan.delivery(&body.bytes), plan.has_payment());
                let mut observation = plan.observe(&shared.config, rule, secret, &body.bytes);
                if !observation.fingerprint.is_empty() {
                    observation.content = delivery.signed_content(secret).to_vec();
                }
                StreamState::Observed(Box::new(Observed {
                    rule: rule_index,
                    observation,
                    delivery,
                    has_payment,
                    headers: Vec::new(),
                    body: Some(shared.observations.copy()),
                }))
            }
            Some(_) | None => StreamState::Observing { plan, body },
        };
        Turn::Continue
    }

    /// Reports that `rule` would have rejected the request, whose headers are here.
    pub(super) fn report_refused(&self, shared: &Shared, rule: &Rule, problem: &Problem) {
        let headers = Headers(self.host.map(Map::RequestHeaders));
        let attributes = HostAttributes(self.host.as_ref());
        shared.observations.put(&shared.metrics, rejected(rule, problem, headers, &attributes));
    }

    /// The request is over: reports it, and whether it ran.
    pub(super) fn report(&self, shared: &Shared, observed: Observed) {
        let Observed { rule, mut observation, delivery, has_payment, mut headers, body } = observed;
        let Some(rule) = shared.config.rules.get(rule) else { return };
        headers.extend(self.who_answered());
        let status = self.host.property(&["response", "code"]);
        let status = status.and_then(|bytes| Some(u64::from_le_bytes(bytes.try_into().ok()?)));
        let status = status.and_then(|status| u16::try_from(status).ok()).filter(|it| *it > 0);
        let has_body = body.is_some();
        let body = body.map(|body| body.bytes.clone()).unwrap_or_default();
        let answer = CallResult::Ended { status, headers, body };
        if let Some(((status, location), secret)) = answer.location().zip(shared.secrets.first()) {
            let redirect = delivery.redirect(status, location, secret);
            observation.redirects = redirect.is_some_and(|it| it.from != it.to);
        }
        let response =
            answer.classified_for(&delivery, has_payment).with_ending(answer.rpc_ending(has_body));
        // Until it is sent: when it ended, by this gateway's clock.
        observation.ago_us = self.host.now_us();
        note_outcome(&mut observation, &response, rule);
        shared.observations.put(&shared.metrics, observation);
    }
}
