//! An upstream that sends scripted responses, byte for byte, and keeps its requests.
//!
//! Use it for unusual HTTP, and to see exactly what reaches an upstream. Its paths are
//! `/BOOK/scripted/NAME`, so it works with every rule. `NAME` selects the responses.

use std::collections::HashMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use parking_lot::{Mutex, MutexGuard};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinHandle, JoinSet};

use crate::http1::{Message, Side};
use crate::stage::Setup;

/// How much is read at a time.
const PIECE_BYTES: usize = 16 * 1024;

/// The response to unexpected requests.
const UNEXPECTED: &str = "HTTP/1.1 599 Unexpected\r\ncontent-length: 0\r\n\r\n";

/// A running upstream. Dropping it ends all its connections.
#[derive(Debug)]
pub struct Scripted {
    address: SocketAddr,
    script: Arc<Script>,
    task: JoinHandle<()>,
}

#[derive(Debug, Default)]
struct Script {
    scenes: Mutex<HashMap<String, Scene>>,
}

/// What happens under one name.
#[derive(Debug, Default)]
struct Scene {
    responses: Vec<Vec<u8>>,
    received: Vec<Message>,
}

/// Leads a gateway's routes for [`path`] to an upstream on this machine.
///
/// # Errors
/// When `setup` lacks the text that this replaces.
pub fn lead_to(upstream: SocketAddr, setup: &mut Setup) -> anyhow::Result<()> {
    let route = include_str!("scripted/route.yaml");
    let port = upstream.port().to_string();
    let cluster = include_str!("scripted/cluster.yaml").replace("PORT", &port);
    setup.ingress.insert_before("- match: { prefix: \"/\" }", route)?;
    setup.inner.insert_before("- match: { prefix: \"/\" }", route)?;
    setup.inner.insert_before("- name: payments", &cluster)
}

/// The path of the request `name` in `book`.
#[must_use]
pub fn path(book: &str, name: &str) -> String {
    format!("/{book}/scripted/{name}")
}

/// A response with these header lines and this body, its length announced.
#[must_use]
pub fn response(status: u16, headers: &[&str], body: &str) -> String {
    let headers: String = headers.iter().map(|line| format!("{line}\r\n")).collect();
    let length = body.len();
    format!("HTTP/1.1 {status} Scripted\r\n{headers}content-length: {length}\r\n\r\n{body}")
}

// === impl Scripted ===

impl Scripted {
    /// Starts one that expects nothing.
    ///
    /// # Errors
    /// When it cannot listen.
    pub async fn start() -> anyhow::Result<Self> {
        // It never restarts, so any port will do.
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))
            .await
            .context("the scripted upstream cannot listen")?;
        let address = listener.local_addr()?;
        let script = Arc::new(Script::default());
        let task = tokio::spawn(accept(listener, Arc::clone(&script)));
        Ok(Self { address, script, task })
    }

    /// Leads a gateway's routes to it.
    ///
    /// # Errors
    /// When `setup` lacks the text that this replaces.
    pub fn stand_behind(&self, setup: &mut Setup) -> anyhow::Result<()> {
        lead_to(self.address, setup)
    }

    /// Sets the responses to the requests `name`, in order. Further requests get the last one again.
    pub fn respond_with<T: AsRef<[u8]>>(&self, name: &str, responses: &[T]) {
        let responses = responses.iter().map(|response| response.as_ref().to_vec()).collect();
        self.script.scenes().insert(name.to_owned(), Scene { responses, received: Vec::new() });
    }

    /// The requests `name` that it has received so far.
    #[must_use]
    pub fn all_received(&self, name: &str) -> Vec<Message> {
        self.script.scenes().get(name).map(|scene| scene.received.clone()).unwrap_or_default()
    }

    /// The same, with their number checked.
    ///
    /// # Errors
    /// When they are more or fewer than `times`.
    pub fn received(&self, name: &str, times: usize) -> anyhow::Result<Vec<Message>> {
        let received = self.all_received(name);
        ensure!(received.len() == times, "received {name} {} times: {received:#?}", received.len());
        Ok(received)
    }
}

