//! Builds a page of the audit log for operators, from the newest entry backwards.
//!
//! A *bulk change* writes two entries for each of its keys: an intent, and later an outcome. A page
//! can show all of them as one *group*: a single entry that counts the keys by outcome. Entries
//! have no id of their bulk change, so a group is those with the same actor, action, reason and
//! options that follow each other closely.

use std::collections::HashSet;
use std::ops::Range;

use latchkey_api::audit::{AuditEntry, Phase};
use latchkey_api::keys::operations::OperationOutcome;
use latchkey_core::time::MINUTE_US;

/// A longer pause begins another bulk change, in µs.
const PAUSE_US: u64 = MINUTE_US;

#[derive(Default)]
pub(super) struct Page {
    pub(super) entries: Vec<AuditEntry>,
    groups: Vec<Group>,
}

struct Group {
    /// The index in `entries` of the bulk change's latest entry, which stands for the whole change.
    index: usize,
    /// The time of its oldest entry so far.
    oldest_us: u64,
    /// The subjects of its entries, so that each key counts once.
    keys: HashSet<Option<String>>,
}

impl Page {
    /// The index in `groups` of the group that `entry` belongs to, if the page has it.
    pub(super) fn group_of(&self, entry: &AuditEntry) -> Option<usize> {
        if !entry.bulk {
            return None;
        }
        self.groups.iter().position(|group| {
            let pause_us = group.oldest_us.saturating_sub(entry.at_us.0);
            pause_us < PAUSE_US && is_same_command(&self.entries[group.index], entry)
        })
    }

    /// Adds an entry that is older than all others. If the page `is_grouped`, an entry of a bulk
    /// change is only counted in its group.
    pub(super) fn add(&mut self, entry: AuditEntry, is_grouped: bool) {
        if !(is_grouped && entry.bulk) {
            return self.entries.push(entry);
        }

        let index = self.group_of(&entry).unwrap_or_else(|| self.begin_group(&entry));
        let group = &mut self.groups[index];
        group.oldest_us = entry.at_us.0;
        let latest = &mut self.entries[group.index];
        latest.bulk_change = Some(format!("{}-{}", entry.number, latest.number));

        // Count each key once, by the first entry that we meet. That is its outcome, or else an
        // intent whose outcome was never written.
        if group.keys.insert(entry.subject) {
            let outcome = match entry.outcome {
                Some(outcome) if entry.phase == Phase::Outcome => outcome,
                Some(_) | None => OperationOutcome::Unknown.into(),
            };
            let counts = &mut latest.outcomes;
            match counts.iter_mut().find(|(known, _)| *known == outcome) {
                Some((_, keys)) => *keys += 1,
                None => counts.push((outcome, 1)),
            }
        }
    }

    /// Adds a group that `entry` stands for, and returns its index in `groups`.
    fn begin_group(&mut self, entry: &AuditEntry) -> usize {
        let index = self.entries.len();
        self.entries.push(entry.clone());
        self.groups.push(Group { index, oldest_us: entry.at_us.0, keys: HashSet::new() });
        self.groups.len() - 1
    }
}

/// The numbers that the entries of a group lie within. Its `name` is that of the first entry and
/// that of the last, as in `17-42`.
pub(super) fn numbers_of_group(name: &str) -> Option<Range<u64>> {
    let (first, last) = name.split_once('-')?;
    Some(first.parse().ok()?..last.parse::<u64>().ok()?.checked_add(1)?)
}

pub(super) fn is_same_command(one: &AuditEntry, other: &AuditEntry) -> bool {
    one.actor == other.actor
        && one.action == other.action
        && one.reason == other.reason
        && one.force == other.force
        && one.status == other.status
        && one.proposed_by == other.proposed_by
}
