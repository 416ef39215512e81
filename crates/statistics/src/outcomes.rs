//! The one way in which people see guarded requests counted: by what their clients got.

use serde::{Deserialize, Serialize};

use crate::{RequestResult, Statistic, Sums};

/// Guarded requests by what their clients got. Each request counts once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Outcomes {
    /// Requests that ran, and succeeded or are pending.
    pub succeeded: u64,
    /// Requests that ran, and were declined.
    pub declined: u64,
    /// Requests that got any other error, from the service or from the gateway.
    pub failed: u64,
    /// The part of `failed` that the service has refused for good, as with a 400. Tables show it as
    /// "Declined", like its key's page.
    #[serde(default)]
    pub refused: u64,
    /// The part of `failed` that may have had an effect, as after a lost response.
    #[serde(default)]
    pub unknown: u64,
    /// The part of `unknown` that did not run, such as retries of a stuck key. Tables show it as
    /// "Duplicates stopped".
    #[serde(default)]
    pub stopped_retries: u64,
    /// Requests that did not run again: they got a replay, or an error that stops a duplicate.
    pub duplicates_stopped: u64,
    /// Requests whose client hung up, or that got a redirect of unknown meaning.
    pub unclear: u64,
}

impl Outcomes {
    /// The names that people see, in the order of [`Self::numbers`].
    pub const LABELS: [&str; 6] =
        ["Succeeded", "Declined", "Not done", "Unknown", "Duplicates stopped", "Other"];

    /// The numbers that people see, under the words that a key's page has. They divide `failed`,
    /// which scripts and metrics know as one number.
    #[must_use]
    pub const fn numbers(self) -> [u64; 6] {
        let declined = self.declined + self.refused;
        let not_done = self.failed.saturating_sub(self.refused + self.unknown);
        let unknown = self.unknown.saturating_sub(self.stopped_retries);
        let stopped = self.duplicates_stopped + self.stopped_retries;

        [self.succeeded, declined, not_done, unknown, stopped, self.unclear]
    }

    /// All guarded requests.
    #[must_use]
    pub fn total(self) -> u64 {
        self.numbers().iter().sum()
    }
}

impl Statistic {
    /// What a client gets if the server counts its claim under this statistic.
    #[must_use]
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other statistics count no verdict")]
    pub const fn as_result(self) -> Option<RequestResult> {
        Some(match self {
            Self::FirstExecutions | Self::ReExecutions => RequestResult::Executed,
            Self::Replays => RequestResult::Replayed,
            Self::Conflicts | Self::Asking => RequestResult::RequestInProgress,
            Self::Mismatches => RequestResult::KeyReused,
            Self::RetryLater => RequestResult::RetryLater,
            Self::Held => RequestResult::OutcomeUnknown,
            Self::Exhausted => RequestResult::AttemptsExhausted,
            Self::OverBudget => RequestResult::OverBudget,
            Self::OrderCompleted => RequestResult::OrderCompleted,
            _ => return None,
        })
    }

    /// The statistic for a `result` that a gateway has reported with this `headline`: the word for
    /// what the service's response means, such as `declined`, or for the cause of an overload.
    #[must_use]
    pub fn of_headline(result: RequestResult, headline: &str) -> Option<Self> {
        Some(match (result, headline) {
            (RequestResult::Replayed, "succeeded") => Self::ReplayedSuccesses,
            (RequestResult::Executed, "succeeded") => Self::Succeeded,
            (RequestResult::Executed, "pending") => Self::Pending,
            (RequestResult::Executed, "declined") => Self::Declined,
            (RequestResult::Executed, "refused") => Self::RefusedByService,
            (RequestResult::Executed, "redirected") => Self::Redirected,
            (RequestResult::Executed, "not_done") => Self::NotDone,
            (RequestResult::Executed, "unknown") => Self::Unknown,
            (RequestResult::OutcomeUnknown | RequestResult::AttemptsExhausted, "stopped") => {
                Self::StoppedRetries
            }
            (RequestResult::GatewayOverloaded, "slow_gateway") => Self::SlowGateway,
            (RequestResult::GatewayOverloaded, "slow_store") => Self::SlowStore,
            (RequestResult::GatewayOverloaded, "slow_service") => Self::SlowService,
            _ => return None,
        })
    }

    /// The statistic for the `headline` of an observed request.
    #[must_use]
    #[expect(clippy::wildcard_enum_match_arm, reason = "a redirect says nothing about its outcome")]
    pub fn of_observed_headline(headline: &str) -> Option<Self> {
        Some(match Self::of_headline(RequestResult::Executed, headline)? {
            Self::Succeeded | Self::Pending => Self::ObservedSucceeded,
            Self::Declined => Self::ObservedDeclined,
            Self::RefusedByService | Self::NotDone | Self::Unknown => Self::ObservedFailed,
            _ => return None,
        })
    }
}

impl Sums {
    /// Counts `statistic` another `number` of times.
    pub fn add(&mut self, statistic: Statistic, number: u64) {
        if let Some(sum) = self.get_mut(statistic) {
            *sum += number;
        }
    }

    /// How many requests have got `result`.
    #[must_use]
    pub fn count_of(&self, result: RequestResult) -> u64 {
        self.results.get(result.name()).copied().unwrap_or(0)
    }

