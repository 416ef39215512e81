//! One server's request statistics of the last minutes. A *span* has the counters of one minute,
//! and a *note* says how one operation on a key counts.
//!
//! The store has one entry for each server and minute, with this server's totals. So writes are
//! idempotent, and servers never compete for an entry. Cardinality is bounded: clients over the
//! limit count under their rule's [`OTHERS`], and rules over the limit under [`NO_RULE`].

use std::collections::BTreeMap;
use std::time::Duration;

use latchkey_core::time::StoreTime;
use latchkey_statistics::latency::bucket;
use parking_lot::{Mutex, MutexGuard};

use super::hours::{self, Hour};
use super::incidents::{IncidentCounts, Incidents};
use super::note::{CountedOperation, GRANTED};
use super::span::{SPAN, Span};
use super::{NO_RULE, Names, Note, OTHERS, Sources, Statistic, kept, seconds};
use crate::tables::buffered::Buffered;
use crate::tables::dropped::{DropCounter, Dropped};
use crate::{Driver, Incident, IncidentKind, StoreError};

/// The most minutes of statistics in memory. Hardly anything is counted while the store is down.
pub const SPANS_MAX: usize = 10;

/// The most requests without a claim that a worker can report in one call. It is far more than a
/// worker can handle between two calls.
const UNGUARDED_MAX: u64 = 100_000_000;

/// A gateway's requests that have claimed no key.
#[derive(Clone, Copy, Default)]
pub(crate) struct UnguardedCounts {
    /// How many requests had no key.
    pub(crate) unkeyed: u64,
    /// How many requests could not claim their key, because the call to the server failed.
    pub(crate) state_failures: u64,
}

/// This server's request statistics, which it counts in memory and flushes to the store.
#[derive(Debug)]
pub struct Statistics {
    /// The counters of each recent minute (a *span*), by its start in s.
    spans: Mutex<BTreeMap<u64, Span>>,
    /// Locked by the flush that is writing. Otherwise a slow flush could overwrite the newer totals
    /// of the next one.
    flushing: tokio::sync::Mutex<()>,
    /// The additions to the hourly totals that are not written yet.
    hours: Buffered<Hour>,
    /// The granted claims, unknown outcomes and suspected duplicates since the start, for metrics.
    incidents: Incidents,
    /// What gateways have reported about each rule since the start, for metrics.
    pub(super) totals: Mutex<BTreeMap<String, super::RuleTotals>>,
    /// Counts the minutes that were evicted before their last changes were written.
    dropped_minutes: DropCounter,
    /// An id that separates this server's stored statistics from other servers', and from its own
    /// before a restart.
    server: u64,
}

impl Default for Statistics {
    fn default() -> Self {
        Self {
            spans: Mutex::default(),
            flushing: tokio::sync::Mutex::default(),
            hours: Buffered::default(),
            incidents: Incidents::default(),
            totals: Mutex::default(),
            dropped_minutes: DropCounter::default(),
            server: fastrand::u64(..),
        }
    }
}

impl Statistics {
    /// Writes the per-minute statistics that have changed to the store. The next call retries a
    /// failed write.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn flush(&self, driver: &Driver) -> Result<(), StoreError> {
        let _only_flush = self.flushing.lock().await;

