//! Time series of one namespace's request results, by rule and client. The status page looks for anomalies in them.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use latchkey_api::results::RequestResult;
use latchkey_api::statistics::Sums;
use latchkey_state::statistics::{Counted, MissKind, OTHERS, Sources, Statistic, WorkerActivity};

use super::clients::{ATTEMPTS, Caller, Client, Setback};
use super::measures::ENOUGH;
use super::outages::TOTALS;
use super::series::{STEP_S, Series};

/// Of a past period, this many clients of a rule and this many paths keep all their buckets. Then [`NAMES_MAX`] keep
/// their sums.
const DETAILED_MAX: usize = 16;
const NAMES_MAX: usize = 256;

/// A client that has missed a response asks for it again within this time.
const RETRY_WITHIN_S: u64 = 120;

#[derive(Clone, Default)]
pub(crate) struct Traffic {
    pub(crate) rules: BTreeMap<String, RuleTraffic>,
    /// By their kind, and by their method and path.
    pub(crate) misses: BTreeMap<(MissKind, String), Series>,
    /// The times from which requests passed without a server.
    pub(crate) passed_since_s: Vec<u64>,
    /// By gateway and worker.
    pub(super) workers: BTreeMap<(String, u32), WorkerActivity>,
}

#[derive(Clone, Default)]
pub(crate) struct RuleTraffic {
    pub(crate) successes: Series,
    /// The part of `successes` that is known to have succeeded.
    pub(crate) sure_successes: Series,
    pub(super) clients: BTreeMap<String, ClientTraffic>,
    /// The [`TOTALS`].
    pub(super) totals: BTreeMap<Statistic, Series>,
    pub(super) has_fixed_client: bool,
}

#[derive(Clone, Default)]
pub(super) struct ClientTraffic {
    /// Responses that show that payments work. Redirects count, because many shops
    /// answer a payment with one. So does what ran behind a filter that reports no headlines.
    pub(super) successes: Series,
    /// Each [`Setback`], and the [`ATTEMPTS`].
    pub(super) counts: BTreeMap<Statistic, Series>,
}

impl Traffic {
    pub(super) fn add_counted(&mut self, counted: &Counted<'_>, sums: &Sums) {
        let at_s = counted.at_s;
        let rule = self.rules.entry(counted.rule.to_owned()).or_default();
        let client = rule.clients.entry(counted.client.to_owned()).or_default();
        for (what, requests) in counted.numbers() {
            if TOTALS.contains(&what) {
                rule.totals.entry(what).or_default().add(at_s, requests);
            }
            if Setback::of(what).is_some() || ATTEMPTS.contains(&what) {
                client.counts.entry(what).or_default().add(at_s, requests);
            }
        }
        // A replay shows that payments work only if its client has missed the first response.
        let has_lately = |result| {
            client.counts.get(&Statistic::Result(result)).and_then(Series::last)
                >= Some(at_s.saturating_sub(RETRY_WITHIN_S))
        };
        let awaits_replays =
            has_lately(RequestResult::Abandoned) || has_lately(RequestResult::OutcomeUnknown);
        let replayed = if awaits_replays { sums.replayed_successes } else { 0 };
        let sure = sums.succeeded + sums.pending + replayed;
        let unclear = sums
            .outcomes()
            .unclear
            .saturating_sub(sums.count_of(RequestResult::Abandoned) + sums.failed());
        let observed =
            sums.observed.requests.saturating_sub(sums.observed.failed + sums.observed.declined);
        let successes = sure + unclear.max(sums.redirected) + observed;
        rule.sure_successes.add(at_s, sure + sums.observed.succeeded);
        rule.successes.add(at_s, successes);
        client.successes.add(at_s, successes);
    }

