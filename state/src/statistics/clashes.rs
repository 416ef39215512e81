//! Keys that were rejected because another request has them, and how often.
//!
//! This shows which key a client sends again and again, or with another body. It is a hint to look
//! at a key. Each server has its own list in memory. It has a limit: the key that was rejected
//! longest ago makes room.
//!
//! The list has identities only, not the keys of clients.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

use latchkey_core::identity::Identity;
use latchkey_core::time::StoreTime;

use super::note::CountedOperation;
use super::{Note, Statistic};
use crate::{Incident, IncidentKind};

/// The most keys. Only a new key needs a search for the oldest, which takes microseconds.
pub const CLASHES_MAX: usize = 512;

/// How long a key stays after its last rejection, in s.
pub const CLASH_KEPT_S: u64 = 3_600;

/// A key that was rejected recently.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Clash {
    /// The key.
    pub identity: Identity,
    /// The rule of the last rejected request.
    pub rule: String,
    /// The client of the last rejected request.
    pub client: String,
    /// How often another request with it was running.
    pub conflicts: u64,
    /// How often it belonged to another request.
    pub mismatches: u64,
    /// How often its request may have run twice.
    pub duplicates: u64,
    /// When it was last rejected, by the store's clock.
    pub last: StoreTime,
}

/// The keys that were rejected recently.
#[derive(Debug, Default)]
pub(super) struct Clashes(Mutex<HashMap<Identity, Clash>>);

// === impl Clashes ===

impl Clashes {
    /// Adds the conflicts and mismatches among `notes`.
    pub(super) fn note(&self, now: StoreTime, notes: &[Note]) {
        for note in notes {
            let (conflicts, mismatches) = match note.what {
                Some(Statistic::Conflicts) => (1, 0),
                Some(Statistic::Mismatches) => (0, 1),
                Some(_) | None => continue,
            };
            let CountedOperation::Claim(who) = &note.counted else { continue };
            self.add(now, who.identity, (&who.rule, &who.client), |clash| {
                clash.conflicts += conflicts;
                clash.mismatches += mismatches;
            });
        }
    }

    /// Notes a key whose request may have run twice.
    pub(super) fn note_incident(&self, now: StoreTime, incident: &Incident) {
        if incident.kind == IncidentKind::SuspectedDuplicate {
            let whose = (incident.rule.as_str(), incident.client.as_str());
            self.add(now, incident.identity, whose, |clash| clash.duplicates += 1);
        }
    }

    fn add(
        &self,
        now: StoreTime,
        identity: Identity,
        (rule, client): (&str, &str),
        count: impl FnOnce(&mut Clash),
    ) {
        let mut keys = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if !keys.contains_key(&identity) {
            make_room(&mut keys);
        }
        let clash = keys.entry(identity).or_insert_with(|| Clash {
            identity,
            rule: String::new(),
            client: String::new(),
            conflicts: 0,
            mismatches: 0,
            duplicates: 0,
            last: now,
        });
        rule.clone_into(&mut clash.rule);
        client.clone_into(&mut clash.client);
        clash.last = now;
        count(clash);
    }

    /// The keys rejected within [`CLASH_KEPT_S`] before `now`, the most frequent first.
    pub(super) fn list(&self, now: StoreTime) -> Vec<Clash> {
        let from = now.0.saturating_sub(CLASH_KEPT_S * 1_000_000);
        let mut keys = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        keys.retain(|_, clash| clash.last.0 >= from);
        let mut list: Vec<_> = keys.values().cloned().collect();
        drop(keys);
        let order = |it: &Clash| {
            let refused = it.conflicts + it.mismatches;
            (Reverse(it.duplicates), Reverse(refused), Reverse(it.last), it.identity)
        };
        list.sort_by_key(order);
        list
    }
}

fn make_room(keys: &mut HashMap<Identity, Clash>) {
    if keys.len() < CLASHES_MAX {
        return;
    }
    // Suspected duplicates matter more than conflicts.
    let order = |clash: &&Clash| (clash.duplicates > 0, clash.last, clash.identity);
    let oldest = keys.values().min_by_key(order);
    if let Some(identity) = oldest.map(|clash| clash.identity) {
        keys.remove(&identity);
    }
}

#[cfg(test)]
mod tests {
    use super::super::note::Who;
    use super::*;

    fn refused(number: u16, what: Statistic) -> Note {
        let mut identity = [0; 32];
        identity[..2].copy_from_slice(&number.to_be_bytes());
        let who = Who {
            identity: Identity(identity),
            rule: "payments".to_owned(),
            client: "anna".to_owned(),
        };
        Note { counted: CountedOperation::Claim(who), what: Some(what) }
    }

    const fn at(seconds: u64) -> StoreTime {
        StoreTime(seconds * 1_000_000)
    }

    #[test]
    fn the_key_that_is_rejected_most_comes_first() {
        let clashes = Clashes::default();
        let notes = [
            refused(1, Statistic::Conflicts),
            refused(2, Statistic::Conflicts),
            refused(2, Statistic::Mismatches),
            refused(3, Statistic::Replays),
        ];
        clashes.note(at(10), &notes);
        let list = clashes.list(at(11));
        let found: Vec<_> =
            list.iter().map(|it| (it.identity.0[1], it.conflicts, it.mismatches)).collect();
        assert_eq!(found, [(2, 1, 1), (1, 1, 0)], "a replay is no refusal");
    }

    #[test]
    fn the_key_that_was_rejected_longest_ago_makes_room() {
        let clashes = Clashes::default();
        for number in 0..=u16::try_from(CLASHES_MAX).unwrap() {
            clashes.note(at(u64::from(number)), &[refused(number, Statistic::Conflicts)]);
        }
        let list = clashes.list(at(600));
        assert_eq!(list.len(), CLASHES_MAX);
        assert!(list.iter().all(|clash| clash.identity.0[..2] != [0, 0]));
    }

    #[test]
    fn old_rejections_expire() {
        let clashes = Clashes::default();
        clashes.note(at(10), &[refused(1, Statistic::Conflicts)]);
        assert_eq!(clashes.list(at(10 + CLASH_KEPT_S)).len(), 1);
        assert_eq!(clashes.list(at(11 + CLASH_KEPT_S)), []);
    }
}
