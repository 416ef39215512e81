//! Requests that pass unchanged under a rule that only observes.
//!
//! The filter copies the body while it passes, and reports the request after its response. It holds
//! nothing up. If there is no room, or the server is away, a report is dropped and counted.

use latchkey_core::config::Rule;
use latchkey_core::http::classify::{ATTEMPTS_HEADER, Advice, DETAILS_HEADER, UpstreamResponse};
use latchkey_core::http::problem::Problem;
use latchkey_core::observe::note_outcome;
use latchkey_core::wire::state_v1::Observation;

use super::{HostAttributes, Stream, StreamState};
use crate::filter::host::{Buffer, Map, Turn};
use crate::filter::shared::{Shared, log};
use crate::metric::Metric;
use crate::request::{Headers, Plan, rejected, too_large};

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
                let observation = plan.observe(&shared.config, rule, secret, &body.bytes);
                StreamState::Observed { rule: rule_index, observation: Box::new(observation) }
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
    pub(super) fn report(&self, shared: &Shared, rule: usize, mut observation: Observation) {
        let Some(rule) = shared.config.rules.get(rule) else { return };
        let headers = self.who_answered();
        let value = |wanted: &str| {
            let found = headers.iter().find(|(name, _)| name == wanted);
            found.map(|(_, value)| value.as_slice())
        };
        let status = self.host.property(&["response", "code"]);
        let status = status.and_then(|bytes| Some(u64::from_le_bytes(bytes.try_into().ok()?)));
        // Each header costs a call to Envoy, and only a rejection's advice counts.
        let advice = if let Some(400..=499) = status {
            Advice::of(|name| self.host.property(&["response", "headers", name]))
        } else {
            Advice::default()
        };
        let response = UpstreamResponse {
            advice,
            status: status.and_then(|status| u16::try_from(status).ok()).filter(|it| *it > 0),
            details: value(DETAILS_HEADER),
            attempts: value(ATTEMPTS_HEADER),
            ..UpstreamResponse::default()
        };
        // Until it is sent: when it ended, by this gateway's clock.
        observation.ago_us = self.host.now_us();
        note_outcome(&mut observation, &response, rule);
        shared.observations.put(&shared.metrics, observation);
    }
}
