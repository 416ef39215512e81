//! One client's request outcomes, by day, with examples of its rejected requests. Operators share
//! them with that client's developers.
//!
//! Each server collects new counts in memory, and regularly merges them into the stored history. A
//! key's *identity* is the digest under which the store keeps it.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use latchkey_core::time::{DAY_S, StoreTime};
use serde::{Deserialize, Serialize};

use crate::statistics::{Note, ResultCount, Statistic, Who, seconds};
use crate::tables::buffered::Mergeable;

/// How many days of a client's request outcomes are kept, including today.
pub const HISTORY_DAYS: u64 = 90;

/// How long the request history of an idle client without rejections is kept. Short, since each
/// user of an app can be a separate client.
pub const IDLE_DAYS: u64 = 3;

/// The most namespaces in which request outcomes are kept for one client name.
const NAMESPACES_MAX: usize = 64;

/// The most example keys for each reason of rejection.
const EXAMPLES_MAX: usize = 5;

/// The most earlier request ids in an example. A client's library retries a few times, and its
/// developer may ask about any of these requests.
const EARLIER_IDS_MAX: usize = 5;

/// How many of a client's latest keys are kept, so that a search for the client's name finds them.
/// They are not in the search index, because one large client would fill a whole partition.
const LATEST_MAX: usize = 10;

/// A client's daily request counts, with examples of rejections. The maps use each statistic's
/// [position](Statistic::position) as its key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct History {
    /// The request counts of each UTC day, by the day's number since the Unix epoch.
    pub days: BTreeMap<u64, BTreeMap<usize, u64>>,
    /// For each reason of rejection, the recent keys that were rejected most often.
    pub examples: BTreeMap<usize, Vec<Example>>,
    /// The identities of the latest keys that ran, the oldest first.
    pub latest: Vec<String>,
}

/// A key, and the last of its requests that was rejected.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Example {
    /// The key's identity.
    pub identity: String,
    /// The key's prefix, such as `customer-`. The whole key could decrypt its response.
    pub key_start: String,
    /// The request's label, such as an order number.
    pub label: String,
    /// The request's method and path.
    pub request: String,
    /// The request's id in logs and traces.
    pub request_id: String,
    /// The ids of the rejected requests before it, the latest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub earlier_request_ids: Vec<String>,
    /// A lower bound of how many requests with this key were rejected.
    pub count: u64,
    /// When the last request was rejected.
    pub last_at_us: StoreTime,
}

/// The daily request outcomes of all clients with one name, by namespace.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Histories(BTreeMap<String, History>);

impl Histories {
    /// Counts what a client got for the operation in `note`. Ignores an operation that no client
    /// sees, such as the renewal of a lease.
    pub(super) fn add(&mut self, now: StoreTime, note: &Note) {
        let Some((who, what)) = note.seen_by_client() else { return };
        let Some(history) = self.history_mut(&who.namespace) else { return };

        history.add(now, what, who);
        // Only the status of this key's response was kept. The server counts the retry as a replay,
        // but the gateway has no response to replay, and answers 409.
        if note.detail() == Some(Statistic::StatusOnly) {
            history.add_example(now, Statistic::StatusOnly, who);
        }
    }

    /// Counts the errors and the conflicts among the `results` that a gateway has reported for this
    /// client.
    pub(super) fn add_results(&mut self, now: StoreTime, namespace: &str, results: &ResultCount) {
        let Some(history) = self.history_mut(namespace) else { return };

        if results.result.is_error() {
            history.count(now, Statistic::Result(results.result), results.requests);
        }
        if results.conflicts > 0 {
            history.count(now, Statistic::FoundRunning, results.conflicts);
        }
    }

    /// One history with the sums of the `wanted` namespaces.
    pub(super) fn joined(&self, wanted: impl Fn(&str) -> bool, now: StoreTime) -> History {
        let mut all = History::default();
        for (namespace, history) in &self.0 {
            if wanted(namespace) {
                all.merge(history, now);
            }
        }
        all
    }

    pub(super) fn namespaces(self) -> Vec<String> {
        self.0.into_keys().collect()
    }

    /// The history in `namespace`, which is created if needed. `None` if there is no room for
    /// another namespace.
    fn history_mut(&mut self, namespace: &str) -> Option<&mut History> {
        if !self.0.contains_key(namespace) && self.0.len() < NAMESPACES_MAX {
            self.0.insert(namespace.to_owned(), History::default());
        }
        self.0.get_mut(namespace)
    }

    fn has_rejections(&self) -> bool {
        self.0.values().any(History::has_rejections)
    }
}

impl Mergeable for Histories {
    const KIND: &str = "history";

