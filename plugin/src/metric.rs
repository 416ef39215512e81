//! The filter's metrics.

/// An event that is counted. Dashboards and alerts depend on the names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Metric {
    /// A key's first attempt was sent upstream.
    FirstExecutions,
    /// A key's second or later attempt was sent upstream.
    Reexecutions,
    /// A client got a stored outcome.
    Replays,
    /// A duplicate of a running request was rejected.
    Conflicts,
    /// A key was reused for a different request.
    Mismatches,
    /// A request did not run, because another one has completed its order.
    OrderCompleted,
    /// A key was stored under a configuration that this gateway does not know.
    RuleChanged,
    /// A duplicate of a request whose outcome is unknown was rejected.
    Held,
    /// A retry was told to come back later, because the server is asking the service whether an
    /// attempt took effect.
    Asking,
    /// A retry came too early, or a duplicate waited for a request that failed.
    RetryLater,
    /// A retry was rejected because the key is out of attempts.
    Exhausted,
    /// A retry was rejected because the retry budget is used up.
    OverBudget,
    /// A key could not be claimed, because the server was unavailable or the key's record was
    /// unreadable.
    StateFailures,
    /// A request was rejected because the worker has too much to do.
    Overloads,
    /// A client got its response before it could be stored.
    Unstored,
    /// An execution lost its claim, so its client was answered from the key's record instead of by
    /// the upstream.
    Fenced,
    /// A stored response was rejected, because it was changed or belongs to another request.
    Forged,
    /// An execution's outcome is unknown.
    Ambiguous,
    /// The upstream's response came after the timeout, and has shown what happened to the request.
    LateAnswers,
    /// A call to the server failed.
    StateCallsFailed,
    /// A duplicate waited for the outcome.
    Waits,
    /// A request with a key passed unguarded.
    Bypassed,
    /// A request without a key passed unguarded.
    Unkeyed,
    /// A request with an unsafe method, such as POST, passed unguarded because no rule matches it.
    Unmatched,
    /// The filter rejected a request before claiming its key.
    Rejected,
    /// A request passed unchanged under a rule in observe mode.
    Observed,
    /// The server did not get a report about a request in observe mode, a webhook event, or a
    /// waiting duplicate.
    Unreported,
}

/// The gauge of requests in flight: queued, claiming their key, running, or storing their outcome.
pub const EXECUTIONS_IN_FLIGHT: &str = "latchkey_executions_in_flight";

/// The gauge of requests that have timed out, and only wait for the upstream's late response.
pub const EXECUTIONS_LISTENING: &str = "latchkey_executions_listening";

/// The gauge of open requests that change nothing, such as a GET without a rule.
pub const SAFE_REQUESTS: &str = "latchkey_safe_requests";

/// The gauge of open requests that can change something, whether or not a rule guards them.
pub const UNSAFE_REQUESTS: &str = "latchkey_unsafe_requests";

/// The gauge of workers that have observations or counts which no server has taken yet.
pub const WORKERS_REPORTING: &str = "latchkey_workers_reporting";

/// The gauge of workers on which requests that replaced rules have observed are still running or
/// unreported.
pub const WORKERS_FINISHING: &str = "latchkey_workers_finishing";

/// The gauge with the Unix time at which a server last answered. It is 0 after a failed call.
pub const STATE_REACHED_AT: &str = "latchkey_state_reached_at";

/// The gauge with the checksum of the latest configuration if the filter has rejected it, and
/// otherwise 0.
pub const REJECTED_CONFIGURATION: &str = "latchkey_rejected_configuration";

