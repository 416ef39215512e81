//! `latchkey check --against`: finds the settings that a new rule weakens. `envoy-config --into`
//! warns about the same findings, and asks first at a terminal.

use latchkey_core::config::{Execute, MissingClient, OnStateFailure, OnUnmatched, Rule, RuleMode};
use serde_json::{Value, json};

use super::{Lint, Report};
use crate::finding::Finding;
use crate::rules::passes_without_key;

/// Whether the change drops a protection that a user may give up. The other errors of a change are
/// always mistakes.
pub(crate) fn drops_protection(finding: &Finding) -> bool {
    const LINTS: [Lint; 4] = [
        Lint::OrdersUnguarded,
        Lint::PreviousRemoved,
        Lint::ProtectionDropped,
        Lint::SessionsOverlap,
    ];
    // A switch from `enforce` to `observe` is reported with this lint, at the field `mode`.
    let ends_enforcing =
        finding.lint == Lint::KeysForgotten && finding.place.path.ends_with(".mode");
    ends_enforcing || LINTS.contains(&finding.lint)
}

/// The advice that gives a field such as `key.required` its old value again.
pub(super) fn restore(rule: &Rule, field: &str, value: &Value) -> String {
    let line = match field.split_once('.') {
        Some((outer, inner)) => format!("\"{outer}\": {{ \"{inner}\": {value} }}"),
        None => format!("\"{field}\": {value}"),
    };
    format!("give the rule `{}` `{line}`", rule.name)
}

/// Reports a weakened setting. It takes the field, its old value, and what can now go wrong.
type ReportDropped<'a> = dyn FnMut(&str, Value, &str) + 'a;

/// Compares the settings that matter even if the old rule only observes. `written` is its JSON.
fn check_settings(old: &Rule, new: &Rule, written: &Value, dropped: &mut ReportDropped<'_>) {
    // If the default has changed with another field, the finding about that field is enough.
    if old.heeds_loss && !new.heeds_loss && !(old.has_default_loss && new.has_default_loss) {
        dropped("on_store_loss", json!("reject"), "retries run again if the store loses keys");
    }
    if old.on_state_failure == OnStateFailure::Reject
        && new.on_state_failure == OnStateFailure::Pass
    {
        dropped("on_state_failure", json!("reject"), "retries run again while no server answers");
    }
    if old.terms.on_ambiguous.holds() && !new.terms.on_ambiguous.holds() && !new.key.is_session {
        dropped(
            "on_ambiguous",
            json!(old.terms.on_ambiguous),
            "a retry repeats an unknown outcome",
        );
    }
    if old.terms.second_person && !new.terms.second_person {
        dropped("second_person", json!(true), "one operator alone can release a key");
    }
    if new.key.is_session && new.cooldown_s < old.cooldown_s {
        dropped("cooldown_s", json!(old.cooldown_s), "a session can pay again sooner");
    }
    if !written["label"].is_null() && new.label.is_empty() && new.once_per.is_none() {
        dropped("label", written["label"].clone(), "duplicates under two keys go unnoticed");
    }
}

fn check_execute(old: &Rule, new: &Rule, dropped: &mut ReportDropped<'_>) {
    if let Execute::Detached { timeout_ms: old_ms, .. } = old.execute {
        match new.execute {
            Execute::Attached => {
                dropped("execute.mode", json!("detached"), "a hang-up leaves a stuck key")
            }
            // With the default, `envoy-config` has yet to choose the timeout.
            Execute::Detached { timeout_ms, .. }
                if timeout_ms < old_ms && !new.has_default_execute =>
            {
                dropped("execute.timeout_ms", json!(old_ms), "slow requests time out sooner");
            }
            Execute::Detached { .. } => {}
        }
    }
}

/// Compares the old rule `from` with the new rule `to`, which gets its requests.
pub(super) fn check(from: usize, to: usize, report: &mut Report<'_>) {
    let old = &report.old.config.rules[from];
    let new = &report.new.config.rules[to];
    let written = &report.old.written["rules"][from];
    let new_written = &report.new.written["rules"][to];

    if report.old.config.on_unmatched == OnUnmatched::Reject
        && report.new.config.on_unmatched == OnUnmatched::Pass
    {
        let instead = r#"write `"on_unmatched": "reject"` above the rules"#;
        report.add(
            Lint::ProtectionDropped,
            "on_unmatched",
            "requests without a rule pass",
            instead,
        );
    }

    let has_other_kind = new.once_per.is_some() || !new.has_implied_headers();
    let mut keyed = old.matches.keyed_methods().iter();
    if old.mode == RuleMode::Enforce
        && !has_other_kind
        && keyed.any(|method| new.matches.all_methods().all(|own| own != *method))
    {
        let what = "retries of a PUT or DELETE run again";
        let instead = format!("leave `match.methods` out of the rule `{}`", new.name);
        report.add(Lint::ProtectionDropped, &format!("rules[{to}].match.methods"), what, &instead);
    }

    let mut dropped = |field: &str, value: Value, what: &str| {
        let instead = restore(new, field, &value);
        report.add(Lint::ProtectionDropped, &format!("rules[{to}].{field}"), what, &instead);
    };

    check_settings(old, new, written, &mut dropped);
    check_execute(old, new, &mut dropped);

    let loses_orders = old.once_per.is_some() && new.once_per.is_none();
    if old.mode == RuleMode::Observe {
        // For a rule that enforces, `orders.rs` and `sessions.rs` report these two as warnings.
        if loses_orders {
            dropped("once_per", written["once_per"].clone(), "a new key can pay an order again");
        }
        if old.key.is_session && !new.key.is_session && new.once_per.is_none() {
            dropped("one_at_a_time", written["one_at_a_time"].clone(), "requests can overlap");
        }
        // Users observe in order to fit the remaining fields to their traffic.
        return;
    }

    if old.key.required && passes_without_key(new) && old.key.is_session == new.key.is_session {
        dropped("key.required", json!(true), "requests without a key pass unguarded");
    }
    if old.client.missing == MissingClient::Reject && new.client.missing != MissingClient::Reject {
        dropped("client.missing", json!("reject"), "callers without a name are let in");
    }

    // A rule with `once_per` keeps its keys longer by default. If it has lost `once_per`, that is
    // reported already, and restoring it restores the time too.
    if !loses_orders {
        check_retention(old, new, &mut dropped);
    }
    check_outcomes(&written["outcomes"], &new_written["outcomes"], &mut dropped);
}

fn check_retention(old: &Rule, new: &Rule, dropped: &mut ReportDropped<'_>) {
    for (field, before, after) in [
        ("ttl_s", old.terms.ttl, new.terms.ttl),
        ("held_ttl_s", old.terms.held_ttl, new.terms.held_ttl),
    ] {
        if after < before {
            dropped(field, json!(before.as_secs()), "keys expire sooner, so a late retry runs");
        }
    }
}

/// Reports each list in a rule's `outcomes` that has lost an entry.
fn check_outcomes(old: &Value, new: &Value, dropped: &mut ReportDropped<'_>) {
    for word in ["succeeded", "pending", "declined", "final", "ambiguous"] {
        let entries = &old[word];
        let is_kept = |entry| new[word].as_array().is_some_and(|kept| kept.contains(entry));
        if !entries.as_array().into_iter().flatten().all(is_kept) {
            dropped(&format!("outcomes.{word}"), entries.clone(), "responses lose their meaning");
        }
    }
}
