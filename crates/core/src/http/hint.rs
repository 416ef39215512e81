//! The headers that the gateway adds to a service's response, so that no client misreads its
//! status.
//!
//! A client reads a plain 402 as "declined", and pays with a new key. It reads a plain 200 as
//! "paid". So a response gets a [`Hint`] whenever its status alone would misstate what the key's
//! request has done.

use crate::http::classify::status::only_redirects;
use crate::http::classify::{AddressCorrection, UpstreamResponse, Word};
use crate::http::problem::{key_headers, should_retry};
use crate::operation::FailKind;
use crate::record::OnAmbiguous;
use crate::record::key_standing::{KeyStanding, PENDING_STATUS, Standing};
use crate::record::success::is_success;

/// The response headers that tell a client whether its request took effect, and whether to retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hint {
    /// Whether the client should retry with the same key, because a retry can make progress.
    pub should_retry: bool,
    /// What the key's request has done so far, such as succeeded, declined or unknown.
    pub standing: Standing,
    /// Whether the result is pending, although its status is not 202.
    pub is_pending: bool,
}

impl Hint {
    /// The headers for "outcome unknown, retry", added to a service's refusal that Latchkey's
    /// server has not stored yet. If the server never gets the refusal, the request may run again.
    pub const UNSTORED_FAILURE: Self =
        Self { should_retry: true, standing: Standing::Unknown, is_pending: false };

    /// The retry and outcome headers for a key's final response and its replays, which the client
    /// gets with `sent_status`. `None` if the status alone is clear.
    #[must_use]
    pub fn for_result(key: KeyStanding, sent_status: u16) -> Option<Self> {
        let status = key.status?;
        // A pending result has 202 in `key.status`, whatever status the service has sent.
        let is_pending = status == PENDING_STATUS && sent_status != status;

        // Whether a client that sees only the status would conclude what is true of its key.
        let status_is_clear = match key.standing {
            Standing::Succeeded => is_success(status) && !is_pending,
            Standing::Declined => !is_success(status) && !libraries_retry(status),
            Standing::Unknown => only_redirects(status),
            Standing::Running | Standing::WaitsForRetry => false,
        };
        if status_is_clear {
            return None;
        }

        Some(Self { should_retry: false, standing: key.standing, is_pending })
    }

    /// The retry and outcome headers for a `response` that is not final. `None` if it asks the
    /// client to do something first, such as to sign in or to wait: clients handle those responses,
    /// and the headers would override that.
    #[must_use]
    pub fn for_failure(
        response: &UpstreamResponse<'_>,
        kind: FailKind,
        on_ambiguous: OnAmbiguous,
        standing: Standing,
    ) -> Option<Self> {
        let status = response.status?;
        let asks_client_to_act = matches!(status, 401 | 403 | 429)
            || response.challenge.is_some()
            || response.correction == Some(AddressCorrection::Transport);
        if asks_client_to_act && kind != FailKind::Ambiguous {
            return None;
        }

        let should_retry = match (kind, on_ambiguous) {
            // Latchkey's server will ask the service for the unknown outcome, and the client must
            // retry to get it.
            (FailKind::Ambiguous, OnAmbiguous::Ask) => true,
            (FailKind::Ambiguous, OnAmbiguous::Hold) => false,
            // Advise a retry only for transient statuses: Envoy's 404 for a missing route, for
            // example, would repeat.
            (FailKind::NeverSent, _) => libraries_retry(status),
            _ => !response.advice.forbids_retry(),
        };
        Some(Self { should_retry, standing, is_pending: false })
    }

    /// The "outcome unknown" headers for a response that streams to its client before the gateway
    /// has classified it. `None` unless a client could mistake the response for a decline or a
    /// success.
    #[must_use]
    pub fn for_stream(response: &UpstreamResponse<'_>) -> Option<Self> {
        let status = response.status?;
        // A client takes this for a decline, because it neither signs in nor retries after it.
        let is_refusal = status >= 400 && !matches!(status, 401 | 403) && !libraries_retry(status);
        // The service's `Idempotency-Outcome` does not confirm what the status says.
        let is_false_success = status < 400
            && response.outcome.is_some()
            && !matches!(response.word(), Some(Word::Final | Word::Succeeded));
        let needs_hint = (is_refusal && response.challenge.is_none()) || is_false_success;
        if !needs_hint {
            return None;
        }

        Some(Self { should_retry: false, standing: Standing::Unknown, is_pending: false })
    }

    /// The retry and outcome headers to add to the response. They replace the service's headers of
    /// the same names.
    pub fn headers(self) -> impl Iterator<Item = (String, Vec<u8>)> {
        let key = KeyStanding {
            standing: self.standing,
            status: self.is_pending.then_some(PENDING_STATUS),
        };
        should_retry(self.should_retry).chain(key_headers(key))
    }
}

/// Whether client libraries retry a response with this status if nothing tells them not to.
#[must_use]
pub const fn libraries_retry(status: u16) -> bool {
    matches!(status, 408 | 409 | 429 | 500..)
}
