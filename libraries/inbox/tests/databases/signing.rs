//! Latchkey's side of a question.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use data_encoding::BASE64;
use hmac::{Hmac, KeyInit as _, Mac as _};
use http::{HeaderMap, Response};
use latchkey_inbox::{Question, QuestionSettings};
use serde_json::{Value, json};

const SECRET: &[u8] = b"the secret of these tests";

pub(crate) fn settings() -> QuestionSettings {
    QuestionSettings {
        secret: format!("whsec_{}", BASE64.encode(SECRET)).parse().unwrap(),
        retention: Duration::from_secs(86400),
        older_steps: &["charge"],
    }
}

/// A question about the key "key".
pub(crate) fn question(fence: i64) -> Value {
    let now = humantime::format_rfc3339_micros(SystemTime::now()).to_string();
    json!({
        "type": "latchkey.question",
        "timestamp": now,
        "data": {
            "key": "key", "fence": fence, "attempt": 1, "label": null, "rule": "payments",
            "request": "POST /payments", "reason": "timeout", "first_attempt_at": now,
        },
    })
}

pub(crate) fn sign(call: &Value) -> (HeaderMap, Vec<u8>) {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    let mac = Hmac::<sha2::Sha256>::new_from_slice(SECRET).unwrap();
    let signature = mac.chain_update(format!("msg_1.{now}.{call}")).finalize().into_bytes();
    let mut headers = HeaderMap::new();
    headers.insert("webhook-id", "msg_1".parse().unwrap());
    headers.insert("webhook-timestamp", now.into());
    let signature = format!("v1,{}", BASE64.encode(&signature));
    headers.insert("webhook-signature", signature.parse().unwrap());
    (headers, call.to_string().into_bytes())
}

pub(crate) fn respond(payments: i64, question: &Question) -> Response<String> {
    let response = Response::builder().status(201).header("x-rule", &question.rule);
    response.body(payments.to_string()).unwrap()
}
