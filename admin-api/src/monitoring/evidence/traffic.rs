//! Time series of one namespace's request results, by rule and client. The status page looks for anomalies in them.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use latchkey_api::results::RequestResult;
use latchkey_api::statistics::Sums;
use latchkey_state::statistics::{Counted, MissKind, OTHERS, Sources, Statistic, WorkerActivity};

use super::series::Series;

/// Of a past period, this many clients of a rule and this many paths keep all their buckets. Then [`NAMES_MAX`] keep
/// their sums.
const DETAILED_MAX: usize = 16;
const NAMES_MAX: usize = 256;

#[derive(Clone, Default)]
pub(crate) struct Traffic {
    pub(crate) rules: BTreeMap<String, RuleTraffic>,
    /// By their kind, and by their method and path.
    pub(crate) misses: BTreeMap<(MissKind, String), Series>,
    /// By gateway and worker.
    pub(super) workers: BTreeMap<(String, u32), WorkerActivity>,
}

#[derive(Clone, Default)]
pub(crate) struct RuleTraffic {
    /// The sums of these two series of all clients.
    pub(crate) successes: Series,
    pub(crate) covered: Series,
    /// The part of `successes` that is known to have succeeded.
    pub(crate) sure_successes: Series,
    pub(super) clients: BTreeMap<String, ClientTraffic>,
    has_fixed_client: bool,
}

#[derive(Clone, Default)]
pub(super) struct ClientTraffic {
    /// Responses that show that payments work. Redirects count, because many shops
    /// answer a payment with one. So does what ran behind a filter that reports no headlines.
    pub(super) successes: Series,
    /// Requests that the rule has guarded or observed.
    pub(super) covered: Series,
    pub(super) unguarded: Series,
    /// Replays and `order-completed`. They make up for requests whose client has hung up.
    pub(super) later_answers: Series,
    /// Failed attempts and rejected retries, which the server counts some seconds before a gateway reports them.
    pub(super) failed_attempts: Series,
    /// All other guarded requests, by their result or headline.
    pub(super) others: BTreeMap<Statistic, Series>,
}

/// What a client's requests say about honest payments.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Caller {
    /// It has succeeded, so its failures count.
    Known,
    /// Many callers have this name, and some have succeeded. A scanner may be among them.
    Shared,
    /// It has never succeeded: a scanner, a bot, or a new customer.
    Stranger,
}

impl Traffic {
    pub(super) fn add_counted(&mut self, counted: &Counted<'_>, sums: &Sums) {
        let (at_s, outcomes) = (counted.at_s, sums.outcomes());
        let rule = self.rules.entry(counted.rule.to_owned()).or_default();
        let client = rule.clients.entry(counted.client.to_owned()).or_default();
        for (what, requests) in counted.numbers().filter(|(what, _)| Setback::of(*what).is_some()) {
            client.others.entry(what).or_default().add(at_s, requests);
        }
        // A replay shows that payments work only if its client has missed the first response.
        let has_lately = |result| {
            client.others.get(&Statistic::Result(result)).and_then(Series::last)
                >= Some(at_s.saturating_sub(120))
        };
        let awaits_replays =
            has_lately(RequestResult::Abandoned) || has_lately(RequestResult::OutcomeUnknown);
        let sure = outcomes.succeeded
            + sums.observed.succeeded
            + if awaits_replays { sums.replayed_successes } else { 0 };
        let likely = outcomes
            .unclear
            .saturating_sub(sums.count_of(RequestResult::Abandoned) + sums.failed());
        let (successes, covered) =
            (sure + likely.max(sums.redirected), outcomes.total() + sums.observed.requests);

        rule.successes.add(at_s, successes);
        rule.covered.add(at_s, covered);
        rule.sure_successes.add(at_s, sure);

        client.successes.add(at_s, successes);
        client.covered.add(at_s, covered);
        client.unguarded.add(at_s, sums.count_results(RequestResult::is_unguarded));
        client.later_answers.add(
            at_s,
            sums.count_of(RequestResult::Replayed) + sums.count_of(RequestResult::OrderCompleted),
        );
        client.failed_attempts.add(at_s, sums.upstream_errors + sums.over_budget);
    }

