//! Builds the report for the server and the response for the client, for each way in which an
//! upstream call can end: completed, failed, unreachable or unknown.
//!
//! In *detached* mode the filter builds the client's response. In *attached* mode the response is
//! paused in Envoy. A *tombstone* is an outcome of which only the status and `Location` are stored.
//! A *hint* is the headers that tell a client whether to retry.

use std::time::Duration;

use latchkey_core::config::Rule;
use latchkey_core::http::hint::Hint;
use latchkey_core::http::retry_after::RetryAfter;
use latchkey_core::operation::FailKind;
use latchkey_core::record::key_standing::KeyStanding;
use latchkey_core::record::{OnAmbiguous, Outcome};

use super::{Arrival, Interpretation, timeout_may_invite_retry};
use crate::engine::execution::{FreshResponse, Report};
use crate::responses::{self, HttpResponse};

/// The result of an execution, before it is adapted to a session or a key.
pub(super) struct ExecutionResult {
    /// The outcome or failure to report to the server.
    pub(super) report: Report,
    /// The response to give to the client.
    response: FreshResponse,
}

impl Arrival {
    /// The service's response, for its client.
    fn response(
        self,
        status: u16,
        headers: &[(String, Vec<u8>)],
        body: Vec<u8>,
        rule: &Rule,
    ) -> HttpResponse {
        let fresh = HttpResponse::fresh(status, headers, body, &rule.responses);
        HttpResponse { has_route_headers: self.has_route_headers, ..fresh }
    }
}

impl ExecutionResult {
    /// Puts the `effective_status` into the report to the server, such as 503 for gRPC-Web's
    /// `UNAVAILABLE` in a 200. A whole stored response is left alone, because replays need its HTTP
    /// status. Its effective status is attached later, on encryption.
    pub(super) fn record_status(&mut self, effective_status: u16) {
        if let Report::Fail { status: Some(status), .. }
        | Report::Complete(Outcome::Tombstone { status, .. }) = &mut self.report
        {
            *status = effective_status;
        }
    }

    /// The response is final. The server stores it, or only its status and `Location` if the body
    /// cannot be kept.
    pub(super) fn completed(
        status: u16,
        headers: &[(String, Vec<u8>)],
        mut body: Vec<u8>,
        rule: &Rule,
        arrival: Arrival,
    ) -> Self {
        let can_keep_body = arrival.is_whole && arrival.has_room;
        let body_to_store = if can_keep_body { Some(&mut body) } else { None };
        let mut outcome = responses::outcome(status, headers, body_to_store, &rule.store);
        if let Outcome::Response(stored) = &mut outcome {
            stored.has_route_headers = arrival.has_route_headers;
        }

        let response = if arrival.is_attached {
            FreshResponse::PausedInEnvoy { hint: None }
        } else {
            let is_body_in_outcome = matches!(outcome, Outcome::Response(_));
            let response = arrival.response(status, headers, body, rule);
            FreshResponse::FromFilter { response, is_body_in_outcome }
        };
        Self { report: Report::Complete(outcome), response }
    }

    /// The attempt has failed, and the client gets the response as it is.
    pub(super) fn failed(
        kind: FailKind,
        status: u16,
        headers: &[(String, Vec<u8>)],
        body: Vec<u8>,
        rule: &Rule,
        arrival: Arrival,
    ) -> Self {
        let response = if arrival.is_attached {
            FreshResponse::PausedInEnvoy { hint: None }
        } else {
            from_filter(arrival.response(status, headers, body, rule))
        };

        let (status, retry_after) = match kind {
            // Envoy's own route may have redirected the request. Report that status, so that
            // following the redirect is not charged to the retry budget.
            FailKind::NeverSent => (matches!(status, 307 | 308).then_some(status), Duration::ZERO),
            FailKind::NotDone
            | FailKind::NeedsHeader
            | FailKind::SendAgain
            | FailKind::Unavailable
            | FailKind::Ambiguous => {
                let max_s = rule.retry.retry_after_max_s;
                (Some(status), responses::retry_after(status, headers, max_s, arrival.at))
            }
        };

        let report = Report::Fail { kind, status, retry_after, has_timed_out: false };
        Self { report, response }
    }

    /// The request has not reached the upstream.
    pub(super) fn unreachable(kind: FailKind, retry_after: RetryAfter, rule: &Rule) -> Self {
        let problem = responses::unreachable(retry_after);
        Self {
            report: Report::Fail {
                kind,
                status: None,
                retry_after: Duration::ZERO,
                has_timed_out: false,
            },
            response: from_filter(HttpResponse::problem(&problem, &rule.responses)),
        }
    }

    /// Ends an execution with an unknown outcome: the request may have run, but the upstream has
    /// not answered. `on_retry` is `None` for a session's request, which has no retries.
    pub(super) fn unknown(
        envoy_status: Option<u16>,
        on_retry: Option<OnAmbiguous>,
        retry_after: RetryAfter,
        rule: &Rule,
    ) -> Self {
        let is_504 = envoy_status == Some(504);
        // `on_retry` says what follows an unknown outcome: a retry runs again, the server asks
        // the service, or the key is held. The error invites a retry only in the first two cases.
        let problem = match on_retry {
            None => responses::unknown_in_session(is_504),
            Some(_) if is_504 && !timeout_may_invite_retry(rule) => {
                responses::unknown(is_504, None)
            }
            Some(OnAmbiguous::Reexecute) => responses::unknown(is_504, Some(retry_after)),
            Some(OnAmbiguous::Ask) => responses::unknown_until_asked(is_504, rule),
            Some(OnAmbiguous::Hold) => responses::unknown(is_504, None),
        };

        // Envoy answers 408 if a stream was idle for too long.
        let has_timed_out = matches!(envoy_status, Some(408 | 504));
        let kind = FailKind::Ambiguous;
        Self {
            report: Report::Fail { kind, status: None, retry_after: Duration::ZERO, has_timed_out },
            response: from_filter(HttpResponse::problem(&problem, &rule.responses)),
        }
    }

    /// Finishes the result of a request that locks a login session (`one_at_a_time`).
    pub(super) fn for_session(self) -> Interpretation {
        let Self { mut report, response } = self;

        // A status alone is no replay for a double click.
        if let Report::Complete(Outcome::Tombstone { status, .. }) = report {
            report = Report::Unstored { status };
        }

        Interpretation { report, response, key_standing: None }
    }

    /// Finishes the result of any other request. The gateway's own error gets the key's state, and
    /// the upstream's response gets the `hint`.
    pub(super) fn for_key(
        self,
        key_standing: KeyStanding,
        hint: Option<Hint>,
        rule: &Rule,
    ) -> Interpretation {
        let response = match self.response {
            FreshResponse::FromFilter { response, is_body_in_outcome } => {
                let response = if response.is_problem {
                    response.with_key_standing(Some(key_standing), &rule.responses)
                } else {
                    response.with_hint(hint)
                };
                FreshResponse::FromFilter { response, is_body_in_outcome }
            }
            FreshResponse::PausedInEnvoy { .. } => FreshResponse::PausedInEnvoy { hint },
        };

        Interpretation { report: self.report, response, key_standing: Some(key_standing) }
    }
}

fn from_filter(response: HttpResponse) -> FreshResponse {
    FreshResponse::FromFilter { response, is_body_in_outcome: false }
}
