//! A payment service that knows no keys: each request is a new payment.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};

use axum::body::Bytes;
use axum::http::StatusCode;
use axum::response::{Html, IntoResponse};
use axum::routing::{get, post};
use axum::{Json, Router};

/// Starts it on a free port.
pub(super) async fn start() -> std::io::Result<SocketAddr> {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    let routes = Router::new()
        .route("/", get(Html(include_str!("shop.html"))))
        .route("/payments", post(pay));
    tokio::spawn(axum::serve(listener, routes).into_future());
    Ok(address)
}

async fn pay(_order: Bytes) -> impl IntoResponse {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    let id = NEXT.fetch_add(1, Ordering::Relaxed);
    super::child::log("sample", &format!("made payment {id}"));
    (StatusCode::CREATED, Json(serde_json::json!({ "id": id, "status": "paid" })))
}