        while let Some((start_s, text)) = self.take_changed_minute(driver.moment().now) {
            let written = kept::write(driver, self.server, start_s, text).await;
            if let Err(error) = written {
                if let Some(span) = self.lock().get_mut(&start_s) {
                    span.changed = true;
                }
                return Err(error);
            }
        }
        Ok(())
    }

    /// Whether this server has counted requests, but no flush has taken any of them yet.
    pub fn awaits_first_flush(&self) -> bool {
        let spans = self.lock();
        spans.values().any(Span::has_clients)
            && !spans.values().any(|span| span.has_flushed_clients)
    }

    /// Writes the hourly totals that [`Self::flush`] has buffered. With `is_last`, also those that
    /// are not due yet.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn flush_hours(&self, driver: &Driver, is_last: bool) -> Result<(), StoreError> {
        self.hours.flush(driver.side_data(), is_last).await
    }

    /// Takes one minute of statistics with unflushed changes, and returns its start time and
    /// encoded totals. Also adds the new counts to the hourly totals.
    fn take_changed_minute(&self, now: StoreTime) -> Option<(u64, String)> {
        let mut spans = self.lock();
        let (start_s, span) = spans.iter_mut().find(|(_, span)| span.changed)?;
        span.changed = false;
        span.has_flushed_clients = span.has_clients();

        let text = span.text();
        self.hours.add(&hours::subject(*start_s), now, |hour| {
            hour.minute_bytes_max = hour.minute_bytes_max.max(text.len());
            span.add_increments_to(hour);
        });
        Some((*start_s, text))
    }

    /// Adds a batch of operations, answered at `now`, to the statistics. `took` is the store's
    /// latency.
    pub(crate) fn note(&self, now: StoreTime, took: Duration, notes: &[Note]) {
        if notes.is_empty() {
            return;
        }
        self.count_for_metrics(notes, &[]);

        let at_s = seconds(now);
        let mut spans = self.lock();
        let span = self.span_at(&mut spans, at_s);
        for note in notes {
            count_operation(span, at_s, note, took);
        }
    }

    /// Adds to the statistics the results of requests that waited at their gateway for their key's
    /// outcome.
    pub(crate) fn note_waits(&self, now: StoreTime, notes: &[Note]) {
        for note in notes {
            let Some((who, what)) = note.seen_by_client() else { continue };

            self.add(seconds(now), who.names(), what, 1);
            if let Some(detail) = note.detail() {
                self.add(seconds(now), who.names(), detail, 1);
            }
        }
    }

    /// Counts a webhook event that was delivered again with another body.
    pub(crate) fn note_differing_event(&self, now: StoreTime, names: Names<'_>) {
        self.add(seconds(now), names, Statistic::DifferingEvents, 1);
    }

    /// Counts the unknown outcomes and suspected duplicates in a batch that was answered at `now`.
    pub(crate) fn note_incidents(&self, now: StoreTime, incidents: &[Incident]) {
        for incident in incidents {
            let what = match incident.kind {
                IncidentKind::UnknownResult => Statistic::UnknownResults,
                IncidentKind::SuspectedDuplicate => Statistic::Duplicates,
            };
            let names: Names<'_> = [&incident.namespace, &incident.rule, &incident.client];
            self.add(seconds(now), names, what, 1);
        }

        self.count_for_metrics(&[], incidents);
    }

    /// Counts granted claims, unknown outcomes and suspected duplicates in memory, for
    /// [`Self::incidents`]. A server that stores no statistics calls only this method.
    pub(crate) fn count_for_metrics(&self, notes: &[Note], incidents: &[Incident]) {
        for Note { counted, what, .. } in notes {
            if let CountedOperation::Claim(who) = counted {
                let is_granted = what.is_some_and(|what| GRANTED.contains(&what));
                self.incidents.claim(&who.rule, is_granted);
            }
        }

        for incident in incidents {
            self.incidents.add(incident);
        }
    }

    pub(crate) fn dropped(&self) -> [Dropped; 2] {
        [self.dropped_minutes.named("statistics"), self.hours.dropped("hourly_statistics")]
    }

    /// The granted claims, unknown outcomes and suspected duplicates since this server started, by
    /// rule.
    #[must_use]
    pub fn incidents(&self) -> Vec<(String, IncidentCounts)> {
        self.incidents.list()
    }

    /// Counts `what` another `n` times, at `at_s` by the store's clock.
    pub fn add(&self, at_s: u64, names: Names<'_>, what: Statistic, n: u64) {
        self.span_at(&mut self.lock(), at_s).add(at_s, names, what, n);
    }

    /// Changes the [`Sources`] (reporting workers and unguarded paths) of the minute that `at_s` is
    /// in.
    pub(crate) fn with_sources(
        &self,
        at_s: u64,
        namespace: &str,
        change: impl FnOnce(&mut Sources),
    ) {
        self.span_at(&mut self.lock(), at_s).with_sources(namespace, change);
    }

    /// Counts a gateway's requests without a claim: those without a key, and those that could not
    /// claim it.
    pub(crate) fn note_unguarded(
        &self,
        now: StoreTime,
        namespace: &str,
        UnguardedCounts { unkeyed, state_failures }: UnguardedCounts,
    ) {
        let at_s = seconds(now);
        // The gateway reports only totals, so the rule and the client are unknown.
        let names = [namespace, NO_RULE, OTHERS];

        // Cap the reported request counts. The cap is more than any gateway can count between two
        // calls to the server.
        self.add(at_s, names, Statistic::Unkeyed, unkeyed.min(UNGUARDED_MAX));
        self.add(at_s, names, Statistic::StateFailures, state_failures.min(UNGUARDED_MAX));
    }

    /// The counters of the minute that `at_s` is in. At [`SPANS_MAX`], a new minute evicts the
    /// oldest.
    fn span_at<'s>(&self, spans: &'s mut BTreeMap<u64, Span>, at_s: u64) -> &'s mut Span {
        let start_s = SPAN.start(at_s);

        if !spans.contains_key(&start_s) && spans.len() >= SPANS_MAX {
            let evicted = spans.pop_first();
            if evicted.is_some_and(|(_, oldest)| oldest.changed) {
                self.dropped_minutes.count_one();
            }
        }

        spans.entry(start_s).or_default()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Span>> {
        self.spans.lock()
    }
}

/// Adds one operation's result, the store's latency and any failure of the upstream to `span`.
fn count_operation(span: &mut Span, at_s: u64, note: &Note, took: Duration) {
    let (who, latency, upstream_failure) = match &note.counted {
        CountedOperation::Claim(who) => (who, Some(Statistic::ClaimTime(bucket(took))), None),
        CountedOperation::Complete { who, upstream_failure } => {
            (who, Some(Statistic::CompleteTime(bucket(took))), *upstream_failure)
        }
        CountedOperation::Fail { who, upstream_failure } => (who, None, *upstream_failure),
        CountedOperation::Other => return,
    };

    for statistic in [note.what, note.detail(), latency].into_iter().flatten() {
        span.add(at_s, who.names(), statistic, 1);
    }

    // An upstream's failure counts only if the operation that reports it counts.
    if let Some(failure) = upstream_failure
        && note.what.is_some()
    {
        span.add(at_s, who.names(), failure, 1);
    }
}
