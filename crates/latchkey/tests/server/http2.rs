//! Browsers get HTTP/2 from the admin listener.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::body::Body;
use axum::http::Request;
use hyper_util::rt::{TokioExecutor, TokioIo};
use latchkey_harness::latchkey::Home;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::tls::{Authority, NAME, serve};

/// Offers both versions, as browsers do.
async fn connect(authority: &Authority, at: SocketAddr) -> TlsStream<TcpStream> {
    let mut config = authority.client().with_no_client_auth();
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    let stream = TcpStream::connect(at).await.unwrap();
    TlsConnector::from(Arc::new(config)).connect(NAME.try_into().unwrap(), stream).await.unwrap()
}

#[tokio::test]
async fn twenty_event_streams_and_a_change_share_one_connection_but_a_stranger_loses_its_own() {
    let (home, authority) = (Home::default(), Authority::new());
    let token = home.token("anna", "operator");
    let server = serve(&home, &authority.flags(&home));
    let of_gateway = connect(&authority, server.address).await;
    assert_eq!(of_gateway.get_ref().1.alpn_protocol(), Some(&b"http/1.1"[..]));
    let open = async || {
        let stream = TokioIo::new(connect(&authority, server.admin).await);
        let (sender, connection) =
            hyper::client::conn::http2::handshake(TokioExecutor::new(), stream).await.unwrap();
        (sender, tokio::spawn(connection))
    };
    let ((mut known, _), (mut stranger, ended)) = (open().await, open().await);
    let request = |method: &str, path: &str, token: &str| {
        let request =
            Request::builder().method(method).uri(format!("https://localhost/api/v1{path}"));
        let request = request.header("authorization", format!("Bearer {token}"));
        request.header("origin", "https://localhost").body(Body::empty()).unwrap()
    };
    let mut streams = Vec::new();
    for _ in 0..20 {
        streams.push(known.send_request(request("GET", "/events", &token)).await.unwrap());
    }
    assert!(streams.iter().all(|it| it.status() == 200));
    assert_eq!(stranger.send_request(request("GET", "/me", "wrong")).await.unwrap().status(), 401);
    let unfinished = || {
        let request =
            Request::post("https://localhost/api/v1/session").header("x-long", "a".repeat(40_000));
        let body = Body::from_stream(futures_util::stream::pending::<std::io::Result<Vec<u8>>>());
        request.header("content-type", "application/json").body(body).unwrap()
    };
    let both = [(); 2].map(|()| Box::pin(stranger.send_request(unfinished())));
    assert_eq!(futures_util::future::select_all(both).await.0.unwrap().status(), 429);
    tokio::time::timeout(latchkey_harness::wait::DEADLINE, ended).await.unwrap().unwrap().unwrap();
    assert_eq!(
        known.send_request(request("DELETE", "/session", &token)).await.unwrap().status(),
        204
    );
}
