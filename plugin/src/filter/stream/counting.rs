//! Finds the rule, client and result under which a request is counted in the statistics.

use latchkey_core::config::RuleMode;
use latchkey_core::http::classify::is_ended_by_client;
use latchkey_core::request::misses::{self, Reached};

use super::{HostAttributes, Stream, StreamState};
use crate::filter::host::{Map, Turn};
use crate::filter::results::{ABANDONED, ENVOY_ERROR, Origin};
use crate::filter::shared::{Shared, log, send_once};
use crate::metric::Metric;
use crate::request::{self, Headers};
use crate::responses::{BYPASSED, EXECUTED};

impl Stream {
    /// Counts a request that was rejected without a claim, under `result` in the statistics.
    pub(super) fn count_result(&self, result: &'static str) {
        if let Some(shared) = &self.shared {
            let origin = shared.results.cancel(self.id).unwrap_or_else(|| self.origin(shared));
            shared.results.count(origin, result);
        }
    }

    /// The rule and client under which the statistics count the request. This copies the headers from Envoy
    /// again, so guarded requests avoid it and reuse the client's name that is already known.
    pub(super) fn origin(&self, shared: &Shared) -> Origin {
        self.origin_with(shared, &Headers(self.host.map(Map::RequestHeaders)))
    }

    fn origin_with(&self, shared: &Shared, headers: &Headers) -> Origin {
        let rule = self.rule.and_then(|index| shared.config.rules.get(index));
        let attributes = HostAttributes(self.host.as_ref());
        let client =
            rule.map(|rule| request::shown_client(rule, headers, &attributes, &shared.secrets));
        Origin { rule: self.rule, client: client.unwrap_or_default() }
    }

    /// Lets a request pass that its rule does not guard. Envoy's retries are still disabled for it, unless the rule
    /// allows them or only observes.
    pub(super) fn pass_unguarded(
        &mut self,
        shared: &Shared,
        reached: fn(usize) -> Reached,
        headers: Option<Headers>,
    ) -> Turn {
        self.state = StreamState::Passed;
        let Some((index, rule)) =
            self.rule.and_then(|index| Some((index, shared.config.rules.get(index)?)))
        else {
            return Turn::Continue;
        };
        let (reached, headers) = (
            reached(index),
            headers.unwrap_or_else(|| Headers(self.host.map(Map::RequestHeaders))),
        );
        self.missed = misses::why(&shared.config, &headers.0, reached);
        if rule.mode == RuleMode::Observe {
            return Turn::Continue;
        }
        let (metric, result) = if let Reached::NoClient(_) = reached {
            self.state = StreamState::Bypassed;
            (Metric::Bypassed, BYPASSED)
        } else {
            (Metric::Unkeyed, "unkeyed")
        };
        shared.metrics.count(metric);
        let origin =
            shared.results.cancel(self.id).unwrap_or_else(|| self.origin_with(shared, &headers));
        shared.results.count(origin, result);
        if request::strips_retries(rule) {
            send_once(self.host.as_ref());
        }
        log::answered(self.host.as_ref(), result, None);
        Turn::Continue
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
