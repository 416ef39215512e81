//! The admin API's handler that decrypts a key's stored response, and shows it to an operator with
//! sensitive fields hidden.
//!
//! A *tombstone* is a stored result without a body. Under `once_per`, one record stands for an
//! *order*, and each key that is sent for it is a *try*.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use latchkey_api::audit::{Action, AuditEntry, Phase};
use latchkey_api::keys::operations::OperationOutcome;
use latchkey_api::keys::{HeaderLine, OpenResponse, OpenedResponse, StoredBody};
use latchkey_api::problem::Code;
use latchkey_core::record::{Outcome, Response};
use latchkey_core::request::age::MADE_AT_HEADER;
use latchkey_core::request::headers::stored;
use latchkey_core::request::recipient::MADE_FOR_HEADER;

use super::names::{identity, read_key};
use super::record::visible_record;
use super::redact::{HIDDEN, redacted};
use super::secret::response_cipher;
use super::tries;
use crate::auth::extract::Viewer;
use crate::http::json::Body;
use crate::http::problem::{ApiError, ApiResult};
use crate::{Admin, audit};

/// How much of a body is shown, in bytes.
const SHOWN_BYTES_MAX: usize = 64 << 10;

/// Open a stored response
///
/// Responses are encrypted with the client's key, so you need that key, for example from the
/// customer. An order needs no key. You also need the permission to see bodies, and the audit log gets an entry, also for a wrong key. Fields that
/// `admin_redact` names are redacted.
#[utoipa::path(
    post, path = "/keys/{identity}/response", tag = "keys", request_body = OpenResponse,
    params(("identity" = String, Path, description = "64 hexadecimal digits", pattern = "^[0-9a-fA-F]{64}$")),
    responses((status = 200, body = OpenedResponse), ApiError),
)]
pub(crate) async fn open_response(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
    Path(identity_hex): Path<String>,
    Body(OpenResponse { key }, _memory_permit): Body<OpenResponse>,
) -> ApiResult<Json<OpenedResponse>> {
    let identity = identity(&identity_hex)?;
    let record = visible_record(&admin, &actor, identity).await?;
    if !actor.opens().has(&record.subject.namespace) {
        let why = format!(
            "The token {:?} cannot see stored bodies. Create one with --bodies.",
            actor.name
        );
        return Err(ApiError::new(Code::Forbidden, why));
    }

    let Some((outcome, _)) = tries::stored_result(&record) else {
        return Err(ApiError::new(Code::NotFound, "The key has no stored response."));
    };
    // An order's response opens without a client's key, so it gets an empty one.
    let key = if record.is_order() { None } else { read_key(&key) };
    let key = key.as_ref().map_or("", |key| key.as_str());
    let cipher = response_cipher(&admin, &actor, identity, &record).await?;
    let opened = if record.is_order() && outcome.text.is_empty() {
        // The try was reopened, or the order had no room for its response.
        Some(Outcome::Tombstone { status: outcome.status, location: None })
    } else {
        cipher.open(outcome, key)
    };

    let is_wrong_key = opened.is_none();
    // Only wrong keys count towards the limit. Once it is reached, the right key is rejected too,
    // or an attacker could go on guessing.
    if !admin.rates.wrong_keys.allow(&actor.name, is_wrong_key) {
        return Err(ApiError::new(
            Code::TooManyRequests,
            "You have tried too many wrong keys. Wait a minute.",
        ));
    }

    let entry = AuditEntry {
        phase: Phase::Outcome,
        subject: Some(identity.to_hex()),
        label: Some(record.subject.label).filter(|label| !label.is_empty()),
        reason: if is_wrong_key { "wrong key" } else { "" }.to_owned(),
        outcome: is_wrong_key.then(|| OperationOutcome::Refused.into()),
        namespaces: vec![record.subject.namespace],
        ..audit::entry(&admin.driver, &actor, Action::SeeBody)
    };
    admin.log.append(&[entry]).await?;

    let Some(outcome) = opened else {
        let why = "key: this is not the client's key, or the response was changed.";
        return Err(ApiError::unprocessable(why));
    };
    Ok(Json(shown_outcome(outcome, &admin.settings.redact)))
}

