//! Binds an address, and accepts connections on it.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::{Extension, Router};
use latchkey_state::endpoint::{Caller, IsCrowded};
use rustls::ServerConfig;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;
use tracing::warn;

use super::certificate::Certificate;
use super::connection::serve_connection;
use super::connections::Connections;
use super::http2;
use super::kind::ListenerKind;
use super::served::{Served, stopped};
use super::unauthenticated::Unauthenticated;
use crate::serve::error::ServeError;
use latchkey_admin_api::Peer;

/// The length of the kernel's queue.
const BACKLOG: u32 = 1024;

/// The pause after a failed accept, for example without free file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(500);

/// These errors concern a single connection.
const CONNECTION_ERRORS: [ErrorKind; 3] =
    [ErrorKind::ConnectionAborted, ErrorKind::ConnectionRefused, ErrorKind::ConnectionReset];

/// A bound address. It refuses connections until `listen`.
#[derive(Debug)]
pub(crate) struct Socket {
    kind: ListenerKind,
    address: SocketAddr,
    socket: TcpSocket,
}

/// A socket that accepts connections.
#[derive(Debug)]
pub(crate) struct Listener {
    listener: TcpListener,
    address: SocketAddr,
    connections: Connections,
    kind: ListenerKind,
    certificate: Option<Certificate>,
}

impl Socket {
    /// Binds the address of a listener.
    pub(crate) fn bind(kind: ListenerKind, address: SocketAddr) -> Result<Self, ServeError> {
        let bind = || {
            let socket =
                if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
            // Lets a server restart immediately.
            socket.set_reuseaddr(true)?;
            socket.bind(address)?;
            Ok(socket)
        };
        let socket = bind().map_err(|why| cannot_listen(kind, address, why))?;
        Ok(Self { kind, address, socket })
    }

    /// Listens for up to `connections_max`, with TLS if there is a certificate.
    pub(crate) fn listen(
        self,
        connections_max: u32,
        certificate: Option<Certificate>,
    ) -> Result<Listener, ServeError> {
        let Self { kind, address, socket } = self;
        let listen = || {
            let listener = socket.listen(BACKLOG)?;
            let address = listener.local_addr()?;
            Ok((listener, address))
        };
        let (listener, address) = listen().map_err(|why| cannot_listen(kind, address, why))?;
        let connections = Connections::new(kind, connections_max);
        Ok(Listener { listener, address, connections, kind, certificate })
    }
}

fn cannot_listen(kind: ListenerKind, address: SocketAddr, why: std::io::Error) -> ServeError {
    let field = kind.setting();
    let remedy = if why.kind() == ErrorKind::AddrInUse {
        let off = if kind == ListenerKind::Metrics { ", or off" } else { "" };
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

impl Listener {
    /// The address, with the actual port.
    #[must_use]
    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// The URL.
    #[must_use]
    pub(crate) fn url(&self) -> String {
        let scheme = if self.certificate.is_some() { "https" } else { "http" };
        format!("{scheme}://{}", self.address)
    }

    /// The connections.
    #[must_use]
    pub(crate) fn connections(&self) -> Connections {
        self.connections.clone()
    }

    /// Serves `routes` until `stop` is true, then finishes accepted requests.
    pub(crate) async fn serve(self, routes: Router, mut stop: watch::Receiver<bool>) {
        let Self { listener, connections, kind, certificate, .. } = self;
        let head_bytes = kind.head_bytes_max();
        let counted = connections.clone();
        let routes = routes.layer(Extension(IsCrowded(Arc::new(move || counted.is_crowded()))));
        let mut unauthenticated = Unauthenticated::default();

        loop {
            let accept = async {
                let stream = accept(&listener).await;
                Some((stream, connections.enter(&mut unauthenticated).await?))
            };
            let (stream, permit) = tokio::select! {
                Some(accepted) = accept => accepted,
                () = stopped(&mut stop) => break,
            };

            let peer = Peer(stream.peer_addr().ok().map(|peer| peer.ip()));
            let served = Served { routes: routes.clone().layer(Extension(peer)), head_bytes };
            let tls = certificate.clone().map(|mut certificate| {
                let acceptor = acceptor(&certificate.borrow_and_update().config, kind);
                (acceptor, certificate)
            });

            let caller = Arc::new(Caller::default());
            let serving =
                serve_connection(stream, tls, caller.clone(), served, stop.clone(), permit);
            let task = tokio::spawn(serving).abort_handle();
            unauthenticated.add(caller, peer.0, task, connections.count());
        }

        drop(listener);
        connections.all_ended().await;
    }
}

fn acceptor(config: &Arc<ServerConfig>, kind: ListenerKind) -> TlsAcceptor {
    let mut config = Arc::clone(config);
    if kind.offers_http2() {
        Arc::make_mut(&mut config).alpn_protocols.insert(0, http2::ALPN.to_vec());
    }
    config.into()
}

async fn accept(listener: &TcpListener) -> TcpStream {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => return stream,
            Err(error) if CONNECTION_ERRORS.contains(&error.kind()) => {}
            Err(error) => {
                warn!(%error, "cannot accept connections");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}
