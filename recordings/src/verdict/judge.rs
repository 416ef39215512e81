//! Finds mistakes in a user's rules, such as an unguarded payment or a decline that counts as paid. It reads the steps:
//! what the filter did to each request of a purchase that a browser has recorded.

use std::collections::{BTreeMap, BTreeSet};

use latchkey_core::config::{Part, Rule};
use latchkey_core::http::problem::Kind;
use latchkey_plugin::responses::{EXECUTED, REPLAYED};

use super::Finding;
use super::FindingKind::{self, *};
use crate::gateway::Rules;
use crate::har::{Recording, SAFARI_LOSES_FORMS, SAVE_WITH_BODIES};
use crate::steps::{Step, UNGUARDED};
use crate::survey::list;

/// One finding for each kind, call and remedy.
#[derive(Default)]
struct Findings(BTreeMap<(FindingKind, String, String), Finding>);

pub(super) fn findings(rules: &Rules<'_>, recording: &Recording, steps: &[Step]) -> Vec<Finding> {
    let mut found = Findings::default();
    if !steps.iter().any(Step::is_guarded) {
        found.add_general(NothingGuarded);
    } else if !steps.iter().any(|step| step.status.is_some() && step.may_have_paid()) {
        found.add_general(NothingPaid);
    }
    if !recording.has_credentials && !steps.is_empty() {
        found.add_general(CredentialsMissing);
    }
    if recording.is_from_safari {
        let what = "Safari has made this recording, so it may lack the payment.".to_owned();
        found.entry(RecordingIncomplete, "", what, Some(SAFARI_LOSES_FORMS));
    }
    found.stopped_steps(rules, steps);
    for rule in &rules.config.rules {
        let guarded: Vec<_> = steps
            .iter()
            .filter(|step| step.is_guarded() && step.rule.as_ref() == Some(&rule.name))
            .collect();
        found.unguarded_payments(rule, &guarded, steps);
        found.changing_session(rule, &guarded, steps);
        found.differing_successes(rule, &guarded);
        found.unrelated_cards(&guarded);
        found.missing_steps(rule, &guarded);
    }
    steps.iter().filter(|step| !step.is_other_site).for_each(|step| found.doubts(step));
    let mut all = Vec::from_iter(found.0);
    all.sort_by_key(|((kind, ..), finding)| (*kind, finding.entries.first().copied()));
    all.into_iter().map(|(_, finding)| finding).collect()
}

impl Findings {
    fn add_general(&mut self, id: FindingKind) {
        self.entry(id, "", id.explained().0.to_owned(), None);
    }

    /// `what` continues a sentence that begins with the request.
    fn add(&mut self, id: FindingKind, step: &Step, what: &str, instead: Option<&str>) {
        let what = format!("Entry {}, {}, {what}.", step.entry, step.request);
        self.entry(id, &step.request, what, instead).entries.push(step.entry);
    }

    fn entry(
        &mut self,
        id: FindingKind,
        call: &str,
        what: String,
        instead: Option<&str>,
    ) -> &mut Finding {
        let instead = instead.unwrap_or(id.explained().1).to_owned();
        let severity = if id.is_error() { "error" } else { "warning" };
        let finding = Finding { id: id.into(), severity, what, instead, entries: Vec::new() };
        self.0.entry((id, call.to_owned(), finding.instead.clone())).or_insert(finding)
    }

    fn missing_steps(&mut self, rule: &Rule, guarded: &[&Step]) {
        let payments = guarded.iter().filter(|step| step.may_have_paid()).count();
        let missing = match (payments, payments < guarded.len() || differ(guarded)) {
            (1, false) => "no decline and no second purchase",
            (1, true) => "no second purchase",
            (2.., false) => "no decline",
            _ => return,
        };
        let what = format!("The rule {} sees {missing} in this recording.", rule.name);
        let instead = "Record a declined card, a good card, and the same purchase again. If you did, the rule \
            guards another step, or needs `outcomes.declined`.";
        self.entry(RecordingIncomplete, &rule.name, what, Some(instead));
    }

