//! Detects data loss by comparing the store's [*stamps*](latchkey_core::data_loss) with those seen
//! before.
//!
//! A stamp is an entry with the store's id and last write time, which servers advance every second.
//! If a server saw 10:00:05 and now reads 10:00:00, the store has lost the writes in between. The
//! server records that loss in the stamp, where all servers find it.
//!
//! Each *part* of the store has a stamp: each shard of a Redis cluster is a part, and any other
//! store has only the part 0.
//!
//! Gateways also remember the last stamp, and *report* it to servers. So a server that has just
//! started can find a loss too. A gateway that may access only some namespaces can report a loss
//! only for these namespaces.

use std::collections::BTreeMap;
use std::time::Duration;

use latchkey_core::data_loss::{Cause, Evictions, INTERVAL, Loss, SeenStamp, StoreStamp};
use latchkey_core::time::{StoreTime, micros};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::SetOnce;

use super::recent::UNSTAMPED_MAX;
use super::{Driver, PING_INTERVAL};
use crate::clocks::{Moment, SILENCE};
use crate::formats::stamps;
use crate::tables::text::Text;
use crate::{Collection, Kept, Name, StoreError};

/// The most reports of the store's id and write time that gateways can queue for the next data loss
/// check. Gateways resend the rest with their next call.
const REPORTS_MAX: usize = 256;

/// How many of the latest writes to a part of the store are checked for data loss while a claim
/// waits.
const WRITES_BEFORE_CLAIM: usize = 4;

/// How long stamp writes to the store must fail to count as an outage. One ping interval is
/// subtracted, because a server can see another server's last write that much later.
const FAILING_WRITES: Duration = SILENCE.saturating_sub(PING_INTERVAL);

/// Why the store is checked for lost data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Inspection {
    /// A background check for data loss. It verifies all recent writes, and updates the store's
    /// last write time.
    Regular,
    /// A data loss check that a claim waits for. It verifies only the latest writes, and writes
    /// only after a loss.
    BeforeClaim,
}

/// The store's id and last write time, as a gateway remembers them.
#[derive(Clone, Debug, PartialEq)]
struct GatewayReport {
    seen: SeenStamp,
    /// The gateway's namespace, if it has rights for some namespaces only.
    only_namespace: Option<String>,
}

impl GatewayReport {
    /// The loss that this report shows, unless `stamp` records it already.
    fn unrecorded_loss(&self, stamp: &StoreStamp) -> Option<Loss> {
        stamp.unrecorded_loss(&self.seen, self.only_namespace.as_deref())
    }
}

/// The earlier observations that a store shard's id and last write time are compared with, to
/// detect data loss.
#[derive(Clone, Copy)]
struct Comparison<'a> {
    inspection: Inspection,
    /// The store id and write time that this server saw last. `None` at the server's start.
    last_seen: Option<SeenStamp>,
    reports: &'a [GatewayReport],
    /// How many keys each node of the store has deleted to free memory.
    evictions: &'a Evictions,
    /// The counts that this server has compared with this part's stamp before.
    last_evictions: Option<&'a Evictions>,
    /// When this server wrote a record that this part of the store has since lost.
    lost_write_at: Option<StoreTime>,
}

/// What this server knows of the stamps: the id and last write time of each part of the store.
#[derive(Debug, Default)]
pub(super) struct Stamps {
    known: Mutex<Known>,
    /// The store to which an operator has moved the data, once this server has seen that in a
    /// stamp.
    moved_to: SetOnce<String>,
}

#[derive(Debug, Default)]
struct Known {
    /// The id and write time that were last seen in each part of the store.
    last: BTreeMap<usize, StoreStamp>,
    /// For each part of the store: when this server last saw its write time advance, by the
    /// server's own clock.
    advanced_at: BTreeMap<usize, StoreTime>,
    /// For each part of the store: the counts of evictions that were last compared with its stamp.
    evictions: BTreeMap<usize, Evictions>,
    /// Whether the last background check for data loss could read or write no part of the store.
    is_failing: bool,
    /// When the last successful check began, by the server's own clock.
    watched_at: Option<StoreTime>,
    /// The store ids and write times that gateways have seen, queued for the next data loss check.
    reports: Vec<GatewayReport>,
}