    pub(super) fn add_sources(&mut self, start_s: u64, sources: Sources) {
        for (miss, at_s, requests) in sources.misses(start_s) {
            self.misses.entry(miss.clone()).or_default().add(at_s, requests);
        }
        self.passed_since_s.extend(sources.passed_since_s);
        for (node, workers) in sources.workers {
            workers
                .into_iter()
                .for_each(|(worker, calls)| self.add_worker((node.clone(), worker), calls));
        }
        for rule in sources.rules_with_fixed_client {
            self.rules.entry(rule).or_default().has_fixed_client = true;
        }
    }

    fn add_worker(&mut self, worker: (String, u32), calls: WorkerActivity) {
        self.workers.entry(worker).and_modify(|known| known.join(calls)).or_insert(calls);
    }

    /// Adds a `later` period. Workers that were last heard before `workers_from_s` are left out.
    pub(super) fn join(&mut self, later: &Self, workers_from_s: u64) {
        for (name, more) in &later.rules {
            let rule = self.rules.entry(name.clone()).or_default();
            rule.successes.join(&more.successes);
            rule.sure_successes.join(&more.sure_successes);
            join_all(&mut rule.totals, &more.totals);
            rule.has_fixed_client |= more.has_fixed_client;
            for (name, more) in &more.clients {
                let client = rule.clients.entry(name.clone()).or_default();
                client.successes.join(&more.successes);
                join_all(&mut client.counts, &more.counts);
            }
        }
        self.passed_since_s.extend(&later.passed_since_s);
        join_all(&mut self.misses, &later.misses);
        for (worker, calls) in
            later.workers.iter().filter(|(_, calls)| calls.last_s >= workers_from_s)
        {
            self.add_worker(worker.clone(), *calls);
        }
    }

    /// Bounds the memory of a past period.
    pub(super) fn shorten(&mut self) {
        for rule in self.rules.values_mut() {
            let weight = |client: &ClientTraffic| (client.successes.total(), client.counts.len());
            keep_heaviest(&mut rule.clients, weight, ClientTraffic::collapse);
        }
        keep_heaviest(&mut self.misses, Series::total, Series::collapse);
        keep_heaviest(&mut self.workers, |calls| calls.requests, |_| ());
    }
}

fn join_all<K: Ord + Clone>(all: &mut BTreeMap<K, Series>, later: &BTreeMap<K, Series>) {
    later.iter().for_each(|(key, more)| all.entry(key.clone()).or_default().join(more));
}

fn keep_heaviest<K: Ord, V, W: Ord>(
    all: &mut BTreeMap<K, V>,
    weight: fn(&V) -> W,
    collapse: fn(&mut V),
) {
    let mut ranked: Vec<_> = std::mem::take(all).into_iter().collect();
    ranked.sort_by_key(|(_, value)| Reverse(weight(value)));
    ranked.truncate(NAMES_MAX);
    ranked.iter_mut().skip(DETAILED_MAX).for_each(|(_, value)| collapse(value));
    all.extend(ranked);
}

impl RuleTraffic {
    pub(crate) fn callers(&self) -> impl Iterator<Item = Client<'_>> {
        self.clients.iter().map(|(name, ClientTraffic { successes, counts })| {
            let caller = match successes.total() {
                0 => Caller::Stranger,
                _ if self.has_fixed_client || name == OTHERS => Caller::Shared,
                _ => Caller::Known,
            };
            Client { name, caller, successes, counts }
        })
    }

    /// The successes of those of the largest clients that have stopped. A few successes, or one burst, just end.
    pub(super) fn stopped_clients(&self, now_s: u64) -> Vec<&Series> {
        let mut all: Vec<_> = self.clients.values().map(|client| &client.successes).collect();
        all.retain(|own| own.total() >= ENOUGH && own.usual(now_s).count() as u64 > 2 * STEP_S);
        all.sort_by_key(|own| Reverse(own.total()));
        all.into_iter().take(DETAILED_MAX).filter(|own| own.has_stopped(now_s)).collect()
    }
}

impl ClientTraffic {
    fn collapse(&mut self) {
        self.successes.collapse();
        self.counts.values_mut().for_each(Series::collapse);
    }
}
