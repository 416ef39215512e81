//! For `latchkey check --requests`: finds a recorded response that fits several lists of a rule's
//! `outcomes`, such as both `succeeded` and `declined`. The filter takes it for unknown.

use std::collections::BTreeSet;

use latchkey_core::config::{Host, Rule, plain_host};
use latchkey_core::http::classify::{Described, OUTCOME_HEADER, Statuses, Word};

use crate::har::Exchange;

/// The names of the lists that the response fits, if they contradict each other. Otherwise empty.
pub(super) fn lists(
    rule: &Rule,
    exchange: &Exchange,
    status: u16,
    headers: &[(String, Vec<u8>)],
) -> Vec<&'static str> {
    // If the service names the outcome in its own header, the filter ignores all conditions.
    let outcome = exchange.response.header(OUTCOME_HEADER);
    if outcome.is_some_and(|outcome| Word::read(outcome.as_bytes()).is_some()) {
        return Vec::new();
    }

    let hosts = own_hosts(rule, exchange);
    let body = exchange.response.body.as_deref();
    let describe = |outcomes: &Statuses| outcomes.describe_at(Some(&hosts), status, headers, body);
    if describe(&rule.statuses) != Described::Contradiction {
        return Vec::new();
    }

    // The filter does not say which conditions disagree, so try each one alone.
    let mut names = BTreeSet::new();
    for condition in &rule.statuses.conditions {
        let alone = Statuses { conditions: vec![condition.clone()], ..Statuses::default() };
        if let Described::As(word) = describe(&alone) {
            names.insert(word.name());
        }
    }
    Vec::from_iter(names)
}

/// The hosts at which a path in a condition on `Location` matches: the request's and the rule's,
/// with spaces between them. A browser names only one, because no proxy has forwarded its request.
fn own_hosts(rule: &Rule, exchange: &Exchange) -> String {
    let mut hosts = String::from_utf8_lossy(&plain_host(exchange.host.as_bytes())).into_owned();
    for host in &rule.matches.hosts {
        match host {
            Host::Exact(name) => hosts.extend([" ", name]),
            Host::Below(end) => hosts.extend([" *", end]),
        }
    }
    hosts
}
