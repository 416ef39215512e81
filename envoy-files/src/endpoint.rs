//! Parses and prints `host:port` addresses, such as those in the flags of `latchkey envoy-config`.

use std::net::IpAddr;
use std::str::FromStr;

use deprecated::EndpointError;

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
    type Err = EndpointError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (host, port) = text.rsplit_once(':').ok_or(EndpointError)?;
        let port = port.parse().ok().filter(|port| *port != 0).ok_or(EndpointError)?;
        let literal = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
        let is_name = |name: &str| {
            let ascii = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
            !name.is_empty() && name.bytes().all(ascii)
        };

        let host = match literal {
            Some(address) => {
                address.parse::<std::net::Ipv6Addr>().map_err(|_| EndpointError)?.to_string()
            }
            None if is_name(host) => host.to_owned(),
            None => return Err(EndpointError),
        };
        Ok(Self { host, port })
    }
}

/// The errors of an endpoint, and of the values of other flags. Programs for 0.7.0 need an `Error`.
/// In 0.8.0 they were `&str`, so each one also dereferences, converts and compares to its text.
pub(crate) mod deprecated {
    macro_rules! text_error {
        ($name:ident, $advice:literal) => {
            #[doc = concat!("The value is invalid. Its text is `", $advice, "`.")]
            #[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
            #[error($advice)]
            pub struct $name;

            impl std::ops::Deref for $name {
                type Target = str;

                fn deref(&self) -> &str {
                    $advice
                }
            }

            impl From<$name> for &'static str {
                fn from(_: $name) -> Self {
                    $advice
                }
            }

            impl From<$name> for String {
                fn from(_: $name) -> Self {
                    $advice.to_owned()
                }
            }

            impl PartialEq<&str> for $name {
                fn eq(&self, text: &&str) -> bool {
                    *text == $advice
                }
            }
        };
    }

    text_error!(EndpointError, "write a host and a port, as payments.internal:8080 or [::1]:8080");
    text_error!(
        PlatformError,
        "use envoy-gateway, istio-gateway, istio-gateway-api or istio-sidecar"
    );
    text_error!(TargetError, "write three names, as default/eg/http or istio-ingress/ingress/80");
    text_error!(
        RouteNameError,
        "write the namespace and the name of an HTTPRoute, as default/payments"
    );
    text_error!(StageError, "use 1 to prepare the Envoys, and then 2 to switch the filter on");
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
