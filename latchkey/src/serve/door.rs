//! Listeners.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::{Extension, Router};
use latchkey_state::endpoint::Caller;
use rustls::ServerConfig;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;
use tracing::warn;

use super::connection::{Served, converse, stopped};
use super::connections::{Connections, Strangers};
use super::files::Certificate;
use super::{ServeError, http2};
use latchkey_admin_api::Peer;

/// The length of the kernel's queue.
const BACKLOG: u32 = 1024;

/// The pause after a failed accept, for example without free file descriptors.
const ACCEPT_AGAIN: Duration = Duration::from_millis(500);

/// These errors concern a single connection.
const GONE: [ErrorKind; 3] =
    [ErrorKind::ConnectionAborted, ErrorKind::ConnectionRefused, ErrorKind::ConnectionReset];

/// A bound address. It refuses connections until `listen`.
#[derive(Debug)]
pub(super) struct Socket {
    field: &'static str,
    address: SocketAddr,
    socket: TcpSocket,
}

/// A listener.
#[derive(Debug)]
pub(super) struct Door {
    listener: TcpListener,
    address: SocketAddr,
    connections: Connections,
    is_admin: bool,
    certificate: Option<Certificate>,
}

impl Socket {
    /// Binds the address of the setting `field`.
    pub(super) fn bind(field: &'static str, address: SocketAddr) -> Result<Self, ServeError> {
        let bind = || {
            let socket =
                if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
            // Lets a server restart immediately.
            socket.set_reuseaddr(true)?;
            socket.bind(address)?;
            Ok(socket)
        };
        let socket = bind().map_err(|why| refused(field, address, why))?;
        Ok(Self { field, address, socket })
    }

    /// Listens for up to `connections`, with TLS if there is a certificate.
    pub(super) fn listen(
        self,
        connections: u32,
        certificate: Option<Certificate>,
    ) -> Result<Door, ServeError> {
        let Self { field, address, socket } = self;
        let listen = || {
            let listener = socket.listen(BACKLOG)?;
            let address = listener.local_addr()?;
            Ok((listener, address))
        };
        let (listener, address) = listen().map_err(|why| refused(field, address, why))?;
        let is_admin = field == "admin_listen";
        let connections = Connections::none(connections, is_admin);
        Ok(Door { listener, address, connections, is_admin, certificate })
    }
}

fn refused(field: &'static str, address: SocketAddr, why: std::io::Error) -> ServeError {
    let remedy = if why.kind() == ErrorKind::AddrInUse {
        let off = if field == "metrics_listen" { ", or off" } else { "" };
        format!(
            "Another process uses it. Stop that process, or set {field} to another address{off}."
        )
    } else if why.kind() == ErrorKind::PermissionDenied {
        format!("Set {field} to a port above 1023, or give this user access to the port.")
    } else {
        format!("Set {field} to an address of this machine.")
    };
    ServeError::Listen { field, address, why, remedy }
}

impl Door {
    /// The address, with the actual port.
    #[must_use]
    pub(super) fn address(&self) -> SocketAddr {
        self.address
    }

    /// The URL.
    #[must_use]
    pub(super) fn url(&self) -> String {
        let scheme = if self.certificate.is_some() { "https" } else { "http" };
        format!("{scheme}://{}", self.address)
    }

    /// The connections.
    #[must_use]
    pub(super) fn connections(&self) -> Connections {
        self.connections.clone()
    }

    /// Serves `routes` until `stop` is true, then finishes accepted requests.
    pub(super) async fn serve(self, routes: Router, mut stop: watch::Receiver<bool>) {
        let Self { listener, connections, is_admin, certificate, .. } = self;
        // Only browsers bring cookies.
        let head_bytes = if is_admin { 64 << 10 } else { 16 << 10 };
        let mut strangers = Strangers::default();
        loop {
            let accept = async {
                let stream = accept(&listener).await;
                Some((stream, connections.enter(&mut strangers).await?))
            };
            let (stream, permit) = tokio::select! {
                Some(accepted) = accept => accepted,
                () = stopped(&mut stop) => break,
            };
            let peer = Peer(stream.peer_addr().ok().map(|peer| peer.ip()));
            let served = Served { routes: routes.clone().layer(Extension(peer)), head_bytes };
            let tls = certificate.clone().map(|mut files| {
                let acceptor = acceptor(&files.borrow_and_update().config, is_admin);
                (acceptor, files)
            });
            let caller = Arc::new(Caller::default());
            let serving = converse(stream, tls, caller.clone(), served, stop.clone(), permit);
            strangers.add(
                (caller, peer.0),
                tokio::spawn(serving).abort_handle(),
                connections.count(),
            );
        }
        drop(listener);
        connections.gone().await;
    }
}

/// Browsers open only six connections with HTTP/1.1, so they get HTTP/2.
fn acceptor(config: &Arc<ServerConfig>, is_admin: bool) -> TlsAcceptor {
    let mut config = Arc::clone(config);
    if is_admin {
        Arc::make_mut(&mut config).alpn_protocols.insert(0, http2::ALPN.to_vec());
    }
    config.into()
}

async fn accept(listener: &TcpListener) -> TcpStream {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => return stream,
            Err(error) if GONE.contains(&error.kind()) => {}
            Err(error) => {
                warn!(%error, "cannot accept connections");
                tokio::time::sleep(ACCEPT_AGAIN).await;
            }
        }
    }
}
