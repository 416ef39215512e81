//! Where a request comes from, also behind proxies.

use std::net::{IpAddr, SocketAddr};

use axum::http::HeaderMap;
use axum::http::header::HOST;
use ipnet::IpNet;

/// A host name that browsers resolve to this machine. Cookies ignore ports, so with plain
/// `localhost` other local programs would get the session's cookie.
pub const LOCAL_NAME: &str = "latchkey.localhost";

/// A client's address, as its connection has it.
#[derive(Clone, Copy, Debug)]
pub struct Peer(pub Option<IpAddr>);

/// How visitors reach this server.
pub(crate) struct Site<'a> {
    pub(crate) base_path: &'a str,
    pub(crate) trusted_proxies: &'a [IpNet],
    /// Whether browsers always use TLS.
    pub(crate) is_secure: bool,
}

/// Where a request comes from. A middleware adds it to every request.
#[derive(Clone, Debug)]
pub(crate) struct Visitor {
    /// The client's address.
    pub(crate) address: Option<IpAddr>,
    /// The request's id.
    pub(crate) request: String,
    /// This server's name and port, as the browser knows them.
    pub(crate) host: String,
    /// The prefix of every path on this server.
    pub(crate) base_path: String,
    /// Whether the browser uses TLS.
    pub(crate) is_secure: bool,
}

// === impl Visitor ===

impl Visitor {
    pub(crate) fn new(
        peer: Option<IpAddr>,
        headers: &HeaderMap,
        site: &Site<'_>,
        request: &str,
    ) -> Self {
        let text =
            |name| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let trusted = site.trusted_proxies;
        let has_proxy = peer.is_some_and(|peer| is_trusted(trusted, peer.to_canonical()));
        Self {
            address: client_address(peer, headers, trusted),
            request: request.to_owned(),
            host: text(HOST.as_str()).to_owned(),
            base_path: site.base_path.to_owned(),
            is_secure: site.is_secure || (has_proxy && text("x-forwarded-proto") == "https"),
        }
    }

    /// The address for logs.
    pub(crate) fn address(&self) -> String {
        self.address.map_or_else(|| "unknown".to_owned(), |address| address.to_string())
    }
}

/// The client's address: the last one in `X-Forwarded-For` that is not a trusted proxy.
///
/// The header counts only if a trusted proxy sent it. Each proxy adds the address that called it at
/// the end, and clients can write anything before that.
fn client_address(peer: Option<IpAddr>, headers: &HeaderMap, trusted: &[IpNet]) -> Option<IpAddr> {
    let mut client = peer?.to_canonical();
    let lines = headers.get_all("x-forwarded-for").into_iter().rev();
    let mut forwarded =
        lines.flat_map(|line| line.to_str().unwrap_or_default().rsplit(',')).map(address);
    while is_trusted(trusted, client) {
        let Some(Some(before)) = forwarded.next() else { break };
        client = before;
    }
    Some(client)
}

fn is_trusted(trusted: &[IpNet], address: IpAddr) -> bool {
    trusted.iter().any(|network| network.contains(&address))
}

/// Some proxies add the port.
fn address(text: &str) -> Option<IpAddr> {
    let text = text.trim();
    let address = text.parse().or_else(|_| text.parse::<SocketAddr>().map(|socket| socket.ip()));
    address.ok().map(|address| address.to_canonical())
}

pub(crate) fn without_port(host: &str) -> &str {
    match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
        Some(_) | None => host,
    }
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;

    #[test]
    fn the_last_address_that_is_no_trusted_proxy_counts() {
        let trusted = ["10.0.0.0/8".parse().unwrap(), "2001:db8::7/128".parse().unwrap()];
        let client = |peer: &str, lines: &[&'static str]| {
            let mut headers = HeaderMap::new();
            for line in lines {
                headers.append("x-forwarded-for", HeaderValue::from_static(line));
            }
            client_address(Some(peer.parse().unwrap()), &headers, &trusted).unwrap().to_string()
        };
        assert_eq!(client("10.0.0.1", &["1.1.1.1, 192.0.2.7, 10.2.0.1"]), "192.0.2.7");
        assert_eq!(client("::ffff:10.0.0.1", &["192.0.2.7:4711"]), "192.0.2.7");
        assert_eq!(client("2001:db8::7", &["1.1.1.1", "192.0.2.7"]), "192.0.2.7");
        assert_eq!(client("192.0.2.9", &["1.1.1.1"]), "192.0.2.9", "not a proxy");
        assert_eq!(client("10.0.0.1", &["1.1.1.1, unknown"]), "10.0.0.1", "it stops there");
        assert_eq!(client("10.0.0.1", &[]), "10.0.0.1");
    }
}
