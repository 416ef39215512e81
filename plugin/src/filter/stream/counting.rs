//! Finds the rule, client and result under which a request is counted in the statistics.

use latchkey_core::http::classify::is_ended_by_client;
use latchkey_core::request::headers::ours;

use super::{HostAttributes, Stream};
use crate::filter::host::Map;
use crate::filter::results::{ABANDONED, ENVOY_ERROR, Origin};
use crate::filter::shared::Shared;
use crate::request::{self, Headers};
use crate::responses::EXECUTED;

impl Stream {
    /// Counts a request that was rejected or passed on without a claim, under `result` in the statistics.
    pub(super) fn count_result(&self, result: &'static str) {
        if let Some(shared) = &self.shared {
            let origin = shared.results.cancel(self.id).unwrap_or_else(|| self.origin(shared));
            shared.results.count(origin, result);
        }
    }

    /// The rule and client under which the statistics count the request. This copies the headers from Envoy
    /// again, so guarded requests avoid it and reuse the client's name that is already known.
    pub(super) fn origin(&self, shared: &Shared) -> Origin {
        let rule = self.rule.and_then(|index| shared.config.rules.get(index));
        let client = rule.map(|rule| {
            let headers = Headers(self.host.map(Map::RequestHeaders));
            request::shown_client(
                rule,
                &headers,
                &HostAttributes(self.host.as_ref()),
                &shared.secrets,
            )
        });
        Origin { rule: self.rule, client: client.unwrap_or_default() }
    }

    /// Whether the request has an `Idempotency-Key` header, or the key header of any rule.
    pub(super) fn has_key_header(&self) -> bool {
        let headers = Headers(self.host.map(Map::RequestHeaders));
        let rules = self.shared.iter().flat_map(|shared| &shared.config.rules);
        let names = rules.flat_map(|rule| &rule.key.headers).map(String::as_str);
        names.chain([ours::KEY]).any(|name| headers.first(name).is_some())
    }

    /// The statistics label for a guarded request whose stream has ended before the filter answered it.
    pub(super) fn result_without_answer(&self) -> &'static str {
        let details = self.details();
        // Count an internal redirect as executed: the request has reached the service. Its next hop is not counted.
        if details == b"internal_redirect" {
            EXECUTED
        } else if is_ended_by_client(&details) {
            ABANDONED
        } else {
            ENVOY_ERROR
        }
    }
}
