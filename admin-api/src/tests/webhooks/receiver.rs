//! A listener on this machine that notes each call.

use std::sync::{Arc, Mutex};

use axum::Router;
use axum::body::Bytes;
use axum::http::{HeaderMap, StatusCode};
use serde_json::Value;

/// The secret of the test vector of Standard Webhooks.
pub(super) const SECRET: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";

pub(super) struct Call {
    pub(super) headers: HeaderMap,
    pub(super) body: Bytes,
}

#[derive(Clone)]
pub(super) struct Receiver {
    /// Its path stands for the secret in a URL of Slack.
    pub(super) url: String,
    calls: Arc<Mutex<Vec<Call>>>,
    response: Arc<Mutex<(StatusCode, Vec<u8>)>>,
}

impl Receiver {
    pub(super) async fn start() -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let receiver = Self {
            url: format!("http://{}/hunter2", listener.local_addr().unwrap()),
            calls: Arc::default(),
            response: Arc::new(Mutex::new((StatusCode::OK, b"ok".to_vec()))),
        };
        let shared = receiver.clone();
        let routes = Router::new().fallback(move |headers: HeaderMap, body: Bytes| {
            shared.calls.lock().unwrap().push(Call { headers, body });
            let (status, body) = shared.response.lock().unwrap().clone();
            std::future::ready((
                status,
                [("location", "/elsewhere"), ("connection", "close")],
                body,
            ))
        });
        tokio::spawn(async move { axum::serve(listener, routes).await });
        receiver
    }

    pub(super) fn respond(&self, status: u16, body: Vec<u8>) {
        *self.response.lock().unwrap() = (StatusCode::from_u16(status).unwrap(), body);
    }

    /// The calls since the last time.
    pub(super) fn take(&self) -> Vec<Call> {
        std::mem::take(&mut *self.calls.lock().unwrap())
    }
}

impl Call {
    pub(super) fn header(&self, name: &str) -> &str {
        self.headers[name].to_str().unwrap()
    }

    pub(super) fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap()
    }
}