impl Stamps {
    /// Whether the last background check has found every part of the store unavailable.
    pub(super) fn is_failing(&self) -> bool {
        self.known().is_failing
    }

    /// Whether the data has moved to another store, or may have without this server noticing.
    ///
    /// `latchkey store copy --move` begins only after three seconds without a new stamp. So a
    /// server can miss a move only if its own checks have paused, as when it is frozen or cut off.
    pub(super) fn may_have_moved(&self, now: StoreTime) -> bool {
        let is_stale = self.known().watched_at.is_some_and(|at| now.since(at) > 2 * INTERVAL);
        is_stale || self.moved_to.initialized()
    }

    /// Why nobody may use the store, now that this server has read `stamp`: its data has moved, or
    /// a copy has only partly filled it. Remembers a move for all later calls.
    fn refusal_after(&self, stamp: &StoreStamp) -> Option<StoreError> {
        if let Some(address) = &stamp.moved_to {
            let _seen_before = self.moved_to.set(address.clone());
        }

        match self.moved_to.get() {
            Some(address) => Some(StoreError::moved(address)),
            None => stamps::refusal(stamp),
        }
    }

    fn note_successful_check(&self, part: usize, evictions: &Evictions, began_at: StoreTime) {
        let mut known = self.known();
        known.evictions.insert(part, evictions.clone());
        known.watched_at = known.watched_at.max(Some(began_at));
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock()
    }
}

impl Driver {
    /// Compares the store's id and last write time with those seen earlier, records any data loss,
    /// and advances the write time.
    ///
    /// # Errors
    /// If no part of the store can be reached and written.
    pub async fn watch(&self) -> Result<(), StoreError> {
        let parts: Vec<_> = (0..self.store.parts()).collect();
        let mut stamps = self.inspect_stamps(&parts, Inspection::Regular).await;

        let mut unavailable_parts = 0;
        for (part, stamp) in stamps.iter().enumerate() {
            if stamp.as_ref().is_err_and(StoreError::is_temporary) {
                unavailable_parts += 1;
                self.note_failed_stamp(part);
            }
        }
        self.stamps.known().is_failing = unavailable_parts == parts.len();

        if !stamps.iter().any(Result::is_ok)
            && let Some(Err(last_error)) = stamps.pop()
        {
            // Make the next probe write: the status reports failed writes only from the probe.
            self.space_proof.invalidate();
            return Err(last_error);
        }
        Ok(())
    }

    /// Waits until this server has seen that its store has moved, and returns the new address.
    pub async fn moved(&self) -> &str {
        self.stamps.moved_to.wait().await
    }

    /// Records an outage if writes of the stamp to `part` keep failing. Pings only read, so they
    /// miss that.
    fn note_failed_stamp(&self, part: usize) {
        let advanced_at = self.stamps.known().advanced_at.get(&part).copied();
        if advanced_at.is_some_and(|at| self.clocks.local.now().since(at) <= FAILING_WRITES) {
            return;
        }

        for name in (0..Name::SHARDS).map(Name::first_in) {
            if self.part(&name) == part {
                self.clocks.note_failing_writes(&name);
            }
        }
    }

    /// Takes the store id and write time that a gateway has `seen`, and returns those that it
    /// should remember instead. With `None`, the gateway keeps `seen`, because this server has not
    /// compared it with the store yet.
    pub fn exchange_seen_stamp(
        &self,
        seen: Option<SeenStamp>,
        only_namespace: Option<String>,
    ) -> Option<SeenStamp> {
        let mut known = self.stamps.known();
        let Known { last, reports, .. } = &mut *known;
        // Gateways only remember the stamp of the first part.
        let stamp = last.get(&0);

        if let Some(seen) = seen {
            let report = GatewayReport { seen, only_namespace };
            let needs_inspection =
                stamp.is_none_or(|stamp| report.unrecorded_loss(stamp).is_some());
            if needs_inspection {
                if reports.len() < REPORTS_MAX && !reports.contains(&report) {
                    reports.push(report);
                }
                return None;
            }
        }

        stamp.map(StoreStamp::as_seen)
    }

    /// The unacknowledged data loss at the last check. Does not call the store.
    #[must_use]
    pub fn last_loss(&self) -> Option<Loss> {
        Loss::open_in(self.stamps.known().last.values())
    }

