//! `latchkey check --against`: checks changes from or to `one_at_a_time`, which lets only one
//! request of a user's session run at a time. Such a rule stores nothing that a later request
//! needs.

use latchkey_core::config::RuleMode;

use super::protections::restore;
use super::requests::Move;
use super::{Lint, Report, naming};

/// Compares the old rule `moved.from` with the new rule `to`, which gets its requests. At least one
/// of them has `one_at_a_time` (`key.is_session`). `keys` describes the stored keys, for findings.
pub(super) fn check(moved: &Move, to: usize, keys: &str, report: &mut Report<'_>) {
    let old = &report.old.config.rules[moved.from];
    let new = &report.new.config.rules[to];
    let field = format!("rules[{to}]");
    if old.mode == RuleMode::Observe {
        return;
    }
    if !old.key.is_session {
        let what = "retries run again. `one_at_a_time` remembers no key".to_owned();
        let instead = "keep the old rule, unless your service itself refuses a later repeat";
        return report.add_for(keys, Lint::UnguardedNow, &field, what, instead);
    }

    // The first entry of each list has the current settings that name a session's record.
    let before = &naming::before(&report.old.config, moved)[0];
    let after = &naming::all(&report.new.config, new)[0];

    // If the new rule no longer guards sessions, requests can overlap for good. If it only stores
    // them under another name, old and new gateways miss each other's requests during the rollout.
    let (when, instead) = if new.mode == RuleMode::Observe {
        ("from now on", restore(new, "mode", &"enforce".into()))
    } else if !new.key.is_session && new.once_per.is_none() {
        let session = &report.old.written["rules"][moved.from]["one_at_a_time"];
        ("from now on", restore(new, "one_at_a_time", session))
    } else if !new.key.is_session
        || before.key.forms != after.key.forms
        || !naming::owner_changes(before, after).is_empty()
    {
        ("during the rollout", "change all gateways quickly, at a quiet time".to_owned())
    } else {
        return;
    };

    let what = format!("requests of one session can overlap {when}, such as {}", moved.example);
    report.add(Lint::SessionsOverlap, &field, what, &instead);
}
