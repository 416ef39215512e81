//! A request's headers, and what they say about its protocol.

use latchkey_core::config::overrides_method;
use latchkey_core::http::problem::Problem;
use latchkey_core::http::syntax::connection_names;

use super::errors::not_utf8;
use super::value;

/// A request's headers, names in lower case as Envoy gives them.
#[derive(Clone, Debug, Default)]
pub struct Headers(pub Vec<(Vec<u8>, Vec<u8>)>);

impl Headers {
    /// The first value of the header `name`.
    #[must_use]
    pub fn first<'a>(&'a self, name: &'a str) -> Option<&'a [u8]> {
        self.all(name).next()
    }

    /// All values of the header `name`.
    pub fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a [u8]> {
        self.0
            .iter()
            .filter(move |(header, _)| header.as_slice() == name.as_bytes())
            .map(|(_, value)| value.as_slice())
    }

    /// Whether the request is neither gRPC nor a protocol upgrade, so that its response can be
    /// replayed.
    pub(super) fn is_guardable(&self) -> bool {
        !self.is_grpc() && !self.is_upgrade()
    }

    /// Whether the request is a protocol upgrade, whose body never ends. Detected as Envoy detects
    /// it.
    fn is_upgrade(&self) -> bool {
        let is_http1_upgrade = self.first("upgrade").is_some()
            && self
                .all("connection")
                .any(|value| connection_names(value).iter().any(|name| name == "upgrade"));
        self.first(":protocol").is_some() || is_http1_upgrade
    }

    /// Whether the request is gRPC, detected as Envoy detects it. Envoy then turns every local
    /// reply into a gRPC status, so nothing can be replayed.
    pub(super) fn is_grpc(&self) -> bool {
        self.first("content-type")
            .and_then(|media_type| media_type.strip_prefix(b"application/grpc"))
            .is_some_and(|rest| rest.is_empty() || rest.starts_with(b"+") || rest.starts_with(b";"))
    }

    /// Converts headers to text. Operators read methods, hosts and paths, so these must be UTF-8.
    /// Other values can have any bytes.
    pub(super) fn into_text(self) -> Result<Vec<(String, String)>, Problem> {
        self.0.into_iter().map(|(name, value)| header_to_text(name, value)).collect()
    }
}

fn header_to_text(name: Vec<u8>, value: Vec<u8>) -> Result<(String, String), Problem> {
    let name = String::from_utf8(name).map_err(|error| not_utf8(error.as_bytes()))?;
    let value = if name.starts_with(':') || overrides_method(name.as_bytes()) {
        String::from_utf8(value).map_err(|_| not_utf8(name.as_bytes()))?
    } else {
        value::text(value)
    };
    Ok((name, value))
}

/// The memory of headers, in bytes.
pub(crate) fn header_bytes<V: AsRef<[u8]>>(headers: &[(String, V)]) -> usize {
    let sizes = headers.iter().map(|(name, value)| name.len().saturating_add(value.as_ref().len()));
    sizes.fold(0, usize::saturating_add)
}
