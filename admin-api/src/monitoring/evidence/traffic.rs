//! Time series of one namespace's request results, by rule and client. The status page looks for
//! anomalies in them.
//!
//! Each [`Series`] counts requests in buckets of ten seconds. The past day is cached in *periods*
//! of ten minutes, which are then joined.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use latchkey_api::results::RequestResult;
use latchkey_api::statistics::Sums;
use latchkey_state::statistics::{
    Counted, MissKind, OTHERS, Statistic, StoredSources, WorkerActivity,
};

use super::clients::{ATTEMPTS, Client, Setback};
use super::series::{STEP_S, Series};
use crate::statistics::cache::Summary;

/// The length of the periods in which past traffic is cached.
pub(super) const PERIOD_S: u64 = 10 * 60;

/// In a cached period, this many of a rule's largest clients, and this many paths, keep all their
/// buckets. The smaller ones keep only their sum.
const DETAILED_MAX: usize = 16;
/// The most clients of a rule, paths or workers in a cached period. The smallest are dropped.
const NAMES_MAX: usize = 256;

/// A client that has missed a response asks for it again within this time.
const RETRY_WITHIN_S: u64 = 120;

/// The statistics that are kept for each rule as a whole.
const TOTALS: [Statistic; 9] = [
    Statistic::FirstExecutions,
    Statistic::ReExecutions,
    Statistic::OverBudget,
    Statistic::UpstreamErrors,
    Statistic::NotSent,
    Statistic::StateFailures,
    Statistic::Completions,
    Statistic::ObservedSucceeded,
    Statistic::NotDoneWithoutError,
];

pub(crate) type Namespaces = BTreeMap<String, Traffic>;

#[derive(Default)]
pub(crate) struct Traffic {
    pub(crate) rules: BTreeMap<String, RuleTraffic>,
    /// Requests that passed unguarded, by their kind, and by their method and path.
    pub(crate) misses: BTreeMap<(MissKind, String), Series>,
    /// The times from which gateways let requests pass unguarded, because they reached no server.
    pub(crate) passed_since_s: Vec<u64>,
    /// By gateway and worker.
    pub(super) workers: BTreeMap<(String, u32), WorkerActivity>,
}

#[derive(Default)]
pub(crate) struct RuleTraffic {
    /// Requests that have succeeded, or may have, such as redirects.
    pub(crate) successes: Series,
    /// The part of `successes` that is known to have succeeded.
    pub(crate) sure_successes: Series,
    pub(crate) clients: BTreeMap<String, Client>,
    /// The counts of the clients that past periods have dropped. Without them, the past would seem
    /// to have had fewer refusals than the present.
    pub(super) dropped_clients: Client,
    /// The [`TOTALS`].
    pub(super) totals: BTreeMap<Statistic, Series>,
    /// Whether the rule gives one name to all of its callers.
    pub(super) has_fixed_client: bool,
}

/// The query for the cache of periods: all traffic, without filters.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct AllTraffic;

impl Summary for AllTraffic {
    type Sums = Namespaces;
    type Item = (String, Traffic);

    fn period_s(&self) -> u64 {
        PERIOD_S
    }

    /// Adds one client's numbers for one bucket, and works out how many of its requests have
    /// succeeded.
    fn add(&self, all: &mut Namespaces, _: u64, counted: Counted<'_>) {
        let at_s = counted.at_s;
        let traffic = all.entry(counted.namespace.to_owned()).or_default();
        let rule = traffic.rules.entry(counted.rule.to_owned()).or_default();
        let client = rule.clients.entry(counted.client.to_owned()).or_default();

        let mut sums = Sums::default();
        for (what, requests) in counted.numbers() {
            sums.add(what, requests);
            if TOTALS.contains(&what) {
                rule.totals.entry(what).or_default().add(at_s, requests);
            }
            if Setback::of(what).is_some() || ATTEMPTS.contains(&what) {
                client.counts.entry(what).or_default().add(at_s, requests);
            }
        }

        let sure = sure_successes(&sums, client, at_s);
        let successes = sure + possible_successes(&sums);
        rule.sure_successes.add(at_s, sure + sums.observed.succeeded);
        rule.successes.add(at_s, successes);
        client.successes.add(at_s, successes);
    }

    fn add_sources(&self, all: &mut Namespaces, stored: StoredSources<'_>) {
        let traffic = all.entry(stored.namespace.to_owned()).or_default();
        let sources = stored.parse();
        for (miss, at_s, requests) in sources.misses(stored.start_s) {
            traffic.misses.entry(miss.clone()).or_default().add(at_s, requests);
        }

        traffic.passed_since_s.extend(sources.passed_since_s);
        for (node, workers) in sources.workers {
            for (worker, calls) in workers {
                traffic.add_worker((node.clone(), worker), calls);
            }
        }
        for rule in sources.rules_with_fixed_client {
            traffic.rules.entry(rule).or_default().has_fixed_client = true;
        }
    }

    /// Bounds the memory of a past period.
    fn items(&self, mut all: Namespaces) -> Vec<Self::Item> {
        let weight = |client: &Client| (client.successes.total(), client.counts.len());
        for traffic in all.values_mut() {
            for rule in traffic.rules.values_mut() {
                let dropped = keep_heaviest(&mut rule.clients, weight, |client| {
                    client.successes.collapse();
                    client.counts.values_mut().for_each(Series::collapse);
                });
                for client in dropped {
                    join_all(&mut rule.dropped_clients.counts, &client.counts);
                }
            }
            keep_heaviest(&mut traffic.misses, Series::total, Series::collapse);
            keep_heaviest(&mut traffic.workers, |calls| calls.requests, |_| ());
        }
        all.into_iter().collect()
    }
}

