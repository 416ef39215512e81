//! Keeps the store's [stamps](latchkey_core::data_loss), and compares them with what was seen before.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use latchkey_core::data_loss::{Cause, Loss, Sighting, Stamp};
use latchkey_core::time::StoreTime;

use super::{Driver, Moment, PING_INTERVAL, SILENCE_US, Text};
use crate::tables::side_data;
use crate::{Collection, Entry, Kept, Name, Store, StoreError};

/// Why a store that is half filled is not used.
pub(crate) const INCOMPLETE: &str = "a copy or a restore into it has not ended. Let it end, or run the same \
                              `latchkey store` command again";

/// How many sightings of gateways wait for the next check. Others come again with their next call.
const REPORTS_MAX: usize = 256;

/// Writes that have failed for this long are an outage, in µs. A server can see another server's last
/// write one interval late.
const FAILING_WRITES_US: u64 = SILENCE_US - PING_INTERVAL.as_micros() as u64;

/// A gateway's sighting, and its namespace if it has rights for some only.
type Report = (Sighting, Option<String>);

#[derive(Debug, Default)]
pub(super) struct Stamps(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    /// By part.
    last: BTreeMap<usize, Stamp>,
    /// By part: when this server last saw a new time in the stamp, by its own clock.
    advanced_at: BTreeMap<usize, StoreTime>,
    /// Whether the last regular look could read or write no stamp.
    is_failing: bool,
    reports: Vec<Report>,
}

