//! What the gateway adds to a service's response, so that no client takes it for more than it is.
//!
//! A client reads a plain 402 as "declined", and pays with a new key. It reads a plain 200 as "paid". So a
//! response gets a [`Hint`] whenever its status alone would say something else than the key's standing.

use crate::http::classify::status::only_redirects;
use crate::http::classify::{AddressCorrection, UpstreamResponse, Word};
use crate::http::problem::{key_headers, should_retry};
use crate::operation::FailKind;
use crate::record::OnAmbiguous;
use crate::record::key_standing::{KeyStanding, PENDING_STATUS, Standing};
use crate::record::success::is_success;

/// The headers that tell a client where it stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hint {
    /// Whether a retry with the same key can get further.
    pub should_retry: bool,
    /// The key's standing.
    pub standing: Standing,
    /// Whether the result is pending, although its status is not 202.
    pub is_pending: bool,
}

impl Hint {
    /// For a refusal that the server has not stored yet. If the server never gets it, the key may run again.
    pub const UNSTORED_FAILURE: Self =
        Self { should_retry: true, standing: Standing::Unknown, is_pending: false };

    /// For the response that is the key's result, and for its replays. The client gets it with `sent_status`.
    #[must_use]
    pub fn for_result(key: KeyStanding, sent_status: u16) -> Option<Self> {
        let status = key.status?;
        let is_pending = status == PENDING_STATUS && sent_status != status;
        let is_plain = match key.standing {
            Standing::Succeeded => is_success(status) && !is_pending,
            Standing::Declined => !is_success(status) && !libraries_retry(status),
            Standing::Unknown => only_redirects(status),
            Standing::Running | Standing::WaitsForRetry => false,
        };
        (!is_plain).then_some(Self { should_retry: false, standing: key.standing, is_pending })
    }

    /// For a `response` that does not end its key. `None` if it asks the client to do something first, such as
    /// to sign in or to wait: clients know those, and a hint would override what they do.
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
        let should_retry = match (kind, on_ambiguous) {
            // The server asks the service, and the client must retry to get that result.
            (FailKind::Ambiguous, OnAmbiguous::Ask) => true,
            (FailKind::Ambiguous, OnAmbiguous::Hold) => false,
            _ if asks_client_to_act && kind != FailKind::Ambiguous => return None,
            // Envoy's own rejection, such as a 404 without a route, would come again.
            (FailKind::NeverSent, _) => libraries_retry(status),
            _ => !response.advice.forbids_retry(),
        };
        Some(Self { should_retry, standing, is_pending: false })
    }

    /// For a response that streams to its client before the gateway has judged it. `None` unless a client
    /// could mistake it for a decline or a success.
    #[must_use]
    pub fn for_stream(response: &UpstreamResponse<'_>) -> Option<Self> {
        let status = response.status?;
        let is_refusal = status >= 400 && !matches!(status, 401 | 403) && !libraries_retry(status);
        let is_false_success = status < 400
            && response.outcome.is_some()
            && !matches!(response.word(), Some(Word::Final | Word::Succeeded));
        let needs_hint = (is_refusal && response.challenge.is_none()) || is_false_success;
        needs_hint.then_some(Self {
            should_retry: false,
            standing: Standing::Unknown,
            is_pending: false,
        })
    }

    /// The hint's headers. They replace the service's own.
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