    fn unguarded_payments(&mut self, rule: &Rule, guarded: &[&Step], steps: &[Step]) {
        let mut paying = BTreeSet::from_iter(guarded.iter().map(|step| &step.facts.action));
        // If the guarded calls show no decline, then a call that follows them with one is the payment.
        if !differ(guarded) {
            let is_other = |step: &&Step| step.rule.as_ref() != Some(&rule.name);
            let declining = calls_that_fail_and_succeed(steps.iter().skip_while(is_other));
            let last_calls = steps.iter().rev().take_while(is_other).map(|step| &step.facts.action);
            paying.extend(last_calls.filter(|action| declining.contains(action)));
        }
        let is_nothing_guarded = !steps.iter().any(Step::is_guarded);
        for step in steps.iter().filter(|step| step.result == UNGUARDED) {
            for miss in step.missed.iter().filter(|miss| miss.rule.as_ref() == Some(&rule.name)) {
                let is_payment = miss.is_payment
                    || paying.contains(&step.facts.action)
                    || (miss.is_candidate && guarded.is_empty());
                // An excluded request fails no rule. It can only explain why nothing is guarded.
                if is_payment && (!miss.is_excluded || is_nothing_guarded) {
                    let what = format!("misses the rule {}: {}", rule.name, miss.why);
                    self.add(PaymentUnguarded, step, &what, Some(&miss.remedy));
                }
            }
        }
    }

    fn stopped_steps(&mut self, rules: &Rules<'_>, steps: &[Step]) {
        // For each key, order and session: the request that ran last.
        let mut last_runs = BTreeMap::<&str, &Step>::new();
        let mut good_cards = BTreeSet::new();
        let last = steps.iter().rfind(|step| step.is_guarded()).map(|step| step.entry);
        for step in steps.iter().filter(|step| step.result != UNGUARDED) {
            let identity = step.facts.identity.as_deref();
            let earlier = identity.and_then(|identity| last_runs.get(identity).copied());
            if earlier.is_some_and(|earlier| !earlier.may_have_paid())
                && !step.facts.response.reads_like_failure
            {
                good_cards.insert(step.entry);
            }
            match (step.result, earlier.zip(rules.named(step.rule.as_deref()))) {
                (EXECUTED, _) => last_runs.extend(
                    identity.filter(|_| step.status.is_some()).map(|identity| (identity, step)),
                ),
                (_, Some((earlier, rule))) => {
                    // The last purchase can have another payment method, and thus another address.
                    let may_pay =
                        earlier.facts.action == step.facts.action || last == Some(step.entry);
                    let buys_again = may_pay && good_cards.contains(&earlier.entry);
                    self.stopped_after(rule, earlier, step, buys_again);
                }
                (code, None) => {
                    let instead = match &step.facts.refusal {
                        _ if code == Kind::KeyMissing.slug() => Some(
                            "This client sends no key. Name its order with `once_per` and `\"key\": {\"required\": false}`, or its session with `one_at_a_time`.",
                        ),
                        None if code == Kind::OutcomeUnknown.slug() => Some(
                            "The response took too long. Raise the rule's `execute.timeout_ms`.",
                        ),
                        refusal => refusal.as_deref(),
                    };
                    self.add(StepStopped, step, &format!("would get {code}"), instead);
                }
            }
        }
    }

