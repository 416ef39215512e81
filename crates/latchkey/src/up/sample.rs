//! The sample payment service that `latchkey up` puts behind its gateway if the user names no
//! upstream. It has no idempotency: each request is a new payment.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{Html, IntoResponse};
use axum::routing::{get, post};
use axum::{Json, Router};

pub(super) const PATH: &str = "/payments";

/// Starts the service on a free port, and returns its address.
///
/// `path` is that of the example request that `latchkey up` prints, and follows from the user's
/// rules. If it is not [`PATH`], the service takes payments at any path.
pub(super) async fn start(path: &str, dashboard_url: &str) -> std::io::Result<SocketAddr> {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    let page = include_str!("shop.html")
        .replace("<main>", &format!("<main data-dashboard=\"{dashboard_url}\">"));
    // The demo's service has the same paths.
    let routes = Router::new()
        .route("/", get(Html(page)))
        .route(PATH, post(pay))
        .route("/payments/slow", post(pay_slowly))
        .route("/payments/answer", post(decline))
        .route("/payments/flaky", post(fail_once))
        .route("/payments/commit-then-close", post(lose_response));
    let routes = if path == PATH { routes } else { routes.fallback(post(pay)) };
    tokio::spawn(axum::serve(listener, routes).into_future());
    Ok(address)
}

async fn pay(_order: Bytes) -> impl IntoResponse {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    let id = NEXT.fetch_add(1, Ordering::Relaxed);
    super::child::log("sample", &format!("made payment {id}"));
    (StatusCode::CREATED, Json(serde_json::json!({ "id": id, "status": "paid" })))
}

async fn pay_slowly(order: Bytes) -> impl IntoResponse {
    tokio::time::sleep(Duration::from_secs(5)).await;
    pay(order).await
}

async fn decline(_order: Bytes) -> impl IntoResponse {
    (StatusCode::PAYMENT_REQUIRED, Json(serde_json::json!({ "status": "declined" })))
}

/// Fails the first attempt of a key, and pays on a retry. The gateway numbers the attempts in the
/// header `idempotency-attempt`. A request without that header always fails.
async fn fail_once(headers: HeaderMap, order: Bytes) -> impl IntoResponse {
    if headers.get("idempotency-attempt").is_none_or(|attempt| attempt == "1") {
        return Err(StatusCode::INTERNAL_SERVER_ERROR);
    }
    Ok(pay(order).await)
}

/// Pays, and then closes the connection: that is what a body that yields an error does.
async fn lose_response(order: Bytes) -> Body {
    let _lost = pay(order).await;
    Body::from_stream(futures_util::stream::iter([Err::<Bytes, _>("the response is lost")]))
}
