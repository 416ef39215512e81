//! Statistics of requests, by rule, client and time.

pub mod results;

use std::cmp::Reverse;

use serde::{Deserialize, Serialize};
use strum::{EnumIter, IntoStaticStr};

pub use latchkey_statistics::{Outcomes, Statistic, Sums};

use crate::text::count;
use crate::time::StoreTime;

/// How far statistics reach back: 30 days.
pub const HISTORY_MINUTES: u64 = 30 * 24 * 60;

/// The length of a span in a window of the last `minutes`, in s.
#[must_use]
pub const fn span_s(minutes: u64) -> u64 {
    match minutes {
        0..=60 => 10,
        61..=1_440 => 60,
        _ => 3_600,
    }
}

/// How requests are grouped.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, IntoStaticStr, EnumIter,
)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum By {
    /// One group for all requests.
    Total,
    /// By rule.
    Rule,
    /// By rule and client. Each minute, the first 448 are counted by name, and 512 more with rejections or conflicts.
    /// An hour that is older than a day names 100: first those with errors, then the busiest.
    Client,
}

/// Filters for the statistics.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::IntoParams))]
#[cfg_attr(feature = "openapi", into_params(parameter_in = Query))]
#[serde(deny_unknown_fields)]
pub struct StatisticsQuery {
    /// The last minutes to include, 1 to 43200 (30 days); 15 by default. Spans are 10 s long for up to 60
    /// minutes, a minute long for up to a day, and an hour long for more. An hour that is older than a day
    /// can lack the last 30 s of a server that crashed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", param(minimum = 1, maximum = 43200))]
    pub minutes: Option<u64>,
    /// Narrows the last minutes to those from this time on, in s since the Unix epoch. It is rounded down to a whole span.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", param(format = "uint64", maximum = 18446744073709551615u64))]
    pub from_s: Option<u64>,
    /// Narrows the last minutes to those before this time, in s since the Unix epoch. It is rounded up to a whole span.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", param(format = "uint64", maximum = 18446744073709551615u64))]
    pub to_s: Option<u64>,
    /// How requests are grouped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", param(inline))]
    pub by: Option<By>,
    /// Whether the response has `spans`. It does by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spans: Option<bool>,
    /// Only `spans` that begin at this time or later, in s since the Unix epoch. For pages that have
    /// the others.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", param(format = "uint64", maximum = 18446744073709551615u64))]
    pub spans_from_s: Option<u64>,
    /// Only requests of this rule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rule: Option<String>,
    /// Only requests of this client.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
}

impl StatisticsQuery {
    /// Whether the query selects the requests of this rule and client.
    #[must_use]
    pub fn has(&self, rule: &str, client: &str) -> bool {
        self.rule.as_ref().is_none_or(|wanted| wanted == rule)
            && self.client.as_ref().is_none_or(|wanted| wanted == client)
    }
}

/// The numbers of one span of time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Span {
    /// When the span begins, in s since the Unix epoch.
    pub start_s: u64,
    /// The rule. Empty for all rules together, and if the rule is unknown.
    pub rule: String,
    /// The client. Empty for all clients together, and for clients that are not counted by name.
    pub client: String,
    /// The numbers.
    #[serde(flatten)]
    pub sums: Sums,
}

/// The numbers of the whole time, with rates and latencies.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Whole {
    /// The rule. Empty for all rules together, and if the rule is unknown.
    pub rule: String,
    /// The client. Empty for all clients together, and for clients that are not counted by name.
    pub client: String,
    /// The numbers.
    #[serde(flatten)]
    pub sums: Sums,
    /// Requests with a key: executed, replayed or rejected.
    pub requests: u64,
    /// The share of guarded requests that found their key running, 0 to 1. Gateways report them within seconds.
    pub conflict_rate: f64,
    /// The share of requests that were replays, 0 to 1.
    pub replay_rate: f64,
    /// The median store latency of claims (p50), in ms, rounded up to the next bucket. None if
    /// there were no claims, or if it is more than a second.
    pub claim_p50_ms: Option<u64>,
    /// The p99 store latency of claims, in the same way.
    pub claim_p99_ms: Option<u64>,
}

/// The `wholes` with conflicts, the most first.
#[must_use]
pub fn conflicting(wholes: &[Whole]) -> Vec<&Whole> {
    let mut found: Vec<_> = wholes.iter().filter(|whole| whole.sums.all_conflicts() > 0).collect();
    found.sort_by_key(|whole| Reverse(whole.sums.all_conflicts()));
    found
}

/// Which keys are listed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::IntoParams))]
#[cfg_attr(feature = "openapi", into_params(parameter_in = Query))]
pub struct ConflictQuery {
    /// Only keys with a rejection in the last minutes, 1 to 1440; 60 by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", param(minimum = 1, maximum = 1440))]
    pub minutes: Option<u64>,
    /// Narrows the last minutes to those from this time on, in s since the Unix epoch. It is rounded down to a whole span.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", param(format = "uint64", maximum = 18446744073709551615u64))]
    pub from_s: Option<u64>,
    /// Narrows the last minutes to those before this time, in s since the Unix epoch. It is rounded up to a whole span.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", param(format = "uint64", maximum = 18446744073709551615u64))]
    pub to_s: Option<u64>,
}

