//! `envoy-config --into`: keeps the calls of a draining listener from being misread.
//!
//! When LDS replaces both listeners, an open connection keeps the old client's listener, but its
//! calls reach the new internal listener. The two may then disagree about what a carried header or
//! a route's name means. Such a call gets 503 and is not sent, so its retry runs.

use latchkey_core::hex;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

/// A short name that depends only on `content`, and so is the same in each version of a file.
pub(super) fn stable_name(content: &str) -> String {
    hex::encode(&Sha256::digest(content)[..4])
}

/// A route that refuses a call unless its `header` has this `value`, or is missing for `None`.
pub(super) fn refuse_other_than(header: &str, value: Option<&str>) -> Value {
    let Some(value) = value else { return refusal(vec![is_present(header)]) };

    let mut differs = is_not(header, value);
    differs["treat_missing_header_as_empty"] = true.into();
    refusal(vec![differs])
}

/// A route that refuses a call whose `header` names a route that is not among the `known` ones.
pub(super) fn refuse_unknown_routes(header: &str, known: &[String]) -> Value {
    let mut conditions = vec![is_present(header)];
    // Envoy writes `-` for a route without a name.
    let names = known.iter().map(String::as_str).chain(["-"]);
    conditions.extend(names.map(|name| is_not(header, name)));
    refusal(conditions)
}

fn is_present(header: &str) -> Value {
    json!({ "name": header, "present_match": true })
}

fn is_not(header: &str, value: &str) -> Value {
    json!({ "name": header, "string_match": { "exact": value }, "invert_match": true })
}

fn refusal(conditions: Vec<Value>) -> Value {
    json!({
        "name": "latchkey_draining",
        "match": { "prefix": "/", "headers": Value::Array(conditions) },
        "direct_response": { "status": 503 },
    })
}
