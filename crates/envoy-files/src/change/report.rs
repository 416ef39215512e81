//! `latchkey check --against`: collects the findings about one old Latchkey filter and a filter
//! that replaces it.

use std::time::Duration;

use latchkey_core::config::Rule;

use super::{Findings, Lint, Remedies, Version};
use crate::finding::Finding;

pub(super) struct Report<'a> {
    pub(super) old: &'a Version<'a>,
    pub(super) new: &'a Version<'a>,
    pub(super) found: &'a mut Findings,
    pub(super) remedies: &'a mut Remedies,
}

impl Report<'_> {
    /// A finding at a field of the new configuration.
    pub(super) fn finding(&self, lint: Lint, field: &str, what: String, instead: &str) -> Finding {
        Finding::new(lint, (self.new.place)(field), what, instead.to_owned())
    }

    pub(super) fn add(&mut self, lint: Lint, field: &str, what: impl Into<String>, instead: &str) {
        self.found.push(self.finding(lint, field, what.into(), instead));
    }

    /// Like `add`, with `keys`: a text that says which stored keys are affected, and for how long.
    pub(super) fn add_for(
        &mut self,
        keys: &str,
        lint: Lint,
        field: &str,
        what: String,
        instead: &str,
    ) {
        let keys = Some(keys.to_owned());
        self.found.push(Finding { keys, ..self.finding(lint, field, what, instead) });
    }
}

/// How long the keys of these rules are kept.
pub(super) fn retention(rules: &[&Rule]) -> String {
    let longest =
        |of: fn(&&Rule) -> Duration| duration(rules.iter().map(of).max().unwrap_or_default());
    let ttl = longest(|rule| rule.terms.ttl);
    let held = longest(|rule| rule.terms.held_ttl);
    format!("{ttl} (`ttl_s`), or {held} if stuck (`held_ttl_s`)")
}

/// Uses the largest unit that gives a whole number above 1. So one day is "24 h".
fn duration(duration: Duration) -> String {
    let seconds = duration.as_secs();
    let fits = |(unit, _): &(u64, &str)| seconds > *unit && seconds.is_multiple_of(*unit);
    let (unit, name) =
        [(86_400, "days"), (3_600, "h"), (60, "min")].into_iter().find(fits).unwrap_or((1, "s"));
    format!("{} {name}", seconds / unit)
}
