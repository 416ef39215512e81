//! Counts what a gateway reports: what its clients got, such as a replay, and *misses*, requests that no rule guarded.

use std::collections::BTreeMap;

use latchkey_core::request::misses::Reason;
use latchkey_statistics::Sums;

use super::{MissKind, NO_RULE, RULES_MAX, RequestResult, Statistic, Statistics};

/// One Envoy worker's request counts for a few seconds.
#[derive(Debug)]
pub(crate) struct Report {
    pub(crate) namespace: String,
    /// When the reported requests got their results, by the store's clock, in s.
    pub(crate) at_s: u64,
    pub(crate) counts: Vec<ResultCount>,
    /// By their kind, and by their method and path.
    pub(crate) misses: Vec<((MissKind, String), u64)>,
}

#[derive(Debug)]
pub(crate) struct ResultCount {
    pub(crate) rule: String,
    pub(crate) client: String,
    pub(crate) is_fixed_client: bool,
    pub(crate) result: RequestResult,
    pub(crate) headline: Option<Statistic>,
    pub(crate) requests: u64,
    pub(crate) conflicts: u64,
}

/// What gateways have reported about one rule to this server since its start, for metrics.
#[derive(Clone, Debug, Default)]
pub struct RuleTotals {
    /// The results and their headlines.
    pub sums: Sums,
    /// The misses.
    pub missed: BTreeMap<Reason, u64>,
}

impl Report {
    pub(crate) fn guarded_requests(&self) -> u64 {
        let is_guarded =
            |count: &&ResultCount| count.rule != NO_RULE && !count.result.is_unguarded();
        self.counts.iter().filter(is_guarded).map(|count| count.requests).sum()
    }
}

impl Statistics {
    /// A late report counts at a later time than `began_s`.
    pub(crate) fn note_report(
        &self,
        Report { namespace, at_s, counts, misses }: &Report,
        began_s: u64,
    ) {
        for count in counts {
            let add = |what, requests| {
                self.add(*at_s, [namespace, &count.rule, &count.client], what, requests);
                self.with_totals(&count.rule, |totals| totals.sums.add(what, requests));
            };
            // Conflicts come first, because they can earn their client a row of its own.
            add(Statistic::FoundRunning, count.conflicts);
            for what in [Statistic::Result(count.result)].into_iter().chain(count.headline) {
                add(what, count.requests);
            }
            if count.is_fixed_client {
                self.with_sources(*at_s, namespace, |sources| {
                    sources.add_fixed_client(&count.rule)
                });
            }
        }
        for (miss @ (kind, _), requests) in misses {
            self.with_sources(*at_s, namespace, |sources| {
                sources.add_miss(*at_s, miss.clone(), *requests);
                if kind.reason == Reason::NoServer.name() {
                    sources.passed_since_s =
                        Some(sources.passed_since_s.unwrap_or(began_s).min(began_s));
                }
            });
            if let Some(reason) = Reason::named(&kind.reason) {
                self.with_totals(&kind.rule, |totals| {
                    *totals.missed.entry(reason).or_default() += requests
                });
            }
        }
    }

    fn with_totals(&self, rule: &str, change: impl FnOnce(&mut RuleTotals)) {
        let mut totals = self.totals.lock();
        let rule =
            if totals.len() < RULES_MAX || totals.contains_key(rule) { rule } else { NO_RULE };
        change(totals.entry(rule.to_owned()).or_default());
    }

    /// The totals of each rule.
    pub fn totals(&self) -> BTreeMap<String, RuleTotals> {
        self.totals.lock().clone()
    }
}
