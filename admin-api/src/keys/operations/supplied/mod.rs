//! Checks and converts the response that an operator supplies when they record a key's result. The
//! key's retries get that response.

use latchkey_api::audit::RecordedResponse;
use latchkey_api::keys::HeaderLine;
use latchkey_api::keys::operations::{Selected, SuppliedResponse};
use latchkey_core::hex;
use latchkey_core::http::classify::OUTCOME_HEADER;
use latchkey_core::key::identity::Identity;
use latchkey_core::record::{Outcome, Response};
use sha2::{Digest as _, Sha256};

use super::proposal;
use crate::Admin;
use crate::auth::Actor;
use crate::http::problem::{ApiError, ApiResult};
use headers::{check, media_type};

mod headers;
mod usable;

/// The longest body that an operator supplies, in bytes: as much as rules store by default.
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// Header lines of a supplied response.
const RESPONSE_HEADERS_MAX: usize = 64;

/// The header that the server adds to markup, with the value `sandbox`.
const POLICY: &str = "content-security-policy";

/// The outcome that an operator supplies. Without a response it is a tombstone, which has only the
/// status.
pub(crate) fn outcome(status: u16, response: Option<SuppliedResponse>) -> ApiResult<Outcome> {
    let usable = response.as_ref().map_or(Ok(()), |response| usable::check(status, response));
    let outcome = harmless_outcome(status, response)?;
    usable.map_err(ApiError::unprocessable)?;
    Ok(outcome)
}

/// Like [`outcome`], for a change of `keys`. To approve a key's proposal, an operator repeats its
/// response. That may be the service's own, so it only has to be harmless.
pub(super) async fn outcome_for(
    admin: &Admin,
    actor: &Actor,
    keys: &[Selected],
    status: u16,
    response: Option<SuppliedResponse>,
) -> ApiResult<Outcome> {
    let checked = outcome(status, response.clone());
    if checked.is_err()
        && let [key] = keys
        && let Some(identity) = Identity::from_hex(&key.identity)
        && let Some(record) = admin.driver.get(identity).await?
        && actor.is_signed
        && actor.changes().has(&record.subject.namespace)
        && let Some(waiting) = proposal::read(admin, identity, &record).await?
        && (waiting.status, waiting.response) == (Some(status), response.clone())
    {
        return harmless_outcome(status, response);
    }
    checked
}

/// Like [`outcome`], but only refuses what could harm a client. That is enough for a response from
/// the service itself, which decides what its clients get.
pub(crate) fn harmless_outcome(
    status: u16,
    response: Option<SuppliedResponse>,
) -> ApiResult<Outcome> {
    let invalid = |why: String| Err(ApiError::unprocessable(why));
    if !(200..=599).contains(&status) {
        return invalid(format!("status: {status} is not from 200 to 599."));
    }
    let Some(SuppliedResponse { headers, body }) = response else {
        return Ok(Outcome::Tombstone { status, location: None });
    };

    if body.len() > RESPONSE_BYTES_MAX {
        return invalid(format!("response.body: is longer than {RESPONSE_BYTES_MAX} bytes."));
    }
    if headers.len() > RESPONSE_HEADERS_MAX {
        return invalid(format!("response.headers: are more than {RESPONSE_HEADERS_MAX}."));
    }
    for line in &headers {
        if let Err(why) = check(line) {
            return invalid(format!("response.headers: {why}"));
        }
    }

    // Browsers run scripts in XML too, and guess the type if there is none.
    let is_xml =
        headers.iter().any(|line| line.name == "content-type" && media_type(line).ends_with("xml"));
    let is_markup = is_xml || body.trim_start().starts_with('<');
    let sandbox = is_markup.then(|| (POLICY.to_owned(), b"sandbox".to_vec()));

    let headers = headers.into_iter().map(|line| (line.name, line.value.into_bytes()));
    let headers = headers.chain(sandbox).collect();
    Ok(Outcome::Response(Response::new(status, headers, body.into_bytes())))
}

/// `outcome` as retries get it: without the header `Idempotency-Outcome`. That header only tells
/// Latchkey whether the response is a success or a decline, which is stored next to it.
pub(super) fn for_replays(outcome: &Outcome) -> Outcome {
    let mut outcome = outcome.clone();
    if let Outcome::Response(response) = &mut outcome {
        response.headers.retain(|(name, _)| name != OUTCOME_HEADER);
    }
    outcome
}

/// The reverse of [`outcome`]: the response as the operator sent it, without the header that the
/// server has added. `None` if they gave only a status.
pub(super) fn as_supplied(outcome: &Outcome) -> Option<SuppliedResponse> {
    let Outcome::Response(Response { headers, body, .. }) = outcome else { return None };
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let own = headers.iter().filter(|(name, _)| name != POLICY);
    let headers = own.map(|(name, value)| HeaderLine { name: name.clone(), value: text(value) });
    Some(SuppliedResponse { headers: headers.collect(), body: text(body) })
}

/// What the audit log keeps of `outcome`.
pub(super) fn recorded(outcome: &Outcome) -> Option<RecordedResponse> {
    let Outcome::Response(Response { headers, body, .. }) = outcome else { return None };
    let line = |(name, value): &(String, Vec<u8>)| {
        // Cut long values, because a bulk change repeats them in the entry of each key.
        let value = String::from_utf8_lossy(value).chars().take(256).collect();
        HeaderLine { name: name.clone(), value }
    };
    let body_sha256 = hex::encode(&Sha256::digest(body));
    Some(RecordedResponse { headers: headers.iter().map(line).collect(), body_sha256 })
}
