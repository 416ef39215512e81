//! Counts what a gateway reports: what its clients got, such as a replay, and *misses*, requests
//! that no rule guarded.
//!
//! Each Envoy worker sends its counts to a server. The server adds them to the stored statistics of
//! their minute, and to its own totals for metrics.

use std::collections::BTreeMap;

use latchkey_core::request::misses::Reason;
use latchkey_statistics::Sums;

use super::{MissKind, NO_RULE, Names, RULES_MAX, RequestResult, Statistic, Statistics};

/// One Envoy worker's request counts for a few seconds.
#[derive(Debug)]
pub(crate) struct Report {
    pub(crate) namespace: String,
    /// When the reported requests got their results, by the store's clock, in s.
    pub(crate) at_s: u64,
    pub(crate) counts: Vec<ResultCount>,
    /// How many requests no rule guarded, by the kind of miss, and by method and path.
    pub(crate) misses: Vec<((MissKind, String), u64)>,
}

/// How many requests of one rule and client got one result.
#[derive(Debug)]
pub(crate) struct ResultCount {
    pub(crate) rule: String,
    pub(crate) client: String,
    /// Whether the rule gives this client name to all of its callers.
    pub(crate) is_fixed_client: bool,
    pub(crate) result: RequestResult,
    /// The statistic for the *headline* of these requests: the word that says whether they went
    /// through, such as "succeeded".
    pub(crate) headline: Option<Statistic>,
    pub(crate) requests: u64,
    /// How many of the requests found their key running, whether they waited or got 409.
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
        self.counts
            .iter()
            .filter(|count| count.rule != NO_RULE && !count.result.is_unguarded())
            .map(|count| count.requests)
            .sum()
    }
}

impl Statistics {
    /// Counts a worker's `report`. `began_s` is its original time: the endpoint moves
    /// [`Report::at_s`] forward if a report is late.
    pub(crate) fn note_report(&self, report: &Report, began_s: u64) {
        for count in &report.counts {
            self.note_result(report, count);
        }
        for (miss, requests) in &report.misses {
            self.note_miss(report, miss, *requests, began_s);
        }
    }

    fn note_result(&self, report: &Report, count: &ResultCount) {
        let names: Names<'_> = [&report.namespace, &count.rule, &count.client];

        // Count conflicts first. If the minute has too many clients, only one with such trouble
        // gets a row of its own, and the counts below then go to that row too.
        self.add_with_totals(report.at_s, names, Statistic::FoundRunning, count.conflicts);
        self.add_with_totals(report.at_s, names, Statistic::Result(count.result), count.requests);
        if let Some(headline) = count.headline {
            self.add_with_totals(report.at_s, names, headline, count.requests);
        }

        if count.is_fixed_client {
            self.with_sources(report.at_s, &report.namespace, |sources| {
                sources.add_fixed_client(&count.rule);
            });
        }
    }

    /// Counts unguarded `requests` of one kind and path. The minute's *sources* keep the path, and
    /// the rule's totals keep only the reason.
    fn note_miss(&self, report: &Report, miss: &(MissKind, String), requests: u64, began_s: u64) {
        let (kind, _path) = miss;
        self.with_sources(report.at_s, &report.namespace, |sources| {
            sources.add_miss(report.at_s, miss.clone(), requests);
            if kind.reason == Reason::NoServer.name() {
                // Remember since when requests have passed unguarded, because no server was
                // reachable.
                let known_since_s = sources.passed_since_s.unwrap_or(began_s);
                sources.passed_since_s = Some(known_since_s.min(began_s));
            }
        });

        if let Some(reason) = Reason::named(&kind.reason) {
            self.with_totals(&kind.rule, |totals| {
                *totals.missed.entry(reason).or_default() += requests;
            });
        }
    }

    /// Counts `requests` both in the stored statistics and in their rule's totals for metrics.
    fn add_with_totals(&self, at_s: u64, names: Names<'_>, what: Statistic, requests: u64) {
        self.add(at_s, names, what, requests);

        let [_namespace, rule, _client] = names;
        self.with_totals(rule, |totals| totals.sums.add(what, requests));
    }

    /// Applies `change` to the totals of `rule`. Rules beyond [`RULES_MAX`] share one set of
    /// totals.
    fn with_totals(&self, rule: &str, change: impl FnOnce(&mut RuleTotals)) {
        let mut totals = self.totals.lock();
        let has_room = totals.len() < RULES_MAX || totals.contains_key(rule);
        let rule = if has_room { rule } else { NO_RULE };
        change(totals.entry(rule.to_owned()).or_default());
    }

    /// The totals of each rule.
    pub fn totals(&self) -> BTreeMap<String, RuleTotals> {
        self.totals.lock().clone()
    }
}