impl Stamps {
    pub(super) fn is_failing(&self) -> bool {
        self.known().is_failing
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        // Nothing panics while it is locked.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl Driver ===

impl Driver {
    /// Compares the store with what was seen of it, records what it has lost, and writes the time.
    ///
    /// # Errors
    /// If no part of the store can be reached and written.
    pub async fn watch(&self) -> Result<(), StoreError> {
        let parts: Vec<_> = (0..self.store.parts()).collect();
        let stamps = self.inspect(&parts, true).await;
        let is_unavailable =
            |part: &usize| stamps[*part].as_ref().is_err_and(StoreError::is_temporary);
        self.stamps.known().is_failing = parts.iter().all(is_unavailable);
        for part in parts.into_iter().filter(is_unavailable) {
            self.note_failed_stamp(part);
        }
        stamps.into_iter().map(|it| it.map(drop)).reduce(Result::or).unwrap_or(Ok(()))
    }

    /// Pings only read, so it is the stamp that shows an outage of writes.
    fn note_failed_stamp(&self, part: usize) {
        let advanced_at = self.stamps.known().advanced_at.get(&part).copied();
        if advanced_at.is_some_and(|at| self.clocks.ours.now().since(at) <= FAILING_WRITES_US) {
            return;
        }
        for name in (0..Name::SHARDS).map(Name::first_in) {
            if self.part(&name) == part {
                self.clocks.note_failing_writes(&name);
            }
        }
    }

    /// Takes a gateway's sighting, and returns the one that it should remember. The gateway keeps
    /// its own until this server has compared it with the store.
    pub fn sighted(&self, seen: Option<Sighting>, only: Option<String>) -> Option<Sighting> {
        let mut known = self.stamps.known();
        let Known { last, reports, .. } = &mut *known;
        let stamp = last.get(&0);
        let is_checked = |it: &Report| {
            stamp.is_some_and(|stamp| reported(stamp, it).is_none_or(|loss| stamp.knows(&loss)))
        };
        let Some(report) = seen.map(|seen| (seen, only)).filter(|it| !is_checked(it)) else {
            return stamp.map(Stamp::sighting);
        };
        if reports.len() < REPORTS_MAX && !reports.contains(&report) {
            reports.push(report);
        }
        None
    }

    /// The open loss at the last check. Does not call the store.
    #[must_use]
    pub fn last_loss(&self) -> Option<Loss> {
        Loss::open_in(self.stamps.known().last.values())
    }

    /// [`Stamp::doubts_tokens_before_us`] at the last check. Does not call the store.
    #[must_use]
    pub fn doubts_tokens_before_us(&self) -> u64 {
        let known = self.stamps.known();
        known.last.values().map(|it| it.doubts_tokens_before_us).max().unwrap_or(0)
    }

    /// The stamps that the store has now.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn stamps(&self) -> Result<Vec<Stamp>, StoreError> {
        stamps_of(&*self.store).await
    }

    /// Changes the stamp of each part.
    ///
    /// # Errors
    /// If a part of the store cannot be reached. The others are changed.
    pub async fn change_stamps(
        &self,
        change: impl Fn(&mut Stamp, Moment),
    ) -> Result<(), StoreError> {
        let names: Vec<_> = (0..self.store.parts()).map(Name::first_in).collect();
        let decide = |_, text: Option<&str>, moment| {
            let mut stamp = text.and_then(parse).unwrap_or_else(|| new(moment));
            change(&mut stamp, moment);
            (Some(Text::Put(write(&stamp), Kept::Listed)), ())
        };
        self.side_data().update_all(Collection::Stamps, &names, decide).await.into_iter().collect()
    }

    pub(super) fn part(&self, name: &Name) -> usize {
        name.shard() % self.store.parts()
    }

    /// The stamps of `parts`, after what they have lost is recorded in them.
    pub(super) async fn inspect(
        &self,
        parts: &[usize],
        advances: bool,
    ) -> Vec<Result<Stamp, StoreError>> {
        // Only what was seen before the store is read proves something.
        let (last, reports) = {
            let known = self.stamps.known();
            let last = |part| known.last.get(part).map(Stamp::sighting);
            (parts.iter().map(last).collect::<Vec<_>>(), known.reports.clone())
        };
        let decide =
            |at: usize, text: Option<&str>, moment: Moment, lost_write: Option<StoreTime>| {
                let found = text.and_then(parse);
                let mut stamp = found.clone().unwrap_or_else(|| new(moment));
                if stamp.incomplete {
                    return (None, Err(StoreError::Down(INCOMPLETE.to_owned())));
                }
                let ours = self.clocks.ours.now();
                if last[at].is_none()
                    && let Some(for_us) = stamp.clock_doubt_at_start_us(moment.now)
                {
                    self.clocks.doubt.extend(ours, for_us);
                }
                let mut losses = Vec::from_iter(last[at].and_then(|seen| stamp.lacks(&seen)));
                losses.extend(lost_write.zip(last[at]).map(|(StoreTime(written), seen)| {
                    Loss::new(seen.store, Cause::Older, seen.at_us.min(written), written)
                }));
                let reports = reports.iter().filter(|_| parts[at] == 0);
                let unwitnessed: Vec<_> = reports.filter_map(|it| reported(&stamp, it)).collect();
                losses.into_iter().for_each(|loss| stamp.record(loss, moment.now));
                unwitnessed.into_iter().for_each(|loss| stamp.record_unwitnessed(loss, moment.now));
                // At its start a server always writes, so that a backup from just before is older.
                if advances && (last[at].is_none() || stamp.is_due(moment.now)) {
                    stamp.advance(moment.now);
                    stamp.clock_doubt_left_us = self.clocks.doubt.left_us(ours);
                }
                let changed = found.as_ref() != Some(&stamp);
                (changed.then(|| Text::Put(write(&stamp), Kept::Listed)), Ok(stamp))
            };
        let names: Vec<_> = parts.iter().copied().map(Name::first_in).collect();
        let read = self
            .side_data()
            .update_all(Collection::Stamps, &names, |at, text, now| decide(at, text, now, None));
        let (read, lost_writes) = tokio::join!(read, self.lost_writes(parts, advances));
        let mut stamps = Vec::new();
        for (at, (read, lost_write)) in read.into_iter().zip(lost_writes).enumerate() {
            let stamp = match lost_write {
                Ok(None) => read,
                Ok(lost) => {
                    self.side_data()
                        .update(Collection::Stamps, names[at], |text, now| {
                            decide(at, text, now, lost)
                        })
                        .await
                }
                Err(error) => Err(error),
            };
            stamps.push(stamp.flatten().inspect(|stamp| self.remember(parts[at], stamp, &reports)));
        }
        stamps
    }

    fn remember(&self, part: usize, stamp: &Stamp, checked: &[Report]) {
        let mut known = self.stamps.known();
        if part == 0 {
            known.reports.retain(|it| !checked.contains(it));
        }
        let last = known.last.get(&part);
        // Answers overtake each other.
        if last.is_some_and(|last| last.at_us > stamp.at_us) {
            return;
        }
        let has_advanced = last.is_none_or(|last| last.at_us < stamp.at_us);
        let until = |stamp: &Stamp| stamp.loss.as_ref().map(|loss| loss.until_us);
        self.recent.stamped(part, stamp.at_us, last.and_then(until) != until(stamp));
        known.last.insert(part, stamp.clone());
        if has_advanced {
            known.advanced_at.insert(part, self.clocks.ours.now());
        }
    }
}

/// The stamps of `store`. Writes nothing.
pub(crate) async fn stamps_of(store: &dyn Store) -> Result<Vec<Stamp>, StoreError> {
    let listed = store.list(Collection::Stamps, None, store.parts()).await?;
    Ok(listed.iter().filter_map(|(_, value)| parse(side_data::read(value).ok()?)).collect())
}

/// The entry that gives `part` this stamp.
pub(crate) fn stamp_entry(part: usize, stamp: &Stamp) -> Entry {
    let (name, value) = (Name::first_in(part), side_data::value(&write(stamp)));
    Entry { collection: Collection::Stamps, name, value, kept: Kept::Listed }
}

fn reported(stamp: &Stamp, (seen, only): &Report) -> Option<Loss> {
    let loss = stamp.lacks(seen)?;
    Some(Loss { only: only.clone().map(|it| BTreeSet::from([it])), ..loss })
}

fn new(moment: Moment) -> Stamp {
    Stamp::new(fastrand::u64(..), moment.now)
}

/// A damaged stamp counts as a lost one.
fn parse(text: &str) -> Option<Stamp> {
    serde_json::from_str(text).ok()
}

fn write(stamp: &Stamp) -> String {
    // Texts and numbers, which serialise.
    serde_json::to_string(stamp).unwrap_or_default()
}
