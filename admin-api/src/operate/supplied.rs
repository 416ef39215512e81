//! The response that an operator supplies for a key.

use latchkey_api::operations::SuppliedResponse;
use latchkey_api::problem::Code;
use latchkey_core::record::{Outcome, Response};

use super::super::problem::{ApiResult, Refusal};

/// The longest body that an operator supplies, in bytes: as much as rules store by default.
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// Header lines of a supplied response.
const RESPONSE_HEADERS_MAX: usize = 64;

/// Headers that belong to a connection, or that Latchkey sets.
const NOT_SUPPLIED: [&str; 8] = [
    "connection",
    "content-length",
    "idempotency-status",
    "idempotent-replayed",
    "keep-alive",
    "te",
    "transfer-encoding",
    "upgrade",
];

/// The outcome that an operator supplies.
pub(crate) fn outcome(status: u16, response: Option<SuppliedResponse>) -> ApiResult<Outcome> {
    let wrong = |why: String| Err(Refusal::new(Code::Unprocessable, why));
    if !(200..=599).contains(&status) {
        return wrong(format!("status: {status} is not from 200 to 599."));
    }
    let Some(SuppliedResponse { headers, body }) = response else {
        return Ok(Outcome::Tombstone { status, location: None });
    };
    if body.len() > RESPONSE_BYTES_MAX {
        return wrong(format!("response.body: is longer than {RESPONSE_BYTES_MAX} bytes."));
    }
    if headers.len() > RESPONSE_HEADERS_MAX {
        return wrong(format!("response.headers: are more than {RESPONSE_HEADERS_MAX}."));
    }
    for line in &headers {
        let is_name = axum::http::HeaderName::from_lowercase(line.name.as_bytes()).is_ok();
        let is_value = axum::http::HeaderValue::from_str(&line.value).is_ok();
        if !is_name || !is_value || NOT_SUPPLIED.contains(&line.name.as_str()) {
            return wrong(format!("response.headers: {:?} cannot be supplied.", line.name));
        }
    }
    let headers = headers.into_iter().map(|line| (line.name, line.value.into_bytes())).collect();
    Ok(Outcome::Response(Response { status, headers, body: body.into_bytes() }))
}
