//! `latchkey check --against`: reports a change of the filters that write clients' names into a
//! header. The rule then stays the same, but keys are stored under these names.

use std::collections::BTreeSet;

use latchkey_core::config::{ClientName, ClientRule, Rule, RuleMode};

use super::header_writers::Writers;
use super::{Lint, Report, Version, requests};
use crate::read::{Guard, Traffic};

pub(super) fn check(report: &mut Report<'_>) {
    let (old, new) = (report.old, report.new);
    let headers: BTreeSet<_> =
        old.config.rules.iter().flat_map(Rule::clients).filter_map(header_of).collect();

    for header in headers {
        // Other findings report a rule that begins or stops to use the header.
        if rules_with(old, header).is_empty() || rules_with(new, header).is_empty() {
            continue;
        }

        let pairs = match writers_before_and_after(old, new, header) {
            Ok(pairs) => pairs,
            Err(reason) => {
                let gap = format!("the filters that set `{header}`, because {reason}");
                report.found.not_compared.insert(gap);
                continue;
            }
        };
        let unseen = pairs.iter().flatten().flat_map(|writers| &writers.unseen);
        report.found.not_compared.extend(unseen.cloned());

        if pairs.iter().any(|[before, after]| after.renames(before)) {
            let what = format!(
                "retries run again, unless each client keeps its name. You change a filter that \
                 may set `{header}`"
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

/// What has written `header` for each kind of request, and what writes it now. `Err` says why that
/// is not known.
fn writers_before_and_after<'a>(
    old: &'a Version<'a>,
    new: &'a Version<'a>,
    header: &str,
) -> Result<Vec<[Writers; 2]>, &'static str> {
    let (Some(old_guard), Some(new_guard)) = (&old.guard, &new.guard) else {
        return Err("`--envoy` and `--against` must both have Envoy's configuration for that");
    };

    let (before, after) = (on_routes(old, old_guard, header), on_routes(new, new_guard, header));
    match (&before[..], &after[..]) {
        ([], _) | (_, []) => {
            Ok(vec![[old_guard, new_guard].map(|guard| Writers::of(guard, None, header))])
        }
        ([before], [after]) => Ok(vec![[before.clone(), after.clone()]]),
        // The routes differ, so it matters which one a request takes.
        _ => {
            let routes = requests::routes_before_and_after(old, new, |rule| uses(rule, header));
            let pairs =
                routes.ok_or("the routes are too complex")?.into_iter().map(|[from, to]| {
                    [
                        Writers::of(old_guard, Some(from), header),
                        Writers::of(new_guard, Some(to), header),
                    ]
                });
            Ok(pairs.collect())
        }
    }
}

/// The distinct writers on the routes of the rules that use `header`. Empty if the document does
/// not have these routes.
fn on_routes<'a>(version: &'a Version<'a>, guard: &Guard<'a>, header: &str) -> Vec<Writers> {
    let Some(gateway) = version.gateway else { return Vec::new() };

    let mut distinct = Vec::new();
    for rule in rules_with(version, header) {
        let routes = gateway.routes(guard.manager, Traffic::before(rule));
        for route in routes.iter().filter(|route| route.forwards() && route.runs(guard.filter())) {
            let writers = Writers::of(guard, Some(route), header);
            if !distinct.contains(&writers) {
                distinct.push(writers);
            }
        }
    }
    distinct
}
