//! The status' texts for requests that succeed, fail or pass unguarded.
//!
//! The module `evidence` judges the statistics, and this file words the results as `Finding`s.
//! Their [`Level`] is `Urgent`, `Act`, or a `Note` that only informs. *Sure* successes are known to
//! have succeeded, and the other successes, such as redirects, may have. A *miss* is a request that
//! passed unguarded. [`NO_RULE`] stands for requests without a rule.

use std::cmp::Reverse;
use std::time::Duration;

use latchkey_api::outages::Outage;
use latchkey_api::overview::status::{Finding, FindingKind, clock};
use latchkey_api::results::{RequestResult, remedy};
use latchkey_api::statistics::Sums;
use latchkey_api::text::{count, many, span};
use latchkey_core::request::misses::Reason;
use latchkey_state::statistics::{NO_RULE, Statistic, Width};

use super::findings::{OUTAGES, line, of_rule, since};
use super::rules::{MISSES, explain, of_request};
use super::{Facts, overload};
use crate::monitoring::evidence::measures::{ENOUGH, FAILING_SHARE, Mix};
use crate::monitoring::evidence::not_done::DeniedSuccesses;
use crate::monitoring::evidence::recovery::Recovery;
use crate::monitoring::evidence::summary::Failing;
use crate::monitoring::evidence::unguarded::Unguarded;
use crate::monitoring::evidence::{Level, RECENT_MINUTES, Series};

const REPAIR: &str = "Repair your service first, because each new request can add a stuck key.";
const CHECK: &str = "No request has succeeded since, so your service may still be down. Check it. The \
                     next success ends this finding.";
const RECOVERING: &str = "The outage has ended, and requests succeed again. If that lasts, this \
                          finding ends without you.";

impl Facts {
    /// The text that shows why the status is calm, such as "98 of 100 requests succeeded in 15
    /// minutes".
    pub(super) fn recent_payments(&self) -> String {
        let rules =
            || self.evidence.rules().filter(|(name, _)| *name != NO_RULE).map(|(_, rule)| rule);
        let from_s = self.evidence.recent.start;
        let succeeded: u64 = rules().map(|rule| rule.sure_successes.since(from_s)).sum();
        let ran: u64 = rules().map(|rule| rule.successes.since(from_s)).sum();
        let clients = rules().flat_map(|rule| rule.clients.values());
        let failed: u64 = clients.map(|client| client.failed_or_declined().since(from_s)).sum();

        let mut text = match ran + failed {
            0 => format!("no request in {RECENT_MINUTES} minutes"),
            all => format!(
                "{} of {} succeeded in {RECENT_MINUTES} minutes",
                count(succeeded),
                many(all, "request")
            ),
        };

        if let Some(last_s) = rules().filter_map(|rule| rule.sure_successes.last()).max() {
            let ago_s = Width::TenSeconds.start(self.evidence.now_s).saturating_sub(last_s);
            let last = if succeeded == 0 { "success" } else { "one" };
            let ago = if ago_s == 0 {
                "just now".to_owned()
            } else {
                span(Duration::from_secs(ago_s)) + " ago"
            };
            text += &format!(", the last {last} {ago}");
        }
        if ran > succeeded {
            text += &format!(". {} more may have succeeded", count(ran - succeeded));
        }
        text
    }