/// A key whose requests were rejected because of another request with it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KeyConflicts {
    /// The key's identity.
    pub identity: String,
    /// The rule of the last rejected request.
    pub rule: String,
    /// The client that sent the last rejected request.
    pub client: String,
    /// The key's label. Empty if the last rejected request was a different one.
    #[serde(default)]
    pub label: String,
    /// The label of the last rejected request, if that was a different one. That request never ran.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub rejected_label: String,
    /// Requests rejected with 409, because another request with this key was running.
    pub conflicts: u64,
    /// Requests rejected with 422, because the key was already used for a different request.
    pub mismatches: u64,
    /// How often the request may have run twice.
    #[serde(default)]
    pub duplicates: u64,
    /// When a request was last rejected, in µs since the Unix epoch.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub last_at_us: StoreTime,
    /// The key's `conflicts` and `mismatches` in the time that the query names. The other numbers ignore that time.
    #[serde(default)]
    pub in_window: WindowRejections,
}

/// A key's rejected requests within some time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct WindowRejections {
    /// How many requests were rejected.
    pub requests: u64,
    /// When the last of them was rejected, in µs since the Unix epoch.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub last_at_us: StoreTime,
    /// Whether some of them may be outside that time. The server keeps only a few times for each key.
    pub is_upper_bound: bool,
}

/// Keys with rejected requests: the latest 512.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ConflictList {
    /// The keys. Those with the most rejected requests come first.
    pub keys: Vec<KeyConflicts>,
    /// Whether the list was full, so that older keys may be missing. `/duplicates` has all requests that may
    /// have run twice.
    #[serde(default)]
    pub is_cut: bool,
}

/// The retries that got a stored response instead of running again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Savings {
    /// How many in each of the last 24 hours, the latest at the end.
    pub hours: Vec<u64>,
}

impl Savings {
    /// The last hour and the trend, in a sentence each. `None` if there were none.
    #[must_use]
    pub fn sentences(&self) -> Option<(String, String)> {
        let [.., before, last] = &self.hours[..] else { return None };
        let day: u64 = self.hours.iter().sum();
        if day == 0 {
            return None;
        }

        let saved = match last {
            0 => "No retry in the last hour needed its first response.".to_owned(),
            1 => "1 retry in the last hour got its first response instead of running again."
                .to_owned(),
            _ => format!(
                "{} retries in the last hour got their first response instead of running again.",
                count(*last)
            ),
        };
        let trend = format!("{} in the hour before, {} in 24 hours.", count(*before), count(day));
        Some((saved, trend))
    }
}

/// Numbers of keys without a final result.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Open {
    /// Keys whose request is running.
    pub in_progress: u64,
    /// Keys whose gateway was lost, without those in `asking`.
    pub lost: u64,
    /// Keys that wait for a retry.
    pub retryable: u64,
    /// Keys without attempts left.
    pub exhausted: u64,
    /// Keys that need a decision.
    pub held: u64,
    /// Keys that wait for the service's answer. They count neither as held or lost, nor as stuck.
    #[serde(default)]
    pub asking: u64,
    /// How many of these keys need you: they are held, lost, exhausted, or running for too long.
    pub stuck: u64,
    /// How many stuck keys need you now. For the others, a gateway still listens for a late response.
    #[serde(default)]
    pub needs_person: u64,
    /// How many stuck keys have a change that waits for a second operator.
    #[serde(default)]
    pub needs_approval: u64,
    /// The age of the oldest running request, in s.
    pub oldest_in_progress_s: Option<u64>,
    /// Whether the store has more keys than the server counted.
    pub more: bool,
}

impl Open {
    /// The keys that run or are stuck, or whose service is being asked. The others only wait for a retry.
    #[must_use]
    pub const fn in_flight(&self) -> u64 {
        self.in_progress + self.lost + self.exhausted + self.held + self.asking
    }
}

/// What the store has counted since it was created, for all rules.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Ever {
    /// Attempts that may have been duplicates.
    pub suspected_duplicates: u64,
    /// Lost attempts that a retry replaced.
    pub take_overs: u64,
    /// Keys that needed a decision.
    pub holds: u64,
    /// Lost records that running attempts restored.
    pub restored: u64,
    /// Keys that expired before their outcome was known.
    pub expired_unresolved: u64,
}

/// Statistics of requests.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Statistics {
    /// The length of a span, in s: 10, 60 or 3600.
    pub width_s: u64,
    /// When the first span begins, in s since the Unix epoch.
    pub from_s: u64,
    /// When the last span ends, in s since the Unix epoch. Its numbers may still grow.
    pub to_s: u64,
    /// Spans with requests, sorted by start, rule and client.
    pub spans: Vec<Span>,
    /// The numbers of the whole time, by rule and client.
    pub wholes: Vec<Whole>,
    /// Numbers of keys without a final result.
    pub open: Open,
    /// Numbers since the store was created.
    pub ever: Ever,
    /// The store's time, in µs since the Unix epoch.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub now_us: StoreTime,
}

impl Statistics {
    /// What to tell people about [`Sums::differing_events`]. `None` if there are none.
    #[must_use]
    pub fn differing_events(&self) -> Option<String> {
        let mut all = 0;
        let mut rules = Vec::new();
        for whole in self.wholes.iter().filter(|whole| whole.sums.differing_events > 0) {
            all += whole.sums.differing_events;
            if !whole.rule.is_empty() && !rules.contains(&whole.rule.as_str()) {
                rules.push(&whole.rule);
            }
        }
        if all == 0 {
            return None;
        }

        let of = if rules.is_empty() { String::new() } else { format!(" ({})", rules.join(", ")) };
        Some(format!(
            "Replays to events with another body: {}{of}. That is fine if a sender only counts its \
             deliveries. If different events share an id, they are lost, and the rule's key needs \
             more parts.",
            count(all)
        ))
    }
}