    /// How many retries really got a stored response.
    ///
    /// The server counts a retry of a completed key in [`Self::replays`], even if only its status
    /// was stored. The gateway answers such a retry with 409, unless it is a webhook event. The
    /// server cannot decrypt outcomes, so it guesses these cases in [`Self::status_only`]. Seconds
    /// later, gateways report what their clients got.
    ///
    /// Say that the server has counted 10 replays, 3 of them with only a status. That gives 7. If
    /// gateways then report 9 replays, because 2 of the 3 were events, it gives 9.
    #[must_use]
    pub fn true_replays(&self) -> u64 {
        // Both counters count the same 409s, and each can miss some.
        let unavailable = self.status_only.max(self.count_of(RequestResult::ReplayUnavailable));
        let confirmed_by_gateways = self.replays.min(self.count_of(RequestResult::Replayed));
        self.replays.saturating_sub(unavailable).max(confirmed_by_gateways)
    }

    /// Requests that found their key running, whether they waited or got 409.
    ///
    /// That is [`Self::found_running`]. Servers up to 0.7.0 did not store that counter, so for their
    /// minutes only the requests that got 409 count.
    #[must_use]
    pub fn all_conflicts(&self) -> u64 {
        // `RequestInProgress` alone is too high: clients also get it while the server asks the
        // service about their key.
        let rejected = self.conflicts.min(self.count_of(RequestResult::RequestInProgress));
        self.found_running.max(rejected)
    }

    /// The share of guarded requests that found their key running, 0 to 1.
    #[must_use]
    pub fn conflict_rate(&self) -> f64 {
        let mut sums = self.clone();
        sums.derive_missing_results();
        sums.all_conflicts() as f64 / sums.outcomes().total().max(1) as f64
    }

    /// Requests that ran, and got an error from the service that is no decline.
    #[must_use]
    pub const fn service_errors(&self) -> u64 {
        self.refused_by_service + self.not_done + self.unknown
    }

    /// What the clients of guarded requests got.
    #[must_use]
    pub fn outcomes(&self) -> Outcomes {
        // These errors count as stopped duplicates, so they are taken out of `failed`.
        let stopped = self.count_results(RequestResult::is_stopped_duplicate);
        let unknown_errors = self.count_of(RequestResult::OutcomeUnknown)
            + self.count_of(RequestResult::AttemptsExhausted);

        let known = Outcomes {
            succeeded: self.succeeded + self.pending,
            declined: self.declined,
            failed: self.service_errors() + self.errors() - stopped,
            refused: self.refused_by_service,
            unknown: self.unknown + unknown_errors,
            // A client can get its own row between the counts of a result and of its headline.
            stopped_retries: self.stopped_retries.min(unknown_errors),
            duplicates_stopped: self.count_of(RequestResult::Replayed) + stopped,
            unclear: 0,
        };

        let guarded = self.count_results(|result| !result.is_unguarded());
        Outcomes { unclear: guarded.saturating_sub(known.total()), ..known }
    }

    /// Servers up to 0.5.0 stored no results. For their minutes, this derives the results from the older sums.
    pub fn derive_missing_results(&mut self) {
        if !self.results.is_empty() {
            return;
        }

        for statistic in (0..Statistic::COUNT).filter_map(Statistic::at) {
            if let Some(result) = statistic.as_result()
                && let Some(&mut number) = self.get_mut(statistic)
                && number > 0
            {
                self.add(Statistic::Result(result), number);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The outcomes after a gateway has reported these results, headlines and numbers of requests.
    fn reported(counts: &[(RequestResult, &str, u64)]) -> Outcomes {
        let mut sums = Sums::default();
        for &(result, headline, requests) in counts {
            sums.add(Statistic::Result(result), requests);
            if let Some(statistic) = Statistic::of_headline(result, headline) {
                sums.add(statistic, requests);
            }
        }
        sums.outcomes()
    }

    fn columns(outcomes: Outcomes) -> Vec<(&'static str, u64)> {
        let all = Outcomes::LABELS.into_iter().zip(outcomes.numbers());
        all.filter(|(_, requests)| *requests > 0).collect()
    }

    #[test]
    fn people_see_a_stored_refusal_as_declined_and_scripts_as_failed() {
        let outcomes = reported(&[
            (RequestResult::Executed, "declined", 1),
            (RequestResult::Executed, "refused", 2),
            (RequestResult::Executed, "not_done", 4),
        ]);

        assert_eq!(columns(outcomes), [("Declined", 3), ("Not done", 4)]);
        assert_eq!((outcomes.declined, outcomes.failed), (1, 6));
    }

    #[test]
    fn people_see_stopped_retries_as_duplicates_and_scripts_as_unknown() {
        let outcomes = reported(&[
            (RequestResult::Executed, "unknown", 1),
            (RequestResult::OutcomeUnknown, "", 2),
            (RequestResult::OutcomeUnknown, "stopped", 4),
            (RequestResult::AttemptsExhausted, "stopped", 8),
        ]);

        assert_eq!(columns(outcomes), [("Unknown", 3), ("Duplicates stopped", 12)]);
        assert_eq!((outcomes.failed, outcomes.unknown, outcomes.duplicates_stopped), (15, 15, 0));
    }
}
