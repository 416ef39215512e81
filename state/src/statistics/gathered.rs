//! One server's request statistics of the last minutes.
//!
//! The store has one entry for each server and minute, with this server's totals. So writes are idempotent, and servers
//! never compete for an entry. Cardinality is bounded: clients over the limit count under their rule's [`OTHERS`], and
//! rules over the limit under [`NO_RULE`].

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use latchkey_core::time::StoreTime;
use latchkey_statistics::latency::bucket;
use parking_lot::{Mutex, MutexGuard};

use super::hours::{self, Hour};
use super::incidents::{IncidentCounts, Incidents};
use super::note::{CountedOperation, GRANTED};
use super::{NO_RULE, Names, Note, OTHERS, Sources, Statistic, Width, kept, seconds};
use crate::tables::buffered::Buffered;
use crate::tables::dropped::{DropCounter, Dropped};
use crate::{Driver, Incident, IncidentKind, StoreError};

/// The most pairs of rule and client that are counted separately in a minute. Pairs with a rejection get a second quota
/// of the same size.
pub const PAIRS_MAX: usize = 512;

/// How many of the [`PAIRS_MAX`] rows of statistics are for single clients. The rest is for each rule's overflow row,
/// [`OTHERS`].
const NAMED_MAX: usize = PAIRS_MAX - 64;

/// The most namespaces whose sources are kept in a minute.
const NAMESPACES_MAX: usize = 256;

/// The most minutes of statistics in memory. Hardly anything is counted while the store is down.
pub const SPANS_MAX: usize = 10;

/// The store keeps statistics by whole minutes, each in parts of ten seconds.
const SPAN: Width = Width::Minute;
const PART: Width = Width::TenSeconds;
const PARTS: usize = (SPAN.seconds() / PART.seconds()) as usize;

/// The most requests without a claim that a worker can report in one call. It is far more than a worker can handle
/// between two calls.
pub(super) const UNGUARDED_MAX: u64 = 100_000_000;

/// One counter for each `Statistic`, indexed by the statistic's position.
type Numbers = [u64; Statistic::COUNT];

/// The request statistics of one rule and client in one minute.
#[derive(Debug)]
struct Tally {
    parts: [Numbers; PARTS],
    /// The counts that have already been added to the hourly totals.
    in_hour: Numbers,
}

type ByName<T> = HashMap<Arc<str>, T>;

/// This server's request statistics, which it counts in memory and flushes to the store.
#[derive(Debug)]
pub struct Statistics {
    spans: Mutex<BTreeMap<u64, Span>>,
    /// Locked by the flush that is writing. Otherwise a slow flush could overwrite the newer totals of the next one.
    flushing: tokio::sync::Mutex<()>,
    hours: Buffered<Hour>,
    incidents: Incidents,
    pub(super) totals: Mutex<BTreeMap<String, super::RuleTotals>>,
    dropped_minutes: DropCounter,
    /// An id that separates this server's stored statistics from other servers', and from its own before a restart.
    server: u64,
}

/// This server's counts in one minute, by namespace, rule and client.
#[derive(Debug, Default)]
struct Span {
    namespaces: ByName<ByName<ByName<Box<Tally>>>>,
    sources: ByName<Sources>,
    pairs: usize,
    /// How many pairs of rule and client use the extra quota of rows for clients with a rejected request.
    rejected: usize,
    /// Whether the minute's counts have changed since the last write.
    changed: bool,
    /// Whether a flush has taken this minute with any client in it.
    has_flushed_clients: bool,
}

