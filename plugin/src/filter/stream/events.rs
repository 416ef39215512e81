//! Reports webhook events that could be lost unnoticed: those that the gateway rejects permanently, and those that get
//! the replay of a delivery with a different body.

use latchkey_core::config::Rule;
use latchkey_core::http::problem::Kind;
use latchkey_core::request::find_key;
use latchkey_core::wire::state_v1::Observation;

use super::{HostAttributes, Stream};
use crate::filter::host::Map;
use crate::filter::shared::{Shared, log};
use crate::request::{Headers, seen};

/// The most bytes of a webhook event's id that are reported to operators.
const ID_BYTES_MAX: usize = 255;

/// A report about a webhook event, prepared in advance: the request's headers are gone when the report is needed.
pub(super) struct Event {
    rule: usize,
    report: Observation,
}

impl Stream {
    /// Prepares the report about a webhook event while its request headers are available.
    pub(super) fn expect_event(&mut self, shared: &Shared, index: usize, rule: &Rule) {
        let headers = Headers(self.host.map(Map::RequestHeaders));
        let id = find_key::Request { headers: &headers.0, body: &[], matches: &rule.matches }
            .shown_id(&rule.key);
        let report = seen(rule, headers, &HostAttributes(self.host.as_ref()), &shared.secrets);
        self.event = Some(Box::new(Event { rule: index, report }));
        self.name_event(id.as_deref());
    }

    /// Looks for the id of a rejected webhook event in the `size` bytes that have arrived of its body.
    pub(super) fn search_event(&mut self, rule: &Rule, size: usize) {
        if self.event.is_some() && rule.key.reads_body() && size > 0 {
            let headers = self.host.map(Map::RequestHeaders);
            let size = size.min(rule.request_body_max_bytes as usize);
            let body = self.body_start(size).unwrap_or_default();
            let id = find_key::Request { headers: &headers, body: &body, matches: &rule.matches }
                .shown_id(&rule.key);
            self.name_event(id.as_deref());
        }
    }

    pub(super) fn name_event(&mut self, id: Option<&str>) {
        if let (Some(event), Some(id)) = (&mut self.event, id) {
            id.get(..ID_BYTES_MAX).unwrap_or(id).clone_into(&mut event.report.event_id);
        }
    }

    /// When the stream ends, reports its webhook event if that was rejected permanently, or got the
    /// replay for a different body.
    pub(super) fn report_event(&mut self, shared: &Shared) {
        let Some(Event { rule, mut report }) = self.event.take().map(|it| *it) else { return };
        if self.host.property(&[log::BODY_DIFFERS]).is_some_and(|it| !it.is_empty()) {
            return shared.observations.differs(&shared.metrics, self.host.now_us(), report);
        }
        let details = self.details();
        let outcome = match details.as_slice() {
            // The body has overflowed Envoy's buffer before it reached the rule's limit.
            b"request_payload_too_large" => Some(Kind::PayloadTooLarge.outcome().as_bytes()),
            details => details.strip_prefix(b"latchkey_"),
        };
        let kind = Kind::ALL.into_iter().find(|it| Some(it.outcome().as_bytes()) == outcome);
        let rule = shared.config.rules.get(rule);
        if let Some(kind) = kind.filter(|kind| rule.is_some_and(|it| it.refuses_for_good(*kind))) {
            kind.outcome().clone_into(&mut report.rejected);
            shared.observations.refuse(&shared.metrics, self.host.now_us(), report);
        }
    }
}
