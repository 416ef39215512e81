//! A service that takes the same time for each request, and counts how often each operation has run.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::{JoinHandle, JoinSet};

use super::clients::CONNECTIONS_MAX;

/// How long a request takes.
pub(super) const WORK: Duration = Duration::from_millis(50);

const RESPONSE_BYTES: usize = 1_000;

/// How often each operation has run, by its number.
type Runs = Arc<Mutex<BTreeMap<u64, u32>>>;

/// The running service. Dropping it ends it.
pub(super) struct Counting {
    address: SocketAddr,
    runs: Runs,
    task: JoinHandle<()>,
}

impl Counting {
    pub(super) fn start() -> anyhow::Result<Self> {
        let socket = TcpSocket::new_v4()?;
        socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;
        let listener = socket.listen(CONNECTIONS_MAX.try_into()?)?;

        let runs = Runs::default();
        let address = listener.local_addr()?;
        let task = tokio::spawn(accept(listener, Arc::clone(&runs)));
        Ok(Self { address, runs, task })
    }

    pub(super) const fn address(&self) -> SocketAddr {
        self.address
    }

    /// How many operations have run more than once.
    pub(super) fn ran_twice(&self) -> usize {
        self.runs.lock().values().filter(|runs| **runs > 1).count()
    }
}

impl Drop for Counting {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn accept(listener: TcpListener, runs: Runs) {
    let body = "x".repeat(RESPONSE_BYTES);
    let response: Arc<str> =
        format!("HTTP/1.1 201 Created\r\ncontent-length: {RESPONSE_BYTES}\r\n\r\n{body}").into();

    let mut connections = JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        connections.spawn(serve(stream, Arc::clone(&runs), Arc::clone(&response)));
        while connections.try_join_next().is_some() {}
    }
}

/// Serves one connection until it ends. Each request ends with its body, such as `{"id":17}`.
async fn serve(mut stream: TcpStream, runs: Runs, response: Arc<str>) -> Option<()> {
    let mut request = Vec::with_capacity(1024);
    loop {
        request.clear();
        let operation = loop {
            if stream.read_buf(&mut request).await.ok()? == 0 {
                return None;
            }
            if let Some(operation) = operation_in(&request) {
                break operation;
            }
        };

        *runs.lock().entry(operation).or_default() += 1;
        tokio::time::sleep(WORK).await;
        stream.write_all(response.as_bytes()).await.ok()?;
    }
}

fn operation_in(request: &[u8]) -> Option<u64> {
    let digits = request.strip_suffix(b"}")?.rsplit(|byte| *byte == b':').next()?;
    std::str::from_utf8(digits).ok()?.parse().ok()
}
