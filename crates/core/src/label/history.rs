//! The label index: for each label, a stored list (its *history*) of the keys that have had that
//! label.
//!
//! All clients share a label's history until it is full. So a payment usually writes to one list,
//! and a row of a payment provider's export can be compared with the keys of all clients. After
//! that, each client gets its own history. So a thousand shops with an order 1001 do not hide each
//! other's payments.
//!
//! A label is the user's own name for an operation, such as an order number. A *stranger's* key is
//! one without authentication. The store may evict it (`may_be_dropped`), and it never gets into a
//! client's own list.
//!
//! A list *overflows* once a key does not fit. It then takes no more keys, and only notes until
//! when a key that it lacks can exist (`overflows_until_us`).

use serde::{Deserialize, Serialize};

use super::{KEYS_MAX, LabelledKey, MARGIN, Standing};
use crate::key::identity::Identity;
use crate::operation::Seen;
use crate::record::Subject;
use crate::time::StoreTime;

/// The keys that have had one label in one namespace: the keys of all clients, or of one client.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LabelHistory {
    /// Up to [`KEYS_MAX`] keys that have had this label, oldest first.
    pub keys: Vec<LabelledKey>,
    /// Set if the label has had more than [`KEYS_MAX`] keys: until when its list of keys must be
    /// retained for the keys that did not fit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overflows_until_us: Option<StoreTime>,
    /// Whether all keys that did not fit into the label's list are unauthenticated ones, with
    /// `may_be_dropped`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub overflows_by_strangers: bool,
    /// Set if the label's shared list of keys is full: since when every key that does not fit goes
    /// to a per-client list. That excludes unauthenticated keys, and keys from older
    /// servers, which drop this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clients_complete_from_us: Option<StoreTime>,
    /// If the list of one client's keys with this label is full: the latest successful key that did
    /// not fit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latest_success: Option<LabelledKey>,
    /// How many successful keys did not fit into the label's list of keys.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub successes_left_out: u64,
}

/// The keys with one label, merged from the list for all clients and one client's own list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LabelGroup {
    /// The keys with this label: those of the client being looked up, and those of other clients
    /// that fit into the label's size-limited shared list.
    pub keys: Vec<LabelledKey>,
    /// Whether `keys` may lack some of this client's keys with the label, because stored lists are
    /// capped.
    pub lacks_own_keys: bool,
    /// Whether `keys` may lack other clients' keys with the label, because stored lists are capped.
    pub lacks_other_clients: bool,
    /// A lower bound on how many of this client's successful keys did not fit into the label's list
    /// of keys.
    pub successes_left_out: u64,
}

/// The result of [`LabelHistory::update`].
#[derive(PartialEq, Eq)]
enum Update {
    Replaced,
    /// The list already has this state of the key, or a newer one.
    Unchanged,
    NotListed,
}

const fn is_zero(count: &u64) -> bool {
    *count == 0
}

impl LabelGroup {
    /// Merges a label's `shared` list of keys with the client's `own`, which is empty unless
    /// `shared` is full.
    #[must_use]
    pub fn new(mut shared: LabelHistory, own: &LabelHistory, now: StoreTime) -> Self {
        let lacks_other_clients = shared.overflows_until_us.is_some();
        // Once `clients_complete_from_us` has passed, each key of this client is in one of the two
        // lists.
        let is_complete = shared.clients_complete_from_us.is_some_and(|from| from <= now);

        for key in own.keys.iter().chain(&own.latest_success) {
            if shared.update(key) == Update::NotListed {
                shared.keys.push(key.clone());
            }
        }

        Self {
            keys: shared.keys,
            lacks_own_keys: (lacks_other_clients && !is_complete)
                || own.overflows_until_us.is_some(),
            lacks_other_clients,
            // One of the successes that did not fit is `latest_success`, which is now in `keys`.
            successes_left_out: own.successes_left_out.saturating_sub(1),
        }
    }

