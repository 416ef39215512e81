//! Parses and prints `host:port` addresses, such as those in the flags of `latchkey envoy-config`.

use std::net::IpAddr;
use std::str::FromStr;

use serde::Serialize;

/// A host and a port, as `payments.internal:8080` or `[::1]:8080`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Endpoint {
    /// A name, or an address without brackets.
    pub host: String,
    /// Never 0.
    pub port: u16,
}

impl Endpoint {
    pub(crate) fn is_name(&self) -> bool {
        self.host.parse::<IpAddr>().is_err()
    }
}

/// Whether this host is the machine itself.
pub(crate) fn is_local(host: &str) -> bool {
    host.parse().map_or(host == "localhost", |address: IpAddr| address.is_loopback())
}

impl FromStr for Endpoint {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const ADVICE: &str = "write a host and a port, as payments.internal:8080 or [::1]:8080";

        let (host, port) = text.rsplit_once(':').ok_or(ADVICE)?;
        let port = port.parse().ok().filter(|port| *port != 0).ok_or(ADVICE)?;
        let literal = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
        let is_name = |name: &str| {
            let ascii = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
            !name.is_empty() && name.bytes().all(ascii)
        };

        let host = match literal {
            Some(address) => address.parse::<std::net::Ipv6Addr>().map_err(|_| ADVICE)?.to_string(),
            None if is_name(host) => host.to_owned(),
            None => return Err(ADVICE),
        };
        Ok(Self { host, port })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_have_a_host_and_a_port() {
        let read = |text: &str| text.parse::<Endpoint>().ok().map(|it| (it.host, it.port));
        assert_eq!(read("pay.internal:80"), Some(("pay.internal".to_owned(), 80)));
        assert_eq!(read("[::1]:8080"), Some(("::1".to_owned(), 8080)));
        let wrong = [
            "pay",
            "pay:",
            "pay:0",
            "pay:65536",
            ":80",
            "::1:80",
            "http://pay:80",
            "a b:1",
            "[x]:1",
        ];
        assert_eq!(wrong.map(read), [const { None }; 9]);
    }
}
