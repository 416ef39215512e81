//! Reads Envoy's attributes of the active stream, such as its route's cluster and who has answered
//! it.
//!
//! Envoy's *response code details* are a text that says why a request has got its response, such as
//! `via_upstream` or `response_timeout`. A *local reply* is a response that Envoy has made itself.

use latchkey_core::http::classify::{ATTEMPTS_HEADER, DETAILS_HEADER};
use latchkey_core::request::context::Context;

use super::Stream;
use crate::filter::host::{Host, integer_property};
use crate::request::Attributes;

/// The response code details of a stream that Envoy has replaced, to follow a redirect.
pub(super) const INTERNAL_REDIRECT: &[u8] = b"internal_redirect";

pub(super) struct HostAttributes<'a>(pub(super) &'a dyn Host);

impl Attributes for HostAttributes<'_> {
    fn get(&self, path: &[&str]) -> Option<Vec<u8>> {
        self.0.property(path)
    }
}

impl Stream {
    /// Envoy's response code details and attempt count, as the headers by which `core` tells an
    /// upstream's response from Envoy's local reply.
    pub(super) fn origin_headers(&self) -> Vec<(String, Vec<u8>)> {
        let details = self.response_code_details();
        let attempts = integer_property(self.host.as_ref(), &["upstream", "request_attempt_count"])
            .map_or_else(Vec::new, |count| count.to_string().into_bytes());
        vec![(DETAILS_HEADER.to_owned(), details), (ATTEMPTS_HEADER.to_owned(), attempts)]
    }

    pub(super) fn response_status(&self) -> Option<u16> {
        let code = integer_property(self.host.as_ref(), &["response", "code"])?;
        // 0 is no HTTP status, so it counts as no response.
        u16::try_from(code).ok().filter(|status| *status > 0)
    }

    pub(super) fn response_code_details(&self) -> Vec<u8> {
        self.host.property(&["response", "code_details"]).unwrap_or_default()
    }
}

/// What an internal listener cannot see of the active stream.
pub(super) fn context(host: &dyn Host) -> Context {
    Context {
        address: host.property(&["source", "address"]).unwrap_or_default(),
        has_certificate: host.property(&["connection", "mtls"]).is_some_and(|flag| flag == [1]),
        metadata: host.property(&["metadata"]).unwrap_or_default(),
    }
}

/// The cluster that the route chose, if it leads to one.
pub(super) fn route_cluster(host: &dyn Host) -> Option<String> {
    host.property(&["xds", "cluster_name"])
        .and_then(|name| String::from_utf8(name).ok())
        .filter(|name| !name.is_empty())
}
