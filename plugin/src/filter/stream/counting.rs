//! Counts requests that end without the filter's usual work: those that are rejected, those that
//! end unanswered, and those that pass unguarded because they have no key or no client.
//!
//! The statistics count each request once, under its *attribution* (rule and client) and its
//! *result* (what the client got). `results.cancel` takes back an attribution that was saved
//! earlier, so that the stream's end does not count the request again. A *miss* is also recorded
//! for an unguarded request, to show operators the gaps in their rules.

use latchkey_core::config::RuleMode;
use latchkey_core::http::classify::is_ended_by_client;
use latchkey_core::request::misses::{self, Reached};

use super::attributes::{HostAttributes, INTERNAL_REDIRECT};
use super::{Stream, StreamState};
use crate::filter::access_log;
use crate::filter::headers::disable_retries;
use crate::filter::host::{Map, Turn};
use crate::filter::results::{ABANDONED, Attribution, ENVOY_ERROR};
use crate::filter::shared::Shared;
use crate::metric::Metric;
use crate::request::{self, Headers};
use crate::responses::{BYPASSED, EXECUTED};

/// What a request lacks, so that its rule cannot guard it.
#[derive(Clone, Copy)]
pub(super) enum Missing {
    Key,
    Client,
}

impl Stream {
    /// Counts a request that was rejected without a claim, under `result` in the statistics.
    pub(super) fn count_rejection(&self, result: &'static str) {
        if let Some(shared) = &self.shared {
            let attribution =
                shared.results.cancel(self.id).unwrap_or_else(|| self.attribution(shared));
            shared.results.count(attribution, result);
        }
    }

    /// The rule and client under which the statistics count the request. This copies the headers
    /// from Envoy again, so guarded requests avoid it and reuse the client's name that is already
    /// known.
    pub(super) fn attribution(&self, shared: &Shared) -> Attribution {
        self.attribution_from(shared, &Headers(self.host.map(Map::RequestHeaders)))
    }

    fn attribution_from(&self, shared: &Shared, headers: &Headers) -> Attribution {
        let rule = self.rule.and_then(|index| shared.config.rules.get(index));
        let attributes = HostAttributes(self.host.as_ref());
        let client =
            rule.map(|rule| request::shown_client(rule, headers, &attributes, &shared.secrets));
        Attribution { rule: self.rule, client: client.unwrap_or_default() }
    }

    /// Lets a request pass that its rule does not guard, and counts it. Envoy's retries are still
    /// disabled for it, unless the rule allows them or only observes. `headers` are the request's,
    /// if the caller still has them.
    pub(super) fn pass_unguarded(
        &mut self,
        shared: &Shared,
        missing: Missing,
        headers: Option<Headers>,
    ) -> Turn {
        self.state = StreamState::Passed;
        let Some(index) = self.rule else { return Turn::Continue };
        let Some(rule) = shared.config.rules.get(index) else { return Turn::Continue };

        let headers = headers.unwrap_or_else(|| Headers(self.host.map(Map::RequestHeaders)));
        // Note why the request is not guarded. It is counted when its stream ends.
        let reached = match missing {
            Missing::Key => Reached::NoKey(index),
            Missing::Client => Reached::NoClient(index),
        };
        self.missed = misses::why(&shared.config, &headers.0, reached);
        if rule.mode == RuleMode::Observe {
            return Turn::Continue;
        }

        let (metric, result) = match missing {
            Missing::Key => (Metric::Unkeyed, "unkeyed"),
            Missing::Client => {
                // The client has sent a key, so its response will say that the key was not used.
                self.state = StreamState::Bypassed;
                (Metric::Bypassed, BYPASSED)
            }
        };
        shared.metrics.count(metric);
        let attribution = shared
            .results
            .cancel(self.id)
            .unwrap_or_else(|| self.attribution_from(shared, &headers));
        shared.results.count(attribution, result);

        if request::strips_retries(rule) {
            disable_retries(self.host.as_ref());
        }
        access_log::set_outcome(self.host.as_ref(), result, None);
        Turn::Continue
    }

    /// The statistics label for a guarded request whose stream has ended before the filter answered
    /// it.
    pub(super) fn unanswered_result(&self) -> &'static str {
        let details = self.response_code_details();
        // Count an internal redirect as executed: the request has reached the service. Its next hop
        // is not counted.
        if details == INTERNAL_REDIRECT {
            EXECUTED
        } else if is_ended_by_client(&details) {
            ABANDONED
        } else {
            ENVOY_ERROR
        }
    }
}