// === impl Statistics ===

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
    /// Writes the per-minute statistics that have changed to the store. The next call retries a failed write.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn flush(&self, driver: &Driver) -> Result<(), StoreError> {
        let _only_flush = self.flushing.lock().await;
        loop {
            let Some((start_s, text)) = self.changed(driver.moment().now) else { return Ok(()) };
            let written = kept::write(driver, self.server, start_s, text).await;
            if let Err(error) = written {
                if let Some(span) = self.lock().get_mut(&start_s) {
                    span.changed = true;
                }
                return Err(error);
            }
        }
    }

    /// Whether the store has none of the requests that this server has counted.
    pub fn awaits_first_flush(&self) -> bool {
        let spans = self.lock();
        spans.values().any(|span| span.pairs > 0)
            && !spans.values().any(|span| span.has_flushed_clients)
    }

    /// Writes the hourly totals that [`Self::flush`] has buffered. With `is_last`, also those that are not due yet.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn flush_hours(&self, driver: &Driver, is_last: bool) -> Result<(), StoreError> {
        self.hours.flush(driver.side_data(), is_last).await
    }

    /// Takes one minute of statistics with unflushed changes, and returns its start time and encoded totals. Also
    /// adds the new counts to the hourly totals.
    fn changed(&self, now: StoreTime) -> Option<(u64, String)> {
        let mut spans = self.lock();
        let (start_s, span) = spans.iter_mut().find(|(_, span)| span.changed)?;
        (span.changed, span.has_flushed_clients) = (false, span.pairs > 0);
        let text = span.text();
        self.hours.add(&hours::subject(*start_s), now, |hour| {
            hour.minute_bytes_max = hour.minute_bytes_max.max(text.len());
            span.add_news_to(hour);
        });
        Some((*start_s, text))
    }

    /// Adds a batch of operations, answered at `now`, to the statistics. `took` is the store's latency.
    pub(crate) fn note(&self, now: StoreTime, took: Duration, notes: &[Note]) {
        if notes.is_empty() {
            return;
        }
        self.count_for_metrics(notes, &[]);
        let at_s = seconds(now);
        let mut spans = self.lock();
        let span = self.open(&mut spans, at_s);
        for note @ Note { counted, what, .. } in notes {
            let (names, time) = match counted {
                CountedOperation::Claim(who) => {
                    (who.names(), Some(Statistic::ClaimTime(bucket(took))))
                }
                CountedOperation::Complete(who, _) => {
                    (who.names(), Some(Statistic::CompleteTime(bucket(took))))
                }
                CountedOperation::Fail(who, _) => (who.names(), None),
                CountedOperation::Other => continue,
            };
            for what in [*what, note.detail(), time].into_iter().flatten() {
                span.add(at_s, names, what, 1);
            }
            if let CountedOperation::Complete(who, Some(failure))
            | CountedOperation::Fail(who, Some(failure)) = counted
                && what.is_some()
            {
                span.add(at_s, who.names(), *failure, 1);
            }
        }
    }

    /// Adds to the statistics the results of requests that waited at their gateway for their key's outcome.
    pub(crate) fn note_waits(&self, now: StoreTime, notes: &[Note]) {
        for note in notes {
            let Some((who, what)) = note.seen_by_client() else { continue };
            for what in [Some(what), note.detail()].into_iter().flatten() {
                self.add(seconds(now), who.names(), what, 1);
            }
        }
    }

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
            self.add(
                seconds(now),
                [&incident.namespace, &incident.rule, &incident.client],
                what,
                1,
            );
        }
        self.count_for_metrics(&[], incidents);
    }

    /// Counts granted claims, unknown outcomes and suspected duplicates in memory, for [`Self::incidents`]. A
    /// server that stores no statistics calls only this method.
    pub(crate) fn count_for_metrics(&self, notes: &[Note], incidents: &[Incident]) {
        for Note { counted, what, .. } in notes {
            if let CountedOperation::Claim(who) = counted {
                self.incidents.claim(&who.rule, what.is_some_and(|it| GRANTED.contains(&it)));
            }
        }
        for incident in incidents {
            self.incidents.add(incident);
        }
    }

    pub(crate) fn dropped(&self) -> [Dropped; 2] {
        [self.dropped_minutes.named("statistics"), self.hours.dropped("hourly_statistics")]
    }

    /// The granted claims, unknown outcomes and suspected duplicates since this server started, by rule.
    #[must_use]
    pub fn incidents(&self) -> Vec<(String, IncidentCounts)> {
        self.incidents.list()
    }

    /// Counts `what` another `n` times, at `at_s` by the store's clock.
    pub fn add(&self, at_s: u64, names: Names<'_>, what: Statistic, n: u64) {
        self.open(&mut self.lock(), at_s).add(at_s, names, what, n);
    }

    /// Changes the sources of the minute that `at_s` is in.
    pub(crate) fn with_sources(
        &self,
        at_s: u64,
        namespace: &str,
        change: impl FnOnce(&mut Sources),
    ) {
        let mut spans = self.lock();
        let span = self.open(&mut spans, at_s);
        if span.sources.len() < NAMESPACES_MAX || span.sources.contains_key(namespace) {
            span.namespaces.entry(Arc::from(namespace)).or_default();
            change(span.sources.entry(Arc::from(namespace)).or_default());
            span.changed = true;
        }
    }

    /// Counts a gateway's requests without a claim: those without a key, and those that could not
    /// claim it.
    pub(crate) fn note_unguarded(
        &self,
        now: StoreTime,
        namespace: &str,
        (unkeyed, state_failures): (u64, u64),
    ) {
        let (at_s, names) = (seconds(now), [namespace, NO_RULE, OTHERS]);
        // Cap the reported request counts. The cap is more than any gateway can count between two calls to the server.
        let counted = |n: u64| n.min(UNGUARDED_MAX);
        self.add(at_s, names, Statistic::Unkeyed, counted(unkeyed));
        self.add(at_s, names, Statistic::StateFailures, counted(state_failures));
    }

    /// The counters of the minute that `at_s` is in. At [`SPANS_MAX`], a new minute evicts the oldest.
    fn open<'s>(&self, spans: &'s mut BTreeMap<u64, Span>, at_s: u64) -> &'s mut Span {
        let start_s = SPAN.start(at_s);
        if !spans.contains_key(&start_s)
            && spans.len() >= SPANS_MAX
            && spans.pop_first().is_some_and(|(_, oldest)| oldest.changed)
        {
            self.dropped_minutes.count_one();
        }
        spans.entry(start_s).or_default()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Span>> {
        self.spans.lock()
    }
}