impl Drop for Scripted {
    fn drop(&mut self) {
        self.task.abort();
    }
}

// === impl Script ===

impl Script {
    /// Keeps a request, and returns its response.
    fn receive(&self, request: Message) -> Vec<u8> {
        let target = request.start.split(' ').nth(1).unwrap_or_default();
        let path = target.split('?').next().unwrap_or_default();
        let name = path.rsplit('/').next().unwrap_or_default().to_owned();
        let mut scenes = self.scenes();
        let scene = scenes.entry(name).or_default();
        scene.received.push(request);
        let number = scene.received.len().min(scene.responses.len());
        let response = number.checked_sub(1).and_then(|index| scene.responses.get(index));
        response.map_or_else(|| UNEXPECTED.as_bytes().to_vec(), Clone::clone)
    }

    fn scenes(&self) -> MutexGuard<'_, HashMap<String, Scene>> {
        self.scenes.lock()
    }
}

async fn accept(listener: TcpListener, script: Arc<Script>) {
    let mut connections = JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        connections.spawn(listen(stream, Arc::clone(&script)));
        while connections.try_join_next().is_some() {}
    }
}

/// Responds to each request, until a response ends only with its connection.
async fn listen(mut stream: TcpStream, script: Arc<Script>) {
    let (mut bytes, mut piece) = (Vec::new(), vec![0; PIECE_BYTES]);
    loop {
        while let Some((request, length)) = Message::read(&bytes, Side::Request) {
            bytes.drain(..length);
            let response = script.receive(request);
            if stream.write_all(&response).await.is_err() || !leaves_open(&response) {
                // The other side may have closed already.
                let _ = stream.shutdown().await;
                return;
            }
        }
        match stream.read(&mut piece).await {
            Ok(length @ 1..) => bytes.extend_from_slice(&piece[..length]),
            Ok(0) | Err(_) => return,
        }
    }
}

/// Whether another request may follow on the connection.
fn leaves_open(mut response: &[u8]) -> bool {
    while let Some((message, length)) = Message::read(response, Side::Response) {
        if !message.is_interim() {
            let closes = message.lines("connection").any(|value| value.contains("close"));
            return length == response.len() && !closes;
        }
        response = &response[length..];
    }
    false
}

#[cfg(test)]
mod tests {
    use super::{Scripted, path, response};
    use crate::client::Request;
    use crate::client::raw::converse;

    #[tokio::test]
    async fn it_sends_the_scripted_responses_and_keeps_the_requests() {
        let upstream = Scripted::start().await.unwrap();
        upstream.respond_with("a", &[response(201, &["x-a: 1"], "first"), response(202, &[], "")]);
        let request = Request::post(&path("payments", "a")).header("x-b", "2").bytes("body");
        let statuses = [201, 202, 202];
        for status in statuses {
            let response = request.send(upstream.address).await.unwrap();
            assert_eq!(response.status, status);
        }
        let received = upstream.received("a", statuses.len()).unwrap();
        assert_eq!(received[0].start, "POST /payments/scripted/a HTTP/1.1");
        assert_eq!(
            (received[0].header("x-b"), received[0].body.as_slice()),
            (Some("2"), &b"body"[..])
        );
        assert!(upstream.received("a", 1).is_err());
    }

    #[tokio::test]
    async fn responses_without_a_length_end_with_their_connection() {
        let upstream = Scripted::start().await.unwrap();
        upstream.respond_with("a", &["HTTP/1.1 103 Early\r\n\r\nHTTP/1.1 200 OK\r\n\r\nall of it"]);
        let (interim, last) =
            converse(upstream.address, b"GET /a HTTP/1.1\r\nhost: a\r\n\r\n").await.unwrap();
        assert_eq!((interim.len(), last.body.as_slice()), (1, &b"all of it"[..]));
    }
}
