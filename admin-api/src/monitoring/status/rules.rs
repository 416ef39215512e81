//! The status page's table: one row for each rule, and its misses (requests that passed unguarded),
//! with their reasons.
//!
//! A miss belongs to the rule that came closest to it, or to [`NO_RULE`] if none did. `evidence`
//! has the statistics of the last day.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use latchkey_api::gateways::GatewayRule;
use latchkey_api::overview::rules::{MissRow, RuleRow};
use latchkey_api::overview::status::{Finding, FindingKind};
use latchkey_api::text::many;
use latchkey_core::request::misses::{MissCounts, Reason, keep_leading};
use latchkey_state::statistics::NO_RULE;

use super::Facts;
use super::findings::{line, of_rule};
use crate::monitoring::evidence::Level;
use crate::monitoring::evidence::unguarded::is_read;

pub(super) const MISSES: &str = "/missed";

/// The most paths that are named for a rule.
const PATHS_MAX: usize = 20;

impl Facts {
    pub(super) fn rules_and_misses(&self) -> (Vec<RuleRow>, Vec<MissRow>) {
        let misses = self.misses();
        let mut names: BTreeSet<&str> = self.evidence.by_rule.keys().map(String::as_str).collect();
        names.extend(self.rule_modes().map(|mode| mode.rule.as_str()));
        names.extend(misses.iter().map(|miss| miss.rule.as_str()));

        let mut rows: Vec<_> = names
            .into_iter()
            .map(|name| self.rule_row(name, &misses))
            .filter(|row| row.rule != NO_RULE || row.outcomes.total() + row.missed > 0)
            .collect();
        rows.sort_by_key(|row| row.rule == NO_RULE);
        (rows, misses)
    }

    fn rule_modes(&self) -> impl Iterator<Item = &GatewayRule> {
        self.gateways.iter().flat_map(|fleet| &fleet.rules)
    }

    fn rule_row(&self, name: &str, misses: &[MissRow]) -> RuleRow {
        let sums = self.evidence.by_rule.get(name).cloned().unwrap_or_default();
        let has_mode =
            |observes| self.rule_modes().any(|mode| mode.rule == name && mode.observes == observes);
        let is_enforced = has_mode(false);
        let is_observed = has_mode(true);
        let mode = match (is_enforced, is_observed) {
            (true, false) => "enforce",
            (false, true) => "observe",
            (true, true) => "mixed",
            (false, false) => "",
        };

        RuleRow {
            rule: name.to_owned(),
            mode: mode.to_owned(),
            outcomes: sums.outcomes(),
            observed: sums.observed.requests,
            missed: misses.iter().filter(|miss| miss.rule == name).map(|miss| miss.requests).sum(),
            last_success_s: self
                .evidence
                .rules_named(name)
                .filter_map(|rule| rule.sure_successes.last())
                .max(),
        }
    }

    /// The recent misses, the most frequent first. A rule's rarer paths share a row with an empty
    /// path.
    fn misses(&self) -> Vec<MissRow> {
        // By rule, and then by reason and request: an array with one number, the count of misses.
        let mut by_rule = BTreeMap::<&str, MissCounts<&str, 1>>::new();
        let namespaces = self.evidence.namespaces.values();
        for ((kind, request), series) in namespaces.flat_map(|traffic| &traffic.misses) {
            let sums = self.evidence.by_rule.get(&kind.rule);
            let guards =
                sums.is_some_and(|sums| sums.outcomes().total() + sums.observed.requests > 0);
            // Reads next to a rule that has traffic are normal, such as the GET of a checkout page.
            if guards && is_read(kind, request) {
                continue;
            }
            let requests = series.sum(&self.evidence.recent);
            if requests > 0 {
                let counts = by_rule.entry(&kind.rule).or_default();
                counts.entry((&kind.reason, request.clone())).or_default()[0] += requests;
            }
        }

        let mut rows = Vec::new();
        for (rule, mut counts) in by_rule {
            keep_leading(&mut counts, PATHS_MAX);
            rows.extend(counts.into_iter().map(|((reason, request), [requests])| {
                let (why, _remedy) = explain(reason);
                MissRow {
                    rule: rule.to_owned(),
                    reason: reason.to_owned(),
                    why: why.to_owned(),
                    request,
                    requests,
                }
            }));
        }
        rows.sort_by_key(|row| (row.rule == NO_RULE, Reverse(row.requests)));
        rows
    }

    /// A note that explains why a rule has never had a success: its requests miss it. Misses that
    /// come close to no rule count only while no rule has had a success.
    pub(super) fn rules_with_only_misses(
        &self,
        rules: &[RuleRow],
        misses: &[MissRow],
    ) -> Option<Finding> {
        let miss = misses.iter().find(|miss| !self.is_near_working_rule(miss, rules))?;

        let requests = many(miss.requests, "request");
        let example = of_request(&miss.request);
        let text = match miss.rule.as_str() {
            NO_RULE => {
                format!("No rule has had a success, and {requests} matched no rule{example}")
            }
            rule => format!(
                "The rule {rule} has had no success, and {requests} missed it: {}{example}",
                miss.why
            ),
        };
        Some(of_rule(&miss.rule, Level::Note, line(FindingKind::Unguarded, text, MISSES, "")))
    }

    /// Whether the rule of `miss` has worked. If it came close to no rule, any of `rules` counts.
    fn is_near_working_rule(&self, miss: &MissRow, rules: &[RuleRow]) -> bool {
        let mut near = rules.iter().filter(|row| miss.rule == NO_RULE || row.rule == miss.rule);
        near.any(|row| {
            row.observed > 0
                || self.evidence.rules_named(&row.rule).any(|rule| rule.successes.total() > 0)
        })
    }
}

pub(super) fn of_request(request: &str) -> String {
    if request.is_empty() { String::new() } else { format!(" ({request})") }
}

/// A reason in words, and what to do if these requests need a guard.
pub(super) fn explain(reason: &str) -> (&str, &'static str) {
    Reason::named(reason)
        .map_or((reason, "Upgrade the servers to see what this means."), |known| known.explained())
}
