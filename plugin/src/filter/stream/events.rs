//! Reports webhook events that could be lost unnoticed: those that the gateway rejects permanently,
//! and those that get the replay of a delivery with a different body.
//!
//! The filter treats deliveries with the same event id as duplicates. A later one gets the stored
//! response (a *replay*), and never reaches the service. So if two different events have one id,
//! the second is lost. The reports go to the server, which shows them to operators.

use latchkey_core::config::Rule;
use latchkey_core::http::problem::Kind;
use latchkey_core::request::find_key;
use latchkey_core::wire::state_v1::Observation;

use super::Stream;
use super::attributes::HostAttributes;
use crate::filter::access_log;
use crate::filter::host::Map;
use crate::filter::shared::Shared;
use crate::request::{self, Headers};

/// The most bytes of a webhook event's id that are reported to operators.
const ID_BYTES_MAX: usize = 255;

/// A report about a webhook event, prepared in advance: the request's headers are gone when the
/// report is needed.
pub(super) struct Event {
    rule: usize,
    report: Observation,
}

impl Stream {
    /// Prepares the report about a webhook event while its request headers are available.
    pub(super) fn prepare_event_report(&mut self, shared: &Shared, index: usize, rule: &Rule) {
        let headers = Headers(self.host.map(Map::RequestHeaders));
        let lookup = find_key::Request::new(rule, &headers.0, &[]);
        let id = lookup.shown_id(&rule.key);

        let attributes = HostAttributes(self.host.as_ref());
        let report = request::describe(rule, headers, &attributes, &shared.secrets);
        self.event = Some(Box::new(Event { rule: index, report }));
        if let Some(id) = id {
            self.set_event_id(&id);
        }
    }

    /// Looks for the id of a rejected webhook event in the `size` bytes that have arrived of its
    /// body.
    pub(super) fn find_event_id_in_body(&mut self, rule: &Rule, size: usize) {
        if self.event.is_none() || !rule.key.reads_body() || size == 0 {
            return;
        }

        let headers = self.host.map(Map::RequestHeaders);
        let size = size.min(rule.request_body_max_bytes as usize);
        let body = self.read_request_body(size).unwrap_or_default();
        let lookup = find_key::Request::new(rule, &headers, &body);
        if let Some(id) = lookup.shown_id(&rule.key) {
            self.set_event_id(&id);
        }
    }

    /// Adds the `id` to the prepared report. Does nothing if the request is no webhook event.
    pub(super) fn set_event_id(&mut self, id: &str) {
        if let Some(event) = &mut self.event {
            id.get(..ID_BYTES_MAX).unwrap_or(id).clone_into(&mut event.report.event_id);
        }
    }

    /// When the stream ends, reports its webhook event if that was rejected permanently, or got the
    /// replay for a different body.
    pub(super) fn report_event(&mut self, shared: &Shared) {
        let Some(event) = self.event.take() else { return };
        let Event { rule, mut report } = *event;

        let body_differs = self.host.property(&[access_log::BODY_DIFFERS]);
        if body_differs.is_some_and(|value| !value.is_empty()) {
            shared.observations.push_differing_event(&shared.metrics, self.host.now(), report);
            return;
        }

        if let Some(kind) = rejection_kind(&self.response_code_details())
            && let Some(rule) = shared.config.rules.get(rule)
            && rule.refuses_for_good(kind)
        {
            kind.outcome().clone_into(&mut report.rejected);
            shared.observations.push_refused_event(&shared.metrics, self.host.now(), report);
        }
    }
}

/// The error with which the gateway has rejected a request, by its response code `details`.
fn rejection_kind(details: &[u8]) -> Option<Kind> {
    let outcome = match details {
        // The body has overflowed Envoy's buffer before it reached the rule's limit.
        b"request_payload_too_large" => Kind::PayloadTooLarge.outcome().as_bytes(),
        // The filter's own errors have the details `latchkey_` and the outcome's name.
        _ => details.strip_prefix(b"latchkey_")?,
    };
    Kind::ALL.into_iter().find(|kind| kind.outcome().as_bytes() == outcome)
}