    /// The lines for rules whose requests fail. The evidence decides whether they do, and an outage
    /// at that time describes why. A rule can get several lines, of which the caller keeps the
    /// worst.
    pub(super) fn failing_payments(&self) -> Vec<Finding> {
        let has_successes = self.evidence.rules().any(|(_, rule)| rule.successes.total() > 0);
        let mut lines = Vec::new();
        for (rule, traffic) in self.evidence.rules() {
            let failing = traffic.failing(self.evidence.now_s);
            if let Some(denied) = traffic.denied_successes(failing.as_ref(), self.evidence.now_s) {
                lines.push(of_rule(rule, denied.level, not_done(rule, &denied)));
                continue;
            }

            let Some(failing) = failing else { continue };
            // With `on_unmatched: reject`, each scanner gets errors under no rule. If any rule
            // works, these count only as misses.
            if has_successes && failing.leading == Statistic::Result(RequestResult::RuleMissing) {
                continue;
            }

            let succeeded = traffic.sure_successes.since(failing.since_s);
            let finding = self.failures_or_outage(rule, &failing, succeeded);
            lines.extend(finding.map(|finding| of_rule(rule, failing.level, finding)));
        }

        // A few requests and their retries are too few for the evidence, but may be all that a
        // quiet service has.
        for outage in self.outages.outages.iter().filter(|outage| outage.ongoing) {
            lines.push(of_rule(&outage.rule, self.level_of_outage(outage), ongoing(outage)));
        }

        for (rule, sums) in &self.evidence.by_rule {
            lines.extend(self.recent_failures(rule, sums));
        }
        lines
    }

    /// The line for the `failing` requests of `rule`, or for the outage that explains them. `None`
    /// if they have ended with that outage.
    fn failures_or_outage(
        &self,
        rule: &str,
        failing: &Failing<'_>,
        succeeded: u64,
    ) -> Option<Finding> {
        let status = if failing.is_4xx { self.leading_status(rule, failing) } else { None };
        let errors = failures(rule, failing, status, succeeded);
        if failing.leading == Statistic::Result(RequestResult::GatewayOverloaded) {
            let count = |what| {
                let clients =
                    self.evidence.rules_named(rule).flat_map(|rule| rule.clients.values());
                clients.map(|client| client.of(&[what]).since(failing.since_s)).sum()
            };
            return Some(overload::with_slow_part(errors, count));
        }
        if failing.is_4xx || !is_outage(failing.leading) {
            return Some(errors);
        }

        let mut outages = self.outages.outages.iter();
        let outage = outages.find(|outage| outage.rule == rule && outage.to_s > failing.since_s);
        let Some(outage) = outage else { return Some(errors) };
        if outage.ongoing {
            return Some(ongoing(outage));
        }

        let errors = Finding { kind: FindingKind::Outage, ..errors };
        match self.evidence.recovery_from(outage) {
            Recovery::NotSeen => Some(errors),
            Recovery::Begun => Some(Finding { remedy: RECOVERING.to_owned(), ..errors }),
            Recovery::Complete => None,
        }
    }

    /// A quiet outage needs a person, unless requests have succeeded right up to
    /// its last failures. It needs nobody either if gateways have dropped its rule, because no
    /// success can end it then.
    fn level_of_quiet_outage(&self, outage: &Outage) -> Level {
        // The successes in the first bucket may have come before the outage.
        let bucket_s = Width::TenSeconds.seconds();
        let from_s = outage.to_s.saturating_sub(bucket_s).max(outage.from_s + bucket_s);
        let has_worked =
            self.evidence.rules_named(&outage.rule).any(|rule| rule.successes.since(from_s) > 0);

        let live_rules = self.gateways.as_ref().map_or(&[][..], |fleet| &fleet.rules);
        let is_dropped =
            !live_rules.is_empty() && live_rules.iter().all(|live| live.rule != outage.rule);

        if has_worked || is_dropped { Level::Note } else { Level::Act }
    }

    /// An outage is urgent if nothing succeeds, and requests do not even reach the service.
    fn level_of_outage(&self, outage: &Outage) -> Level {
        if outage.is_quiet {
            return self.level_of_quiet_outage(outage);
        }

        let from_s = outage.from_s + Width::TenSeconds.seconds();
        let works = self.evidence.rules_named(&outage.rule).any(|rule| {
            rule.successes.since(from_s) > 0 && !rule.successes.has_stopped(self.evidence.now_s)
        });
        if works {
            Level::Note
        } else if outage.not_sent == 0 {
            Level::Act
        } else {
            Level::Urgent
        }
    }

