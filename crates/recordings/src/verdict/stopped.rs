//! `latchkey check --requests`: explains the recorded requests (*steps*) that reached the shop, but
//! that the gateway would *stop*, that is, refuse or replay.
//!
//! Users record a declined card, a good card, and the same purchase again, so none should be
//! stopped. Steps with the same `action` are the same call. A *cooldown* refuses a session's
//! requests for some seconds after one that may have paid.

use std::collections::{BTreeMap, BTreeSet};

use latchkey_core::config::{Part, Rule};
use latchkey_core::http::problem::Kind;

use super::FindingKind::{CooldownDelaysPurchase, StepStopped};
use super::LIST_WIDTH;
use super::findings::Findings;
use crate::gateway::{ClientResult, Rules};
use crate::har::SAVE_WITH_BODIES;
use crate::steps::Step;
use crate::survey::list;

impl Findings {
    /// Adds a finding for each stopped step, and blames the earlier request that caused it, if any.
    pub(super) fn stopped_steps(&mut self, rules: &Rules<'_>, steps: &[Step]) {
        // For each key, order and session: the request that ran last.
        let mut last_runs = BTreeMap::<&str, &Step>::new();
        let mut good_card_entries = BTreeSet::new();
        let last_guarded = steps.iter().rfind(|step| step.is_guarded()).map(|step| step.entry);

        for step in steps.iter().filter(|step| step.result != ClientResult::Unguarded) {
            let identity = step.facts.identity.as_deref();
            let earlier = identity.and_then(|identity| last_runs.get(identity).copied());
            if earlier.is_some_and(|earlier| seems_good_card(step, earlier)) {
                good_card_entries.insert(step.entry);
            }

            if step.result == ClientResult::Executed {
                if let Some(identity) = identity
                    && step.status.is_some()
                {
                    last_runs.insert(identity, step);
                }
                continue;
            }

            if let Some(earlier) = earlier
                && let Some(rule) = rules.named(step.rule.as_deref())
            {
                // The last purchase can have another payment method, and thus another address.
                let may_pay =
                    earlier.facts.action == step.facts.action || last_guarded == Some(step.entry);
                let buys_again = may_pay && good_card_entries.contains(&earlier.entry);
                self.stopped_after(rule, earlier, step, buys_again);
            } else {
                self.stopped_alone(step);
            }
        }
    }

    /// No earlier request explains why `step` is stopped.
    fn stopped_alone(&mut self, step: &Step) {
        let refusal = step.facts.refusal.as_deref();
        let instead = if step.result == ClientResult::Error(Kind::KeyMissing) {
            Some(
                "This client sends no key. Name its order with `once_per` and \
                 `\"key\": {\"required\": false}`, or its session with `one_at_a_time`.",
            )
        } else if step.result == ClientResult::Error(Kind::OutcomeUnknown) && refusal.is_none() {
            Some("The response took too long. Raise the rule's `execute.timeout_ms`.")
        } else {
            refusal
        };
        self.add(StepStopped, step, &format!("would get {}", step.result), instead);
    }

    /// Reports that `step` is stopped because of `earlier`, with advice for the likeliest cause.
    /// `buys_again` says that `earlier` was the good card after a known decline, so that `step`
    /// begins the next purchase.
    fn stopped_after(&mut self, rule: &Rule, earlier: &Step, step: &Step, buys_again: bool) {
        let differences = earlier.facts.response.differences(&step.facts.response);
        let is_same_call = earlier.facts.action == step.facts.action;
        // Whether `earlier` seems to be a decline that the rule takes for a payment. Two purchases
        // get the same kind of response, while a decline and a good card do not. With `buys_again`,
        // responses differ for another reason, such as the payment method.
        let follows_decline = is_same_call
            && !buys_again
            && !differences.is_empty()
            && earlier.may_have_paid()
            && step.may_have_paid();

        let mut what = if step.result == ClientResult::Replayed {
            format!("would not run, and get a replay of entry {}", earlier.entry)
        } else {
            format!("would get {} because of entry {}", step.result, earlier.entry)
        };

        // A cooldown that only delays a second purchase works as intended, and gets a mere warning.
        let is_in_cooldown =
            rule.cooldown_s > 0 && step.result == ClientResult::Error(Kind::MayHavePaid);
        if is_in_cooldown && (is_same_call || buys_again) && !follows_decline {
            let doubt = "If both calls belong to one purchase, guard only the call that pays.";
            let instead = if is_same_call { None } else { Some(doubt) };
            self.add(CooldownDelaysPurchase, step, &what, instead);
            return;
        }

        let instead = if earlier.facts.lacks_response_body && !is_once_per_session(rule) {
            what += ", whose response lacks its body";
            SAVE_WITH_BODIES
        } else if !earlier.facts.disagreeing_lists.is_empty() {
            "Mend the conditions that disagree about the earlier response."
        } else if follows_decline {
            let meaning = earlier.meaning.map(|meaning| meaning.to_string()).unwrap_or_default();
            what += &format!(", which counts as {meaning}. ");
            what += &format!("Their responses differ in {}", list(&differences, LIST_WIDTH));
            "If the earlier response is a decline, add it to `outcomes.declined`. If its request \
             pays nothing, exclude it with `match.when`."
        } else if is_same_call {
            remedy_for_repeated_call(rule, earlier)
        } else {
            StepStopped.usual_remedy()
        };
        self.add(StepStopped, step, &what, Some(instead));
    }
}

/// Whether `step` seems to be the good card. `earlier` ran last for the same key, order or session.
fn seems_good_card(step: &Step, earlier: &Step) -> bool {
    !earlier.may_have_paid() && !step.facts.response.reads_like_failure
}

/// The advice for a step that is stopped because it is the same call as `earlier`.
fn remedy_for_repeated_call(rule: &Rule, earlier: &Step) -> &'static str {
    if !earlier.may_have_paid() {
        "The next card needs a new key. If your client sends the same request for each card, \
         list the decline under `outcomes.not_done`."
    } else if is_once_per_session(rule) {
        "A session in `once_per` lets each customer buy only once. Put the session into \
         `one_at_a_time`."
    } else if rule.once_per.is_some() {
        "If these are two purchases, let `once_per` name a part that differs between them. If \
         you clicked twice, record the purchase again."
    } else {
        StepStopped.usual_remedy()
    }
}

/// Whether `once_per` names a credential, such as a session's cookie, instead of an order.
fn is_once_per_session(rule: &Rule) -> bool {
    rule.once_per.iter().flat_map(|once_per| &once_per.parts).any(Part::is_credential)
}
