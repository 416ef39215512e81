//! Finds free ports for the gateway and server that `latchkey up` starts, and resolves the upstream service's address.

use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream, ToSocketAddrs as _};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};
use latchkey_admin_api::LOCAL_NAME;
use latchkey_envoy_files::Endpoint;

use super::child::log;

/// Holds `port` on loopback, or any port if that is in use. Envoy would share it with another Envoy.
pub(super) fn free(port: u16) -> Result<TcpListener> {
    let bind = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port));
    bind(port).or_else(|_| bind(0)).context("cannot listen on 127.0.0.1")
}

/// Holds the address that `flag` names, or else a [`free`] one.
pub(super) fn chosen(flag: &str, address: Option<SocketAddr>, port: u16) -> Result<TcpListener> {
    let Some(address) = address else { return free(port) };
    TcpListener::bind(address)
        .map_err(|error| anyhow!("cannot listen on {address}: {error}. Pass another {flag}"))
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
    let open =
        found.iter().find(|it| TcpStream::connect_timeout(it, Duration::from_secs(1)).is_ok());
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
