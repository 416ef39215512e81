//! Finds mistakes in a user's rules, such as an unguarded payment or a decline that counts as paid.
//! It reads the steps: what the filter did to each request of a purchase that a browser has
//! recorded.
//!
//! Users are asked to record a declined card, a good card, and the same purchase again. Nothing
//! says which request is which, so the checks guess from the responses. `guarded` has the steps
//! that one rule has guarded, and steps with the same `action` are the same call, such as "pay".

use std::collections::{BTreeMap, BTreeSet};

use latchkey_core::config::{Part, Rule};

use super::Finding;
use super::FindingKind::*;
use super::LIST_WIDTH;
use super::findings::{Findings, WHOLE_RECORDING};
use crate::gateway::{ClientResult, ResponseMeaning, Rules};
use crate::har::{Recording, SAFARI_LOSES_FORMS, SAVE_WITH_BODIES};
use crate::steps::Step;
use crate::survey::list;

pub(super) fn findings(rules: &Rules<'_>, recording: &Recording, steps: &[Step]) -> Vec<Finding> {
    let mut findings = Findings::default();
    if !steps.iter().any(Step::is_guarded) {
        findings.add_general(NothingGuarded);
    } else if !steps.iter().any(|step| step.status.is_some() && step.may_have_paid()) {
        findings.add_general(NothingPaid);
    }
    if !recording.has_credentials && !steps.is_empty() {
        findings.add_general(CredentialsMissing);
    }
    if recording.is_from_safari {
        let what = "Safari has made this recording, so it may lack the payment.".to_owned();
        findings.get_or_add(RecordingIncomplete, WHOLE_RECORDING, what, Some(SAFARI_LOSES_FORMS));
    }

    findings.stopped_steps(rules, steps);
    for rule in &rules.config.rules {
        let guarded: Vec<_> = steps
            .iter()
            .filter(|step| step.is_guarded() && step.rule.as_ref() == Some(&rule.name))
            .collect();
        findings.unguarded_payments(rule, &guarded, steps);
        findings.changing_session(rule, &guarded, steps);
        findings.differing_successes(rule, &guarded);
        findings.unrelated_cards(&guarded);
        findings.missing_steps(rule, &guarded);
    }
    for step in steps.iter().filter(|step| !step.is_other_site) {
        findings.unclear_response(step);
        findings.incomplete_entry(step);
        findings.unstopped_repeat(step);
        findings.uncertain_route(step);
    }

    findings.into_sorted()
}

impl Findings {
    /// Warns if the rule has not seen the decline or the second purchase.
    fn missing_steps(&mut self, rule: &Rule, guarded: &[&Step]) {
        let payments = guarded.iter().filter(|step| step.may_have_paid()).count();
        let has_decline = payments < guarded.len() || responses_differ(guarded);
        let missing = match (payments, has_decline) {
            (1, false) => "no decline and no second purchase",
            (1, true) => "no second purchase",
            (2.., false) => "no decline",
            _ => return,
        };

        let what = format!("The rule {} sees {missing} in this recording.", rule.name);
        let instead = "Record a declined card, a good card, and the same purchase again. If you \
            did, the rule guards another step, or needs `outcomes.declined`.";
        self.get_or_add(RecordingIncomplete, &rule.name, what, Some(instead));
    }

    /// Reports requests that narrowly miss the rule, and that seem to be payments.
    fn unguarded_payments(&mut self, rule: &Rule, guarded: &[&Step], steps: &[Step]) {
        let mut paying = BTreeSet::from_iter(guarded.iter().map(|step| &step.facts.action));
        // If the guarded calls show no decline, the rule may guard a step before the payment.
        if !responses_differ(guarded) {
            paying.extend(later_paying_calls(rule, steps));
        }

        let is_nothing_guarded = !steps.iter().any(Step::is_guarded);
        for step in steps.iter().filter(|step| step.result == ClientResult::Unguarded) {
            for miss in step.missed.iter().filter(|miss| miss.rule.as_ref() == Some(&rule.name)) {
                let is_payment = miss.is_payment
                    || paying.contains(&step.facts.action)
                    || (miss.is_candidate && guarded.is_empty());
                // A request that `match.when` excludes is meant to pass. Report it only to explain
                // why nothing is guarded.
                if is_payment && (!miss.is_excluded || is_nothing_guarded) {
                    let what = format!("misses the rule {}: {}", rule.name, miss.why);
                    self.add(PaymentUnguarded, step, &what, Some(&miss.remedy));
                }
            }
        }
    }