    fn merge(&mut self, later: &Self, now: StoreTime) {
        self.0.retain(|_, history| {
            history.drop_expired(now);
            !history.days.is_empty()
        });

        for (namespace, later) in &later.0 {
            if let Some(history) = self.history_mut(namespace) {
                history.merge(later, now);
            }
        }
    }

    fn until(&self, now: StoreTime) -> StoreTime {
        let days = if self.has_rejections() { HISTORY_DAYS } else { IDLE_DAYS };
        now.plus(Duration::from_secs(days * DAY_S))
    }

    /// How long changes gather in memory before they are written to the store.
    fn delay_s(&self) -> u64 {
        if self.has_rejections() { 10 } else { 60 }
    }
}

impl History {
    fn count(&mut self, now: StoreTime, what: Statistic, requests: u64) {
        let day = self.days.entry(seconds(now) / DAY_S).or_default();
        *day.entry(what.position()).or_default() += requests;
    }

    fn has_rejections(&self) -> bool {
        if self.examples.values().any(|examples| !examples.is_empty()) {
            return true;
        }

        self.days
            .values()
            .flat_map(BTreeMap::keys)
            .filter_map(|position| Statistic::at(*position))
            .any(Statistic::is_rejection)
    }

    fn add(&mut self, now: StoreTime, what: Statistic, who: &Who) {
        self.count(now, what, 1);
        if matches!(what, Statistic::FirstExecutions | Statistic::ReExecutions) {
            self.add_latest(who.identity.to_hex());
        }
        if Statistic::REJECTIONS.contains(&what) {
            self.add_example(now, what, who);
        }
    }

    fn add_example(&mut self, now: StoreTime, reason: Statistic, who: &Who) {
        let example = Example {
            identity: who.identity.to_hex(),
            key_start: who.key_start.clone(),
            label: who.label.clone(),
            request: who.request.clone(),
            request_id: who.request_id.clone(),
            earlier_request_ids: Vec::new(),
            count: 1,
            last_at_us: now,
        };
        self.insert_example(reason.position(), example);
    }

    /// Makes the key with this `identity` the last of the client's latest keys.
    fn add_latest(&mut self, identity: String) {
        self.latest.retain(|known| *known != identity);
        self.latest.push(identity);
        if self.latest.len() > LATEST_MAX {
            self.latest.remove(0);
        }
    }

    /// Adds `example` under the statistic with the position `reason`. It replaces an earlier
    /// example of the same key, and takes over that example's count and request ids.
    fn insert_example(&mut self, reason: usize, mut example: Example) {
        let examples = self.examples.entry(reason).or_default();
        for earlier in examples.extract_if(.., |known| known.identity == example.identity) {
            example.count += earlier.count;
            example.earlier_request_ids.push(earlier.request_id);
            example.earlier_request_ids.extend(earlier.earlier_request_ids);
        }
        example.earlier_request_ids.truncate(EARLIER_IDS_MAX);

        // Always make room for the newest key among the examples, so that its count of rejections
        // can grow.
        examples.truncate(EXAMPLES_MAX - 1);
        examples.insert(0, example);
        // The latest day comes first, and within a day the key that was rejected most often.
        examples
            .sort_by_key(|example| Reverse((example.last_at_us.unix_s() / DAY_S, example.count)));
    }

    fn merge(&mut self, later: &Self, now: StoreTime) {
        for (day, numbers) in &later.days {
            let sums = self.days.entry(*day).or_default();
            for (position, number) in numbers {
                *sums.entry(*position).or_default() += number;
            }
        }

        for (reason, examples) in &later.examples {
            for example in examples.iter().rev() {
                self.insert_example(*reason, example.clone());
            }
        }

        for identity in &later.latest {
            self.add_latest(identity.clone());
        }

        self.drop_expired(now);
    }

    fn drop_expired(&mut self, now: StoreTime) {
        let today = seconds(now) / DAY_S;
        let is_kept = |day: u64| day + HISTORY_DAYS > today;

        self.days.retain(|day, _| is_kept(*day));
        for examples in self.examples.values_mut() {
            examples.retain(|example| is_kept(example.last_at_us.unix_s() / DAY_S));
        }
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn a_clients_history_is_kept_for_months_only_if_it_has_rejected_requests() {
        let days = |history: &Histories| history.until(StoreTime(0)).unix_s() / DAY_S;
        let mut history = Histories::default();
        assert_eq!(days(&history), 3);
        history
            .history_mut("prod")
            .unwrap()
            .insert_example(Statistic::Held.position(), Example::default());
        assert_eq!(days(&history), 90);
    }
}
