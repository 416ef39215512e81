//! `latchkey envoy-config`: lets a duplicate wait for as long as the first request may run.

use latchkey_core::config::{Config, EXECUTE_TIMEOUT_DEFAULT_MS, Execute, Rule, WAIT_MAX_MS};
use serde_json::Value;

use crate::edit::{self, Change};
use crate::input::{Document, InputError};

/// The time to store a response, and for a duplicate on another gateway to find it.
const MARGIN_MS: u64 = 5_000;

/// The new `on_conflict.wait.timeout_ms` of a rule that was `before`, and that a command has now
/// `written`.
///
/// `"wait": {}` gets a time. A time that covered the old timeout rises with that timeout. A shorter
/// one stays.
pub(crate) fn new_wait_ms(before: &Rule, written: &Value) -> Option<u64> {
    let wait = &written["on_conflict"]["wait"];
    let has_time = !wait["timeout_ms"].is_null();
    // The filter's default for a session already follows the timeout.
    if before.key.is_session && !has_time {
        return None;
    }

    let old_timeout_ms = match before.execute {
        Execute::Detached { timeout_ms, .. } => u64::from(timeout_ms),
        Execute::Attached => EXECUTE_TIMEOUT_DEFAULT_MS.into(),
    };
    let timeout_ms = written["execute"]["timeout_ms"].as_u64().unwrap_or(old_timeout_ms);

    let wait_ms = (timeout_ms + MARGIN_MS).min(WAIT_MAX_MS.into());
    let old_wait_ms = u64::from(before.on_conflict.wait_ms);
    let rises = timeout_ms > old_timeout_ms && (old_timeout_ms..wait_ms).contains(&old_wait_ms);
    (rises || (wait.is_object() && !has_time)).then_some(wait_ms)
}

/// Returns `rules` with [`new_wait_ms`] for each rule. `before` has the same rules before the
/// command's changes.
pub(crate) fn with_waits(before: &Config, rules: &Document) -> Result<Document, InputError> {
    let written: Value = serde_json::from_str(&rules.text).unwrap_or_default();
    let mut changes = Vec::new();
    for (index, rule) in before.rules.iter().enumerate() {
        if let Some(wait_ms) = new_wait_ms(rule, &written["rules"][index]) {
            changes
                .push(Change::set(format!("rules[{index}].on_conflict.wait.timeout_ms"), wait_ms));
        }
    }
    if changes.is_empty() {
        return Ok(rules.clone());
    }
    Ok(Document { name: rules.name.clone(), text: edit::apply(rules, &changes)? })
}
