//! `latchkey check` under a control plane: finds routes that match a rule's requests but do not run
//! the filter, such as routes that were added after Latchkey's manifests were generated.

use latchkey_core::config::{PathMatch, RuleMode};

use super::PRINT_AGAIN;
use crate::checks::{Findings, Lint};
use crate::read::{Gateway, SIDECAR_LISTENER, Traffic};

pub(super) fn check<'a>(gateway: &'a Gateway<'a>, found: &mut Findings) {
    // The routes of a sidecar's other listeners lead to other pods.
    if gateway.managers.iter().any(|manager| manager.listener_name() == SIDECAR_LISTENER) {
        return;
    }

    let guards = gateway.guards();
    let configs: Vec<_> = guards
        .iter()
        .filter(|guard| gateway.may_run(guard))
        .filter_map(|guard| guard.config())
        .collect();
    for rule in configs
        .iter()
        .flat_map(|config| &config.rules)
        .filter(|rule| rule.mode == RuleMode::Enforce)
    {
        // A rule for all paths may leave the choice to `--route` or `--target`, so a route without
        // the filter may be intended. That gets the milder of the two lints.
        let is_for_all = rule
            .matches
            .paths
            .iter()
            .any(|path| matches!(path, PathMatch::Prefix(prefix) if prefix == "/"));
        let lint = if is_for_all { Lint::FilterOffOnRoute } else { Lint::RouteWithoutFilter };

        for manager in gateway.managers_of_control_plane() {
            for route in gateway.routes(manager, Traffic::before(rule)) {
                let has_filter =
                    manager.filters.iter().any(|filter| filter.is_latchkey() && route.runs(filter));
                if route.forwards_in(manager) && !has_filter {
                    let what = format!(
                        "this route takes requests of the rule `{}`, and does not run the filter",
                        rule.name
                    );
                    let place = gateway.place(route.node.path(), Some(manager.listener_name()));
                    found.add(lint, place, what, PRINT_AGAIN);
                }
            }
        }
    }
}
