//! The label index: for each order label, a stored list (its *history*) of the keys that have had that label.
//!
//! All clients share a label's history until it is full, so a payment usually writes one entry, and a line of a
//! provider's file can be compared with the keys of all clients. After that, each client gets a history of its
//! own. So a thousand shops with an order 1001 do not hide each other's payments.

use serde::{Deserialize, Serialize};

use super::{KEYS_MAX, LabelledKey, MARGIN_US, Standing};
use crate::key::identity::Identity;
use crate::operation::Seen;
use crate::time::StoreTime;

/// The keys that have had one order label in one namespace: the keys of all clients, or of one client.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LabelHistory {
    /// Up to [`KEYS_MAX`] keys, oldest first.
    pub keys: Vec<LabelledKey>,
    /// Set if the order label has had more than [`KEYS_MAX`] keys: until when the omitted keys need this list, in µs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overflows_until_us: Option<u64>,
    /// Whether all keys that did not fit into this list are unauthenticated ones, with `may_be_dropped`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub overflows_by_strangers: bool,
    /// If the list for all clients is full: the time from which every omitted key is in its client's own list, in µs.
    /// Unauthenticated keys get no such list. Nor do keys from older servers, which drop this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clients_complete_from_us: Option<u64>,
    /// If a client's own list of keys is full: the latest successful key that did not fit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latest_success: Option<LabelledKey>,
    /// How many successful keys did not fit into this list.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub successes_left_out: u64,
}

/// The keys with one order label, merged from the list for all clients and one client's own list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OrderHistory {
    /// The client's keys, and some or all keys of other clients.
    pub keys: Vec<LabelledKey>,
    /// Whether keys of this client may be missing.
    pub lacks_own_keys: bool,
    /// Whether keys of other clients may be missing.
    pub lacks_other_clients: bool,
    /// How many of this client's successes are missing, at least.
    pub successes_left_out: u64,
}

const fn is_zero(count: &u64) -> bool {
    *count == 0
}

impl OrderHistory {
    /// Merges an order label's `shared` list of keys with the client's `own`, which is empty unless `shared` is full.
    #[must_use]
    pub fn new(mut shared: LabelHistory, own: &LabelHistory, now: StoreTime) -> Self {
        let lacks_other_clients = shared.overflows_until_us.is_some();
        let is_complete = shared.clients_complete_from_us.is_some_and(|from_us| from_us <= now.0);
        for note in own.keys.iter().chain(&own.latest_success) {
            if shared.update(note).is_none() {
                shared.keys.push(note.clone());
            }
        }
        Self {
            keys: shared.keys,
            lacks_own_keys: (lacks_other_clients && !is_complete)
                || own.overflows_until_us.is_some(),
            lacks_other_clients,
            successes_left_out: own.successes_left_out.saturating_sub(1),
        }
    }
}

impl LabelHistory {
    /// Adds `note` to the order label's list for all clients, unless that has a later entry for the key. Returns
    /// whether the list has changed.
    ///
    /// Keys that a full list leaves out change it at most once a day. So a label that all payments share, such as a
    /// shop's name, does not make them wait for each other.
    pub fn add(&mut self, note: &LabelledKey) -> bool {
        if let Some(has_changed) = self.update(note) {
            return has_changed;
        }
        let is_full = self.overflows_until_us.is_some();
        // Skip this unauthenticated key. Its claim would have added it, so it was dropped while this update was queued.
        if note.may_be_dropped && note.standing != Standing::Running && !is_full {
            return false;
        }
        if self.keys.len() < KEYS_MAX && !is_full {
            self.keys.push(note.clone());
            return true;
        }

        let before = (self.overflows_by_strangers, self.clients_complete_from_us);
        self.overflows_by_strangers =
            note.may_be_dropped && (self.overflows_by_strangers || !is_full);
        let left_out_by_older_server = self.overflows_until_us.unwrap_or(0);
        let complete_from_us =
            self.clients_complete_from_us.get_or_insert(left_out_by_older_server);
        if note.may_be_dropped && *complete_from_us < note.until_us {
            *complete_from_us = note.until_us.saturating_add(MARGIN_US);
        }
        self.overflow(note)
            || before != (self.overflows_by_strangers, self.clients_complete_from_us)
    }