    pub(super) fn add_sources(&mut self, start_s: u64, sources: Sources) {
        for (miss, at_s, requests) in sources.misses(start_s) {
            self.misses.entry(miss.clone()).or_default().add(at_s, requests);
        }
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
            rule.covered.join(&more.covered);
            rule.sure_successes.join(&more.sure_successes);
            rule.has_fixed_client |= more.has_fixed_client;
            for (name, more) in &more.clients {
                rule.clients.entry(name.clone()).or_default().join(more);
            }
        }
        for (miss, more) in &later.misses {
            self.misses.entry(miss.clone()).or_default().join(more);
        }
        for (worker, calls) in
            later.workers.iter().filter(|(_, calls)| calls.last_s >= workers_from_s)
        {
            self.add_worker(worker.clone(), *calls);
        }
    }

    /// Bounds the memory of a past period.
    pub(super) fn shorten(&mut self) {
        for rule in self.rules.values_mut() {
            let weight =
                |client: &ClientTraffic| (client.successes.total(), client.covered.total());
            keep_heaviest(&mut rule.clients, weight, ClientTraffic::collapse);
        }
        keep_heaviest(&mut self.misses, Series::total, Series::collapse);
        keep_heaviest(&mut self.workers, |calls| calls.requests, |_| ());
    }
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
    pub(super) fn callers(&self) -> impl Iterator<Item = (&str, &ClientTraffic, Caller)> {
        self.clients.iter().map(|(name, client)| {
            let caller = match client.successes.total() {
                0 => Caller::Stranger,
                _ if self.has_fixed_client || name == OTHERS => Caller::Shared,
                _ => Caller::Known,
            };
            (name.as_str(), client, caller)
        })
    }
}

impl ClientTraffic {
    fn join(&mut self, later: &Self) {
        self.successes.join(&later.successes);
        self.covered.join(&later.covered);
        self.unguarded.join(&later.unguarded);
        self.later_answers.join(&later.later_answers);
        self.failed_attempts.join(&later.failed_attempts);
        later
            .others
            .iter()
            .for_each(|(what, series)| self.others.entry(*what).or_default().join(series));
    }

    fn collapse(&mut self) {
        let Self { successes, covered, unguarded, later_answers, failed_attempts, others } = self;
        [successes, covered, unguarded, later_answers, failed_attempts]
            .into_iter()
            .chain(others.values_mut())
            .for_each(Series::collapse);
    }
}

/// The ways in which a guarded request does not succeed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Setback {
    /// No caller can cause this error, so it counts whoever gets it.
    Fault,
    /// Another error of the gateway, or no answer.
    GatewayError,
    ServiceError,
    Decline,
    /// A stopped duplicate or a redirect. It is harmless unless it takes the place of successes.
    Harmless,
}

impl Setback {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other statistics count no setback")]
    pub(super) const fn of(what: Statistic) -> Option<Self> {
        use RequestResult::{
            Abandoned, BodyUnavailable, RuleChanged, RuleUnknown, StateUnavailable,
            UpstreamUnavailable,
        };
        Some(match what {
            Statistic::Result(
                StateUnavailable | UpstreamUnavailable | RuleUnknown | RuleChanged
                | BodyUnavailable,
            ) => Self::Fault,
            Statistic::Result(result) if result.is_stopped_duplicate() => Self::Harmless,
            Statistic::Redirected => Self::Harmless,
            Statistic::Result(result) if result.is_error() || matches!(result, Abandoned) => {
                Self::GatewayError
            }
            Statistic::RefusedByService
            | Statistic::NotDone
            | Statistic::Unknown
            | Statistic::ObservedFailed => Self::ServiceError,
            Statistic::Declined | Statistic::ObservedDeclined => Self::Decline,
            _ => return None,
        })
    }

    pub(super) const fn is_error(self) -> bool {
        matches!(self, Self::Fault | Self::GatewayError | Self::ServiceError)
    }
}
