//! A load generator that costs little: raw HTTP/1.1 on connections that are kept.

use std::io::Write as _;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

use super::Proxy;
use crate::client::Client;

/// Larger than any response here.
pub(super) const ANSWER_BYTES_MAX: usize = 16 * 1024;

/// The header with a request's label.
pub(super) const LABEL_HEADER: &str = "x-order";

/// Which keys are sent.
#[derive(Clone, Debug)]
pub(super) enum Keys {
    /// Keys that were never sent.
    New { run: u32 },
    /// The keys of an earlier run, repeated in order.
    Known { run: u32, counts: Vec<u64> },
}

/// A load.
pub(super) struct Load {
    pub(super) to: SocketAddr,
    /// The proxy under test.
    pub(super) proxy: Proxy,
    pub(super) keys: Keys,
    /// Whether each request also has its key as a label.
    pub(super) has_labels: bool,
    /// Bytes in each body.
    pub(super) body: usize,
}

/// The results.
#[derive(Debug, Default)]
pub(super) struct Measured {
    pub(super) elapsed: Duration,
    /// Answers by connection.
    pub(super) by_connection: Vec<u64>,
    /// Time of each response, in ascending order.
    pub(super) latencies: Vec<Duration>,
}

// === impl Measured ===

impl Measured {
    pub(super) const fn requests(&self) -> usize {
        self.latencies.len()
    }

    /// Answers per second.
    pub(super) fn throughput(&self) -> f64 {
        self.requests() as f64 / self.elapsed.as_secs_f64()
    }

    /// The time in which this share of the responses, from 0 to 1, arrived.
    pub(super) fn quantile(&self, share: f64) -> Duration {
        let last = self.requests().saturating_sub(1);
        let at = (last as f64 * share).round();
        self.latencies.get(at as usize).copied().unwrap_or_default()
    }
}

// === impl Keys ===

impl Keys {
    /// The key of a connection's request of this number.
    fn write(&self, into: &mut Vec<u8>, connection: usize, number: u64) {
        let (run, number) = match self {
            Self::New { run } => (run, number),
            Self::Known { run, counts } => (run, number % counts[connection].max(1)),
        };
        // Writing to a Vec cannot fail.
        let _ = write!(into, "bench-{run}-{connection}-{number}");
    }
}

// === impl Load ===

impl Load {
    /// Sends on all connections at once for `duration`.
    pub(super) async fn run(
        self,
        connections: usize,
        duration: Duration,
    ) -> anyhow::Result<Measured> {
        let mut streams = Vec::with_capacity(connections);
        for _ in 0..connections {
            let stream = TcpStream::connect(self.to).await.context("no connection")?;
            stream.set_nodelay(true)?;
            streams.push(stream);
        }
        let load = std::sync::Arc::new(self);
        let started = Instant::now();
        let mut conversations = JoinSet::new();
        for (number, stream) in streams.into_iter().enumerate() {
            let load = std::sync::Arc::clone(&load);
            conversations.spawn(async move {
                Ok::<_, anyhow::Error>((
                    number,
                    load.converse(stream, number, started + duration).await?,
                ))
            });
        }
        let mut measured = Measured { by_connection: vec![0; connections], ..Measured::default() };
        while let Some(done) = conversations.join_next().await {
            let (number, latencies) = done??;
            measured.by_connection[number] = latencies.len() as u64;
            measured.latencies.extend(latencies);
        }
        measured.elapsed = started.elapsed();
        measured.latencies.sort_unstable();
        Ok(measured)
    }

    async fn converse(
        &self,
        mut stream: TcpStream,
        connection: usize,
        end: Instant,
    ) -> anyhow::Result<Vec<Duration>> {
        let mut latencies = Vec::new();
        let mut request = Vec::new();
        let mut response = vec![0; ANSWER_BYTES_MAX];
        let mut sent = Instant::now();
        while sent < end {
            request.clear();
            self.write_request(&mut request, connection, latencies.len() as u64);
            stream.write_all(&request).await?;
            let (head, _) = read_response(&mut stream, &mut response).await?;
            let now = Instant::now();
            latencies.push(now - sent);
            sent = now;
            self.check(&response[..head])?;
        }
        Ok(latencies)
    }

    fn write_request(&self, into: &mut Vec<u8>, connection: usize, number: u64) {
        // Writing to a Vec cannot fail.
        let _ = write!(
            into,
            "POST {} HTTP/1.1\r\nhost: payments.example\r\nx-api-key: {}\r\n\
             content-type: application/json\r\ncontent-length: {}\r\nidempotency-key: ",
            self.proxy.path(),
            Client::Acme.api_key(),
            self.body
        );
        self.keys.write(into, connection, number);
        if self.has_labels {
            let _ = write!(into, "\r\n{LABEL_HEADER}: ");
            self.keys.write(into, connection, number);
        }
        if self.proxy == Proxy::Asking {
            // Envoy removes the API key.
            let _ = write!(into, "\r\nauthorization: Bearer {}", Client::Acme.api_key());
        }
        into.extend_from_slice(b"\r\n\r\n");
        into.resize(into.len() + self.body, b'x');
    }

    /// A benchmark of errors would be worth nothing. The peer does not mark replays.
    fn check(&self, head: &[u8]) -> anyhow::Result<()> {
        let marked = find(head, b"\r\nidempotent-replayed: true\r\n").is_some();
        let replayed = matches!(self.keys, Keys::Known { .. }) && self.proxy != Proxy::Peer;
        ensure!(
            head.starts_with(b"HTTP/1.1 201 ") && marked == replayed,
            "a response is not what it must be: {}",
            String::from_utf8_lossy(head)
        );
        Ok(())
    }
}

/// Reads one whole response, and says where its head and its body end.
pub(super) async fn read_response(
    stream: &mut TcpStream,
    into: &mut [u8],
) -> anyhow::Result<(usize, usize)> {
    const END: &[u8] = b"\r\n\r\n";
    const LENGTH: &[u8] = b"\r\ncontent-length: ";
    let mut filled = 0;
    loop {
        let read = stream.read(&mut into[filled..]).await?;
        ensure!(read > 0, "the gateway closed, or its response is too large");
        filled += read;
        let Some(end) = find(&into[..filled], END) else { continue };
        let head = end + END.len();
        let at = find(&into[..head], LENGTH).context("a response without its length")?;
        let digits = into[at + LENGTH.len()..head].iter().take_while(|byte| byte.is_ascii_digit());
        let length = digits.fold(0, |length, digit| length * 10 + usize::from(digit - b'0'));
        if filled >= head + length {
            return Ok((head, head + length));
        }
    }
}

fn find(bytes: &[u8], what: &[u8]) -> Option<usize> {
    bytes.windows(what.len()).position(|window| window == what)
}