// === impl Span ===

impl Span {
    fn add(&mut self, at_s: u64, names: Names<'_>, what: Statistic, n: u64) {
        if n == 0 {
            return;
        }
        let part = usize::try_from(at_s % SPAN.seconds() / PART.seconds()).unwrap_or(0);
        let is_further =
            self.pairs >= NAMED_MAX && self.rejected < PAIRS_MAX && what.needs_client();
        let names @ [namespace, rule, client] = if is_further { names } else { self.place(names) };
        if !self.has(names) {
            *if is_further { &mut self.rejected } else { &mut self.pairs } += 1;
            let rules = self.namespaces.entry(Arc::from(namespace)).or_default();
            let clients = rules.entry(Arc::from(rule)).or_default();
            clients
                .insert(Arc::from(client), Box::new(Tally { parts: [[0; _]; _], in_hour: [0; _] }));
        }
        let tally =
            self.namespaces.get_mut(namespace).and_then(|it| it.get_mut(rule)?.get_mut(client));
        let count =
            tally.and_then(|it| it.parts.get_mut(part)).and_then(|it| it.get_mut(what.position()));
        if let Some(count) = count {
            *count = count.saturating_add(n);
            self.changed = true;
        }
    }

    /// The row that counts a namespace, rule and client: their own, or an overflow row if the minute has too many rows.
    fn place<'n>(&self, names @ [namespace, rule, _]: Names<'n>) -> Names<'n> {
        if self.has(names) || self.pairs < NAMED_MAX {
            names
        } else if self.has([namespace, rule, OTHERS]) || self.pairs < PAIRS_MAX - 1 {
            [namespace, rule, OTHERS]
        } else {
            ["", NO_RULE, OTHERS]
        }
    }

    fn has(&self, [namespace, rule, client]: Names<'_>) -> bool {
        self.namespaces.get(namespace).and_then(|it| it.get(rule)?.get(client)).is_some()
    }

    /// Adds the statistics that were counted since the last call to the hourly totals in `hour`.
    fn add_news_to(&mut self, hour: &mut Hour) {
        for (namespace, rules) in &mut self.namespaces {
            for (rule, clients) in rules {
                for (client, tally) in clients {
                    let news = tally.take_news();
                    if !news.is_empty() {
                        hour.add([namespace, rule, client], news);
                    }
                }
            }
        }
        hour.trim();
    }

    fn text(&self) -> String {
        let mut pairs = Vec::new();
        for (namespace, rules) in &self.namespaces {
            pairs.push(kept::heading(namespace, self.sources.get(namespace)));
            for (rule, clients) in rules {
                pairs.extend(
                    clients.iter().map(|(client, tally)| kept::pair(rule, client, &tally.parts)),
                );
            }
        }
        kept::text(&pairs)
    }
}

impl Tally {
    /// Takes the counts that are not in the hourly totals yet, as pairs of a statistic's id and its increase.
    fn take_news(&mut self) -> Vec<(u8, u64)> {
        let mut news = Vec::new();
        for (position, in_hour) in self.in_hour.iter_mut().enumerate() {
            let total = self.parts.iter().map(|part| part[position]).fold(0, u64::saturating_add);
            if total > *in_hour {
                news.push((position as u8, total - *in_hour));
                *in_hour = total;
            }
        }
        news
    }
}
