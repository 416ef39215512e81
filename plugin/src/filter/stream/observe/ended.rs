//! Classifies the response of an observed request that has ended, and queues its report for the
//! server.

use latchkey_core::http::classify::{UpstreamResponse, challenge};
use latchkey_core::observe;
use latchkey_core::record::journal::CannotTell;
use latchkey_core::time::StoreTime;

use super::exchange::Exchange;
use super::{Observed, Request, describe};
use crate::engine::CallResult;
use crate::filter::host::Host;
use crate::filter::logins::{Question, Waiter, open_call};
use crate::filter::observations::BodyCopy;
use crate::filter::shared::Shared;
use crate::filter::stream::Parked;
use crate::filter::stream::naming::take_answers;
use crate::responses::retry_after;

/// An observed request whose stream has ended, with all that only the stream could read.
pub(in crate::filter) struct EndedObservation {
    pub(super) observed: Observed,
    pub(super) status: Option<u16>,
    pub(super) ended_at: StoreTime,
    pub(super) questions: Vec<Question>,
}

impl EndedObservation {
    /// Reports the request, or lets it wait for the name of its client.
    pub(in crate::filter) fn report(
        self: Box<Self>,
        shared: &Shared,
        parked: &Parked,
        host: &dyn Host,
    ) {
        let Some(rule) = shared.config.rules.get(self.observed.rule) else { return };
        if let Some(call) = open_call(&self.questions) {
            let id = parked.new_report_id();
            if shared.logins.wait(call, Waiter::Report(id)) {
                parked.put_report(id, self);
            } else {
                shared.observations.count_lost(&shared.metrics, &rule.name);
            }
            return;
        }

        let Self { observed, status, ended_at, mut questions } = *self;
        let Observed {
            rule: index,
            request,
            transport,
            began_at,
            needs_body,
            mut headers,
            body,
            ..
        } = observed;
        let request = match request {
            Request::Described(request) => *request,
            Request::Unnamed { mut plan, body } => {
                take_answers(&mut questions, &mut plan, rule);
                let Some(request) = describe(shared, *plan, &body) else { return };
                request
            }
        };

        // The service's own host names, with which a condition can compare a redirect's target.
        let own_hosts = request.claim.as_ref().and_then(|claim| claim.subject.own_hosts.as_deref());
        let raw_body = body.as_ref().map(|body| body.bytes.as_slice());
        // Find the conditions in the rule's `outcomes` that fit the response.
        let described =
            rule.statuses.describe_at(own_hosts, status.unwrap_or(0), &headers, raw_body);

        let body = decompress(body, &mut headers);
        let has_body = body.is_some();

        let retry_after = retry_after(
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

        let exchange =
            Exchange { call: &call, response, rule, retry_after, began_at, ended_at, cannot_tell };
        // Enforcing limits only the requests that it guards, or refuses for their size.
        let is_limited = request.claim.is_some() || request.is_too_large;
        let mut observation = exchange.observation(request, &shared.secrets);
        if let Some(transport) = transport.filter(|_| is_limited) {
            let written = shared.written_rules.get(index).map_or("", String::as_str);
            observation.excess = transport.excess(rule, written);
        }

        // The queue has times of this worker's monotonic clock.
        let age = host.time_of_day().since(ended_at);
        let at = host.now().minus(age);
        shared.observations.push_observed(&shared.metrics, at, observation);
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
