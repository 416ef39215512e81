//! Queues a worker's reports about observe mode, webhook events and waiting duplicates, until the
//! root context sends them to the server. No request waits for these reports.
//!
//! In *observe mode* a request passes unchanged, and the filter reports what its rule would have
//! done. A *waiting duplicate* is a request that has waited for another one with the same key.
//!
//! This file also limits the memory of [`BodyCopy`]: the copies of bodies that the filter lets
//! pass, and needs later for a report or a replay.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use latchkey_core::time::micros;
use latchkey_core::wire::Message as _;
use latchkey_core::wire::state_v1::{self as wire, Observation, Waited};

use super::metrics::Metrics;
use crate::metric::Metric;
use crate::time::Instant;

/// The capacity of each queue of unsent reports for the server, such as those about requests in
/// observe mode.
const QUEUED_MAX: usize = 4096;
/// The most reports of one kind, such as those about requests in observe mode, in one call to the
/// server.
const CALL_MAX: usize = 1000;

/// The most bytes of observe-mode reports in one call: half of the server's size limit.
const CALL_BYTES_MAX: usize = 2 << 20;

/// The most reports about waiting duplicates in one call. Each is large, because it contains a
/// whole claim.
const WAITED_CALL_MAX: usize = 250;

/// The most memory for copies of bodies that stream through the filter, in bytes per worker.
const COPIED_BYTES_MAX: usize = 32 * 1024 * 1024;

/// A worker's unsent background reports: about requests in observe mode, webhook events and waiting
/// duplicates.
#[derive(Default)]
pub(super) struct Observations {
    observed: RefCell<Vec<Queued>>,
    /// Webhook events that the gateway has rejected permanently.
    refused_events: RefCell<Vec<Queued>>,
    /// Webhook events that got the replay of an earlier delivery with a different body.
    differing_events: RefCell<Vec<Queued>>,
    /// What duplicates got after they had waited for their key's outcome.
    waited: RefCell<Vec<Waited>>,
    /// For each rule, how many reports of requests in observe mode never reached the server.
    lost: RefCell<BTreeMap<String, u64>>,
    /// The bytes of all [`BodyCopy`] values of this worker.
    copied_bytes: Rc<Cell<usize>>,
}

/// A report, and when its request ended on this worker's clock.
struct Queued {
    at: Instant,
    report: Observation,
}

/// A copy of a body that streams through the filter. It counts towards [`COPIED_BYTES_MAX`] until
/// it is dropped.
pub(super) struct BodyCopy {
    pub(super) bytes: Vec<u8>,
    /// The bytes of all of this worker's copies.
    total_bytes: Rc<Cell<usize>>,
}

// === impl Observations ===

impl Observations {
    /// Queues the report about a request in observe mode.
    pub(super) fn push_observed(&self, metrics: &Metrics, at: Instant, report: Observation) {
        metrics.count(Metric::Observed);
        match self.observed.try_borrow_mut() {
            Ok(mut observed) if observed.len() < QUEUED_MAX => observed.push(Queued { at, report }),
            Ok(_) | Err(_) => self.count_lost(metrics, &report.rule),
        }
    }

    /// Counts a dropped observe-mode report of `rule`. The next call sends the count to the server.
    pub(super) fn count_lost(&self, metrics: &Metrics, rule: &str) {
        metrics.count(Metric::Unreported);
        self.add_lost(rule, 1);
    }

    fn add_lost(&self, rule: &str, count: u64) {
        if let Ok(mut lost) = self.lost.try_borrow_mut() {
            let sum = lost.entry(rule.to_owned()).or_default();
            *sum = sum.saturating_add(count);
        }
    }

    /// Reports a webhook event that the gateway has rejected permanently.
    pub(super) fn push_refused_event(&self, metrics: &Metrics, at: Instant, event: Observation) {
        push(&self.refused_events, metrics, Queued { at, report: event });
    }

    /// Reports a webhook event that got the replay of an earlier delivery with a different body.
    pub(super) fn push_differing_event(&self, metrics: &Metrics, at: Instant, event: Observation) {
        push(&self.differing_events, metrics, Queued { at, report: event });
    }

    pub(super) fn push_waited(&self, metrics: &Metrics, waited: Waited) {
        push(&self.waited, metrics, waited);
    }

    /// Whether a whole call's worth of reports is queued.
    pub(super) fn fills_a_call(&self) -> bool {
        has_at_least(&self.observed, CALL_MAX)
            || has_at_least(&self.differing_events, CALL_MAX)
            || has_at_least(&self.waited, WAITED_CALL_MAX)
    }

