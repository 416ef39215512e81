//! Connections, with or without TLS.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::http::header::CONNECTION;
use axum::http::{HeaderValue, StatusCode};
use axum::{Extension, Router};
use hyper::server::conn::http1;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use latchkey_state::endpoint::Caller;
use rustls::pki_types::CertificateDer;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, watch};
use tokio_io_timeout::TimeoutStream;
use tokio_rustls::TlsAcceptor;
use tracing::debug;
use webpki::EndEntityCert;

use super::files::{Certificate, revoked};
use super::http2;

/// The time limit for the first request, with the TLS handshake.
pub(super) const FIRST_REQUEST: Duration = Duration::from_secs(10);

/// The time limit for later requests. Gateways should close idle connections earlier, so that they never
/// use one that is closing.
const IDLE: Duration = Duration::from_secs(600);

/// How long a client may read nothing of a response.
const WRITE: Duration = Duration::from_secs(30);

/// How much is read at once. Without a limit, an unfinished head takes four times its size.
const BUFFER_BYTES: usize = 64 << 10;

/// What a listener serves.
pub(super) struct Served {
    pub(super) routes: Router,
    /// The maximum size of a request's headers.
    pub(super) head_bytes: usize,
}

/// Serves a connection. If `stop` is true, it ends after the current request.
pub(super) async fn converse(
    stream: TcpStream,
    tls: Option<(TlsAcceptor, Certificate)>,
    caller: Arc<Caller>,
    served: Served,
    stop: watch::Receiver<bool>,
    _permit: OwnedSemaphorePermit,
) {
    if let Err(error) = stream.set_nodelay(true) {
        debug!(%error, "no TCP_NODELAY");
    }
    let mut stream = TimeoutStream::new(stream);
    stream.set_write_timeout(Some(WRITE));
    let has_asked = AtomicBool::new(false);
    tokio::select! {
        () = greet(Box::pin(stream), tls, caller, served, stop, &has_asked) => {}
        () = silent(&has_asked) => debug!("connection closed: no request in time"),
    }
}

/// Serves a connection after its TLS handshake, if it needs one.
async fn greet(
    stream: Pin<Box<TimeoutStream<TcpStream>>>,
    tls: Option<(TlsAcceptor, Certificate)>,
    caller: Arc<Caller>,
    served: Served,
    mut stop: watch::Receiver<bool>,
    has_asked: &AtomicBool,
) {
    let Some((tls, files)) = tls else {
        return answer(stream, caller, served, stop, has_asked).await;
    };
    let accepted = tokio::select! {
        accepted = tls.accept(stream) => accepted,
        () = stopped(&mut stop) => return,
    };
    match accepted {
        Ok(stream) => {
            let certificates = stream.get_ref().1.peer_certificates().unwrap_or_default();
            caller.identify(certificates.first().map(names).unwrap_or_default());
            if stream.get_ref().1.alpn_protocol() == Some(http2::ALPN) {
                // It has its own limit for strangers.
                has_asked.store(true, Ordering::Relaxed);
                return http2::answer(stream, caller, served, stop).await;
            }
            let revoked = revoked(files, certificates.to_vec());
            tokio::select! {
                () = answer(stream, caller, served, stop, has_asked) => {}
                () = revoked => {}
            }
        }
        Err(error) => debug!(%error, "TLS handshake failed"),
    }
}

/// The DNS names and URIs in a certificate.
fn names(certificate: &CertificateDer<'_>) -> Vec<String> {
    let Ok(certificate) = EndEntityCert::try_from(certificate) else { return Vec::new() };
    let names = certificate.valid_dns_names().chain(certificate.valid_uri_names());
    names.map(str::to_owned).collect()
}

async fn answer(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    caller: Arc<Caller>,
    served: Served,
    mut stop: watch::Receiver<bool>,
    has_asked: &AtomicBool,
) {
    let routes = TowerToHyperService::new(served.routes.layer(Extension(caller.clone())));
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(IDLE)
        .max_header_size(served.head_bytes)
        .max_buf_size(BUFFER_BYTES)
        .serve_connection(
            TokioIo::new(stream),
            service_fn(async |request| {
                has_asked.store(true, Ordering::Relaxed);
                let mut response = routes.call(request).await?;
                // The limit for the first request then holds for all requests of strangers. And a gateway
                // whose certificate was replaced shows the new one.
                if !caller.is_known() || response.status() == StatusCode::UNAUTHORIZED {
                    response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
                }
                Ok::<_, Infallible>(response)
            }),
        );
    let mut connection = std::pin::pin!(connection);
    let ended = tokio::select! {
        ended = connection.as_mut() => ended,
        () = stopped(&mut stop) => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if let Err(error) = ended {
        debug!(%error, "connection ended");
    }
}

/// Returns if there is no request within [`FIRST_REQUEST`].
async fn silent(has_asked: &AtomicBool) {
    tokio::time::sleep(FIRST_REQUEST).await;
    if has_asked.load(Ordering::Relaxed) {
        std::future::pending::<()>().await;
    }
}

/// Waits until `stop` is true, or its sender is dropped.
pub(super) async fn stopped(stop: &mut watch::Receiver<bool>) {
    let _ = stop.wait_for(|stop| *stop).await;
}