    /// The keys to add to the client's own list for the order label after [`Self::add`]. Empty unless this shared list
    /// is full. Includes the client's earlier keys, so that the client's list outlives them all.
    #[must_use]
    pub fn for_client(&self, note: &LabelledKey) -> Vec<LabelledKey> {
        if self.overflows_until_us.is_none() || note.may_be_dropped {
            return Vec::new();
        }
        let earlier =
            self.keys.iter().filter(|key| key.client == note.client && !key.may_be_dropped);
        earlier.chain([note]).cloned().collect()
    }

    /// Adds `note` to a client's own list for the order label, and returns whether it has changed. A full list evicts a
    /// declined key if it has one. Otherwise it keeps only the latest omitted success, and a count.
    pub fn add_for_client(&mut self, note: &LabelledKey) -> bool {
        if let Some(has_changed) = self.update(note) {
            return has_changed;
        }
        let is_full = self.overflows_until_us.is_some();
        if note.standing == Standing::Declined && (is_full || self.keys.len() >= KEYS_MAX) {
            return false;
        }
        if !is_full
            && self.keys.len() >= KEYS_MAX
            && let Some(place) = self.keys.iter().position(|key| key.standing == Standing::Declined)
        {
            self.keys.remove(place);
        }
        if !is_full && self.keys.len() < KEYS_MAX {
            self.keys.push(note.clone());
            return true;
        }
        let is_new_success = note.standing == Standing::Succeeded
            && self.latest_success.as_ref().is_none_or(|latest| {
                latest.identity != note.identity && latest.at_us <= note.at_us
            });
        if is_new_success {
            self.latest_success = Some(note.clone());
            self.successes_left_out = self.successes_left_out.saturating_add(1);
        }
        self.overflow(note) || is_new_success
    }

    /// Whether `note` may be a success, and another key of its client and rule may have succeeded too.
    #[must_use]
    pub fn may_have_second_success(&self, note: &LabelledKey) -> bool {
        let is_rival = |key: &LabelledKey| {
            key.identity != note.identity
                && key.client == note.client
                && (key.rule == note.rule || key.is_order && note.is_order)
                && key.standing != Standing::Declined
        };
        // Ignore a key that did not fit into the list: an order label with that many keys does not identify one order.
        matches!(note.standing, Standing::Succeeded | Standing::Unknown)
            && self.keys.iter().any(|key| key.identity == note.identity)
            && self.keys.iter().any(is_rival)
    }

    /// Replaces an earlier entry for the same key, and returns whether it has. `None` if the key is new.
    fn update(&mut self, note: &LabelledKey) -> Option<bool> {
        let known = self.keys.iter_mut().find(|key| key.identity == note.identity)?;
        let is_later = note.is_later_than(known);
        if is_later {
            known.clone_from(note);
        }
        Some(is_later)
    }

    /// Extends this list's retention to cover a key that did not fit. Returns whether the list has changed.
    fn overflow(&mut self, note: &LabelledKey) -> bool {
        let is_too_short = self.overflows_until_us.is_none_or(|until_us| until_us < note.until_us);
        if is_too_short {
            self.overflows_until_us = Some(note.until_us.saturating_add(MARGIN_US));
        }
        is_too_short
    }

    /// Removes a dropped, unauthenticated key from the order label's list, unless its entry is newer than `last_seen`.
    /// Returns whether the list has changed.
    pub fn remove_dropped(&mut self, identity: Identity, last_seen: Seen) -> bool {
        // A list that has overflowed may have omitted this key's success, so keep the key.
        if self.overflows_until_us.is_some() && !self.overflows_by_strangers {
            return false;
        }
        let (identity, count_before) = (identity.to_hex(), self.keys.len());
        self.keys.retain(|key| {
            let is_later = (key.fence, key.revision) > (last_seen.fence.0, last_seen.revision);
            key.identity != identity || is_later
        });
        if self.keys.len() == count_before {
            return false;
        }
        if !self.keys.iter().any(|key| key.may_be_dropped) {
            self.overflows_until_us = None;
            self.overflows_by_strangers = false;
            self.clients_complete_from_us = None;
        }
        true
    }

    /// When the order label's list of keys expires, because none of them needs it any more.
    #[must_use]
    pub fn expires_at(&self) -> StoreTime {
        let ends = self.keys.iter().map(|key| key.until_us).chain(self.overflows_until_us);
        StoreTime(ends.max().unwrap_or(0))
    }
}