    /// Adds the keys that `other` has for `subject`'s label under another name. A label or a client
    /// that is a credential has one name for each secret. The keys of `subject`'s client all get
    /// its current name.
    pub fn merge(&mut self, other: Self, subject: &Subject) {
        for mut key in other.keys {
            if subject.clients().any(|name| key.has_client(name)) {
                key.client.clone_from(&subject.client);
            }
            match self.keys.iter_mut().find(|known| known.identity == key.identity) {
                Some(known) if key.is_later_than(known) => *known = key,
                Some(_) => {}
                None => self.keys.push(key),
            }
        }

        self.lacks_own_keys |= other.lacks_own_keys;
        self.lacks_other_clients |= other.lacks_other_clients;
        self.successes_left_out = self.successes_left_out.max(other.successes_left_out);
    }
}

impl LabelHistory {
    /// Adds `key` to its label's list of all clients' keys, unless the list has a newer state of
    /// that key. Returns whether the list has changed.
    ///
    /// Keys that do not fit into a full list change it at most once a day. So a label that all
    /// payments share, such as a shop's name, causes no write contention.
    pub fn add(&mut self, key: &LabelledKey) -> bool {
        match self.update(key) {
            Update::Replaced => return true,
            Update::Unchanged => return false,
            Update::NotListed => {}
        }

        let has_overflowed = self.overflows_until_us.is_some();
        // A key is first listed while it runs. So if a stranger's key is past that and is not
        // listed, it was evicted while this update was queued. Do not list it again.
        if key.may_be_dropped && key.standing != Standing::Running && !has_overflowed {
            return false;
        }
        if self.keys.len() < KEYS_MAX && !has_overflowed {
            self.keys.push(key.clone());
            return true;
        }

        self.note_left_out(key)
    }

    /// Notes in the shared list that `key` does not fit. Returns whether the list has changed.
    fn note_left_out(&mut self, key: &LabelledKey) -> bool {
        let was_by_strangers = self.overflows_by_strangers;
        let complete_from_before = self.clients_complete_from_us;

        let is_first_left_out = self.overflows_until_us.is_none();
        self.overflows_by_strangers = key.may_be_dropped && (was_by_strangers || is_first_left_out);

        // Two kinds of keys are in no client's own list: those that an older server has left out,
        // and strangers' keys. So the clients' lists are complete only once these have expired.
        let left_out_by_older_server = self.overflows_until_us.unwrap_or(StoreTime(0));
        let complete_from = self.clients_complete_from_us.get_or_insert(left_out_by_older_server);
        if key.may_be_dropped && *complete_from < key.until_us {
            *complete_from = key.until_us.plus(MARGIN);
        }

        let is_extended = self.extend_retention(key);
        is_extended
            || self.overflows_by_strangers != was_by_strangers
            || self.clients_complete_from_us != complete_from_before
    }

    /// The keys to copy to the label's per-client list after [`Self::add`]. Empty unless the
    /// label's list for all clients is full. Includes the client's earlier keys, so that the
    /// per-client list outlives them all.
    #[must_use]
    pub fn for_client(&self, key: &LabelledKey) -> Vec<LabelledKey> {
        if self.overflows_until_us.is_none() || key.may_be_dropped {
            return Vec::new();
        }
        let earlier =
            self.keys.iter().filter(|listed| listed.has_client_of(key) && !listed.may_be_dropped);
        earlier.chain([key]).cloned().collect()
    }

    /// Adds `key` to its label's per-client list of keys, and returns whether the list has changed.
    /// A full list evicts a declined key if it has one. Otherwise it counts the successful keys
    /// that do not fit, and keeps only the latest of them.
    pub fn add_for_client(&mut self, key: &LabelledKey) -> bool {
        match self.update(key) {
            Update::Replaced => return true,
            Update::Unchanged => return false,
            Update::NotListed => {}
        }

        let has_overflowed = self.overflows_until_us.is_some();
        let is_at_limit = self.keys.len() >= KEYS_MAX;
        // A declined key has not paid, so a full list loses nothing without it.
        if key.standing == Standing::Declined && (has_overflowed || is_at_limit) {
            return false;
        }
        if !has_overflowed && is_at_limit {
            self.evict_oldest_decline();
        }
        if !has_overflowed && self.keys.len() < KEYS_MAX {
            self.keys.push(key.clone());
            return true;
        }

        self.note_left_out_for_client(key)
    }

