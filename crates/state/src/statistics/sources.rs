//! Per-minute statistics on the paths of requests that no rule guarded (*misses*), and on the
//! workers that reported.
//!
//! A server keeps these *sources* of requests to show operators which requests pass unguarded, and
//! which gateways have fallen silent. A *worker* is a thread of Envoy, and reports on its own.

use std::collections::{BTreeMap, BTreeSet};

use latchkey_core::request::misses::{MissCounts, keep_leading};
use serde::{Deserialize, Serialize};

use super::Width;

/// The most paths that are stored for a server, a namespace and a minute.
const PATHS_MAX: usize = 64;

/// The most counters of misses, workers or rules in a minute.
const ENTRIES_MAX: usize = 4096;

/// A minute has this many parts of ten seconds.
const PARTS: usize = 6;

/// What some misses have in common, apart from their path.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct MissKind {
    /// The rule that almost matches these requests. Empty if none does.
    pub rule: String,
    /// The [reason](latchkey_core::request::misses::Reason)'s name.
    pub reason: String,
    /// Whether these requests may have made a payment. See
    /// [`may_pay`](latchkey_core::request::misses::Missed::may_pay).
    pub may_pay: bool,
    /// If these requests had a key: the `match.methods` that would guard them, with spaces between
    /// them. Empty if the rule has their method.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub needed_methods: String,
    /// Likewise, the `key.also` that would find their key.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub needed_key_headers: String,
}

/// When a worker has reported, in s on the store's clock. It is stored as an array.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "[u64; 4]", into = "[u64; 4]")]
pub struct WorkerActivity {
    /// Its first call, or the earlier time at which its first reported request counts.
    pub first_s: u64,
    /// Its last call.
    pub last_s: u64,
    /// Its last call that counted guarded requests, or 0.
    pub last_request_s: u64,
    /// The guarded requests in these calls.
    pub requests: u64,
}

/// The sources of one namespace's requests, as one server has heard of them in one minute.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Sources {
    /// For each kind of miss, with its method and path: the requests in each ten seconds.
    #[serde(with = "as_list")]
    misses: MissCounts<MissKind, PARTS>,
    /// By gateway, and by the beginning of the worker's id.
    pub workers: BTreeMap<String, BTreeMap<u32, WorkerActivity>>,
    /// The rules that give one name to all of their callers.
    pub rules_with_fixed_client: BTreeSet<String>,
    /// When the first request passed because its gateway reached no server, in s. It can be long
    /// before this minute.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub passed_since_s: Option<u64>,
    /// How many workers this server has added to `workers`, over all gateways.
    #[serde(skip)]
    worker_count: usize,
}

impl Sources {
    /// Each count of the minute that begins at `start_s`: its kind, its method and path, its time,
    /// and its requests.
    pub fn misses(&self, start_s: u64) -> impl Iterator<Item = (&(MissKind, String), u64, u64)> {
        self.misses.iter().flat_map(move |(miss, parts)| {
            let counted = (0..).zip(*parts).filter(|(_, requests)| *requests > 0);
            counted.map(move |(part, requests)| {
                (miss, start_s + part * Width::TenSeconds.seconds(), requests)
            })
        })
    }

    pub(crate) fn add_miss(&mut self, at_s: u64, miss: (MissKind, String), requests: u64) {
        if self.misses.len() >= ENTRIES_MAX {
            // Make room by merging the counters of all but the most frequent paths.
            keep_leading(&mut self.misses, PATHS_MAX);
            // Only a gateway that makes up rule names still has too many counters now.
            while self.misses.len() > ENTRIES_MAX / 2 {
                self.misses.pop_last();
            }
        }

        let part = at_s % Width::Minute.seconds() / Width::TenSeconds.seconds();
        self.misses.entry(miss).or_default()[part as usize] += requests;
    }

    /// Notes a call from `worker` of the gateway `node`, which has reported this many guarded
    /// `requests`. The call came at `at_s`, and its counts begin at `first_s`. Ignores a new worker
    /// if the minute has too many.
    pub(crate) fn add_call(
        &mut self,
        first_s: u64,
        at_s: u64,
        node: &str,
        worker: u32,
        requests: u64,
    ) {
        let last_request_s = if requests > 0 { at_s } else { 0 };
        let call = WorkerActivity { first_s, last_s: at_s, last_request_s, requests };

        let known = self.workers.get_mut(node).and_then(|workers| workers.get_mut(&worker));
        if let Some(known) = known {
            known.join(call);
        } else if self.worker_count < ENTRIES_MAX {
            self.worker_count += 1;
            self.workers.entry(node.to_owned()).or_default().insert(worker, call);
        }
    }

    /// Notes that `rule` gives one client name to all of its callers.
    pub(crate) fn add_fixed_client(&mut self, rule: &str) {
        if self.rules_with_fixed_client.len() < ENTRIES_MAX {
            self.rules_with_fixed_client.insert(rule.to_owned());
        }
    }

    /// The JSON to store. It has only the most frequent paths, and counts the others under an empty
    /// path. Rare paths stay in memory, because they may still become frequent.
    pub(super) fn text(&self) -> String {
        let mut stored = self.clone();
        keep_leading(&mut stored.misses, PATHS_MAX);
        // Serialising strings and numbers cannot fail.
        serde_json::to_string(&stored).unwrap_or_default()
    }
}

impl WorkerActivity {
    /// Adds other calls of the same worker.
    pub fn join(&mut self, other: Self) {
        self.first_s = self.first_s.min(other.first_s);
        self.last_s = self.last_s.max(other.last_s);
        self.last_request_s = self.last_request_s.max(other.last_request_s);
        self.requests += other.requests;
    }
}

impl From<[u64; 4]> for WorkerActivity {
    fn from([first_s, last_s, last_request_s, requests]: [u64; 4]) -> Self {
        Self { first_s, last_s, last_request_s, requests }
    }
}

impl From<WorkerActivity> for [u64; 4] {
    fn from(activity: WorkerActivity) -> Self {
        [activity.first_s, activity.last_s, activity.last_request_s, activity.requests]
    }
}

/// Stores the map of misses as a list of pairs, because a JSON object's keys must be strings.
mod as_list {
    use serde::{Deserialize as _, Deserializer, Serializer};

    type Misses = super::MissCounts<super::MissKind, { super::PARTS }>;

    pub(super) fn serialize<S: Serializer>(
        misses: &Misses,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(misses)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Misses, D::Error> {
        Vec::deserialize(deserializer).map(Misses::from_iter)
    }
}
