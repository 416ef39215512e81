//! A middleware that replaces new values in JSON responses for command lines up to 0.4.0. Those
//! reject a whole response if one of its values is new to them.
//!
//! 0.5.0 added values to released fields, and its users rely on these values. So only older command
//! lines get a translation. The table does not grow: a test in `latchkey/tests/compatibility`
//! forbids further values.

use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::http::header::{CONTENT_LENGTH, CONTENT_TYPE, USER_AGENT};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use latchkey_api::problem::Code;
use serde_json::Value;

use crate::auth::Actor;
use crate::http::problem::ApiError;

/// How their `User-Agent` begins. The release 0.4.0 calls itself `latchkey-cli/0.3.0`.
const OLD_AGENTS: [&str; 3] = ["latchkey/", "latchkey-cli/0.3.", "latchkey-cli/0.4."];

/// A member, its value since 0.5.0, and the nearest value of 0.4.0.
const NEWER_VALUES: [(&str, &str, &str); 8] = [
    ("cause", "not_done", "release"),
    ("cause", "contradiction", "late_response"),
    ("what", "contradicted", "suspected"),
    ("kind", "order_paid", "other_key_succeeded"),
    ("action", "reopen", "release"),
    ("outcome", "reopened", "released"),
    ("outcome", "already_reopened", "already_released"),
    ("outcome", "not_found_yet", "not_found"),
];

pub(super) async fn translate_for_old_command_lines(request: Request, next: Next) -> Response {
    let agent = request.headers().get(USER_AGENT).and_then(|agent| agent.to_str().ok());
    let is_old = agent.is_some_and(|agent| OLD_AGENTS.iter().any(|old| agent.starts_with(old)));
    // Parsing a response takes memory and time, so anonymous visitors must not cause it.
    let is_signed_in = request.extensions().get::<Actor>().is_some();

    let response = next.run(request).await;
    let is_json =
        response.headers().get(CONTENT_TYPE).is_some_and(|kind| kind == "application/json");
    if !(is_old && is_signed_in && is_json) {
        return response;
    }

    let (mut head, body) = response.into_parts();
    // Handlers build JSON in memory. Downloads that stream have other content types.
    let Ok(mut bytes) = to_bytes(body, usize::MAX).await else {
        return ApiError::new(Code::Internal, "The response broke off.").into_response();
    };
    if let Ok(mut json) = serde_json::from_slice(&bytes)
        && translate(&mut json)
    {
        bytes = json.to_string().into();
        head.headers.remove(CONTENT_LENGTH);
    }
    Response::from_parts(head, Body::from(bytes))
}

/// Replaces each newer value with its older one, and keeps the newer in a member such as
/// `exact_cause`. Returns whether `json` had any.
fn translate(json: &mut Value) -> bool {
    let mut is_changed = false;
    for item in json.as_array_mut().into_iter().flatten() {
        is_changed |= translate(item);
    }

    let Some(members) = json.as_object_mut() else { return is_changed };
    for value in members.values_mut() {
        is_changed |= translate(value);
    }

    for (member, newer, older) in NEWER_VALUES {
        if members.get(member).is_some_and(|value| value == newer) {
            members.insert(member.to_owned(), older.into());
            members.insert(format!("exact_{member}"), newer.into());
            is_changed = true;
        }
    }

    // A proposal lists the kinds of the doubts that its author has overridden.
    for kind in members.get_mut("despite").and_then(Value::as_array_mut).into_iter().flatten() {
        if let Some((_, _, older)) = NEWER_VALUES.iter().find(|(_, newer, _)| kind == newer) {
            *kind = (*older).into();
            is_changed = true;
        }
    }
    is_changed
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::translate;

    #[test]
    fn newer_values_are_translated_at_any_depth_and_users_text_stays() {
        let mut page = json!({
            "doubts": { "release": [{ "kind": "order_paid" }] },
            "proposal": { "despite": ["order_paid"], "reason": "reopen" },
        });
        assert!(translate(&mut page));
        let translated = json!({
            "doubts": { "release": [{ "kind": "other_key_succeeded", "exact_kind": "order_paid" }] },
            "proposal": { "despite": ["other_key_succeeded"], "reason": "reopen" },
        });
        assert_eq!(page, translated);
        assert!(!translate(&mut json!({ "label": "not_done", "answer": "not_done" })));
    }
}
