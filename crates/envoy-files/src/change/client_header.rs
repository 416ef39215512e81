//! `latchkey check --against`: reports that a filter before Latchkey has changed, if a header names
//! the clients. The filter may now write other names, and keys are stored under these names. What
//! the change does is for the user to judge.

use std::collections::BTreeSet;

use latchkey_core::config::{ClientName, ClientRule, Rule, RuleMode};

use super::earlier_filters::{EarlierFilters, Spelling};
use super::{Lint, Report, Version, requests};
use crate::read::{Guard, Traffic};

pub(super) fn check(report: &mut Report<'_>) {
    let (old, new) = (report.old, report.new);
    let headers: BTreeSet<_> =
        old.config.rules.iter().flat_map(Rule::clients).filter_map(header_of).collect();

    let is_dump = |version: &Version<'_>| version.gateway.is_some_and(|gateway| gateway.is_dump);
    let spelling =
        if is_dump(old) == is_dump(new) { Spelling::Same } else { Spelling::FileAndDump };

    for header in headers {
        // Other findings report a rule that begins or stops to use the header.
        if rules_with(old, header).is_empty() || rules_with(new, header).is_empty() {
            continue;
        }

        let gaps = &mut report.found.not_compared;
        let pairs = filters_before_and_after(old, new, header, gaps);
        gaps.extend(pairs.iter().flatten().flat_map(EarlierFilters::gaps).map(str::to_owned));

        let changed = pairs.iter().find_map(|[before, after]| after.first_change(before, spelling));
        if let Some(filter) = changed {
            let what = format!(
                "the filter `{filter}` before Latchkey has changed. If a client now gets another \
                 `{header}`, its retries run again"
            );
            let instead = format!(
                "no change if each caller gets the same `{header}` as before. Otherwise leave that \
                 header as it is, and write the new names into a second one: see \
                 docs/changes.md#change-what-sets-a-header"
            );
            report.add(Lint::ClientFilterChanged, "rules", what, &instead);
        }
    }
}

fn header_of(client: &ClientRule) -> Option<&str> {
    if let ClientName::Header(header) = &client.name { Some(header) } else { None }
}

/// Whether `rule` stores keys under the names in `header`, or looks for them there.
fn uses(rule: &Rule, header: &str) -> bool {
    rule.mode == RuleMode::Enforce && rule.clients().any(|client| header_of(client) == Some(header))
}

fn rules_with<'a>(version: &'a Version<'_>, header: &str) -> Vec<&'a Rule> {
    version.config.rules.iter().filter(|rule| uses(rule, header)).collect()
}

/// The old and the new filters for each kind of request whose client `header` names. Adds to `gaps`
/// what the documents lack.
fn filters_before_and_after<'a>(
    old: &'a Version<'a>,
    new: &'a Version<'a>,
    header: &str,
    gaps: &mut BTreeSet<String>,
) -> Vec<[EarlierFilters<'a>; 2]> {
    let (Some(old_guard), Some(new_guard)) = (&old.guard, &new.guard) else {
        gaps.insert(format!(
            "the filters that set `{header}`. Pass Envoy's new file as `--envoy`, and its old file \
             as `--against`"
        ));
        return Vec::new();
    };

    let (before, after) = (on_routes(old, old_guard, header), on_routes(new, new_guard, header));
    if before.is_empty() || after.is_empty() {
        gaps.insert(
            "the filters' settings on routes, because a document has no route for the rule".into(),
        );
        return vec![[old_guard, new_guard].map(|guard| EarlierFilters::of(guard, None))];
    }

    // If the routes differ, it matters which one a request takes.
    if before.len() > 1 || after.len() > 1 {
        let routes = requests::routes_before_and_after(old, new, |rule| uses(rule, header));
        if let Some(routes) = routes {
            let read = |guard, route| EarlierFilters::of(guard, Some(route));
            return routes
                .iter()
                .map(|[from, to]| [read(old_guard, from), read(new_guard, to)])
                .collect();
        }
        gaps.insert("which route a request takes, because the routes are too complex".into());
    }

    // Pair them in the order of their routes. One without a partner counts as changed.
    let nth = |all: &[EarlierFilters<'a>], at: usize| all.get(at).cloned().unwrap_or_default();
    (0..before.len().max(after.len())).map(|at| [nth(&before, at), nth(&after, at)]).collect()
}

/// The distinct lists of filters on the routes of the rules that use `header`. Empty if the
/// document does not have these routes.
fn on_routes<'a>(
    version: &'a Version<'a>,
    guard: &Guard<'a>,
    header: &str,
) -> Vec<EarlierFilters<'a>> {
    let Some(gateway) = version.gateway else { return Vec::new() };

    let mut distinct = Vec::new();
    for rule in rules_with(version, header) {
        let routes = gateway.routes(guard.manager, Traffic::before(rule));
        for route in routes.iter().filter(|route| route.forwards() && route.runs(guard.filter())) {
            let filters = EarlierFilters::of(guard, Some(route));
            if !distinct.contains(&filters) {
                distinct.push(filters);
            }
        }
    }
    distinct
}
