//! A request's method, host and path, in every way that a service can read them. A rule guards the
//! request if one of these ways matches it.

use std::borrow::Cow;

use latchkey_basics::sort::sort;

use super::spelling::{is_parent, normal_readings, readings, resolved};
use crate::bounds::PATH_BYTES_MAX;
use crate::fingerprint::decoded;
use crate::http::syntax::plain_host;

/// Headers that override a request's method in some frameworks.
const METHOD_OVERRIDES: [&str; 3] =
    ["x-http-method-override", "x-http-method", "x-method-override"];

/// Whether servers may take the value of the header `name`, in lower case, for the method. CGI,
/// WSGI and Rack read `_` as `-`.
#[must_use]
pub fn overrides_method(name: &[u8]) -> bool {
    let dashed = || name.iter().map(|byte| if *byte == b'_' { b'-' } else { *byte });
    METHOD_OVERRIDES.iter().any(|header| header.len() == name.len() && header.bytes().eq(dashed()))
}

/// The method, host and path that rules are matched against.
#[derive(Debug)]
pub struct Target<'a> {
    /// The request's method, and the values of headers that [`overrides_method`] names.
    pub(super) methods: Vec<&'a [u8]>,
    /// The host in lower case, without a port and a final dot.
    pub(super) host: Vec<u8>,
    /// The path as it was sent, without its query.
    path: &'a [u8],
    /// The path as normalized by upstream servers that strip `;name=value` and then resolve `.` and
    /// `..`.
    resolved: Vec<u8>,
    /// Further ways in which upstream servers may normalize the path. Empty for an ordinary path.
    readings: Vec<Vec<u8>>,
}

// === impl Target ===

impl<'a> Target<'a> {
    /// Builds a target from `:method` and its override headers, `:authority` and `:path`.
    #[must_use]
    pub fn new(methods: Vec<&'a [u8]>, authority: &[u8], path: &'a [u8]) -> Self {
        let host = plain_host(authority);
        let path = path.split(|byte| matches!(byte, b'?' | b'#')).next().unwrap_or_default();
        Self { methods, host, path, resolved: resolved(path), readings: readings(path) }
    }

    /// Whether the request may change something by one of its methods.
    #[must_use]
    pub fn is_unsafe(&self) -> bool {
        self.methods.iter().any(|method| Self::is_unsafe_method(method))
    }

    /// Whether `method` is neither safe (RFC 9110 §9.2.1) nor opens a tunnel.
    #[must_use]
    pub fn is_unsafe_method(method: &[u8]) -> bool {
        const SAFE: [&[u8]; 5] = [b"GET", b"HEAD", b"OPTIONS", b"TRACE", b"CONNECT"];
        !SAFE.iter().any(|safe| safe.eq_ignore_ascii_case(method))
    }

    /// The request's method, method overrides and path, normalized so that equivalent spellings
    /// give the same text.
    #[must_use]
    pub fn endpoint(&self) -> String {
        let mut methods: Vec<_> =
            self.methods.iter().map(|method| method.to_ascii_lowercase()).collect();
        sort(&mut methods);
        methods.dedup();

        let path = decoded(self.resolved.strip_suffix(b"/").unwrap_or(&self.resolved));
        let endpoint = [methods.join(&b' '), path].join(&b' ');
        String::from_utf8_lossy(&endpoint).to_ascii_lowercase()
    }

    /// The request's host, in lower case and without a port.
    #[must_use]
    pub fn host(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(&self.host)
    }

    /// Every form to which an upstream server may normalize the path. Many frameworks ignore a
    /// final slash.
    pub(super) fn paths(&self) -> impl Iterator<Item = &[u8]> {
        let others = self.readings.iter().map(Vec::as_slice);
        let normalized = [self.resolved.as_slice()].into_iter().chain(others);
        let without_slash = normalized.clone().filter_map(|path| path.strip_suffix(b"/"));
        [self.path]
            .into_iter()
            .chain(normalized.filter(|path| *path != self.path))
            .chain(without_slash)
    }

    /// All ways to read the path, with the fully normalized forms first. So `/orders/7;a/pay` names
    /// the order `7`, and not `7;a`.
    pub(super) fn paths_by_normality(&self) -> Vec<Vec<u8>> {
        let mut paths = Vec::new();
        for path in normal_readings(self.path) {
            paths.extend(path.strip_suffix(b"/").map(<[u8]>::to_vec));
            paths.push(path);
        }
        paths.extend(self.paths().map(<[u8]>::to_vec));
        paths.dedup();
        paths
    }

    pub(super) const fn is_too_long_for_patterns(&self) -> bool {
        self.path.len() > PATH_BYTES_MAX
    }

    /// Whether a server may find `..` in the path, which can lead from one rule's paths to
    /// another's.
    #[must_use]
    pub fn has_parent_segment(&self) -> bool {
        self.paths().any(|path| path.split(|byte| *byte == b'/').any(is_parent))
    }
}
