//! A proxy between a client and the gateway, which adds credentials and records the client's attempts.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, TRANSFER_ENCODING};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Response, StatusCode};
use hyper_util::rt::TokioIo;
use latchkey_tests::client::Request;
use parking_lot::Mutex;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

/// A running one. Dropping it stops it.
pub(crate) struct Front {
    pub(crate) address: SocketAddr,
    state: Arc<State>,
    task: JoinHandle<()>,
}

struct State {
    gateway: SocketAddr,
    /// Where all POST requests go.
    path: String,
    /// What all other requests get.
    page: String,
    attempts: Mutex<Vec<Attempt>>,
}

/// A POST request that the gateway responded to.
#[derive(Clone, Debug)]
pub(crate) struct Attempt {
    pub(crate) key: Option<String>,
    /// Whether the response says that a retry cannot help.
    pub(crate) is_final: bool,
}

// === impl Front ===

impl Front {
    /// Starts one that leads to `path`, and shows `page`.
    pub(crate) async fn start(gateway: SocketAddr, path: &str, page: &str) -> anyhow::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let state = Arc::new(State {
            gateway,
            path: path.to_owned(),
            page: page.to_owned(),
            attempts: Mutex::default(),
        });
        let address = listener.local_addr()?;
        let task = tokio::spawn(accept(listener, Arc::clone(&state)));
        Ok(Self { address, state, task })
    }

    /// The attempts, in order.
    pub(crate) fn attempts(&self) -> Vec<Attempt> {
        self.state.attempts.lock().clone()
    }
}

impl Drop for Front {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn accept(listener: TcpListener, state: Arc<State>) {
    while let Ok((stream, _)) = listener.accept().await {
        let state = Arc::clone(&state);
        tokio::spawn(async move {
            let service = service_fn(|request| state.respond(request));
            // An error closes the connection.
            let _ = http1::Builder::new().serve_connection(TokioIo::new(stream), service).await;
        });
    }
}

// === impl State ===

impl State {
    async fn respond(
        &self,
        request: hyper::Request<Incoming>,
    ) -> anyhow::Result<Response<Full<Bytes>>> {
        if request.method() != Method::POST {
            let page = Response::builder().header(CONTENT_TYPE, "text/html");
            return Ok(page.body(self.page.clone().into())?);
        }
        let (parts, body) = request.into_parts();
        let key = parts.headers.get("idempotency-key");
        let key = key.map(|key| String::from_utf8_lossy(key.as_bytes()).into_owned());
        let mut forwarded = Request::post(&self.path).bytes(body.collect().await?.to_bytes());
        for (name, value) in &parts.headers {
            if name != TRANSFER_ENCODING {
                forwarded = forwarded.header(name.as_str(), value);
            }
        }
        let response = forwarded.send(self.gateway).await?;
        let is_final = response.header("x-should-retry") == Some("false");
        let mut attempts = self.attempts.lock();
        attempts.push(Attempt { key, is_final });
        drop(attempts);
        let mut returned = Response::new(response.body.into());
        *returned.status_mut() = StatusCode::from_u16(response.status)?;
        *returned.headers_mut() = response.headers;
        returned.headers_mut().remove(TRANSFER_ENCODING);
        Ok(returned)
    }
}