/// How many of the guarded requests in `sums` are known to have succeeded. `sums` are the numbers
/// of `client` in the bucket that starts at `at_s`.
fn sure_successes(sums: &Sums, client: &Client, at_s: u64) -> u64 {
    // A replay shows that requests work only if its client has missed the first response.
    let missed = [RequestResult::Abandoned, RequestResult::OutcomeUnknown].map(Statistic::Result);
    let awaits_replays = client.of(&missed).since(at_s.saturating_sub(RETRY_WITHIN_S)) > 0;
    let replayed = if awaits_replays { sums.replayed_successes } else { 0 };
    sums.succeeded + sums.pending + replayed
}

/// How many further requests in `sums` may have succeeded.
fn possible_successes(sums: &Sums) -> u64 {
    // Redirects, and requests without a reported result, may be successes. Hang-ups and failed
    // attempts are not.
    let unsuccessful = sums.count_of(RequestResult::Abandoned) + sums.failed();
    let unclear = sums.outcomes().unclear.saturating_sub(unsuccessful);

    // Requests under a rule that only observes count unless they are known to have failed.
    let observed =
        sums.observed.requests.saturating_sub(sums.observed.failed + sums.observed.declined);
    unclear.max(sums.redirected) + observed
}

impl RuleTraffic {
    /// The statistics that any of its clients has.
    pub(super) fn kinds(&self) -> impl Iterator<Item = Statistic> {
        let kinds = self.clients.values().flat_map(|client| client.counts.keys().copied());
        BTreeSet::from_iter(kinds).into_iter()
    }

    /// The `failures` of all clients together, and of each.
    pub(super) fn count(
        &self,
        failures: impl Fn(&Client) -> Series,
    ) -> (Series, Vec<(&Client, Series)>) {
        let clients = self.clients.values().filter(|client| !client.counts.is_empty());
        let by_client: Vec<_> = clients.map(|client| (client, failures(client))).collect();
        (Series::sum_of(by_client.iter().map(|(_, own)| own)), by_client)
    }

    /// The successes of each of its largest clients.
    ///
    /// A client that has sent only one burst is left out, because the end of a burst is no sign of
    /// trouble.
    pub(super) fn successes_of_regular_clients(&self) -> Vec<&Series> {
        let mut of_clients = Vec::new();
        for client in self.clients.values() {
            let usual = client.successes.usual(u64::MAX);
            let is_one_burst = usual.end.saturating_sub(usual.start) <= 2 * STEP_S;
            if !is_one_burst {
                of_clients.push(&client.successes);
            }
        }
        of_clients.sort_by_key(|successes| Reverse(successes.total()));
        of_clients.truncate(DETAILED_MAX);
        of_clients
    }
}

impl Traffic {
    fn add_worker(&mut self, worker: (String, u32), calls: WorkerActivity) {
        self.workers.entry(worker).and_modify(|known| known.join(calls)).or_insert(calls);
    }

    /// Adds the traffic of a `later` period. This also sets each client's name and flags.
    pub(super) fn join(&mut self, later: &Self) {
        for (name, more) in &later.rules {
            let rule = self.rules.entry(name.clone()).or_default();
            rule.successes.join(&more.successes);
            rule.sure_successes.join(&more.sure_successes);
            join_all(&mut rule.totals, &more.totals);
            join_all(&mut rule.dropped_clients.counts, &more.dropped_clients.counts);
            rule.has_fixed_client |= more.has_fixed_client;
            for (name, more) in &more.clients {
                let client = rule.clients.entry(name.clone()).or_default();
                client.successes.join(&more.successes);
                join_all(&mut client.counts, &more.counts);
                client.name.clone_from(name);
                // `OTHERS` is the name of all clients without statistics of their own.
                client.is_shared =
                    (rule.has_fixed_client || name == OTHERS) && client.successes.total() > 0;
            }
        }

        self.passed_since_s.extend(&later.passed_since_s);
        join_all(&mut self.misses, &later.misses);
        for (worker, calls) in &later.workers {
            self.add_worker(worker.clone(), *calls);
        }
    }
}

fn join_all<K: Ord + Clone>(all: &mut BTreeMap<K, Series>, later: &BTreeMap<K, Series>) {
    later.iter().for_each(|(key, more)| all.entry(key.clone()).or_default().join(more));
}

/// Keeps the [`NAMES_MAX`] heaviest values, and collapses all but the first [`DETAILED_MAX`].
/// Returns the values that it has dropped.
fn keep_heaviest<K: Ord, V, W: Ord>(
    all: &mut BTreeMap<K, V>,
    weight: fn(&V) -> W,
    collapse: fn(&mut V),
) -> Vec<V> {
    let mut ranked: Vec<_> = std::mem::take(all).into_iter().collect();
    ranked.sort_by_key(|(_, value)| Reverse(weight(value)));
    let dropped = ranked.split_off(ranked.len().min(NAMES_MAX));
    ranked.iter_mut().skip(DETAILED_MAX).for_each(|(_, value)| collapse(value));
    all.extend(ranked);
    dropped.into_iter().map(|(_, value)| value).collect()
}