/// What operators see of `outcome`.
fn shown_outcome(outcome: Outcome, redact: &[String]) -> OpenedResponse {
    match outcome {
        Outcome::Response(response) => OpenedResponse {
            headers: response
                .headers
                .iter()
                .filter(|(name, _)| name != MADE_AT_HEADER && name != MADE_FOR_HEADER)
                .map(|(name, value)| line(name, value))
                .collect(),
            body: Some(shown(&response, redact)),
        },
        Outcome::Tombstone { location, .. } => OpenedResponse {
            headers: location.iter().map(|value| line("location", value)).collect(),
            body: None,
        },
    }
}

/// Hides the value of a header that gateways do not store by default. A response can have one all
/// the same: rules can have cookies stored, and operators can supply anything.
fn line(name: &str, value: &[u8]) -> HeaderLine {
    let are_cookies_stored = false;
    let value = if stored(name, are_cookies_stored) {
        String::from_utf8_lossy(value)
    } else {
        HIDDEN.into()
    };
    HeaderLine { name: name.to_owned(), value: value.into_owned() }
}

/// The body of `response`, without the members that `redact` names, in lower case.
fn shown(response: &Response, redact: &[String]) -> StoredBody {
    let content_type = header(response, "content-type");
    let bytes = response.body.len() as u64;
    let is_encoded = header(response, "content-encoding").is_some_and(|name| name != "identity");
    let text = if is_encoded { None } else { std::str::from_utf8(&response.body).ok() };
    let Some(text) = text else {
        return StoredBody { content_type, text: None, bytes, truncated: false };
    };

    let mut text = redacted(text, content_type.as_deref().unwrap_or_default(), redact);
    let truncated = text.len() > SHOWN_BYTES_MAX;
    text.truncate(text.floor_char_boundary(SHOWN_BYTES_MAX));
    StoredBody { content_type, text: Some(text), bytes, truncated }
}

fn header(response: &Response, wanted: &str) -> Option<String> {
    let (_, value) = response.headers.iter().find(|(name, _)| name == wanted)?;
    Some(String::from_utf8_lossy(value).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(headers: &[(&str, &str)], body: &[u8]) -> StoredBody {
        let headers = headers.iter().map(|(name, value)| ((*name).into(), (*value).into()));
        let response = Response::new(201, headers.collect(), body.to_vec());
        shown(&response, &["card".to_owned()])
    }

    #[test]
    fn named_fields_are_hidden_at_any_depth() {
        let body = br#"{"id": 1, "Card": {"number": "4242"}, "list": [{"card": "4242"}]}"#;
        let text = of(&[("content-type", "application/json")], body).text.unwrap();
        assert!(!text.contains("4242") && text.contains("\"id\": 1"), "{text}");
        assert_eq!(text.matches(HIDDEN).count(), 2, "{text}");
    }

    #[test]
    fn binary_bodies_are_not_shown() {
        assert_eq!(of(&[], b"\xff\xfe").text, None);
        assert_eq!(of(&[("content-encoding", "gzip")], b"plain").text, None);
        assert_eq!(
            of(&[("content-type", "application/json")], b"{\"card\": 4").text.unwrap(),
            HIDDEN
        );
        assert_eq!(of(&[], b"plain").text.unwrap(), HIDDEN);
    }

    #[test]
    fn a_long_body_is_shown_in_part() {
        let long = format!("[\"{}\"]", "é".repeat(SHOWN_BYTES_MAX));
        let shown = of(&[], long.as_bytes());
        assert!(shown.truncated && shown.text.unwrap().len() <= SHOWN_BYTES_MAX);
        assert_eq!(shown.bytes, long.len() as u64);
    }
}
