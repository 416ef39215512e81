//! The entry that servers keep writing to a store, to notice lost data and jumps of its clock.
//!
//! Servers write the time into this *stamp* every second, and they and their gateways remember what
//! they have seen. Say that a gateway has seen 12:00:05, and the store's stamp went from 12:00:01
//! straight to 12:00:09. Then the store has lost the writes after 12:00:01.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Cause, Loss};
use crate::time::{StoreTime, micros};
use crate::wire::state_v1;

/// How often servers write the time into the store to detect data loss.
pub const INTERVAL: Duration = Duration::from_secs(1);

/// If the store's clock jumps by more than an hour, it may be wrong. Time synchronisation corrects
/// far less.
pub const LARGE_JUMP: Duration = Duration::from_hours(1);

/// After the store's clock jumps by over an hour, servers trust it again once it has been steady
/// for six hours. That gives operators time to correct it.
pub const STEADY: Duration = Duration::from_hours(6);

/// How many recent intervals between writes of the stamp are kept. Together they span more time
/// than passes between an idle gateway's calls.
pub(super) const RECENT_GAPS: usize = 16;

/// How many older, long intervals between writes of the stamp are kept, so that a gateway that was
/// disconnected can still prove a data loss.
pub(super) const LONG_GAPS: usize = 8;
const LONG_GAP: Duration = INTERVAL.saturating_mul(5);

/// What a server or a gateway remembers of a [`StoreStamp`] to detect data loss: its id and its
/// time.
pub type SeenStamp = state_v1::Sighting;

/// For the address of each node of a store: the node's count of the keys that it has deleted to
/// free memory.
pub type Evictions = BTreeMap<String, u64>;

/// How many nodes' counts are kept. A failover can bring any number of addresses.
const NODES_MAX: usize = 64;

/// The *stamp*: an entry with the store's id and a time, which servers keep updating to detect data
/// loss. Times are µs of the store's clock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreStamp {
    /// The store's random id. A copy of the store has the same id.
    pub id: u64,
    /// When a server first wrote a stamp to the store.
    pub born_us: StoreTime,
    /// When a server last wrote a stamp to the store. This value never decreases.
    pub at_us: StoreTime,
    /// Intervals between consecutive writes of the stamp, as `(from, to)`, newest first. If a
    /// server or gateway saw a stamp with a time inside an interval, the store has lost that write.
    /// This proves data loss even after later writes.
    pub(super) gaps: Vec<(u64, u64)>,
    /// The store's latest data loss.
    pub loss: Option<Loss>,
    /// Whether copying another store's data into this store has begun, but not finished.
    pub incomplete: bool,
    /// The store to which this one's data has moved. `incomplete` is set too, so that a move
    /// back may replace this store's entries.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moved_to: Option<String>,
    /// Admin tokens created before this time are distrusted, because the store may have lost their
    /// revocation. 0 if all are trusted.
    #[serde(default)]
    pub doubts_tokens_before_us: StoreTime,
    /// The store's clock when the stamp was last written. Only set if the clock has gone back to
    /// before `at_us`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) clock_us: Option<StoreTime>,
    /// How much longer the store's clock must be steady after a large jump before servers trust it.
    /// A server that starts resumes this countdown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock_doubt_left_us: Option<u64>,
    /// The evictions that servers have seen, so that a restart hides none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) evictions: Evictions,
}

impl StoreStamp {
    /// Creates a store's first stamp, which servers then keep updating to detect data loss.
    #[must_use]
    pub const fn new(id: u64, now: StoreTime) -> Self {
        Self {
            id,
            born_us: now,
            at_us: now,
            gaps: Vec::new(),
            loss: None,
            incomplete: false,
            moved_to: None,
            doubts_tokens_before_us: StoreTime(0),
            clock_us: None,
            clock_doubt_left_us: None,
            evictions: BTreeMap::new(),
        }
    }

    /// The part of the store's stamp that servers and gateways remember, to detect data loss later.
    #[must_use]
    pub const fn as_seen(&self) -> SeenStamp {
        SeenStamp { store: self.id, born_us: self.born_us.0, at_us: self.at_us.0 }
    }

    /// When the store's stamp was last written, for display. `at_us` is unsuitable because it
    /// never decreases: after a clock jump to 2028 and back, it stays in 2028.
    #[must_use]
    pub fn written_at(&self) -> StoreTime {
        self.clock_us.unwrap_or(self.at_us)
    }

