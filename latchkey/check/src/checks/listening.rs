//! Whether Envoy's circuit breakers have room for calls that listen for a late answer.

use latchkey_core::config::{Execute, ExecuteTo, Rule};

use super::{Case, Findings, Lint, executing};
use crate::node::Node;

/// The limits that open calls count towards (`CircuitBreakers.Thresholds`).
const LIMITS: [&str; 2] = ["max_connections", "max_requests"];

/// Envoy's default for both.
const LIMIT_DEFAULT: u64 = 1_024;

pub(super) fn check(case: &Case<'_>, found: &mut Findings) {
    let listening_max = u64::from(case.config.limits.listening_max);
    let names = case.config.rules.iter().flat_map(|rule| clusters(case, rule));
    for cluster in names.filter_map(|name| case.gateway.cluster(name)) {
        let threshold = threshold(cluster);
        for field in LIMITS {
            let limit = threshold.as_ref().and_then(|it| it.number(field)).unwrap_or(LIMIT_DEFAULT);
            // New requests keep at least half.
            if listening_max > limit / 2 {
                let what = format!(
                    "limits.listening_max ({listening_max}) is more than half of {field} ({limit})"
                );
                let instead = format!(
                    "{field}: {}, or `\"listening_max\": {}`",
                    listening_max * 2,
                    limit / 2
                );
                let place = case.gateway.place(&cluster.path_of("circuit_breakers"), None);
                found.add(Lint::ListeningFillsCluster, place, what, instead);
                break;
            }
        }
    }
}

/// The clusters in which a call of `rule` stays open after its timeout.
fn clusters<'c, 'a: 'c>(case: &Case<'a>, rule: &'c Rule) -> Vec<&'c str> {
    let Execute::Detached { to, listen_ms: 1.., .. } = &rule.execute else { return Vec::new() };
    match to {
        ExecuteTo::Direct => case.routes(rule).iter().flat_map(|route| route.clusters()).collect(),
        ExecuteTo::Cluster(internal) => {
            let mut names = vec![internal.as_str()];
            for manager in executing(case, rule) {
                names.extend(
                    case.routes_in(manager, rule).iter().flat_map(|route| route.clusters()),
                );
            }
            names
        }
    }
}

/// The limits for requests of the default priority.
fn threshold<'a>(cluster: &Node<'a>) -> Option<Node<'a>> {
    let thresholds = cluster.items("circuit_breakers.thresholds");
    thresholds
        .into_iter()
        .find(|it| it.text("priority").is_none_or(|priority| priority == "DEFAULT"))
}