    fn evict_oldest_decline(&mut self) {
        let oldest = self.keys.iter().position(|listed| listed.standing == Standing::Declined);
        if let Some(index) = oldest {
            self.keys.remove(index);
        }
    }

    /// Notes in a client's list that `key` does not fit. Of such keys, only the latest success is
    /// kept. Returns whether the list has changed.
    fn note_left_out_for_client(&mut self, key: &LabelledKey) -> bool {
        let follows_latest = match &self.latest_success {
            Some(latest) => latest.identity != key.identity && latest.at_us <= key.at_us,
            None => true,
        };
        let is_new_success = key.standing == Standing::Succeeded && follows_latest;
        if is_new_success {
            self.latest_success = Some(key.clone());
            self.successes_left_out = self.successes_left_out.saturating_add(1);
        }

        let is_extended = self.extend_retention(key);
        is_extended || is_new_success
    }

    /// Whether there may be a double payment: `key` may have succeeded, and so may another key with
    /// the same label, client and rule.
    #[must_use]
    pub fn may_have_second_success(&self, key: &LabelledKey) -> bool {
        if !matches!(key.standing, Standing::Succeeded | Standing::Unknown) {
            return false;
        }
        // Ignore a key that did not fit into its label's list of keys: a label with that many keys
        // does not identify one payment.
        if !self.keys.iter().any(|listed| listed.identity == key.identity) {
            return false;
        }

        let mut others = self.keys.iter().filter(|other| other.identity != key.identity);
        others.any(|other| {
            // Several rules can share their orders.
            let is_comparable = other.rule == key.rule || (other.is_order && key.is_order);
            other.has_client_of(key) && is_comparable && other.standing != Standing::Declined
        })
    }

    /// Replaces the listed state of `key` if `key` is newer. Never adds a key.
    fn update(&mut self, key: &LabelledKey) -> Update {
        let Some(known) = self.keys.iter_mut().find(|known| known.identity == key.identity) else {
            return Update::NotListed;
        };
        if !key.is_later_than(known) {
            return Update::Unchanged;
        }
        known.clone_from(key);
        Update::Replaced
    }

    /// Extends the retention of the label's list of keys to cover a key that did not fit. Returns
    /// whether the list has changed.
    fn extend_retention(&mut self, key: &LabelledKey) -> bool {
        let is_too_short = self.overflows_until_us.is_none_or(|until| until < key.until_us);
        if is_too_short {
            self.overflows_until_us = Some(key.until_us.plus(MARGIN));
        }
        is_too_short
    }

    /// Removes an evicted, unauthenticated key from its label's list of keys, unless the list has a
    /// newer version of the key than `last_seen`. Returns whether the list has changed.
    pub fn remove_dropped(&mut self, identity: Identity, last_seen: Seen) -> bool {
        // Keep the key if its label's list of keys has overflowed: the list may have missed the
        // key's success.
        if self.overflows_until_us.is_some() && !self.overflows_by_strangers {
            return false;
        }

        let identity = identity.to_hex();
        let count_before = self.keys.len();
        self.keys.retain(|key| {
            let is_later = (key.fence, key.revision) > (last_seen.fence.0, last_seen.revision);
            key.identity != identity || is_later
        });
        if self.keys.len() == count_before {
            return false;
        }

        // Only strangers' keys were left out, if any. With the last listed one gone, the list
        // counts as complete again.
        if !self.keys.iter().any(|key| key.may_be_dropped) {
            self.overflows_until_us = None;
            self.overflows_by_strangers = false;
            self.clients_complete_from_us = None;
        }
        true
    }

    /// When the label's list of keys expires, because none of them needs it any more.
    #[must_use]
    pub fn expires_at(&self) -> StoreTime {
        let ends = self.keys.iter().map(|key| key.until_us).chain(self.overflows_until_us);
        ends.max().unwrap_or(StoreTime(0))
    }
}
