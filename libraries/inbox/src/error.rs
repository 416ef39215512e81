//! Why the inbox, which runs a service's operation once per key, has no result for an attempt. A
//! fence is a number that rises with each attempt. An attempt is closed once the service has told
//! Latchkey that it will never run.

/// Any error, so that `?` works on all of them in an effect.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Why an operation has no result yet. A retry with the same key is safe after each of these.
///
/// As an axum response it is a 503 that tells the gateway what happened, or a 409 if
/// [`Error::is_key_reused`].
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The transaction was rolled back. Attempts with a lower fence can no longer run.
    #[error("the operation failed and was rolled back: {0}")]
    RolledBack(#[source] BoxError),
    /// An attempt with a higher fence came first, or a question from Latchkey has closed this
    /// attempt.
    #[error("a newer attempt of this operation has started")]
    Superseded,
    /// The database or a provider did not say what happened. A retry finds out, unless
    /// [`Error::is_key_reused`].
    #[error("the outcome of the operation is unknown: {0}")]
    Unknown(#[source] BoxError),
}

/// It is inside [`Error::Unknown`], because a new variant would break each `match` on [`Error`].
#[derive(Debug, thiserror::Error)]
#[error("{KEY_REUSED}")]
struct KeyReused;

const KEY_REUSED: &str = "This key belongs to a different request. Check what that request did.";

// === impl Error ===

impl Error {
    /// Whether the key belongs to a request with [another digest](crate::Inbox::with_digest).
    ///
    /// Return 409 with `Idempotency-Outcome: final`. Never return a decline: the other request may
    /// have paid the same order, and after a decline the client would pay again with a new key.
    #[must_use]
    pub fn is_key_reused(&self) -> bool {
        matches!(self, Self::Unknown(cause) if cause.is::<KeyReused>())
    }

    pub(crate) fn key_reused() -> Self {
        Self::Unknown(Box::new(KeyReused))
    }
}

#[cfg(feature = "axum")]
impl axum::response::IntoResponse for Error {
    fn into_response(self) -> axum::response::Response {
        if self.is_key_reused() {
            let status = axum::http::StatusCode::CONFLICT;
            return (status, [("idempotency-outcome", "final")], KEY_REUSED).into_response();
        }
        let outcome = match self {
            Self::RolledBack(_) | Self::Superseded => "retryable",
            Self::Unknown(_) => "ambiguous",
        };
        let status = axum::http::StatusCode::SERVICE_UNAVAILABLE;
        let text = "The operation is not complete. Retry with the same key.";
        (status, [("idempotency-outcome", outcome)], text).into_response()
    }
}
