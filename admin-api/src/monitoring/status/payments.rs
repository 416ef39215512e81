//! The status page's texts for payments that fail, pass unguarded, or are missing since their gateway fell silent.

use latchkey_api::overview::status::{Finding, FindingKind, clock};
use latchkey_api::results::{RequestResult, remedy};
use latchkey_api::text::many;
use latchkey_state::statistics::Statistic;

use super::Facts;
use super::findings::{line, urgent};
use super::rules::{MISSES, explain, of_request};
use crate::monitoring::evidence::failing::Failing;
use crate::monitoring::evidence::silent::Silent;
use crate::monitoring::evidence::unguarded::Unguarded;

impl Facts {
    pub(super) fn failing_payments(&self) -> Option<Finding> {
        // An outage's own line says the same.
        let is_outage = |found: &Failing<'_>| {
            matches!(found.leading, Statistic::NotDone | Statistic::Unknown)
                && self
                    .outages
                    .outages
                    .iter()
                    .any(|outage| outage.ongoing && outage.rule == found.rule)
        };
        let all: Vec<_> = self
            .evidence
            .traffic()
            .flat_map(|traffic| traffic.failing(self.evidence.now_s))
            .filter(|found| !is_outage(found))
            .collect();
        let &Failing { rule, since_s, failed, leading, client } =
            all.iter().max_by_key(|found| found.failed)?;
        let (got, page, remedy) = describe(leading);
        let text = format!(
            "{}{} did not succeed since {}, mostly {got}{}{}",
            many(failed, "request"),
            named(" under", rule),
            clock(since_s),
            named(" for the client", client),
            more(all.len(), "rule")
        );
        Some(since(since_s, urgent(line(FindingKind::Errors, text, page, remedy))))
    }

    /// A client can be one customer, so its declines need nobody while others succeed.
    pub(super) fn declined_clients(&self) -> Option<Finding> {
        let all = self
            .evidence
            .traffic()
            .flat_map(|traffic| traffic.declined_clients(self.evidence.now_s));
        let Failing { rule, since_s, failed, client, .. } = all.max_by_key(|found| found.failed)?;
        let text = format!(
            "The client {client} has had {} under {rule} since {}, and no success",
            many(failed, "decline"),
            clock(since_s)
        );
        Some(since(since_s, line(FindingKind::Errors, text, "/traffic", "")))
    }

    pub(super) fn unguarded_payments(&self) -> Option<Finding> {
        let all: Vec<_> = self
            .evidence
            .traffic()
            .flat_map(|traffic| traffic.unguarded(self.evidence.now_s))
            .collect();
        let &Unguarded { rule, kind, request, since_s, requests } =
            all.iter().max_by_key(|found| (found.rule == found.kind.rule, found.requests))?;
        let (why, remedy) = explain(&kind.reason);
        let text = format!(
            "{} missed the rule {rule} since {}, in place of guarded ones: {why}{}{}",
            many(requests, "request"),
            clock(since_s),
            of_request(request),
            more(all.len(), "rule")
        );
        Some(since(since_s, urgent(line(FindingKind::Unguarded, text, MISSES, remedy))))
    }

    /// A finding for the gateways whose requests are missing, and a note for the other silent ones.
    pub(super) fn silent_gateways(&self) -> (Option<Finding>, Option<Finding>) {
        let all = self
            .evidence
            .traffic()
            .flat_map(|traffic| traffic.silent_gateways(self.evidence.now_s));
        let (missed, others): (Vec<_>, Vec<_>) = all.partition(|silent| silent.is_missed);
        let describe = |all: &[Silent<'_>], consequence: &str, remedy: &str| {
            let &Silent { gateway, since_s, .. } =
                all.iter().max_by_key(|silent| silent.since_s)?;
            let text = format!(
                "The gateway {gateway} has been silent since {}{consequence}{}",
                clock(since_s),
                more(all.len(), "gateway")
            );
            Some(since(since_s, line(FindingKind::Gateways, text, "/gateways", remedy)))
        };
        let remedy = "Its clients may be getting errors. Check that it runs, has the filter, and reaches a server. If \
            you have removed it, this finding ends after 15 minutes.";
        (
            describe(&missed, ", and no other gateway has taken its requests", remedy).map(urgent),
            describe(&others, "", ""),
        )
    }
}

/// What clients got, the page with the details, and the remedy.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other setbacks are the service's errors")]
fn describe(leading: Statistic) -> (&'static str, &'static str, &'static str) {
    match leading {
        Statistic::Result(RequestResult::Abandoned) => (
            "abandoned",
            "/traffic",
            "Clients hang up before the service responds, and do not retry. Their requests may still run. Find out why the service is slow.",
        ),
        Statistic::Result(RequestResult::RequestInProgress) => (
            RequestResult::RequestInProgress.name(),
            "/in-flight",
            "Earlier requests still hold these keys or sessions. Find out why the service has not answered them.",
        ),
        Statistic::Result(code) => (code.name(), "/conflicts", remedy(code.name())),
        Statistic::Redirected => (
            "redirects",
            "/traffic",
            "Find out where they lead, such as to a login page. If they mean a success, say so in the rule's `outcomes`.",
        ),
        Statistic::Declined | Statistic::ObservedDeclined => (
            "declines",
            "/traffic",
            "Check your account at the payment provider, and the rule's `outcomes`.",
        ),
        _ => (
            "errors of the service",
            "/traffic",
            "Look for these requests in the service's log. Check its last deploy, and the client's credentials.",
        ),
    }
}

fn named(words: &str, name: &str) -> String {
    if name.is_empty() { String::new() } else { format!("{words} {name}") }
}

fn more(all: usize, thing: &str) -> String {
    if all > 1 {
        format!(". The same holds for {}", many(all as u64 - 1, &format!("more {thing}")))
    } else {
        String::new()
    }
}

fn since(at_s: u64, finding: Finding) -> Finding {
    Finding { times_s: vec![at_s], ..finding }
}
