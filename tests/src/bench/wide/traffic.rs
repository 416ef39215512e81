//! Both ends of a gateway: clients with any kind of request, and a service that answers as they ask.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::ensure;
use axum::Router;
use axum::http::{HeaderMap, StatusCode};
use bytes::Bytes;
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use crate::bench::load::{ANSWER_BYTES_MAX, read_response};
use crate::ports;
use crate::wait::within;

/// The size of a small request or response.
pub(super) const SMALL_BYTES: usize = 100;

/// A kind of request. Each `#` in its headers and its body becomes the request's number.
#[derive(Clone)]
pub(super) struct Payment {
    pub(super) method: &'static str,
    pub(super) path: String,
    pub(super) client: String,
    /// Lines that end in `\r\n`.
    pub(super) headers: &'static str,
    pub(super) body: Body,
    /// What the service returns.
    pub(super) status: u16,
    pub(super) response_bytes: usize,
}

/// A body whose last field is `id`, so that a reader of that field cannot stop early.
#[derive(Clone)]
pub(super) struct Body {
    content_type: &'static str,
    pub(super) text: String,
}

/// The service.
pub(super) struct Upstream {
    pub(super) address: SocketAddr,
    executions: Arc<AtomicU64>,
    _task: JoinSet<std::io::Result<()>>,
}

// === impl Payment ===

impl Payment {
    /// A small payment with a key in its header.
    pub(super) fn to(path: &str) -> Self {
        Self {
            method: "POST",
            path: path.to_owned(),
            client: "shop".to_owned(),
            headers: "idempotency-key: key-#\r\n",
            body: Body::json(SMALL_BYTES),
            status: 201,
            response_bytes: SMALL_BYTES,
        }
    }

    /// Sends a request for each number, and checks the responses.
    pub(super) async fn send(
        &self,
        to: SocketAddr,
        numbers: Range<u32>,
        connections: usize,
    ) -> anyhow::Result<()> {
        let conversations = (0..connections.min(numbers.len()))
            .map(|first| self.converse(to, numbers.clone().skip(first).step_by(connections)));
        within("the requests", futures_util::future::try_join_all(conversations)).await.map(drop)
    }

    async fn converse(
        &self,
        to: SocketAddr,
        numbers: impl Iterator<Item = u32>,
    ) -> anyhow::Result<()> {
        let mut stream = TcpStream::connect(to).await?;
        stream.set_nodelay(true)?;
        let mut response = vec![0; self.response_bytes + ANSWER_BYTES_MAX];
        let status_line = format!("HTTP/1.1 {} ", self.status);
        for number in numbers {
            stream.write_all(self.text(number).as_bytes()).await?;
            let (head, end) = read_response(&mut stream, &mut response).await?;
            ensure!(
                response.starts_with(status_line.as_bytes()) && end - head == self.response_bytes,
                "a response is wrong: {:.2000}",
                String::from_utf8_lossy(&response[..end])
            );
        }
        Ok(())
    }

    fn text(&self, number: u32) -> String {
        let Self { method, path, client, status, response_bytes, .. } = self;
        let number = number.to_string();
        let [headers, body] = [self.headers, &self.body.text].map(|it| it.replace('#', &number));
        format!(
            "{method} {path} HTTP/1.1\r\nhost: shop.test\r\nx-client: {client}\r\n{headers}\
             x-status: {status}\r\nx-bytes: {response_bytes}\r\n\
             content-type: {}\r\ncontent-length: {}\r\n\r\n{body}",
            self.body.content_type,
            body.len()
        )
    }
}

// === impl Body ===

impl Body {
    pub(super) fn json(bytes: usize) -> Self {
        const ITEM: &str = r#"{"sku":"A000001","count":3,"note":"gift wrap"},"#;
        const END: &str = r#"{}],"kind":"pay","id":"order-#"}"#;
        let items = ITEM.repeat((bytes - END.len() - 10) / ITEM.len());
        Self { content_type: "application/json", text: format!(r#"{{"items":[{items}{END}"#) }
    }

    pub(super) fn form(bytes: usize) -> Self {
        let field = |number| format!("items%5B{number:05}%5D%5Bnote%5D=gift+wrap&");
        let fields: String = (0..bytes / field(0).len()).map(field).collect();
        Self { content_type: "application/x-www-form-urlencoded", text: fields + "id=order-#" }
    }

    pub(super) fn multipart(bytes: usize) -> Self {
        let part = |name: &str, content: &str| {
            format!(
                "--limit\r\ncontent-disposition: form-data; name=\"{name}\"\r\n\r\n{content}\r\n"
            )
        };
        let file = "A line of the file.\n".repeat(bytes / 20);
        let text = part("file", &file) + &part("id", "order-#") + "--limit--\r\n";
        Self { content_type: "multipart/form-data; boundary=limit", text }
    }

    pub(super) const fn none() -> Self {
        Self { content_type: "application/json", text: String::new() }
    }
}

// === impl Upstream ===

impl Upstream {
    pub(super) async fn start() -> anyhow::Result<Self> {
        let listener = TcpListener::bind(ports::free()?).await?;
        let (address, executions) = (listener.local_addr()?, Arc::new(AtomicU64::new(0)));
        let counter = Arc::clone(&executions);
        let service = Router::new().fallback(async move |headers: HeaderMap, _: Bytes| {
            counter.fetch_add(1, Ordering::Relaxed);
            let (status, body) = answer(&headers);
            (status, [("content-type", "application/json")], body)
        });

        let mut task = JoinSet::new();
        task.spawn(axum::serve(listener, service).into_future());
        Ok(Self { address, executions, _task: task })
    }

    /// How many requests have reached it.
    pub(super) fn executions(&self) -> u64 {
        self.executions.load(Ordering::Relaxed)
    }
}

/// A gateway that asks who calls sends neither `x-status` nor `x-bytes`, and gets an `id` too.
fn answer(headers: &HeaderMap) -> (StatusCode, String) {
    let header = |name| headers.get(name).and_then(|value| value.to_str().ok());
    let status = header("x-status").and_then(|it| it.parse().ok()).unwrap_or(StatusCode::OK);
    let bytes = header("x-bytes").and_then(|it| it.parse().ok()).unwrap_or(SMALL_BYTES);

    let body = Body::json(bytes).text;
    let padding = " ".repeat(bytes - body.len());
    (status, body + &padding)
}
