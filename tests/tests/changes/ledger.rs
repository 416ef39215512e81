//! A service that pays on any path, and records it. The end of a payment's name decides its first run.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::response::IntoResponse;
use tokio::sync::Notify;

#[derive(Default)]
pub(crate) struct Ledger {
    runs: Mutex<HashMap<String, Vec<HeaderMap>>>,
    /// Ends the payments that are running.
    pub(crate) finish: Notify,
}

impl Ledger {
    pub(crate) async fn start() -> anyhow::Result<(Arc<Self>, SocketAddr)> {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
        let (ledger, address) = (Arc::new(Self::default()), listener.local_addr()?);
        let router =
            Router::new().fallback(axum::routing::post(pay)).with_state(Arc::clone(&ledger));
        tokio::spawn(axum::serve(listener, router).into_future());
        Ok((ledger, address))
    }

    pub(crate) fn runs(&self, name: &str) -> usize {
        self.runs.lock().unwrap().get(name).map_or(0, Vec::len)
    }

    /// Whether the last run is a later attempt with the key of the first.
    pub(crate) fn is_next_attempt(&self, name: &str) -> bool {
        let runs = self.runs.lock().unwrap();
        let [first, .., last] = &runs[name][..] else { return false };
        first.get("idempotency-key") == last.get("idempotency-key")
            && last.get("idempotency-attempt").is_some_and(|attempt| attempt != "1")
    }
}

async fn pay(State(ledger): State<Arc<Ledger>>, headers: HeaderMap, _: Bytes) -> impl IntoResponse {
    let name = headers["x-reference"].to_str().unwrap().to_owned();
    let finish = ledger.finish.notified();
    ledger.runs.lock().unwrap().entry(name.clone()).or_default().push(headers);
    let status = match name.rsplit('-').next().filter(|_| ledger.runs(&name) == 1) {
        Some("held") => StatusCode::INTERNAL_SERVER_ERROR,
        Some("failed") => StatusCode::TOO_MANY_REQUESTS,
        Some("running") => {
            finish.await;
            StatusCode::CREATED
        }
        _ => StatusCode::CREATED,
    };
    (status, [("cache-control", "no-store")], name)
}