    /// A note for many failures in the recent minutes, which the findings can miss.
    ///
    /// A finding ends when a batch of failed requests is over. And a client's hang-ups do not count
    /// for it once replays follow, although those may be for other requests.
    fn recent_failures(&self, rule: &str, sums: &Sums) -> Option<Finding> {
        let from_s = self.evidence.recent.start;
        let clients = self.evidence.rules_named(rule).flat_map(|rule| rule.clients.values());
        let failed = clients.map(|client| client.counted(client.failed()).since(from_s)).sum();
        let failed = sums.count_of(RequestResult::Abandoned).max(failed);
        let all = failed + sums.outcomes().succeeded + sums.observed.succeeded;
        let has_outage =
            self.outages.outages.iter().any(|outage| outage.rule == rule || outage.rule == NO_RULE);
        let are_many = failed >= ENOUGH && failed as f64 >= FAILING_SHARE * all as f64;
        if has_outage || !are_many {
            return None;
        }

        let text = format!(
            "{} of {}{} failed or lost their client in {RECENT_MINUTES} minutes",
            count(failed),
            many(all, "request"),
            named(" under", rule)
        );
        Some(of_rule(rule, Level::Note, line(FindingKind::Errors, text, "/traffic", "")))
    }

    /// A line for each rise of misses. The likeliest payments come first.
    pub(super) fn unguarded_payments(&self) -> Vec<Finding> {
        let now_s = self.evidence.now_s;
        let namespaces = self.evidence.namespaces.values();
        let mut all: Vec<_> = namespaces.flat_map(|traffic| traffic.unguarded(now_s)).collect();
        all.sort_by_key(|found| {
            Reverse((found.kind.may_pay, found.kind.rule == found.rule, found.requests))
        });

        let mut lines = Vec::new();
        for Unguarded { level, rule, kind, request, since_s, requests } in all {
            let (why, remedy) = explain(&kind.reason);
            // `rule` is the one whose successes were compared with the misses. For a note, they
            // have not fallen, so it names the rule that came closest instead.
            let (rule, place) = if level == Level::Note {
                (kind.rule.as_str(), "next to")
            } else {
                (rule, "in place of")
            };
            let missed =
                if rule == NO_RULE { "all rules".to_owned() } else { format!("the rule {rule}") };
            let text = format!(
                "{} missed {missed} since {}, {place} guarded ones: {why}{}",
                many(requests, "request"),
                clock(since_s),
                of_request(request),
            );
            let finding = line(FindingKind::Unguarded, text, MISSES, remedy);
            lines.push(of_rule(rule, level, since(since_s, finding)));
        }
        lines
    }

    /// A note for the requests that gateways let pass unguarded because they reached no server. No
    /// list of duplicates has these requests, so the note stays for a day.
    pub(super) fn passed_without_server(&self) -> Option<Finding> {
        let misses = self.evidence.namespaces.values().flat_map(|traffic| &traffic.misses);
        let passed = misses.filter(|((kind, _), _)| kind.reason == Reason::NoServer.name());
        let passed = Series::sum_of(passed.map(|(_, series)| series));

        let starts = self.evidence.namespaces.values().flat_map(|traffic| &traffic.passed_since_s);
        let from_s = Width::TenSeconds.start(starts.copied().chain(passed.first_from(0)).min()?);
        let last_s = passed.last()?;
        // `last_s` can be too early: the last report of a long outage has the time of its first
        // request. State failures (failed calls to a server) count when their report arrives, so
        // they show when the outage ended.
        let arrivals = self.evidence.total(NO_RULE, &[Statistic::StateFailures]);
        let to_s = arrivals.first_from(last_s).unwrap_or(last_s) + Width::TenSeconds.seconds();

        let text = format!(
            "{} ran unguarded between {} and {}, while Latchkey was unavailable. Check that time \
             for requests that ran twice",
            many(passed.total(), "request"),
            clock(from_s),
            clock(to_s)
        );
        Some(Finding {
            times_s: vec![from_s, to_s],
            ..line(FindingKind::Unavailable, text, OUTAGES, "")
        })
    }
}

