//! Finds mistakes in a user's rules, such as an unguarded payment or a decline that counts as paid. It reads the steps:
//! what the filter did to each request of a purchase that a browser has recorded.

use std::collections::{BTreeMap, BTreeSet};

use latchkey_core::config::{Part, Rule};
use latchkey_core::http::problem::Kind;
use latchkey_core::request::misses::Reason;
use latchkey_plugin::responses::{EXECUTED, REPLAYED};

use super::{Finding, FindingKind};
use crate::gateway::Rules;
use crate::har::SAVE_WITH_BODIES;
use crate::steps::{Played, Renewals, Step, UNGUARDED};

/// One finding for each kind, call and remedy.
#[derive(Default)]
struct Findings(BTreeMap<(FindingKind, String, String), Finding>);

pub(super) fn findings(rules: &Rules<'_>, played: &Played) -> Vec<Finding> {
    let (mut found, steps) = (Findings::default(), &played.steps);
    if !steps.iter().any(Step::is_guarded) {
        found.add_general(FindingKind::NothingGuarded);
    } else if !steps.iter().any(|step| step.status.is_some() && step.may_have_paid()) {
        found.add_general(FindingKind::NothingPaid);
    }
    if !played.has_credentials && !steps.is_empty() {
        found.add_general(FindingKind::CredentialsMissing);
    }
    found.stopped_steps(rules, steps);
    for rule in &rules.config.rules {
        let guarded: Vec<_> = steps
            .iter()
            .filter(|step| step.is_guarded() && step.rule.as_ref() == Some(&rule.name))
            .collect();
        found.unguarded_payments(rule, &guarded, steps);
        found.changing_session(rule, &guarded, played.renewals.get(&rule.name));
        found.differing_successes(rule, &guarded);
        found.unrelated_cards(&guarded);
    }
    steps.iter().filter(|step| !step.is_other_site).for_each(|step| found.doubts(step));
    let mut all: Vec<_> = found.0.into_values().collect();
    all.sort_by_key(|finding| (finding.id, finding.entries.first().copied()));
    all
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
        self.0.entry((id, call.to_owned(), instead.clone())).or_insert(Finding {
            id,
            severity,
            what,
            instead,
            entries: Vec::new(),
        })
    }

    fn unguarded_payments(&mut self, rule: &Rule, guarded: &[&Step], steps: &[Step]) {
        let guarded_calls: BTreeSet<_> = guarded.iter().map(|step| &step.request).collect();
        // A recording has a decline. If the guarded calls show none, then the call that does is the payment.
        let sees_decline = guarded
            .windows(2)
            .any(|pair| !pair[0].facts.response.differences(&pair[1].facts.response).is_empty());
        let declining_calls =
            if sees_decline { BTreeSet::new() } else { calls_that_fail_and_succeed(steps.iter()) };
        for step in steps.iter().filter(|step| step.result == UNGUARDED) {
            for miss in step.missed.iter().filter(|miss| miss.rule.as_ref() == Some(&rule.name)) {
                // A condition can tell a preview from a payment on one path. But one mutation always does the same.
                let is_same_call = guarded_calls.contains(&step.request)
                    && (miss.reason != Reason::Condition.name() || step.facts.mutation.is_some());
                if miss.is_payment
                    || is_same_call
                    || declining_calls.contains(step.request.as_str())
                    || miss.is_candidate && guarded.is_empty()
                {
                    let what = format!("misses the rule {}: {}", rule.name, miss.why);
                    self.add(FindingKind::PaymentUnguarded, step, &what, Some(&miss.remedy));
                }
            }
        }
    }

    fn stopped_steps(&mut self, rules: &Rules<'_>, steps: &[Step]) {
        // For each key, order and session: the request that ran last.
        let mut last_runs = BTreeMap::<&str, &Step>::new();
        for step in steps.iter().filter(|step| step.result != UNGUARDED) {
            let identity = step.facts.identity.as_deref();
            let earlier = identity.and_then(|identity| last_runs.get(identity).copied());
            match (step.result, earlier.zip(rules.named(step.rule.as_deref()))) {
                (EXECUTED, _) => last_runs.extend(
                    identity.filter(|_| step.status.is_some()).map(|identity| (identity, step)),
                ),
                (_, Some((earlier, rule))) => self.stopped_after(rule, earlier, step),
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
                    self.add(FindingKind::StepStopped, step, &format!("would get {code}"), instead);
                }
            }
        }
    }

    /// A cooldown refuses both the next card and the next purchase. The responses tell them apart: two purchases get
    /// the same kind of response, and a decline and a good card do not.
    fn stopped_after(&mut self, rule: &Rule, earlier: &Step, step: &Step) {
        let differences = earlier.facts.response.differences(&step.facts.response);
        let is_same_call = earlier.request == step.request;
        let follows_decline = is_same_call
            && !differences.is_empty()
            && earlier.may_have_paid()
            && step.may_have_paid();
        if rule.cooldown_s > 0
            && step.result == Kind::MayHavePaid.slug()
            && is_same_call
            && !follows_decline
        {
            let what = format!(
                "comes within the cooldown of entry {}, and would get {}",
                earlier.entry, step.result
            );
            return self.add(FindingKind::CooldownDelaysPurchase, step, &what, None);
        }

        let mut what = match step.result {
            REPLAYED => format!(
                "would not run, and get the response to entry {} as a replay",
                earlier.entry
            ),
            code => format!("would get {code} because of entry {}", earlier.entry),
        };
        let is_session =
            rule.once_per.iter().flat_map(|once_per| &once_per.parts).any(Part::is_credential);
        let instead = if earlier.facts.lacks_response_body && !is_session {
            what += ", whose response lacks its body";
            Some(SAVE_WITH_BODIES)
        } else if follows_decline {
            what += &format!(
                ", which counts as {}. Their responses differ in {}",
                earlier.meaning.unwrap_or_default(),
                names(&differences)
            );
            Some(
                "If the earlier response is a decline, add it to `outcomes.declined`. `latchkey check --requests FILE` shows its parts without rules.",
            )
        } else if !is_same_call {
            None
        } else if !earlier.may_have_paid() {
            Some(
                "The next card needs a new key. If your client sends the same request for each card, list the decline under `outcomes.not_done`.",
            )
        } else if is_session {
            Some(
                "A session in `once_per` lets each customer buy only once. Put the session into `one_at_a_time`.",
            )
        } else if rule.once_per.is_some() {
            Some(
                "If these are two purchases, let `once_per` name a part that differs between them. If you clicked twice, record the purchase again.",
            )
        } else {
            None
        };
        self.add(FindingKind::StepStopped, step, &what, instead);
    }

    fn changing_session(&mut self, rule: &Rule, guarded: &[&Step], renewals: Option<&Renewals>) {
        let (Some(part), mut before_purchase) = (rule.one_at_a_time(), 0) else { return };
        for step in guarded {
            if renewals.is_some_and(Renewals::are_constant) {
                let what = format!(
                    "has its session in `{part}`, which keeps changing: each page or call replaces it"
                );
                return self.add(FindingKind::SessionChanges, step, &what, None);
            }
            // A sign-in changes the session once. Between two purchases, a receipt or a sign-out may change it too.
            let (values, values_max) = (
                step.facts.sessions_so_far.saturating_sub(before_purchase),
                if before_purchase == 0 { 2 } else { 3 },
            );
            if values > values_max {
                let what = format!(
                    "belongs to a purchase in which `{part}` keeps changing: it has had {values} values"
                );
                return self.add(FindingKind::SessionChanges, step, &what, None);
            }
            if step.counts_as_paid() {
                before_purchase = step.facts.sessions_so_far;
            }
        }
    }

    /// A slow recording can outlast the cooldown of a decline that counts as paid.
    fn differing_successes(&mut self, rule: &Rule, guarded: &[&Step]) {
        let is_reported = self.0.keys().any(|(kind, ..)| *kind == FindingKind::StepStopped);
        if is_reported || rule.cooldown_s == 0 && rule.once_per.is_none() {
            return;
        }
        let (mut firsts, declining_calls) =
            (BTreeMap::new(), calls_that_fail_and_succeed(guarded.iter().copied()));
        for step in guarded.iter().filter(|step| {
            step.result == EXECUTED && step.counts_as_paid() && step.meaning != Some("pending")
        }) {
            if step.facts.response.reads_like_failure
                && declining_calls.contains(step.request.as_str())
            {
                return self.add(
                    FindingKind::DeclineCountsAsPaid,
                    step,
                    "reads like a decline, but counts as paid",
                    None,
                );
            }
            let first = *firsts.entry(&step.request).or_insert(step);
            if let differences @ [_, ..] =
                &first.facts.response.differences(&step.facts.response)[..]
            {
                let what = format!(
                    "counts as paid like entry {}, but their responses differ in {}",
                    first.entry,
                    names(differences)
                );
                self.add(FindingKind::SuccessesDiffer, step, &what, None);
            }
        }
    }

    fn unrelated_cards(&mut self, guarded: &[&Step]) {
        for [decline, next] in
            guarded.array_windows().filter(|[first, _]| first.meaning == Some("declined"))
        {
            if (&decline.labels.order, &decline.labels.session)
                != (&next.labels.order, &next.labels.session)
            {
                let what = format!(
                    "has another order or session than the decline in entry {}",
                    decline.entry
                );
                self.add(FindingKind::NextCardIsUnrelated, next, &what, None);
            }
        }
    }

    fn doubts(&mut self, step: &Step) {
        let is_near = step.rule.is_some() || step.missed.iter().any(|miss| miss.rule.is_some());
        if step.is_guarded() && step.status.is_none() {
            let what = "failed or was cancelled, so its outcome is unknown. Later requests were played without it";
            self.add(
                FindingKind::RecordingIncomplete,
                step,
                what,
                Some("If this request is the payment, record the purchase again."),
            );
        } else if step.facts.lacks_response_body {
            self.add(
                FindingKind::RecordingIncomplete,
                step,
                "lacks the body of its response, so its meaning is unknown",
                None,
            );
        } else if step.is_meaning_unknown() {
            let what =
                format!("got a {} whose meaning is unknown", step.status.unwrap_or_default());
            self.add(FindingKind::MeaningUnknown, step, &what, None);
        }
        if is_near && step.facts.lacks_request_body {
            self.add(
                FindingKind::RecordingIncomplete,
                step,
                "lacks some or all of its body, so the gateway may treat it differently",
                Some("Record the purchase with mitmproxy."),
            );
        }
        if step.is_guarded() && step.facts.is_status_assumed {
            let what = format!(
                "lacks its status, and was played with {}",
                step.status.unwrap_or_default()
            );
            self.add(
                FindingKind::RecordingIncomplete,
                step,
                &what,
                Some("Record the purchase with Chrome or mitmproxy."),
            );
        }
        if step.counts_as_paid() && step.double_click == Some(EXECUTED) {
            let instead = "Raise the rule's `store.response_body_max_bytes`, so that a second click can get the first response.";
            self.add(
                FindingKind::RepeatRuns,
                step,
                "would run twice for a double click",
                Some(instead),
            );
        } else if step.counts_as_paid() && step.lost_response == Some(EXECUTED) {
            self.add(FindingKind::RepeatRuns, step, "would run again after a lost response. Only your shop can then prevent a second charge", None);
        }
        if is_near && step.facts.is_route_uncertain {
            self.add(
                FindingKind::RouteUncertain,
                step,
                "may get another route in Envoy, or none",
                None,
            );
        }
    }
}

fn calls_that_fail_and_succeed<'a>(steps: impl Iterator<Item = &'a Step>) -> BTreeSet<&'a str> {
    let (mut failing, mut others) = (BTreeSet::new(), BTreeSet::new());
    for step in steps {
        let calls = if step.facts.response.reads_like_failure { &mut failing } else { &mut others };
        calls.insert(step.request.as_str());
    }
    &failing & &others
}

fn names(parts: &[&str]) -> String {
    format!("`{}`", parts[..parts.len().min(4)].join("`, `"))
}
