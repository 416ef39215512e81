//! Serves one HTTP/2 connection of the admin listener, for browsers. It limits the time and memory
//! that a caller gets before it has authenticated (`is_known`).

use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::http::header::HOST;
use axum::http::{HeaderValue, Request, StatusCode};
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use latchkey_state::endpoint::{Caller, problem};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{Semaphore, watch};
use tokio::time::{sleep, timeout};
use tracing::debug;

use super::served::{FIRST_REQUEST, Served, stopped};

/// The protocol's name in TLS (RFC 9113 §3.2).
pub(super) const ALPN: &[u8] = b"h2";

/// The most requests at once. Browsers queue further ones.
const STREAMS_MAX: u32 = 32;

/// How much of the bodies a client can send before they are read, and how much of a response waits
/// for it.
const WINDOW_BYTES: u32 = 128 << 10;

/// A connection ends if its client does not answer a ping.
const PING_EVERY: Duration = Duration::from_secs(60);

/// How long the last responses may take, such as the dashboard's code on a slow network.
const LAST_RESPONSES: Duration = Duration::from_secs(30);

/// Serves a connection. An unauthenticated connection takes no requests after [`FIRST_REQUEST`].
pub(super) async fn serve(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    caller: Arc<Caller>,
    served: Served,
    mut stop: watch::Receiver<bool>,
) {
    let routes = TowerToHyperService::new(served.routes.layer(Extension(caller.clone())));
    let head_budget = Arc::new(Semaphore::new(served.head_bytes));
    let service_caller = caller.clone();
    let service = service_fn(move |mut request: Request<Incoming>| {
        set_host_from_authority(&mut request);
        let bytes = if service_caller.is_known() { 0 } else { head_bytes(&request) };
        let head_budget = head_budget.clone();
        let routes = routes.clone();
        async move {
            // Without authentication, all requests together get the memory of one request with
            // HTTP/1.1.
            let Ok(_permit) = head_budget.try_acquire_many(bytes) else {
                let why = "Too many requests at once without a token. Send fewer.";
                return Ok(problem(StatusCode::TOO_MANY_REQUESTS, why));
            };
            routes.call(request).await
        }
    });

    let connection = http2::Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        .keep_alive_interval(PING_EVERY)
        .max_concurrent_streams(STREAMS_MAX)
        .initial_connection_window_size(WINDOW_BYTES)
        .max_send_buf_size(WINDOW_BYTES as usize)
        .max_header_list_size(served.head_bytes as u32)
        .serve_connection(TokioIo::new(stream), service);
    let mut connection = std::pin::pin!(connection);

    let stays_unauthenticated = async {
        sleep(FIRST_REQUEST).await;
        if caller.is_known() {
            std::future::pending::<()>().await;
        }
    };
    tokio::select! {
        ended = connection.as_mut() => {
            if let Err(error) = ended {
                debug!(%error, "connection ended");
            }
            return;
        }
        () = stays_unauthenticated => {}
        () = stopped(&mut stop) => {}
    }

    connection.as_mut().graceful_shutdown();
    let _ended = timeout(LAST_RESPONSES, connection).await;
}

/// The authority replaces `Host` (RFC 9113 §8.3.1).
fn set_host_from_authority(request: &mut Request<Incoming>) {
    if let Some(authority) = request.uri().authority()
        && let Ok(host) = HeaderValue::from_str(authority.as_str())
    {
        request.headers_mut().insert(HOST, host);
    }
}

/// The size of the request's head, as RFC 9113 §6.5.2 counts it.
fn head_bytes(request: &Request<Incoming>) -> u32 {
    const OVERHEAD_PER_HEADER: usize = 32;
    let lines = request
        .headers()
        .iter()
        .map(|(name, value)| name.as_str().len() + value.len() + OVERHEAD_PER_HEADER);
    let target = request.uri().path_and_query().map_or(0, |target| target.as_str().len());
    u32::try_from(lines.sum::<usize>() + target).unwrap_or(u32::MAX)
}
