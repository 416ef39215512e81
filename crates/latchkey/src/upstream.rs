//! Parses `--upstream` of `latchkey up` and `envoy-config`, and finds the CAs that Envoy trusts for
//! an `https://` one.

use std::path::{Path, PathBuf};
use std::str::FromStr;

use latchkey_envoy_files::{Endpoint, UpstreamTls};

/// Where Debian, Red Hat, SUSE and macOS keep their authorities. Envoy trusts none by default.
const SYSTEM_AUTHORITIES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// The service behind the gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Upstream {
    pub(crate) endpoint: Endpoint,
    pub(crate) is_https: bool,
}

impl Upstream {
    /// `None` for plain HTTP. `authorities` is the value of `--upstream-ca`.
    pub(crate) fn tls(
        &self,
        authorities: Option<&Path>,
    ) -> Result<Option<UpstreamTls>, &'static str> {
        if !self.is_https {
            return match authorities {
                Some(_) => Err("--upstream-ca needs an --upstream with https://"),
                None => Ok(None),
            };
        }

        Ok(Some(UpstreamTls {
            server: self.endpoint.clone(),
            authorities: authorities.map_or_else(system_authorities, Path::to_owned),
        }))
    }
}

fn system_authorities() -> PathBuf {
    if let Some(file) = std::env::var_os("SSL_CERT_FILE")
        && !file.is_empty()
    {
        return file.into();
    }

    let found = SYSTEM_AUTHORITIES.into_iter().find(|file| Path::new(file).is_file());
    found.unwrap_or(SYSTEM_AUTHORITIES[0]).into()
}

impl FromStr for Upstream {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let https = text.strip_prefix("https://").map(|host| host.trim_end_matches('/'));
        let endpoint = match https {
            Some(host) => host.parse().or_else(|_| format!("{host}:443").parse()),
            None => text.parse(),
        };
        let advice =
            "write a host and a port, as 127.0.0.1:8080, or https://HOST. Leave out the path";
        Ok(Self { endpoint: endpoint.or(Err(advice))?, is_https: https.is_some() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_host_header_has_a_port_unless_that_is_443() {
        let host = |text: &str| Some(text.parse::<Upstream>().ok()?.tls(None).ok()??.host_header());
        for (text, expected) in [
            ("https://localhost/", Some("localhost")),
            ("https://127.0.0.1:443", Some("127.0.0.1")),
            ("https://localhost:8443", Some("localhost:8443")),
            ("https://localhost/v1", None),
            ("https://user@localhost", None),
            ("https://localhost:0", None),
            ("localhost:443", None),
        ] {
            assert_eq!(host(text).as_deref(), expected, "{text}");
        }
    }
}
