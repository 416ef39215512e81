//! Hostile connections.

use std::net::SocketAddr;

use anyhow::Context as _;
use hyper::Method;
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpSocket, TcpStream};

use crate::client::Request;
use crate::stage::Stage;

/// So little that a response does not fit.
const RECEIVE_BUFFER: u32 = 4096;

/// A listener of the server.
#[derive(Clone, Copy, Debug)]
pub(super) enum Target {
    State,
    Metrics,
    Admin,
}

/// What hostile connections do.
#[derive(Clone, Copy, Debug)]
pub(super) enum Attack {
    Silent,
    HalfHead,
    UnfinishedBody,
    SlowReader,
    StoppedHandshake,
}

// === impl Target ===

impl Target {
    pub(super) const ALL: [Self; 3] = [Self::State, Self::Metrics, Self::Admin];

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::State => "state",
            Self::Metrics => "metrics",
            Self::Admin => "admin",
        }
    }

    fn address(self, stage: &Stage) -> SocketAddr {
        match self {
            Self::State => stage.server.address(),
            Self::Metrics => stage.metrics(),
            Self::Admin => stage.admin(),
        }
    }

    /// Where a stranger can send a body.
    const fn body_path(self) -> &'static str {
        match self {
            Self::State => "/state/v2/batch",
            Self::Metrics => "/metrics",
            Self::Admin => "/api/v1/session",
        }
    }

    /// The longest response that a stranger gets.
    async fn long_path(self, stage: &Stage) -> anyhow::Result<String> {
        match self {
            Self::State => Ok("/readyz".to_owned()),
            Self::Metrics => Ok("/metrics".to_owned()),
            Self::Admin => {
                let page = Request::new(Method::GET, "/").header("host", "localhost");
                let page = page.send(stage.admin()).await?.body;
                let page = String::from_utf8_lossy(&page).into_owned();
                let mut paths = page.split('"').filter(|it| it.ends_with(".wasm"));
                Ok(paths.next().context("the dashboard has no wasm")?.to_owned())
            }
        }
    }
}

// === impl Attack ===

impl Attack {
    pub(super) const ALL: [Self; 5] = [
        Self::Silent,
        Self::HalfHead,
        Self::UnfinishedBody,
        Self::SlowReader,
        Self::StoppedHandshake,
    ];

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Silent => "silent",
            Self::HalfHead => "half a head",
            Self::UnfinishedBody => "unfinished body",
            Self::SlowReader => "reads no response",
            Self::StoppedHandshake => "stopped TLS handshake",
        }
    }

    /// Whether the server has to use TLS.
    pub(super) const fn needs_tls(self) -> bool {
        matches!(self, Self::StoppedHandshake)
    }

    /// Opens the connections. They last until they are dropped, or the server closes them.
    pub(super) async fn begin(
        self,
        stage: &Stage,
        target: Target,
        connections: usize,
    ) -> anyhow::Result<Vec<TcpStream>> {
        let bytes = self.bytes(stage, target).await?;
        let mut streams = Vec::with_capacity(connections);
        for _ in 0..connections {
            let socket = TcpSocket::new_v4()?;
            socket.set_recv_buffer_size(RECEIVE_BUFFER)?;
            let mut stream = socket.connect(target.address(stage)).await?;
            // The server may have closed the connection.
            let _ = stream.write_all(&bytes).await;
            streams.push(stream);
        }
        Ok(streams)
    }

    async fn bytes(self, stage: &Stage, target: Target) -> anyhow::Result<Vec<u8>> {
        Ok(match self {
            Self::Silent => Vec::new(),
            Self::HalfHead => b"GET / HTTP/1.1\r\nhost: localhost\r\nx-half: ".to_vec(),
            Self::UnfinishedBody => {
                let head = format!(
                    "POST {} HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n\
                     content-length: 4096\r\n\r\n",
                    target.body_path()
                );
                [head.as_bytes(), &[b' '; 4095]].concat()
            }
            Self::SlowReader => {
                let path = target.long_path(stage).await?;
                format!("GET {path} HTTP/1.1\r\nhost: localhost\r\n\r\n").into_bytes()
            }
            // The start of a TLS record of 512 bytes.
            Self::StoppedHandshake => vec![22, 3, 1, 2, 0, 1],
        })
    }
}