    /// Whether any observe-mode reports were dropped that the server has not been told of.
    pub(super) fn has_lost(&self) -> bool {
        self.lost.try_borrow().is_ok_and(|lost| !lost.is_empty())
    }

    /// Takes the oldest reports of each kind, as many as fit in one call.
    pub(super) fn take(&self, now: Instant) -> wire::Observations {
        // Take at least one report, so that an oversized one cannot block the queue.
        let observed_max = self.count_fitting_observed().max(1);
        wire::Observations {
            observations: take_with_ages(&self.observed, observed_max, now),
            refusals: take_with_ages(&self.refused_events, CALL_MAX, now),
            waited: take_oldest(&self.waited, WAITED_CALL_MAX),
            differing_events: take_with_ages(&self.differing_events, CALL_MAX, now),
            lost: self.lost.take(),
            ..wire::Observations::default()
        }
    }

    /// How many of the oldest observe-mode reports fit in one call.
    fn count_fitting_observed(&self) -> usize {
        let Ok(observed) = self.observed.try_borrow() else { return 0 };

        let mut bytes = 0_usize;
        for (index, queued) in observed.iter().take(CALL_MAX).enumerate() {
            bytes = bytes.saturating_add(queued.report.encoded_len());
            if bytes > CALL_BYTES_MAX {
                return index;
            }
        }
        observed.len().min(CALL_MAX)
    }

    /// Counts the reports of a failed `call` as lost, because it will not be sent again. The counts
    /// of earlier losses that it carried go into the next call.
    pub(super) fn give_up(&self, metrics: &Metrics, call: &wire::Observations) {
        for observation in &call.observations {
            self.count_lost(metrics, &observation.rule);
        }
        for (rule, count) in &call.lost {
            self.add_lost(rule, *count);
        }
        for count in [call.refusals.len(), call.waited.len(), call.differing_events.len()] {
            metrics.add(Metric::Unreported, count);
        }
    }

    /// Whether no report is queued. The counts of dropped reports are ignored.
    pub(super) fn is_empty(&self) -> bool {
        is_empty(&self.observed)
            && is_empty(&self.refused_events)
            && is_empty(&self.differing_events)
            && is_empty(&self.waited)
    }

    pub(super) fn new_body_copy(&self) -> BodyCopy {
        BodyCopy { bytes: Vec::new(), total_bytes: Rc::clone(&self.copied_bytes) }
    }
}

/// Queues `report`, or counts it as unreported if the queue is full.
fn push<T>(reports: &RefCell<Vec<T>>, metrics: &Metrics, report: T) {
    match reports.try_borrow_mut() {
        Ok(mut reports) if reports.len() < QUEUED_MAX => reports.push(report),
        Ok(_) | Err(_) => metrics.count(Metric::Unreported),
    }
}

fn take_oldest<T>(reports: &RefCell<Vec<T>>, max: usize) -> Vec<T> {
    let Ok(mut reports) = reports.try_borrow_mut() else { return Vec::new() };
    let count = reports.len().min(max);
    reports.drain(..count).collect()
}

/// Takes the `max` oldest reports, and sets the age that each has at `now`.
fn take_with_ages(reports: &RefCell<Vec<Queued>>, max: usize, now: Instant) -> Vec<Observation> {
    take_oldest(reports, max)
        .into_iter()
        .map(|Queued { at, report }| Observation { ago_us: micros(now.since(at)), ..report })
        .collect()
}

fn has_at_least<T>(reports: &RefCell<Vec<T>>, count: usize) -> bool {
    reports.try_borrow().is_ok_and(|reports| reports.len() >= count)
}

fn is_empty<T>(reports: &RefCell<Vec<T>>) -> bool {
    reports.try_borrow().is_ok_and(|reports| reports.is_empty())
}

// === impl BodyCopy ===

impl BodyCopy {
    /// Appends a chunk to the body's copy. Returns false if that would exceed the worker's limit
    /// for body copies.
    pub(super) fn try_append(&mut self, chunk: &[u8]) -> bool {
        let total_bytes = self.total_bytes.get().saturating_add(chunk.len());
        if total_bytes > COPIED_BYTES_MAX {
            return false;
        }

        self.total_bytes.set(total_bytes);
        self.bytes.extend_from_slice(chunk);
        true
    }
}

impl Drop for BodyCopy {
    fn drop(&mut self) {
        self.total_bytes.set(self.total_bytes.get().saturating_sub(self.bytes.len()));
    }
}
