//! Finds the lists of a rule's `outcomes` whose conditions disagree about a recorded response.

use std::collections::BTreeSet;

use latchkey_core::config::{Host, Rule, plain_host};
use latchkey_core::http::classify::{Described, OUTCOME_HEADER, Statuses, Word};

use crate::har::Exchange;

/// The names of these lists, or none if the conditions that fit agree.
pub(super) fn lists(
    rule: &Rule,
    exchange: &Exchange,
    status: u16,
    headers: &[(String, Vec<u8>)],
) -> Vec<&'static str> {
    // The service's own word wins over all conditions.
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

    let mut names = BTreeSet::new();
    for condition in &rule.statuses.conditions {
        let alone = Statuses { conditions: vec![condition.clone()], ..Statuses::default() };
        if let Described::As(word) = describe(&alone) {
            names.insert(word.name());
        }
    }
    Vec::from_iter(names)
}

/// The request's host and the rule's hosts, with spaces between them. A browser names only one
/// host, because no proxy has forwarded its request yet.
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