    /// For how long a server that starts at `now` distrusts the store's clock. The server
    /// cannot distinguish a long downtime of all servers from a clock jump.
    #[must_use]
    pub fn clock_doubt_at_start(&self, now: StoreTime) -> Option<Duration> {
        if now.distance(self.written_at()) > LARGE_JUMP {
            return Some(STEADY);
        }
        self.clock_doubt_left_us.map(|left_us| Duration::from_micros(left_us).min(STEADY))
    }

    /// Whether it is time to write the stamp again, even if the clock has gone back.
    #[must_use]
    pub fn is_due(&self, now: StoreTime) -> bool {
        now.distance(self.at_us) >= INTERVAL
    }

    /// Advances the store's stamp, and records the interval since the previous stamp to
    /// detect data loss.
    pub fn advance(&mut self, now: StoreTime) {
        // The stamp's time always rises, even if the clock has gone back, and passes the end of the
        // recorded loss.
        let last = self.loss.as_ref().map_or(0, |loss| loss.until_us.0).max(self.at_us.0);
        let next = now.0.max(last.saturating_add(1));
        self.gaps.insert(0, (self.at_us.0, next));
        self.at_us = StoreTime(next);
        self.clock_us = (now.0 < next).then_some(now);

        // Keep all recent gaps, and of the older ones only a few long ones.
        let older = self.gaps.split_off(self.gaps.len().min(RECENT_GAPS));
        let long =
            older.into_iter().filter(|(from, to)| to.saturating_sub(*from) > micros(LONG_GAP));
        self.gaps.extend(long.take(LONG_GAPS));
    }

    /// Returns a data loss if the store has no trace of a stamp that was `seen` in it earlier.
    /// `self` must have been read from the store after `seen`.
    #[must_use]
    pub fn lacks(&self, seen: &SeenStamp) -> Option<Loss> {
        if seen.store != self.id {
            let cause = if self.as_seen().began_after(seen) { Cause::Empty } else { Cause::Other };
            return Some(Loss::new(
                seen.store,
                cause,
                StoreTime(seen.born_us),
                StoreTime(seen.at_us),
            ));
        }
        if seen.at_us > self.at_us.0 {
            return Some(Loss::new(seen.store, Cause::Older, self.at_us, StoreTime(seen.at_us)));
        }

        // Servers may have written newer stamps since a rollback. Then `seen` lies inside a gap.
        let &(from_us, _) =
            self.gaps.iter().find(|(from, to)| *from < seen.at_us && seen.at_us < *to)?;
        Some(Loss::new(seen.store, Cause::Older, StoreTime(from_us), StoreTime(seen.at_us)))
    }

    /// The loss that `seen` proves, unless it is recorded already. With `only_namespace`, the loss
    /// affects no other.
    #[must_use]
    pub fn unrecorded_loss(&self, seen: &SeenStamp, only_namespace: Option<&str>) -> Option<Loss> {
        let mut loss = self.lacks(seen)?;
        loss.only = only_namespace.map(|namespace| BTreeSet::from([namespace.to_owned()]));
        if self.knows(&loss) { None } else { Some(loss) }
    }

