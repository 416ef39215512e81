//! Finds free ports for the gateway and server that `latchkey up` starts, and resolves the upstream
//! service's address.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpStream, ToSocketAddrs as _};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};
use latchkey_admin_api::LOCAL_NAME;
use latchkey_envoy_files::Endpoint;
use tokio::net::TcpSocket;

use super::child::log;

/// Holds `port` on loopback, or any port if that is in use. Envoy cannot do this check, because it
/// would share a used port with another Envoy.
pub(super) fn free(port: u16) -> Result<TcpSocket> {
    let bind = |port| hold((Ipv4Addr::LOCALHOST, port).into());
    bind(port).or_else(|_| bind(0)).context("cannot listen on 127.0.0.1")
}

/// Holds the `address` that the user gave with `flag`. Without one, holds the usual `port`, or any
/// [`free`] one.
pub(super) fn chosen(flag: &str, address: Option<SocketAddr>, port: u16) -> Result<TcpSocket> {
    let Some(address) = address else { return free(port) };
    hold(address)
        .map_err(|error| anyhow!("cannot listen on {address}: {error}. Pass another {flag}"))
}

/// Binds without listening, because scripts take an open port as the sign that the gateway is
/// ready.
fn hold(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    // SO_REUSEADDR lets another `up` hold the port too. So set it only if needed, as for
    // connections in TIME_WAIT.
    if socket.bind(address).is_err() {
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
    }
    Ok(socket)
}

/// Where this machine reaches a listener.
pub(super) fn reachable(mut listen: SocketAddr) -> SocketAddr {
    if listen.ip().is_unspecified() {
        listen.set_ip(if listen.is_ipv4() {
            Ipv4Addr::LOCALHOST.into()
        } else {
            std::net::Ipv6Addr::LOCALHOST.into()
        });
    }
    listen
}

/// The address at which the service listens. `localhost` has two, and most services use only one.
pub(super) fn service(Endpoint { host, port }: &Endpoint) -> Result<SocketAddr> {
    let found = (host.as_str(), *port).to_socket_addrs().into_iter().flatten();
    let mut found: Vec<_> = found.map(reachable).collect();
    found.sort();
    let first = found.first().with_context(|| format!("unknown host {host}. Check --upstream"))?;

    let open = found
        .iter()
        .find(|address| TcpStream::connect_timeout(address, Duration::from_secs(1)).is_ok());
    if open.is_none() {
        log(
            "up",
            &format!("nothing listens on {first}. Requests get 503 until you start your service"),
        );
    }
    Ok(*open.unwrap_or(first))
}

/// The dashboard's address with the name under which the browser has signed in.
pub(super) fn dashboard_url(address: SocketAddr) -> String {
    format!("http://{}", reachable(address))
        .replace("http://127.0.0.1:", &format!("http://{LOCAL_NAME}:"))
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn a_held_port_is_taken_and_does_not_look_ready() {
        let held = free(0).unwrap();
        let address = held.local_addr().unwrap();
        assert!(hold(address).is_err());
        assert!(TcpStream::connect(address).is_err());
    }

    #[test]
    fn a_listener_keeps_its_port_and_its_connections_do_not() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let _connection = (TcpStream::connect(address).unwrap(), listener.accept().unwrap());
        assert!(hold(address).is_err());
        // Unlike closing, this also ends the copy in a child that another test is just starting.
        TcpStream::from(std::os::fd::OwnedFd::from(listener))
            .shutdown(std::net::Shutdown::Both)
            .ok();
        assert!(hold(address).is_ok());
    }
}
