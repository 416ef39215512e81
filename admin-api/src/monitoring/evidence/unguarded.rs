//! Detects traffic that has slipped out of a rule, as after a change of path: the guarded requests of the rule, or of
//! one of its clients, have been replaced by misses, which pass without idempotency protection.

use std::collections::BTreeMap;

use latchkey_core::request::misses::Reason;
use latchkey_state::statistics::{MissKind, NO_RULE};

use super::series::{STEP_S, Series};
use super::shift::{GROWN_MIN, Shift, Stop};
use super::traffic::{Caller, RuleTraffic, Traffic};

/// A client with fewer successes, or with successes in fewer buckets, is a customer who has finished.
const REGULAR_SUCCESSES: u64 = 8;
const REGULAR_BUCKETS: usize = 3;

/// Misses that have taken the place of a rule's guarded requests.
#[derive(Debug)]
pub(crate) struct Unguarded<'a> {
    pub(crate) rule: &'a str,
    pub(crate) kind: &'a MissKind,
    /// The method and path. Empty for rare paths.
    pub(crate) request: &'a str,
    pub(crate) since_s: u64,
    pub(crate) requests: u64,
}

type Misses<'a> = BTreeMap<(&'a MissKind, &'a str), Series>;

impl Traffic {
    /// At most one for each rule.
    pub(crate) fn unguarded(&self, now_s: u64) -> Vec<Unguarded<'_>> {
        let misses = self.current_misses(now_s);
        let rules = || {
            self.rules.iter().filter(|(name, rule)| *name != NO_RULE && rule.covered.total() > 0)
        };
        let honest: Vec<_> = rules()
            .filter(|_| !misses.is_empty())
            .map(|(_, rule)| rule.honest_requests())
            .collect();
        let is_all_idle =
            honest.iter().all(|good| good.total() == 0 || Stop::of(good, now_s).is_some());
        let judged = rules().zip(&honest).filter_map(|((name, rule), good)| {
            judge(name, rule, good, &misses, is_all_idle, now_s)
        });
        judged.collect()
    }

    /// The misses that still come. Paths that are too rare to be judged alone, as with names in them, count together.
    fn current_misses(&self, now_s: u64) -> Misses<'_> {
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for ((kind, request), series) in &self.misses {
            groups
                .entry((kind, if series.total() < GROWN_MIN { "" } else { request }))
                .or_default()
                .push(series);
        }
        let sums = groups.into_iter().map(|(miss, all)| (miss, Series::sum_of(all)));
        sums.filter(|(_, series)| {
            series.total() >= GROWN_MIN && series.going_on(0, now_s).is_some()
        })
        .collect()
    }
}

impl RuleTraffic {
    /// A scanner that goes on calling the old path must not hide that the customers have left it.
    pub(super) fn honest_requests(&self) -> &Series {
        let only_observes = |since_s: u64| {
            self.clients
                .values()
                .flat_map(|client| client.others.values())
                .all(|series| series.last() <= Some(since_s))
        };
        if only_observes(self.successes.last().unwrap_or(0))
            && self.covered.last() > self.successes.last()
        {
            &self.covered
        } else {
            &self.successes
        }
    }

    /// The clients that used to come regularly, and have stopped: their successes, and their unguarded requests.
    pub(super) fn stopped_clients(&self, now_s: u64) -> Vec<(Stop, &Series, &Series)> {
        let mut stopped = Vec::new();
        for (_, client, caller) in self.callers() {
            if caller != Caller::Stranger
                && client.successes.total() >= REGULAR_SUCCESSES
                && client.successes.buckets(&(0..now_s)).nth(REGULAR_BUCKETS - 1).is_some()
            {
                stopped.extend(
                    Stop::of(&client.successes, now_s)
                        .map(|stop| (stop, &client.successes, &client.unguarded)),
                );
            }
        }
        stopped
    }
}

fn judge<'a>(
    name: &'a str,
    rule: &RuleTraffic,
    good: &Series,
    misses: &Misses<'a>,
    is_all_idle: bool,
    now_s: u64,
) -> Option<Unguarded<'a>> {
    let (stop, clients) = (Stop::of(good, now_s), rule.stopped_clients(now_s));
    let mut found = Vec::new();
    for (&(kind, request), bad) in misses {
        let (is_own, shift) = (kind.rule == name, Shift { good, bad, now_s });
        // The less a miss looks like this rule's payments, the more exactly it must have taken their place.
        let is_likely = is_own || kind.may_pay;
        let is_new = |stop: &Stop| {
            bad.sum(&(0..stop.at_s.saturating_sub(2 * STEP_S)))
                <= if is_likely { GROWN_MIN / 2 } else { 0 }
        };
        let of_rule = match &stop {
            Some(stop) if is_likely || is_new(stop) => {
                shift.whole(stop, kind.may_pay && (is_own || is_all_idle))
            }
            None if is_likely => shift.part(),
            Some(_) | None => None,
        };
        // These misses are also counted by client.
        let has_clients = is_own
            && matches!(Reason::named(&kind.reason), Some(Reason::NoKey | Reason::NoSession));
        let of_client = |(stop, good, unguarded): &(Stop, &Series, &Series)| {
            let is_large = 10 * good.sum(&stop.usual) >= rule.successes.sum(&stop.usual);
            let exactly = has_clients
                .then(|| Shift { good, bad: unguarded, now_s }.whole(stop, kind.may_pay));
            exactly.unwrap_or_else(|| {
                (is_own || is_likely && (is_large || is_new(stop)))
                    .then(|| Shift { good, bad, now_s }.whole(stop, false))?
            })
        };
        if let Some(since_s) = of_rule.or_else(|| clients.iter().find_map(of_client)) {
            found.push(Unguarded {
                rule: name,
                kind,
                request,
                since_s,
                requests: bad.sum(&(since_s..u64::MAX)),
            });
        }
    }
    found
        .into_iter()
        .max_by_key(|found| (found.kind.may_pay, found.kind.rule == name, found.requests))
}