/// The line for successes that count as not done. Its text names the cause, because a note shows no
/// remedy.
fn not_done(rule: &str, denied: &DeniedSuccesses) -> Finding {
    let text = format!(
        "{} under {rule} looked like successes since {}, but count as not done, so their retries \
         run again. A proxy may add `Idempotency-Outcome: not_done`, as our former lines for nginx \
         did",
        many(denied.responses, "response"),
        clock(denied.since_s),
    );
    let remedy = "Replace those lines (docs/services.md#let-nginx-say-that-it-sent-nothing). \
                  Without nginx, check who sends that header, and the rule's `outcomes`. Then look \
                  for requests that ran twice in your service's records.";
    since(denied.since_s, line(FindingKind::Errors, text, "/traffic", remedy))
}

fn ongoing(outage: &Outage) -> Finding {
    let finding = |remedy| line(FindingKind::Outage, outage.title(clock), OUTAGES, remedy);
    if outage.is_quiet {
        return Finding { times_s: vec![outage.from_s, outage.to_s], ..finding(CHECK) };
    }
    since(outage.from_s, finding(REPAIR))
}

/// Whether an outage of the service can explain the most frequent failure, `leading`.
const fn is_outage(leading: Statistic) -> bool {
    use RequestResult::{OutcomeUnknown, UpstreamUnavailable};
    matches!(
        leading,
        Statistic::NotDone
            | Statistic::Unknown
            | Statistic::Result(OutcomeUnknown | UpstreamUnavailable)
    )
}

/// `status` is the 4xx that most of the requests got, if that is known.
fn failures(rule: &str, failing: &Failing<'_>, status: Option<u16>, succeeded: u64) -> Finding {
    let (got, page, remedy) = describe(failing.leading);
    let got = match status {
        Some(status) => format!("your service's {status}"),
        None if failing.is_4xx => "your service's 4xx".to_owned(),
        None => got.to_owned(),
    };
    let mut text = format!(
        "{} of {}{} did not succeed since {}, mostly {got}{}",
        count(failing.failed),
        many(failing.failed + succeeded, "request"),
        named(" under", rule),
        clock(failing.since_s),
        named(" for the client", failing.client),
    );
    if let Some(Mix { bad, good }) = failing.before {
        text += &format!(". Before that, it was {} of {}", count(bad), count(bad + good));
    }
    since(failing.since_s, line(FindingKind::Errors, text, page, remedy))
}

/// What clients got, the page with the details, and the remedy.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other setbacks are the service's errors")]
fn describe(leading: Statistic) -> (&'static str, &'static str, &'static str) {
    match leading {
        Statistic::Result(RequestResult::Abandoned) => (
            "abandoned",
            "/traffic",
            "Clients hang up before your service responds, and have not got the result since. \
             Their requests may still run. Find out why your service is slow.",
        ),
        Statistic::Result(RequestResult::RequestInProgress) => (
            RequestResult::RequestInProgress.name(),
            "/in-flight",
            "Earlier requests still hold these keys or sessions. Find out why your service has not \
             answered them.",
        ),
        Statistic::Result(code) => (code.name(), "/conflicts", remedy(code.name())),
        Statistic::Redirected => (
            "redirects",
            "/traffic",
            "Find out where they lead, such as to a login page. If they mean a success, say so in \
             the rule's `outcomes`.",
        ),
        Statistic::Declined | Statistic::ObservedDeclined => (
            "declines",
            "/traffic",
            "Find out why your service declines these requests, and check the rule's `outcomes`.",
        ),
        _ => (
            "errors of your service",
            "/traffic",
            "Look for these requests in your service's log. Check its last deploy, and the client's \
             credentials.",
        ),
    }
}

/// Such as " under payments". Nothing if `name` is empty, which stands for no rule or no client.
fn named(words: &str, name: &str) -> String {
    if name.is_empty() { String::new() } else { format!("{words} {name}") }
}
