//! Answers Latchkey's questions as an inbox does: a key is paid, or its attempts are closed.
//!
//! Unlike an inbox, the service would pay a key again. So a wrong release shows in the ledger.

use std::sync::Arc;
use std::time::Instant;

use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse as _, Response};
use axum::routing::post;
use axum::{Json, Router};
use data_encoding::BASE64;
use hmac::{Hmac, KeyInit as _, Mac as _};
use parking_lot::{Mutex, MutexGuard};
use serde::Deserialize;
use serde_json::{Value, json};
use sha2::Sha256;

use super::ledger::{Execution, Ledger};

/// Where the service takes questions.
pub const QUESTIONS_PATH: &str = "/latchkey/questions";

/// Signs the questions. It guards nothing else.
pub const WEBHOOK_SECRET: &str = "whsec_MDEyMzQ1Njc4OWFiY2RlZmZlZGNiYTk4NzY1NDMyMTA=";

/// Answers from the ledger, and remembers when it was asked.
pub(super) struct Questions {
    ledger: Arc<Ledger>,
    started: Instant,
    arrivals_us: Mutex<Vec<u128>>,
}

#[derive(Deserialize)]
struct Call {
    data: Question,
}

#[derive(Deserialize)]
struct Question {
    key: String,
    fence: i64,
}

impl Questions {
    pub(super) fn new(ledger: Arc<Ledger>) -> Self {
        Self { ledger, started: Instant::now(), arrivals_us: Mutex::default() }
    }

    /// When each question arrived, in µs since the service started, in rising order.
    pub(super) fn arrivals_us(&self) -> MutexGuard<'_, Vec<u128>> {
        self.arrivals_us.lock()
    }
}

pub(super) fn router(questions: Arc<Questions>) -> Router {
    Router::new().route(QUESTIONS_PATH, post(answer)).with_state(questions)
}

async fn answer(
    State(questions): State<Arc<Questions>>,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    if is_signed(&headers, &body) != Some(true) {
        return (StatusCode::UNAUTHORIZED, "invalid signature").into_response();
    }
    let Ok(Call { data: Question { key, fence } }) = serde_json::from_slice(&body) else {
        return (StatusCode::BAD_REQUEST, "a question has a key and a fence").into_response();
    };
    questions.arrivals_us().push(questions.started.elapsed().as_micros());
    let answer = match questions.ledger.find_payment_or_close(&key, fence) {
        Ok(Some(payment)) => {
            json!({ "key": key, "fence": fence, "answer": "done", "response": receipt(&payment) })
        }
        Ok(None) => json!({ "key": key, "fence": fence, "answer": "not_done" }),
        Err(error) => {
            return (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response();
        }
    };
    Json(answer).into_response()
}

fn receipt(payment: &Execution) -> Value {
    let body = json!({ "id": payment.id, "reference": payment.reference, "status": "paid" });
    json!({
        "status": 201,
        "headers": { "content-type": "application/json" },
        "body": body.to_string(),
    })
}

/// As Standard Webhooks describes it, but of any age, since tests move clocks. `None` if a header is missing.
fn is_signed(headers: &HeaderMap, body: &[u8]) -> Option<bool> {
    let header = |name: &str| headers.get(name)?.to_str().ok();
    let secret = BASE64.decode(WEBHOOK_SECRET.strip_prefix("whsec_")?.as_bytes()).ok()?;
    let mac = Hmac::<Sha256>::new_from_slice(&secret).ok()?;
    let prefix = format!("{}.{}.", header("webhook-id")?, header("webhook-timestamp")?);
    let digest = mac.chain_update(prefix).chain_update(body).finalize().into_bytes();
    let expected = format!("v1,{}", BASE64.encode(&digest));
    Some(header("webhook-signature")?.split(' ').any(|signature| signature == expected))
}
