//! The routes for gateways and Prometheus, and the probes `/healthz` and `/readyz`.

use std::sync::Arc;
use std::time::Instant;

use axum::Router;
use axum::extract::{RawQuery, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use latchkey_state::endpoint::{Endpoint, problem};
use tower_http::compression::CompressionLayer;

use super::health::StoreHealth;
use super::metrics::Metrics;

/// The state endpoint, `/healthz` for liveness and `/readyz` for readiness.
pub(super) fn state_routes(endpoint: &Endpoint, health: Arc<StoreHealth>) -> Router {
    let probes = Router::new()
        .route("/healthz", get(async || "the process is running\n"))
        .route("/readyz", get(ready))
        .with_state((health, endpoint.clone()));
    with_problems(endpoint.router().merge(probes))
}

pub(super) fn metrics_routes(metrics: Metrics) -> Router {
    with_problems(Router::new().route("/metrics", get(read_metrics)).with_state(Arc::new(metrics)))
}

/// Compresses responses, but not event streams.
pub(super) fn compressed(routes: Router) -> Router {
    routes.layer(CompressionLayer::new())
}

/// Answers `/readyz`: 200 if new requests can run, and otherwise 503.
///
/// Kubernetes cuts off pods that are not ready. With `?exclude=full`, a server with a full store
/// stays ready, so that it goes on replaying the keys that it has.
async fn ready(
    State((health, endpoint)): State<(Arc<StoreHealth>, Endpoint)>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Response {
    // `HC` stands for Envoy's health check.
    if headers.get("user-agent").is_some_and(|agent| agent == "Envoy/HC") {
        health.note_check_by_envoy();
    }

    let ready = match query.as_deref() {
        Some("exclude=full") => health.serves_old_keys(Instant::now()),
        _ => health.ready(Instant::now()),
    };
    let Err(why) = ready else { return "the store answers\n".into_response() };

    // After a failed check, Envoy sends its calls to other servers, but keeps its open streams
    // here. So end these. Streams that open later may stay.
    let ends_later_streams = false;
    endpoint.end_streams(ends_later_streams);

    let detail = format!("Not ready: {}.", why.trim_end_matches('.'));
    // Behind one address for all servers, Envoy's next check can then reach another server.
    ([("connection", "close")], problem(StatusCode::SERVICE_UNAVAILABLE, &detail)).into_response()
}

async fn read_metrics(State(metrics): State<Arc<Metrics>>) -> Response {
    ([("content-type", "text/plain; version=0.0.4; charset=utf-8")], metrics.text().await)
        .into_response()
}

/// Answers unknown paths and methods with a JSON error.
fn with_problems(routes: Router) -> Router {
    routes
        .fallback(async || problem(StatusCode::NOT_FOUND, "Unknown path."))
        .method_not_allowed_fallback(async || {
            problem(StatusCode::METHOD_NOT_ALLOWED, "This path does not support the method.")
        })
}
