//! `latchkey envoy-config`: sets how long a *duplicate* waits for the first request's response. A
//! duplicate arrives while an earlier request with the same key still runs.
//!
//! Its wait (`on_conflict.wait.timeout_ms`) should outlast the time that the first request may run
//! (`execute.timeout_ms`).

use latchkey_core::config::{Config, EXECUTE_TIMEOUT_DEFAULT_MS, Execute, Rule, WAIT_MAX_MS};
use serde_json::Value;

use crate::edit::{self, Change};
use crate::input::{Document, InputError};

/// The time to store a response, and for a duplicate on another gateway to find it.
const MARGIN_MS: u64 = 5_000;

/// The value to write into a rule's `on_conflict.wait.timeout_ms`, or `None` to leave it unchanged.
///
/// `before` is the parsed rule before the command changed it, and `written` is its JSON afterwards.
/// A wait without a time follows the timeout by itself. A written one rises if the command has
/// raised the timeout, unless it was shorter than the old timeout.
pub(crate) fn new_wait_ms(before: &Rule, written: &Value) -> Option<u64> {
    written["on_conflict"]["wait"]["timeout_ms"].as_u64()?;

    let old_timeout_ms = match before.execute {
        Execute::Detached { timeout_ms, .. } => u64::from(timeout_ms),
        Execute::Attached => EXECUTE_TIMEOUT_DEFAULT_MS.into(),
    };
    let timeout_ms = written["execute"]["timeout_ms"].as_u64().unwrap_or(old_timeout_ms);

    let wait_ms = (timeout_ms + MARGIN_MS).min(WAIT_MAX_MS.into());
    let old_wait_ms = u64::from(before.on_conflict.wait_ms);
    let is_timeout_raised = timeout_ms > old_timeout_ms;
    let covered_old_timeout = old_wait_ms >= old_timeout_ms;
    let must_rise = is_timeout_raised && covered_old_timeout && old_wait_ms < wait_ms;
    must_rise.then_some(wait_ms)
}

/// Returns `rules` with [`new_wait_ms`] for each rule. `before` has the same rules before the
/// command's changes.
pub(crate) fn fit_waits_to_timeouts(
    before: &Config,
    rules: &Document,
) -> Result<Document, InputError> {
    // Reporting invalid JSON is left to the filter's parser. Here it would read as null, which
    // changes no wait.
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