    /// Operators' tokens from before this time may have been revoked in lost data, as of the last
    /// check. See [`StoreStamp::doubts_tokens_before_us`]. Does not call the store.
    #[must_use]
    pub fn doubts_tokens_before(&self) -> StoreTime {
        let known = self.stamps.known();
        known.last.values().map(|stamp| stamp.doubts_tokens_before_us).max().unwrap_or(StoreTime(0))
    }

    /// Reads the id and last write time of each part of the store.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn stamps(&self) -> Result<Vec<StoreStamp>, StoreError> {
        stamps::stamps_of(&*self.store).await
    }

    /// Applies `change` to the stamp (id, last write time and known data loss) of each part of the
    /// store.
    ///
    /// # Errors
    /// If a part of the store cannot be reached. The others are changed.
    pub async fn change_stamps(
        &self,
        change: impl Fn(&mut StoreStamp, Moment),
    ) -> Result<(), StoreError> {
        let names: Vec<_> = (0..self.store.parts()).map(Name::first_in).collect();
        let decide = |_, text: Option<&str>, moment| {
            let mut stamp = text.and_then(stamps::parse).unwrap_or_else(|| new_stamp(moment));
            change(&mut stamp, moment);
            (Some(put(&stamp)), ())
        };
        self.side_data.update_all(Collection::Stamps, &names, decide).await.into_iter().collect()
    }

    /// Checks `parts` of the store for lost data, and records each loss in the part's stamp, the
    /// entry with its id and last write time. Returns the stamps.
    pub(super) async fn inspect_stamps(
        &self,
        parts: &[usize],
        inspection: Inspection,
    ) -> Vec<Result<StoreStamp, StoreError>> {
        let began_at = self.clocks.local.now();
        // Copy the write times that gateways have seen before reading the store: a time seen after
        // that read proves no data loss.
        let reports = self.stamps.known().reports.clone();
        let last_evictions = self.stamps.known().evictions.clone();
        let evictions = self.store.evictions().await;
        let comparisons =
            self.comparisons(parts, inspection, &reports, &evictions, &last_evictions);

        let names: Vec<_> = parts.iter().copied().map(Name::first_in).collect();
        let writes_max = match inspection {
            Inspection::Regular => UNSTAMPED_MAX,
            Inspection::BeforeClaim => WRITES_BEFORE_CLAIM,
        };
        let comparing =
            self.side_data.update_all(Collection::Stamps, &names, |index, text, moment| {
                self.compare_stamp(text, moment, comparisons[index])
            });
        let (compared, lost_writes) = tokio::join!(comparing, self.lost_writes(parts, writes_max));

        let mut stamps = Vec::new();
        for (index, (compared, lost_write)) in compared.into_iter().zip(lost_writes).enumerate() {
            let stamp = match lost_write {
                // The two layers of errors are the store's, and a refusal to use this store.
                Ok(None) => compared.flatten(),
                Ok(Some(at)) => self.record_lost_write(names[index], comparisons[index], at).await,
                Err(error) => Err(error),
            };

            if let Ok(stamp) = &stamp {
                self.remember_stamp(parts[index], stamp, &reports);
                self.stamps.note_successful_check(parts[index], &evictions, began_at);
            }
            stamps.push(stamp);
        }
        stamps
    }

    /// Repeats the `comparison` with the stamp under `name`, because the first one did not know
    /// that the store has lost a write. Returns the stamp, which now records that loss.
    async fn record_lost_write(
        &self,
        name: Name,
        comparison: Comparison<'_>,
        written_at: StoreTime,
    ) -> Result<StoreStamp, StoreError> {
        let comparison = Comparison { lost_write_at: Some(written_at), ..comparison };
        let compare = |text: Option<&str>, moment| self.compare_stamp(text, moment, comparison);
        self.side_data.update(Collection::Stamps, name, compare).await.flatten()
    }

    /// For each of `parts`: what its stamp must be compared with.
    fn comparisons<'a>(
        &self,
        parts: &[usize],
        inspection: Inspection,
        reports: &'a [GatewayReport],
        evictions: &'a Evictions,
        last_evictions: &'a BTreeMap<usize, Evictions>,
    ) -> Vec<Comparison<'a>> {
        let known = self.stamps.known();
        let mut comparisons = Vec::new();
        for part in parts {
            comparisons.push(Comparison {
                inspection,
                last_seen: known.last.get(part).map(StoreStamp::as_seen),
                // Gateways only see the store id and last write time of the first shard, so their
                // reports apply only to it.
                reports: if *part == 0 { reports } else { &[] },
                evictions,
                last_evictions: last_evictions.get(part),
                lost_write_at: None,
            });
        }
        comparisons
    }

    /// Adds the data losses that `comparison` shows to the [`StoreStamp`] in `text`. A background
    /// check also advances the write time.
    ///
    /// Returns the write, or `None` if nothing has changed, and the updated stamp. Returns an error
    /// in place of the stamp if this store must not be used.
    fn compare_stamp(
        &self,
        text: Option<&str>,
        moment: Moment,
        comparison: Comparison<'_>,
    ) -> (Option<Text>, Result<StoreStamp, StoreError>) {
        let stored = text.and_then(stamps::parse);
        let mut stamp = stored.clone().unwrap_or_else(|| new_stamp(moment));
        if let Some(error) = self.stamps.refusal_after(&stamp) {
            return (None, Err(error.while_open()));
        }

        let is_start = comparison.last_seen.is_none();
        let local_now = self.clocks.local.now();
        // Go on distrusting the store's clock if it had jumped before this server's start.
        if is_start && let Some(duration) = stamp.clock_doubt_at_start(moment.now) {
            self.clocks.doubt.extend(local_now, duration);
        }

        comparison.record_losses(&mut stamp, moment.now);

        // A server always advances the store's last write time at its start, so that restoring a
        // backup from just before shows as data loss.
        if comparison.inspection == Inspection::Regular && (is_start || stamp.is_due(moment.now)) {
            stamp.advance(moment.now);
            stamp.clock_doubt_left_us = self.clocks.doubt.left(local_now).map(micros);
        }

        let has_changed = stored.as_ref() != Some(&stamp);
        (has_changed.then(|| put(&stamp)), Ok(stamp))
    }

    /// Keeps `stamp` for the next comparison, and drops the gateways' reports that it has answered.
    fn remember_stamp(&self, part: usize, stamp: &StoreStamp, compared_reports: &[GatewayReport]) {
        let mut known = self.stamps.known();
        if part == 0 {
            known.reports.retain(|report| !compared_reports.contains(report));
        }

        let last = known.last.get(&part);
        // The store's responses can arrive out of order, so ignore a write time older than the last
        // one seen.
        if last.is_some_and(|last| last.at_us > stamp.at_us) {
            return;
        }

        let has_advanced = last.is_none_or(|last| last.at_us < stamp.at_us);
        let has_new_loss = last.and_then(end_of_loss) != end_of_loss(stamp);
        self.recent.note_stamp(part, stamp.at_us, has_new_loss);
        known.last.insert(part, stamp.clone());
        if has_advanced {
            known.advanced_at.insert(part, self.clocks.local.now());
        }
    }
}

