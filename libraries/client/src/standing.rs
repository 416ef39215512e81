//! Reads a key's standing, such as succeeded or declined, from the headers of a response.

use http::{HeaderMap, StatusCode};

const STANDING: &str = "idempotency-key-standing";
const STATUS: &str = "idempotency-key-status";
const ORDER_STATUS: &str = "idempotency-order-status";

/// What Latchkey knows about the request that has a key. Only `Declined` makes a new key safe.
///
/// With the error `idempotency-key-reused`, that is another request than the one that got the
/// error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum KeyStanding {
    /// The request is running.
    Running,
    /// The request may have had an effect.
    Unknown,
    /// No attempt has had an effect, and a retry with the same key may run.
    WaitsForRetry,
    /// The request has succeeded.
    Succeeded,
    /// The request has had no effect, and will not run.
    Declined,
}

// === impl KeyStanding ===

impl KeyStanding {
    /// Reads `Idempotency-Key-Standing` from a response's headers.
    ///
    /// An ordinary success or decline has no standing.
    /// A value that this library does not know is `Unknown`, so that it never passes for a success.
    #[must_use]
    pub fn of(headers: &HeaderMap) -> Option<Self> {
        Some(match headers.get(STANDING)?.as_bytes() {
            b"running" => Self::Running,
            b"waits_for_retry" => Self::WaitsForRetry,
            b"succeeded" => Self::Succeeded,
            b"declined" => Self::Declined,
            _ => Self::Unknown,
        })
    }
}

/// Reads `Idempotency-Key-Status` from the headers of one of Latchkey's errors.
///
/// It is the status of the key's result, or else of its last attempt. So a 2xx here does not prove
/// a success, but [`KeyStanding::Succeeded`] does.
#[must_use]
pub fn key_status(headers: &HeaderMap) -> Option<StatusCode> {
    StatusCode::from_bytes(headers.get(STATUS)?.as_bytes()).ok()
}

/// Reads `Idempotency-Order-Status`, which only the error `idempotency-order-completed` has.
///
/// Another request has completed the order with this status, perhaps with another card or amount.
/// Your request did not run. Do not call it paid, and do not use a new key: look the order up.
#[must_use]
pub fn order_status(headers: &HeaderMap) -> Option<StatusCode> {
    StatusCode::from_bytes(headers.get(ORDER_STATUS)?.as_bytes()).ok()
}
