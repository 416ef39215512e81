//! The JSON of Latchkey's signed question to a service, "Did this request take effect?", and of the
//! service's answer. A question names attempts by their fence, a number that rises with each
//! attempt of a key.

use std::collections::BTreeMap;
use std::time::SystemTime;

use data_encoding::BASE64;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, Response, StatusCode};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::WebhookSecret;

/// Latchkey's question about an attempt whose outcome is unknown.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct Question {
    /// The [`Attempt::key`](crate::Attempt::key).
    pub key: String,
    /// The question is about all attempts up to this fence.
    pub fence: i64,
    /// The name of the gateway's rule.
    #[serde(default)]
    pub rule: String,
    /// The method and the path, such as `POST /payments`.
    #[serde(default)]
    pub request: String,
    /// The key's label, such as an order number.
    pub label: Option<String>,
    /// In RFC 3339.
    #[serde(default)]
    pub(super) first_attempt_at: String,
}

/// Notifications have the same signature, and another type.
#[derive(Deserialize)]
#[serde(tag = "type", content = "data")]
enum Call {
    #[serde(rename = "latchkey.question")]
    Question(Question),
}

/// Why a call gets no answer.
pub(super) enum Rejection {
    Signature,
    NoQuestion,
}

#[derive(Serialize)]
#[serde(tag = "answer", rename_all = "snake_case")]
pub(super) enum Answer {
    Done { response: ResponseForRetries },
    NotDone,
    StillWorking { detail: String },
}

#[derive(Serialize)]
pub(super) struct ResponseForRetries {
    status: u16,
    headers: BTreeMap<String, Vec<String>>,
    #[serde(flatten)]
    body: Body,
}

#[derive(Serialize)]
enum Body {
    #[serde(rename = "body")]
    Text(String),
    #[serde(rename = "body_base64")]
    Base64(String),
}

// === impl Question ===

impl Question {
    pub(super) fn read(
        secret: &WebhookSecret,
        headers: &HeaderMap,
        body: &[u8],
    ) -> Result<Self, Rejection> {
        if !secret.has_signed(headers, body, SystemTime::now()) {
            return Err(Rejection::Signature);
        }

        let Call::Question(question) =
            serde_json::from_slice(body).map_err(|_| Rejection::NoQuestion)?;
        // To close an attempt, the inbox stores the next fence.
        if question.key.is_empty() || !(0..i64::MAX).contains(&question.fence) {
            return Err(Rejection::NoQuestion);
        }
        Ok(question)
    }
}

// === impl Rejection ===

impl Rejection {
    pub(super) fn into_http(self) -> Response<String> {
        let (status, error) = match self {
            Self::Signature => (
                StatusCode::UNAUTHORIZED,
                "Invalid or expired signature. Check the webhook secret and the clocks.",
            ),
            Self::NoQuestion => (
                StatusCode::BAD_REQUEST,
                "Invalid question. Send a latchkey.question with a key and a fence.",
            ),
        };
        json_response(status, &json!({ "error": error }))
    }
}

// === impl Answer ===

impl Answer {
    pub(super) fn done(response: &Response<impl AsRef<[u8]>>) -> Self {
        let mut headers = BTreeMap::<String, Vec<String>>::new();
        for (name, value) in response.headers() {
            let value = String::from_utf8_lossy(value.as_bytes()).into_owned();
            headers.entry(name.to_string()).or_default().push(value);
        }

        let bytes = response.body().as_ref();
        let body = match str::from_utf8(bytes) {
            Ok(text) => Body::Text(text.to_owned()),
            Err(_) => Body::Base64(BASE64.encode(bytes)),
        };

        let status = response.status().as_u16();
        Self::Done { response: ResponseForRetries { status, headers, body } }
    }

    pub(super) fn into_http(self, question: &Question) -> Response<String> {
        #[derive(Serialize)]
        struct Reply<'a> {
            key: &'a str,
            fence: i64,
            #[serde(flatten)]
            answer: Answer,
        }

        let reply = Reply { key: &question.key, fence: question.fence, answer: self };
        json_response(StatusCode::OK, &json!(reply))
    }
}

fn json_response(status: StatusCode, body: &Value) -> Response<String> {
    let mut response = Response::new(body.to_string());
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response
}
