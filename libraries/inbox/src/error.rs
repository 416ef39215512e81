//! Why an operation has no result yet.

/// Any error, so that `?` works on all of them in an effect.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Why an operation has no result yet. A retry with the same key is safe after each of these.
///
/// As an axum response it is a 503 that tells the gateway what happened.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The transaction was rolled back. Attempts with a lower fence can no longer run.
    #[error("the operation failed and was rolled back: {0}")]
    RolledBack(#[source] BoxError),
    /// An attempt with a higher fence came first, or a question from Latchkey has closed this attempt.
    #[error("a newer attempt of this operation has started")]
    Superseded,
    /// The database or a provider did not say what happened. A retry finds out.
    #[error("the outcome of the operation is unknown: {0}")]
    Unknown(#[source] BoxError),
}

#[cfg(feature = "axum")]
impl axum::response::IntoResponse for Error {
    fn into_response(self) -> axum::response::Response {
        let outcome = match self {
            Self::RolledBack(_) | Self::Superseded => "retryable",
            Self::Unknown(_) => "ambiguous",
        };
        let status = axum::http::StatusCode::SERVICE_UNAVAILABLE;
        let text = "The operation is not complete. Retry with the same key.";
        (status, [("idempotency-outcome", outcome)], text).into_response()
    }
}
