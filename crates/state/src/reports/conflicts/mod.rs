//! Which keys had their requests rejected: the latest conflicts and reused keys, and each key's
//! count of rejections.
//!
//! The server keeps both for operators. A *conflict* is a request whose key is still running, and a
//! *mismatch* reuses the key of a different request. A *clash* is a key that has had either, or
//! whose request may have run twice.

mod blocked;
mod bursts;
mod clashes;

use std::time::Duration;

use latchkey_core::key::identity::Identity;
use latchkey_core::time::StoreTime;

pub use blocked::Blocked;
pub use bursts::{Burst, Bursts};
pub use clashes::{CLASHES_MAX, Clash};

use crate::statistics::{Note, Statistic, Who};
use crate::tables::allowances::{Allowances, Share};
use crate::tables::buffered::{Buffered, Mergeable as _};
use crate::tables::dropped::Dropped;
use crate::{Driver, Incident, IncidentKind, StoreError};
use clashes::Clashes;

/// The recent conflicts of all keys are in one list, so the list needs no name.
const ONLY_LIST: &[u8] = &[];

/// The rejected requests that all servers have seen, with those that this server has not written
/// yet.
#[derive(Debug, Default)]
pub struct Conflicts {
    /// The keys with recent conflicts, mismatches or suspected duplicates.
    clashes: Buffered<Clashes>,
    /// Each key's count of rejected requests, by its identity.
    keys: Buffered<Blocked>,
    /// Limits how many keys of unauthenticated senders get a count of rejections.
    unauthenticated_quota: Allowances,
}

impl Conflicts {
    /// Counts the rejections among `notes`, the operations that this server has just answered.
    pub(crate) fn note(&self, now: StoreTime, notes: &[Note]) {
        for (who, what) in notes.iter().filter_map(Note::seen_by_client) {
            // Also count a retry while the server asks the service for the outcome. It is no
            // conflict, but it shows operators that the client still waits.
            if Statistic::REJECTIONS.contains(&what) || what == Statistic::Asking {
                self.note_key(now, what, who);
            }
        }
    }

    /// Adds the suspected duplicates among `incidents` to the list of clashes.
    pub(crate) fn note_incidents(&self, now: StoreTime, incidents: &[Incident]) {
        for incident in incidents {
            if incident.kind == IncidentKind::SuspectedDuplicate {
                self.note_duplicate(now, incident);
            }
        }
    }

    /// Whether a key's rejection count may be stored for `lifetime`. Unauthenticated senders'
    /// keys have a quota, in which this call takes a place.
    fn may_count_for_key(
        &self,
        now: StoreTime,
        what: Statistic,
        who: &Who,
        lifetime: Duration,
    ) -> bool {
        let Some(limits) = who.unauthenticated else { return true };

        // A stuck key needs no place if its rule may have authentication (`!is_certain`): that key
        // is never evicted, and operators need to know whether its client waits.
        let is_stuck = matches!(what, Statistic::Held | Statistic::Asking | Statistic::Exhausted);
        if is_stuck && !limits.is_certain {
            return true;
        }

        let share = Share { namespace: &who.namespace, rule: &who.rule, lifetime };
        self.unauthenticated_quota.admit(share, &who.identity.0, limits.keys_max, now)
    }

    /// Counts the rejection `what` for the key of `who`. For a conflict or a mismatch, also lists
    /// the key as a clash.
    fn note_key(&self, now: StoreTime, what: Statistic, who: &Who) {
        let is_mismatch = what == Statistic::Mismatches;
        // Keep the count as long as the key. A key that is held for an unknown outcome has its own
        // retention.
        let is_held = matches!(what, Statistic::Held | Statistic::Asking);
        let lifetime = if is_held { who.held_ttl } else { who.ttl };

        if self.may_count_for_key(now, what, who, lifetime) {
            let rejection = Blocked {
                mismatches: u64::from(is_mismatch),
                differences: who.differences.clone(),
                retries: u64::from(!is_mismatch),
                last_at_us: now,
                until_us: now.plus(lifetime),
            };
            self.keys.add(&who.identity.0, now, |blocked| blocked.merge(&rejection, now));
        }

        if is_mismatch || what == Statistic::Conflicts {
            // The label of a request that reused the key names an operation that never ran, so it
            // must not pass for the key's label.
            let (label, rejected_label) = if is_mismatch {
                (String::new(), who.label.clone())
            } else {
                (who.label.clone(), String::new())
            };
            let clash = Clash {
                namespace: who.namespace.clone(),
                rule: who.rule.clone(),
                client: who.client.clone(),
                label,
                rejected_label,
                conflicts: u64::from(!is_mismatch),
                mismatches: u64::from(is_mismatch),
                duplicates: 0,
                last_at_us: now,
                bursts: Bursts::one(now),
            };
            self.clashes.add(ONLY_LIST, now, |clashes| clashes.add(who.identity, clash));
        }
    }

    fn note_duplicate(&self, now: StoreTime, incident: &Incident) {
        let Incident { identity, namespace, rule, client, label, .. } = incident.clone();

        let clash = Clash {
            namespace,
            rule,
            client,
            label,
            duplicates: 1,
            last_at_us: now,
            ..Clash::default()
        };
        self.clashes.add(ONLY_LIST, now, |clashes| clashes.add(identity, clash));
    }

    pub(crate) fn dropped_clashes(&self) -> Dropped {
        self.clashes.dropped("conflicts")
    }

    pub(crate) fn dropped_retries(&self) -> Dropped {
        self.keys.dropped("rejected_retries")
    }

    /// Writes the counts that are due to the store. The server's last flush (`is_last`) writes all.
    pub(crate) async fn flush(&self, driver: &Driver, is_last: bool) -> Result<(), StoreError> {
        self.clashes.flush(driver.side_data(), is_last).await?;
        self.keys.flush(driver.side_data(), is_last).await
    }

    /// The keys with conflicts, mismatches or suspected duplicates in the last day, by identity.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn clashes(&self, driver: &Driver) -> Result<Vec<(String, Clash)>, StoreError> {
        Ok(self.clashes.read(driver.side_data(), ONLY_LIST).await?.list())
    }

    /// The rejected retries of a key.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn of_key(&self, driver: &Driver, key: Identity) -> Result<Blocked, StoreError> {
        self.keys.read(driver.side_data(), &key.0).await
    }

    /// The rejected retries of several keys, read in one round trip.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn of_keys(
        &self,
        driver: &Driver,
        keys: &[Identity],
    ) -> Result<Vec<Blocked>, StoreError> {
        let subjects: Vec<&[u8]> = keys.iter().map(|key| &key.0[..]).collect();
        self.keys.read_all(driver.side_data(), &subjects).await
    }
}
