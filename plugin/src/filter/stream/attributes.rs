//! Reads Envoy's attributes of the active stream, such as its route's cluster and who has answered it.

use latchkey_core::http::classify::{ATTEMPTS_HEADER, DETAILS_HEADER};

use super::Stream;
use crate::filter::host::Host;
use crate::request::Attributes;

pub(super) struct HostAttributes<'a>(pub(super) &'a dyn Host);

impl Attributes for HostAttributes<'_> {
    fn get(&self, path: &[&str]) -> Option<Vec<u8>> {
        self.0.property(path)
    }
}

impl Stream {
    pub(super) fn who_answered(&self) -> Vec<(String, Vec<u8>)> {
        let details = self.host.property(&["response", "code_details"]).unwrap_or_default();
        // Envoy encodes an integer property as eight bytes, little-endian.
        let attempts = self
            .host
            .property(&["upstream", "request_attempt_count"])
            .and_then(|bytes| Some(u64::from_le_bytes(bytes.try_into().ok()?)));
        let attempts = attempts.map_or_else(Vec::new, |count| count.to_string().into_bytes());
        vec![(DETAILS_HEADER.to_owned(), details), (ATTEMPTS_HEADER.to_owned(), attempts)]
    }

    pub(super) fn response_status(&self) -> Option<u16> {
        let bytes = self.host.property(&["response", "code"])?;
        u16::try_from(u64::from_le_bytes(bytes.try_into().ok()?)).ok().filter(|status| *status > 0)
    }

    pub(super) fn details(&self) -> Vec<u8> {
        self.host.property(&["response", "code_details"]).unwrap_or_default()
    }
}

/// The cluster that the route chose, if it leads to one.
pub(super) fn route_cluster(host: &dyn Host) -> Option<String> {
    host.property(&["xds", "cluster_name"])
        .and_then(|name| String::from_utf8(name).ok())
        .filter(|name| !name.is_empty())
}
