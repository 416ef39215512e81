//! Serves one connection, with or without TLS, and has its idle and write timeouts.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::Extension;
use axum::http::header::CONNECTION;
use axum::http::{HeaderValue, StatusCode};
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

use super::certificate::{Certificate, revoked};
use super::http2;
use super::served::{FIRST_REQUEST, Served, stopped};

/// How long a connection may wait for each request after its first. Gateways should close idle
/// connections earlier, so that they never use one that is closing.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);

/// How long a client may read nothing of a response.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

/// How much is read at once. Without a limit, an unfinished head takes four times its size.
const BUFFER_BYTES: usize = 64 << 10;

/// Serves a connection. Once `stop` is true, it ends after the current request.
///
/// `caller` learns who has authenticated on it. `_permit` is its place within the listener's limit
/// of connections, and is given back at the end.
pub(super) async fn serve_connection(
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
    stream.set_write_timeout(Some(WRITE_TIMEOUT));

    let has_request = AtomicBool::new(false);
    tokio::select! {
        () = handshake_and_serve(Box::pin(stream), tls, caller, served, stop, &has_request) => {}
        () = no_request_in_time(&has_request) => debug!("connection closed: no request in time"),
    }
}

/// Serves a connection after its TLS handshake, if it needs one.
async fn handshake_and_serve(
    stream: Pin<Box<TimeoutStream<TcpStream>>>,
    tls: Option<(TlsAcceptor, Certificate)>,
    caller: Arc<Caller>,
    served: Served,
    mut stop: watch::Receiver<bool>,
    has_request: &AtomicBool,
) {
    let Some((acceptor, certificate)) = tls else {
        return serve_http1(stream, caller, served, stop, has_request).await;
    };

    let accepted = tokio::select! {
        accepted = acceptor.accept(stream) => accepted,
        () = stopped(&mut stop) => return,
    };
    let stream = match accepted {
        Ok(stream) => stream,
        Err(error) => {
            debug!(%error, "TLS handshake failed");
            return;
        }
    };

    let (_, session) = stream.get_ref();
    let peer_chain = session.peer_certificates().unwrap_or_default();
    caller.identify(peer_chain.first().map(names).unwrap_or_default());

    if session.alpn_protocol() == Some(http2::ALPN) {
        // HTTP/2 has its own time limit for unauthenticated connections.
        has_request.store(true, Ordering::Relaxed);
        return http2::serve(stream, caller, served, stop).await;
    }

    let revoked = revoked(certificate, peer_chain.to_vec());
    tokio::select! {
        () = serve_http1(stream, caller, served, stop, has_request) => {}
        () = revoked => {}
    }
}

/// The DNS names and URIs in a certificate.
fn names(certificate: &CertificateDer<'_>) -> Vec<String> {
    let Ok(certificate) = EndEntityCert::try_from(certificate) else { return Vec::new() };
    let names = certificate.valid_dns_names().chain(certificate.valid_uri_names());
    names.map(str::to_owned).collect()
}

async fn serve_http1(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    caller: Arc<Caller>,
    served: Served,
    mut stop: watch::Receiver<bool>,
    has_request: &AtomicBool,
) {
    let routes = TowerToHyperService::new(served.routes.layer(Extension(caller.clone())));
    let service = service_fn(async |request| {
        has_request.store(true, Ordering::Relaxed);
        let mut response = routes.call(request).await?;
        // An unauthenticated caller gets only one request, so `FIRST_REQUEST` limits how long it
        // stays. And a gateway whose certificate was replaced must connect again to show the new
        // one.
        if !caller.is_known() || response.status() == StatusCode::UNAUTHORIZED {
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        Ok::<_, Infallible>(response)
    });

    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(IDLE_TIMEOUT)
        .max_header_size(served.head_bytes)
        .max_buf_size(BUFFER_BYTES)
        .serve_connection(TokioIo::new(stream), service);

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
async fn no_request_in_time(has_request: &AtomicBool) {
    tokio::time::sleep(FIRST_REQUEST).await;
    if has_request.load(Ordering::Relaxed) {
        std::future::pending::<()>().await;
    }
}