    /// A cooldown refuses both the next card and the next purchase. The responses tell them apart: two purchases get
    /// the same kind of response, and a decline and a good card do not. But the good card after a known decline is
    /// no decline, even if the next purchase has another payment method and thus another response.
    fn stopped_after(&mut self, rule: &Rule, earlier: &Step, step: &Step, buys_again: bool) {
        let differences = earlier.facts.response.differences(&step.facts.response);
        let is_same_call = earlier.facts.action == step.facts.action;
        let follows_decline = is_same_call
            && !buys_again
            && !differences.is_empty()
            && earlier.may_have_paid()
            && step.may_have_paid();
        let mut what = match step.result {
            REPLAYED => format!("would not run, and get a replay of entry {}", earlier.entry),
            code => format!("would get {code} because of entry {}", earlier.entry),
        };
        let is_in_cooldown = rule.cooldown_s > 0 && step.result == Kind::MayHavePaid.slug();
        if is_in_cooldown && (is_same_call || buys_again) && !follows_decline {
            let doubt = "If both calls belong to one purchase, guard only the call that pays.";
            return self.add(CooldownDelaysPurchase, step, &what, (!is_same_call).then_some(doubt));
        }
        let is_session =
            rule.once_per.iter().flat_map(|once_per| &once_per.parts).any(Part::is_credential);
        let instead = if earlier.facts.lacks_response_body && !is_session {
            what += ", whose response lacks its body";
            SAVE_WITH_BODIES
        } else if !earlier.facts.disagreeing_lists.is_empty() {
            "Mend the conditions that disagree about the earlier response."
        } else if follows_decline {
            what += &format!(", which counts as {}. ", earlier.meaning.unwrap_or_default());
            what += &format!("Their responses differ in {}", list(&differences, 50));
            "If the earlier response is a decline, add it to `outcomes.declined`. If its request pays nothing, exclude it with `match.when`."
        } else if !is_same_call {
            StepStopped.explained().1
        } else if !earlier.may_have_paid() {
            "The next card needs a new key. If your client sends the same request for each card, list the decline under `outcomes.not_done`."
        } else if is_session {
            "A session in `once_per` lets each customer buy only once. Put the session into `one_at_a_time`."
        } else if rule.once_per.is_some() {
            "If these are two purchases, let `once_per` name a part that differs between them. If you clicked twice, record the purchase again."
        } else {
            StepStopped.explained().1
        };
        self.add(StepStopped, step, &what, Some(instead));
    }

    fn changing_session(&mut self, rule: &Rule, guarded: &[&Step], steps: &[Step]) {
        let Some((part, first)) = rule.one_at_a_time().zip(guarded.first()) else { return };
        let mut renewed_by_pages = Vec::new();
        let mut renewed_by_calls = Vec::new();
        let mut values = BTreeSet::new();
        // A sign-in changes the session once. Between two purchases, a receipt or a sign-out may change it too.
        let mut values_max = 2;
        let is_on_each_page = matches!(part, Part::Cookie(_) | Part::Header(_));
        let what = format!("has its session in `{part}`, which keeps changing during a purchase");
        for step in steps.iter().filter(|step| step.host == first.host) {
            let Some(session) = step.facts.sessions.get(&rule.name) else { continue };
            renewed_by_pages.extend(step.facts.is_page.then_some(session.is_renewed));
            renewed_by_calls.extend(step.facts.is_action.then_some(session.is_renewed));
            values.insert(&session.label);
            if step.rule == first.rule && is_on_each_page && values.len() > values_max {
                return self.add(SessionChanges, step, &what, None);
            } else if step.rule == first.rule && step.counts_as_paid() {
                values_max = values.len() + 3;
            }
        }
        // Two calls are no proof, because they may be a sign-in and a payment.
        let calls_prove_it = renewed_by_calls.len() > 2 && !renewed_by_calls.contains(&false);
        if !renewed_by_pages.contains(&false) && (renewed_by_pages.len() > 1 || calls_prove_it) {
            self.add(SessionChanges, first, &what, None);
        }
    }