    /// Finds a session that changes too often to keep two tabs apart: it has too many values during
    /// one purchase, or every page renews it.
    fn changing_session(&mut self, rule: &Rule, guarded: &[&Step], steps: &[Step]) {
        let Some(part) = rule.one_at_a_time() else { return };
        let Some(first) = guarded.first() else { return };

        // Other parts, such as a field of the body, may have unrelated values in other requests.
        let is_on_each_page = matches!(part, Part::Cookie(_) | Part::Header(_));
        let what = format!("has its session in `{part}`, which keeps changing during a purchase");
        if is_on_each_page && let Some(step) = step_with_too_many_sessions(rule, first, steps) {
            self.add(SessionChanges, step, &what, None);
        } else if is_session_always_renewed(rule, &first.host, steps) {
            self.add(SessionChanges, first, &what, None);
        }
    }

    /// Finds a decline that counts as paid, although no request was stopped because of it. A slow
    /// recording can outlast the cooldown that such a decline starts.
    fn differing_successes(&mut self, rule: &Rule, guarded: &[&Step]) {
        let has_cooldown = rule.cooldown_s > 0;
        if self.has(StepStopped) || (!has_cooldown && rule.once_per.is_none()) {
            return;
        }

        // The first success of each action. With a cooldown, all actions share the entry `None`.
        let mut first_successes = BTreeMap::new();
        let declining_calls = calls_that_fail_and_succeed(guarded.iter().copied());
        for step in guarded {
            let is_success = step.result == ClientResult::Executed
                && step.counts_as_paid()
                && step.meaning != Some(ResponseMeaning::Pending);
            if !is_success {
                continue;
            }

            if step.facts.response.reads_like_failure
                && declining_calls.contains(&step.facts.action)
            {
                let what = "reads like a decline, but counts as paid";
                self.add(DeclineCountsAsPaid, step, what, None);
                return;
            }

            // Compare each success with the first one of the same call. With a cooldown, compare
            // all calls: they share it, so an earlier call that counts as paid would stop the
            // payment.
            let group = if has_cooldown { None } else { Some(&step.facts.action) };
            let first = *first_successes.entry(group).or_insert(step);
            self.compare_successes(first, step);
        }
    }

    /// Warns if two steps that both count as paid are different calls, or got different responses.
    fn compare_successes(&mut self, first: &Step, step: &Step) {
        let differences = first.facts.response.differences(&step.facts.response);
        let what = format!("counts as paid like entry {}, but", first.entry);
        if first.facts.action != step.facts.action {
            let instead = Some("Let the rule guard only calls that pay.");
            self.add(SuccessesDiffer, step, &format!("{what} is another call"), instead);
        } else if !differences.is_empty() {
            let what =
                format!("{what} their responses differ in {}", list(&differences, LIST_WIDTH));
            self.add(SuccessesDiffer, step, &what, None);
        }
    }

    /// Finds a payment after a decline that has another order or session than that decline.
    fn unrelated_cards(&mut self, guarded: &[&Step]) {
        for [decline, next] in guarded.array_windows() {
            let Step { entry, labels, .. } = decline;
            let is_same =
                labels.order == next.labels.order && labels.session == next.labels.session;
            if !decline.may_have_paid() && !is_same {
                let what =
                    format!("has another order or session than the decline in entry {entry}");
                self.add(NextCardIsUnrelated, next, &what, None);
            }
        }
    }

    fn unclear_response(&mut self, step: &Step) {
        let status = step.status.unwrap_or_default();
        if step.is_guarded() && step.status.is_none() {
            let what = "failed or was cancelled, so its outcome is unknown. Later requests were \
                played without it";
            let instead = "If this request pays, record it again.";
            self.add(RecordingIncomplete, step, what, Some(instead));
        } else if !step.facts.disagreeing_lists.is_empty() {
            let lists = step.facts.disagreeing_lists.join("` and `");
            let what = format!("got a {status} that fits `{lists}`");
            self.add(ConditionsDisagree, step, &what, None);
        } else if step.facts.lacks_response_body {
            let what = "lacks the body of its response, so its meaning is unknown";
            self.add(RecordingIncomplete, step, what, Some(SAVE_WITH_BODIES));
        } else if step.is_meaning_unknown() {
            let what = format!("got a {status} whose meaning is unknown");
            self.add(MeaningUnknown, step, &what, None);
        }
    }

