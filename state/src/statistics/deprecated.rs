//! Filters up to 0.5.0 do not report their clients' results. So the server infers the results from
//! its replies.
//!
//! A *result* is what a client got for one request, such as a replay or an error. Each `Note`
//! describes one operation that this server has answered.

use latchkey_core::time::StoreTime;

use super::gathered::{UNGUARDED_MAX, UnguardedCounts};
use super::{NO_RULE, Note, OTHERS, RequestResult, Statistic, Statistics, seconds};

impl Statistics {
    /// Infers what clients got from the server's replies to their claims, and counts these results.
    pub(crate) fn infer_results(&self, now: StoreTime, notes: &[Note]) {
        for (who, what) in notes.iter().filter_map(Note::seen_by_client) {
            if let Some(result) = what.as_result() {
                self.add(seconds(now), who.names(), Statistic::Result(result), 1);
            }
        }
    }

    /// Counts the requests without a claim that an old filter reports: those without a key, and
    /// those whose call to the server failed.
    pub(crate) fn infer_results_without_claim(
        &self,
        now: StoreTime,
        namespace: &str,
        UnguardedCounts { unkeyed, state_failures }: UnguardedCounts,
    ) {
        // The filter reports only a total, so the rule and the client are unknown.
        let names = [namespace, NO_RULE, OTHERS];
        let counts =
            [(RequestResult::Unkeyed, unkeyed), (RequestResult::StateUnavailable, state_failures)];

        for (result, requests) in counts {
            // No worker handles that many requests between two calls, so only a false report is
            // capped.
            let plausible_requests = requests.min(UNGUARDED_MAX);
            self.add(seconds(now), names, Statistic::Result(result), plausible_requests);
        }
    }
}