    /// A slow recording can outlast the cooldown of a decline that counts as paid.
    fn differing_successes(&mut self, rule: &Rule, guarded: &[&Step]) {
        let is_reported = self.0.keys().any(|(kind, ..)| *kind == StepStopped);
        if is_reported || rule.cooldown_s == 0 && rule.once_per.is_none() {
            return;
        }
        let mut firsts = BTreeMap::new();
        let declining_calls = calls_that_fail_and_succeed(guarded.iter().copied());
        for step in guarded.iter().filter(|step| {
            step.result == EXECUTED && step.counts_as_paid() && step.meaning != Some("pending")
        }) {
            if step.facts.response.reads_like_failure
                && declining_calls.contains(&step.facts.action)
            {
                let what = "reads like a decline, but counts as paid";
                return self.add(DeclineCountsAsPaid, step, what, None);
            }
            // All calls of a session share its cooldown, so an earlier step would stop the payment.
            let action = &step.facts.action;
            let first = *firsts.entry((rule.cooldown_s == 0).then_some(action)).or_insert(step);
            let differences = first.facts.response.differences(&step.facts.response);
            let what = format!("counts as paid like entry {}, but", first.entry);
            if first.facts.action != *action {
                let instead = Some("Let the rule guard only calls that pay.");
                self.add(SuccessesDiffer, step, &format!("{what} is another call"), instead);
            } else if !differences.is_empty() {
                let what = format!("{what} their responses differ in {}", list(&differences, 50));
                self.add(SuccessesDiffer, step, &what, None);
            }
        }
    }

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

    fn doubts(&mut self, step: &Step) {
        let status = step.status.unwrap_or_default();
        let mut add = |kind, what: &str, instead| self.add(kind, step, what, instead);
        if step.is_guarded() && step.status.is_none() {
            let what = "failed or was cancelled, so its outcome is unknown. Later requests were played without it";
            add(RecordingIncomplete, what, Some("If this request pays, record it again."));
        } else if !step.facts.disagreeing_lists.is_empty() {
            let lists = step.facts.disagreeing_lists.join("` and `");
            add(ConditionsDisagree, &format!("got a {status} that fits `{lists}`"), None);
        } else if step.facts.lacks_response_body {
            let what = "lacks the body of its response, so its meaning is unknown";
            add(RecordingIncomplete, what, Some(SAVE_WITH_BODIES));
        } else if step.is_meaning_unknown() {
            add(MeaningUnknown, &format!("got a {status} whose meaning is unknown"), None);
        }
        if step.is_near() && step.facts.lacks_request_body {
            let what = "lacks some or all of its body, so the gateway may treat it differently";
            add(RecordingIncomplete, what, Some("Record the purchase with mitmproxy."));
        }
        if step.is_guarded() && step.facts.is_status_assumed {
            let what = format!("lacks its status, and was played with {status}");
            add(RecordingIncomplete, &what, Some("Record the purchase with Chrome or mitmproxy."));
        }
        if step.counts_as_paid() && step.double_click == Some(EXECUTED) {
            let instead = "Raise the rule's `store.response_body_max_bytes`, so that a second click can get the first response.";
            add(RepeatRuns, "would run twice for a double click", Some(instead));
        } else if step.counts_as_paid() && step.lost_response == Some(EXECUTED) {
            let what = "would run again after a lost response. Only your shop can then prevent a second charge";
            add(RepeatRuns, what, None);
        }
        if step.is_near() && step.facts.is_route_uncertain {
            add(RouteUncertain, "may get another route in Envoy, or none", None);
        }
    }
}

/// Whether the responses are of more than one kind.
fn differ(steps: &[&Step]) -> bool {
    steps.iter().any(|step| !step.facts.response.differences(&steps[0].facts.response).is_empty())
}

fn calls_that_fail_and_succeed<'a>(steps: impl Iterator<Item = &'a Step>) -> BTreeSet<&'a String> {
    let (mut failing, mut others) = (BTreeSet::new(), BTreeSet::new());
    for step in steps {
        let calls = if step.facts.response.reads_like_failure { &mut failing } else { &mut others };
        calls.insert(&step.facts.action);
    }
    &failing & &others
}
