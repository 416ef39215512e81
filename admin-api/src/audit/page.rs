//! A page of the audit log, on which the entries of a bulk change can count as one.

use std::collections::HashSet;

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
    oldest_us: u64,
    /// The subjects of its entries, so that each key counts once.
    keys: HashSet<Option<String>>,
}

impl Page {
    /// The group that `entry` belongs to, if the page has it.
    pub(super) fn group_of(&self, entry: &AuditEntry) -> Option<usize> {
        self.groups.iter().position(|group| {
            let latest = &self.entries[group.index];
            entry.bulk
                && (&latest.actor, latest.action, &latest.reason)
                    == (&entry.actor, entry.action, &entry.reason)
                && (latest.force, latest.status, &latest.proposed_by)
                    == (entry.force, entry.status, &entry.proposed_by)
                && group.oldest_us.saturating_sub(entry.at_us) < PAUSE_US
        })
    }

    /// Adds an entry that is older than all others.
    pub(super) fn add(&mut self, entry: AuditEntry, is_grouped: bool) {
        if !(is_grouped && entry.bulk) {
            return self.entries.push(entry);
        }

        let group = self.group_of(&entry).unwrap_or_else(|| {
            self.groups.push(Group {
                index: self.entries.len(),
                oldest_us: 0,
                keys: HashSet::new(),
            });
            self.entries.push(entry.clone());
            self.groups.len() - 1
        });
        let group = &mut self.groups[group];
        group.oldest_us = entry.at_us;

        // A key's latest entry is its outcome, unless that is missing.
        if group.keys.insert(entry.subject) {
            let outcome = match entry.outcome {
                Some(outcome) if entry.phase == Phase::Outcome => outcome,
                Some(_) | None => OperationOutcome::Unknown.into(),
            };
            let counts = &mut self.entries[group.index].outcomes;
            match counts.iter_mut().find(|(known, _)| *known == outcome) {
                Some((_, keys)) => *keys += 1,
                None => counts.push((outcome, 1)),
            }
        }
    }
}