impl Comparison<'_> {
    /// Records data losses in `stamp`. Finds all losses first, because they are found
    /// by comparing with `stamp`, which recording changes.
    fn record_losses(&self, stamp: &mut StoreStamp, now: StoreTime) {
        let mut seen_by_server = Vec::new();
        if let Some(seen) = &self.last_seen {
            seen_by_server.extend(stamp.lacks(seen));
            if let Some(written) = self.lost_write_at {
                let from = StoreTime(seen.at_us).min(written);
                seen_by_server.push(Loss::new(seen.store, Cause::Older, from, written));
            }
        }
        let seen_by_gateways: Vec<_> =
            self.reports.iter().filter_map(|report| report.unrecorded_loss(stamp)).collect();

        for loss in seen_by_server {
            stamp.record(loss, now);
        }
        // These losses are *unwitnessed*: only a gateway has seen the stamp that is gone.
        for loss in seen_by_gateways {
            stamp.record_unwitnessed(loss, now);
        }
        stamp.compare_evictions(self.evictions, self.last_evictions, now);
    }
}

fn end_of_loss(stamp: &StoreStamp) -> Option<StoreTime> {
    stamp.loss.as_ref().map(|loss| loss.until_us)
}

fn new_stamp(moment: Moment) -> StoreStamp {
    StoreStamp::new(fastrand::u64(..), moment.now)
}

fn put(stamp: &StoreStamp) -> Text {
    Text::Put(stamps::text(stamp), Kept::Listed)
}