impl Metric {
    /// All counters of the filter.
    pub const ALL: [Self; 27] = [
        Self::FirstExecutions,
        Self::Reexecutions,
        Self::Replays,
        Self::Conflicts,
        Self::Mismatches,
        Self::OrderCompleted,
        Self::RuleChanged,
        Self::Held,
        Self::Asking,
        Self::RetryLater,
        Self::Exhausted,
        Self::OverBudget,
        Self::StateFailures,
        Self::Overloads,
        Self::Unstored,
        Self::Fenced,
        Self::Forged,
        Self::Ambiguous,
        Self::LateAnswers,
        Self::StateCallsFailed,
        Self::Waits,
        Self::Bypassed,
        Self::Unkeyed,
        Self::Unmatched,
        Self::Rejected,
        Self::Observed,
        Self::Unreported,
    ];

    /// The counter's name. Envoy shows it as `wasmcustom.<name>`, and to Prometheus as it is.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::FirstExecutions => "latchkey_first_executions",
            Self::Reexecutions => "latchkey_reexecutions",
            Self::Replays => "latchkey_replays",
            Self::Conflicts => "latchkey_conflicts",
            Self::Mismatches => "latchkey_mismatches",
            Self::OrderCompleted => "latchkey_order_completed",
            Self::RuleChanged => "latchkey_rule_changed",
            Self::Held => "latchkey_held",
            Self::Asking => "latchkey_asking",
            Self::RetryLater => "latchkey_retry_later",
            Self::Exhausted => "latchkey_exhausted",
            Self::OverBudget => "latchkey_over_budget",
            Self::StateFailures => "latchkey_state_failures",
            Self::Overloads => "latchkey_overloads",
            Self::Unstored => "latchkey_unstored",
            Self::Fenced => "latchkey_fenced",
            Self::Forged => "latchkey_forged",
            Self::Ambiguous => "latchkey_ambiguous",
            Self::LateAnswers => "latchkey_late_answers",
            Self::StateCallsFailed => "latchkey_state_calls_failed",
            Self::Waits => "latchkey_waits",
            Self::Bypassed => "latchkey_bypassed",
            Self::Unkeyed => "latchkey_unkeyed",
            Self::Unmatched => "latchkey_unmatched",
            Self::Rejected => "latchkey_refused",
            Self::Observed => "latchkey_observed",
            Self::Unreported => "latchkey_unreported",
        }
    }
}

/// Counts of requests that had no key, or could not claim it, for the server's statistics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Unguarded {
    /// How many requests passed without an idempotency key.
    pub(crate) unkeyed: u64,
    /// How many requests could not claim their key, because the server or its store failed.
    pub(crate) state_failures: u64,
}

impl Unguarded {
    /// Adds one to the count for `metric`. Only `Unkeyed` and `StateFailures` have counts here.
    #[must_use]
    pub fn with(mut self, metric: Metric) -> Self {
        self.unkeyed = self.unkeyed.saturating_add((metric == Metric::Unkeyed).into());
        let failed = metric == Metric::StateFailures;
        self.state_failures = self.state_failures.saturating_add(failed.into());
        self
    }

    /// The sum of both sets of counts.
    pub(crate) fn plus(self, other: Self) -> Self {
        Self {
            unkeyed: self.unkeyed.saturating_add(other.unkeyed),
            state_failures: self.state_failures.saturating_add(other.state_failures),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_documentation_names_every_metric_of_the_filter_and_no_other() {
        let docs = include_str!("../../docs/metrics.md");
        let filter = docs.split_once("## What the filter counts").unwrap().1;
        let filter = filter.split("\n## ").next().unwrap();
        let documented: Vec<_> = filter
            .lines()
            .filter_map(|line| line.strip_prefix("| `")?.split_once('`'))
            .map(|(name, _)| name)
            .collect();
        let mut names: Vec<_> = Metric::ALL.iter().map(|metric| metric.name()).collect();
        names.extend([
            EXECUTIONS_IN_FLIGHT,
            EXECUTIONS_LISTENING,
            SAFE_REQUESTS,
            UNSAFE_REQUESTS,
            WORKERS_REPORTING,
            WORKERS_FINISHING,
            STATE_REACHED_AT,
            REJECTED_CONFIGURATION,
        ]);
        assert_eq!(documented, names);
    }
}