    fn incomplete_entry(&mut self, step: &Step) {
        if step.is_near() && step.facts.lacks_request_body {
            let what = "lacks some or all of its body, so the gateway may treat it differently";
            self.add(RecordingIncomplete, step, what, Some("Record the purchase with mitmproxy."));
        }

        if step.is_guarded() && step.facts.is_status_assumed {
            let status = step.status.unwrap_or_default();
            let what = format!("lacks its status, and was played with {status}");
            let instead = "Record the purchase with Chrome or mitmproxy.";
            self.add(RecordingIncomplete, step, &what, Some(instead));
        }
    }

    /// Reports a payment that a double click, or a retry after a lost response, would run again.
    fn unstopped_repeat(&mut self, step: &Step) {
        if !step.counts_as_paid() {
            return;
        }

        if step.double_click == Some(ClientResult::Executed) {
            let instead = "Raise the rule's `store.response_body_max_bytes`, so that a second \
                click can get the first response.";
            self.add(RepeatRuns, step, "would run twice for a double click", Some(instead));
        } else if step.lost_response == Some(ClientResult::Executed) {
            let what = "would run again after a lost response. Only your shop can then prevent a \
                second charge";
            self.add(RepeatRuns, step, what, None);
        }
    }

    fn uncertain_route(&mut self, step: &Step) {
        if step.is_near() && step.facts.is_route_uncertain {
            self.add(RouteUncertain, step, "may get another route in Envoy, or none", None);
        }
    }
}

/// The actions that come after the rule's last request, and that seem to pay: since the rule's
/// first request, they have both failed and succeeded.
fn later_paying_calls<'a>(rule: &Rule, steps: &'a [Step]) -> Vec<&'a String> {
    let is_outside_rule = |step: &&Step| step.rule.as_ref() != Some(&rule.name);
    let since_first_request = steps.iter().skip_while(is_outside_rule);
    let after_last_request = steps.iter().rev().take_while(is_outside_rule);

    let declining = calls_that_fail_and_succeed(since_first_request);
    let actions = after_last_request.map(|step| &step.facts.action);
    actions.filter(|action| declining.contains(action)).collect()
}

/// The step at which the rule's session has had too many values for one purchase. `first` is the
/// first step that the rule has guarded.
fn step_with_too_many_sessions<'a>(
    rule: &Rule,
    first: &Step,
    steps: &'a [Step],
) -> Option<&'a Step> {
    let mut values = BTreeSet::new();
    // How many different sessions may have appeared so far. A sign-in changes the session once.
    let mut values_max = 2;

    for step in steps.iter().filter(|step| step.host == first.host) {
        let Some(session) = step.facts.sessions.get(&rule.name) else { continue };
        values.insert(&session.label);

        if step.rule != first.rule {
            continue;
        }
        if values.len() > values_max {
            return Some(step);
        }
        if step.counts_as_paid() {
            // Allow a few changes between two purchases, as after a sign-out and a sign-in.
            values_max = values.len() + 3;
        }
    }
    None
}

/// Whether each page of `host` replaces the rule's session.
fn is_session_always_renewed(rule: &Rule, host: &str, steps: &[Step]) -> bool {
    let mut renewed_by_pages = Vec::new();
    let mut renewed_by_calls = Vec::new();
    for step in steps.iter().filter(|step| step.host == host) {
        let Some(session) = step.facts.sessions.get(&rule.name) else { continue };
        if step.facts.is_page {
            renewed_by_pages.push(session.is_renewed);
        }
        if step.facts.is_action {
            renewed_by_calls.push(session.is_renewed);
        }
    }

    // With fewer than two pages, all calls must renew it too. Two calls are no proof, because they
    // may be a sign-in and a payment.
    let calls_prove_it = renewed_by_calls.len() > 2 && !renewed_by_calls.contains(&false);
    !renewed_by_pages.contains(&false) && (renewed_by_pages.len() > 1 || calls_prove_it)
}

/// Whether the responses are of more than one kind.
fn responses_differ(steps: &[&Step]) -> bool {
    steps.iter().any(|step| !step.facts.response.differences(&steps[0].facts.response).is_empty())
}

/// The actions that have both a response that reads like a failure, and one that does not.
fn calls_that_fail_and_succeed<'a>(steps: impl Iterator<Item = &'a Step>) -> BTreeSet<&'a String> {
    let mut failing = BTreeSet::new();
    let mut others = BTreeSet::new();
    for step in steps {
        let calls = if step.facts.response.reads_like_failure { &mut failing } else { &mut others };
        calls.insert(&step.facts.action);
    }
    &failing & &others
}