    /// Whether this is the stamp of a backup, or of a copy that lacks a write that servers have
    /// `seen`. Such a store may lack the latest keys, so its data must not be moved back into the
    /// store in use.
    #[must_use]
    pub fn is_old_copy<'a>(&self, seen: impl IntoIterator<Item = &'a SeenStamp>) -> bool {
        // A backup distrusts all tokens up to its last write. A server's next write is later.
        let is_backup = self.doubts_tokens_before_us >= self.written_at();
        is_backup || seen.into_iter().any(|seen| self.unrecorded_loss(seen, None).is_some())
    }

    /// Whether the data loss `found` is a part of the loss that is already recorded.
    #[must_use]
    pub fn knows(&self, found: &Loss) -> bool {
        let Some(known) = &self.loss else { return false };

        let covers_namespaces = match &found.only {
            None => known.only.is_none(),
            Some(namespaces) => namespaces.iter().all(|namespace| known.affects(namespace)),
        };
        let covers_start = known.is_restored || known.from_us <= found.from_us;
        let covers_end = found.until_us <= known.until_us;
        covers_end && (known.acknowledged || (covers_namespaces && covers_start))
    }

    /// Records a data loss, unless it is already known. Merges it with any unacknowledged loss.
    pub fn record(&mut self, mut found: Loss, now: StoreTime) {
        // `only` is set if a gateway that is restricted to some namespaces has reported the loss.
        if found.only.is_some() {
            // End such a loss at `now` at the latest. A time in the future would hide later losses.
            found.until_us = found.until_us.min(now);
        }
        if self.knows(&found) {
            return;
        }

        if found.cause == Cause::Empty && found.only.is_none() {
            // Give the emptied store its old id back, so that a restored backup is recognised as
            // the same store.
            self.id = found.store;
            self.born_us = found.from_us;
        }

        found.until_us = found.until_us.max(now);
        found.from_us = found.from_us.min(found.until_us);
        if let Some(open) = self.open_loss() {
            found = found.merge(open.clone());
        }
        self.loss = Some(found);
        self.advance(now);
    }

    /// Records a loss if a node of the store has evicted keys to free memory. `counts` are the
    /// nodes' counts now, and `last` has those that this server has compared before.
    ///
    /// A node's first count proves nothing, because it may be older than our keys. A count can also
    /// be reset.
    pub fn compare_evictions(
        &mut self,
        counts: &Evictions,
        last: Option<&Evictions>,
        now: StoreTime,
    ) {
        if self.evictions.len() > NODES_MAX {
            self.evictions.retain(|node, _| counts.contains_key(node));
        }

        for (node, count) in counts {
            let last = last.and_then(|last| last.get(node));
            // A node that the stamp does not know starts with this server's last count, or else
            // with its present one.
            let known = self.evictions.entry(node.clone()).or_insert(*last.unwrap_or(count));
            // An unchanged count says nothing, because another server may have read a newer one.
            if last == Some(count) {
                continue;
            }

            // A count of 0 is a reset. Any other change means evictions, even a fall: the node has
            // then evicted keys since a reset. Keys of any age may be gone.
            let previous = std::mem::replace(known, *count);
            if previous != *count && *count > 0 {
                let loss = Loss::new(self.id, Cause::Older, self.born_us, now.max(self.at_us));
                self.record(Loss { is_eviction: true, ..loss }, now);
            }
        }
    }

    /// Records a data loss that a gateway or a backup proves. If the loss is new, admin tokens are
    /// distrusted, because no server remembers which were revoked. A loss from a gateway that is
    /// restricted to some namespaces leaves the tokens trusted: that gateway must not be able to
    /// lock operators out.
    pub fn record_unwitnessed(&mut self, found: Loss, now: StoreTime) {
        if found.only.is_none() && !self.knows(&found) {
            self.doubts_tokens_before_us =
                self.doubts_tokens_before_us.max(found.until_us.min(now));
        }
        self.record(found, now);
    }

    /// Whether `backup` was taken from this store, or possibly from an earlier store that this
    /// store has replaced.
    #[must_use]
    pub fn follows(&self, backup: &Self) -> bool {
        if self.id == backup.id {
            return true;
        }
        match &self.loss {
            Some(loss) => loss.store == backup.id,
            None => self.as_seen().began_after(&backup.as_seen()),
        }
    }

    /// Shortens the recorded data loss to begin at the time `at`, because a backup from that time was
    /// restored.
    pub fn restored(&mut self, at: StoreTime) {
        if let Some(loss) = &mut self.loss
            && (loss.from_us..loss.until_us).contains(&at)
        {
            loss.cause = Cause::Older;
            loss.from_us = at;
            loss.is_restored = true;
        }
    }

    /// Marks the data loss as acknowledged, unless it has grown beyond the `until` that the
    /// operator saw.
    pub fn acknowledge(&mut self, until: StoreTime) {
        if let Some(loss) = &mut self.loss
            && loss.until_us <= until
        {
            loss.acknowledged = true;
        }
    }

    /// Trusts admin tokens again after a data loss, because an operator has confirmed those created
    /// before this time. Does nothing if newer tokens are distrusted too.
    pub fn confirm_tokens(&mut self, before: StoreTime) {
        if self.doubts_tokens_before_us <= before {
            self.doubts_tokens_before_us = StoreTime(0);
        }
    }

    /// The data loss that no operator has acknowledged.
    #[must_use]
    pub fn open_loss(&self) -> Option<&Loss> {
        self.loss.as_ref().filter(|loss| !loss.acknowledged)
    }
}
