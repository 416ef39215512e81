//! Queues a worker's reports about observe mode, webhook events and waiting duplicates, until the root context
//! sends them to the server. No request waits for these reports.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use latchkey_core::wire::Message as _;
use latchkey_core::wire::state_v1::{self as wire, Observation, Waited};

use super::metrics::Metrics;
use crate::metric::Metric;

/// The capacity of each queue of unsent reports for the server, such as those about requests in observe mode.
const WAITING_MAX: usize = 4096;
/// The most reports of one kind, such as those about requests in observe mode, in one call to the server.
const CALL_MAX: usize = 1000;

/// The most bytes of observe-mode reports in one call: half of the server's size limit.
const CALL_BYTES_MAX: usize = 2 << 20;

/// The most reports about waiting duplicates in one call. Each is large, because it contains a whole claim.
const WAITED_CALL_MAX: usize = 250;

/// The most memory for copies of bodies that stream through the filter, in bytes per worker.
const COPIED_BYTES_MAX: usize = 32 * 1024 * 1024;

/// A worker's unsent background reports: about requests in observe mode, webhook events and waiting duplicates.
#[derive(Default)]
pub(super) struct Observations {
    waiting: RefCell<Vec<Queued>>,
    refused_events: RefCell<Vec<Queued>>,
    differing_events: RefCell<Vec<Queued>>,
    waited: RefCell<Vec<Waited>>,
    /// For each rule, how many reports of requests in observe mode never reached the server.
    lost: RefCell<BTreeMap<String, u64>>,
    copied_bytes: Rc<Cell<usize>>,
}

/// A report, and when its request ended on this worker's clock.
struct Queued {
    at_us: u64,
    report: Observation,
}

/// A copy of a body that streams through the filter. It counts towards [`COPIED_BYTES_MAX`] until it is dropped.
pub(super) struct Copied {
    pub(super) bytes: Vec<u8>,
    all: Rc<Cell<usize>>,
}

// === impl Observations ===

impl Observations {
    pub(super) fn put(&self, metrics: &Metrics, at_us: u64, observation: Observation) {
        metrics.count(Metric::Observed);
        match self.waiting.try_borrow_mut() {
            Ok(mut waiting) if waiting.len() < WAITING_MAX => {
                waiting.push(Queued { at_us, report: observation })
            }
            Ok(_) | Err(_) => self.lose(metrics, &observation.rule),
        }
    }

    /// Counts a dropped observe-mode report of `rule`. The next call sends the count to the server.
    pub(super) fn lose(&self, metrics: &Metrics, rule: &str) {
        metrics.count(Metric::Unreported);
        self.add_lost(rule, 1);
    }

    fn add_lost(&self, rule: &str, count: u64) {
        if let Ok(mut lost) = self.lost.try_borrow_mut() {
            let sum = lost.entry(rule.to_owned()).or_default();
            *sum = sum.saturating_add(count);
        }
    }

    pub(super) fn refuse(&self, metrics: &Metrics, at_us: u64, event: Observation) {
        queue(&self.refused_events, metrics, Queued { at_us, report: event });
    }

    /// Reports a webhook event that got the replay of an earlier delivery with a different body.
    pub(super) fn differs(&self, metrics: &Metrics, at_us: u64, event: Observation) {
        queue(&self.differing_events, metrics, Queued { at_us, report: event });
    }

    pub(super) fn waited(&self, metrics: &Metrics, waited: Waited) {
        queue(&self.waited, metrics, waited);
    }

    /// Whether a whole call's worth of reports is queued.
    pub(super) fn fills_a_call(&self) -> bool {
        let has = |queue: &RefCell<Vec<Queued>>| {
            queue.try_borrow().is_ok_and(|queue| queue.len() >= CALL_MAX)
        };
        has(&self.waiting)
            || has(&self.differing_events)
            || self.waited.try_borrow().is_ok_and(|waited| waited.len() >= WAITED_CALL_MAX)
    }

    pub(super) fn has_lost(&self) -> bool {
        self.lost.try_borrow().is_ok_and(|lost| !lost.is_empty())
    }

    /// Takes the oldest reports of each kind, as many as fit in one call.
    pub(super) fn take(&self, now_us: u64) -> wire::Observations {
        let with_age = |Queued { at_us, report }| Observation {
            ago_us: now_us.saturating_sub(at_us),
            ..report
        };
        let oldest = |queue, max| first(queue, max).into_iter().map(with_age).collect();
        let mut bytes = 0_usize;
        let fits = |queued: &&Queued| {
            bytes = bytes.saturating_add(queued.report.encoded_len());
            bytes <= CALL_BYTES_MAX
        };
        let fitting = self
            .waiting
            .try_borrow()
            .map_or(0, |waiting| waiting.iter().take(CALL_MAX).take_while(fits).count());
        wire::Observations {
            observations: oldest(&self.waiting, fitting.max(1)),
            refusals: oldest(&self.refused_events, CALL_MAX),
            waited: first(&self.waited, WAITED_CALL_MAX),
            differing_events: oldest(&self.differing_events, CALL_MAX),
            lost: self.lost.take(),
            ..wire::Observations::default()
        }
    }

    /// Counts the reports of a call that will not be sent again.
    pub(super) fn give_up(&self, metrics: &Metrics, call: &wire::Observations) {
        call.observations.iter().for_each(|observation| self.lose(metrics, &observation.rule));
        call.lost.iter().for_each(|(rule, count)| self.add_lost(rule, *count));
        for count in [call.refusals.len(), call.waited.len(), call.differing_events.len()] {
            metrics.add(Metric::Unreported, count);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        [&self.waiting, &self.refused_events, &self.differing_events]
            .iter()
            .all(|it| it.try_borrow().is_ok_and(|it| it.is_empty()))
            && self.waited.try_borrow().is_ok_and(|it| it.is_empty())
    }

    pub(super) fn copy(&self) -> Copied {
        Copied { bytes: Vec::new(), all: Rc::clone(&self.copied_bytes) }
    }
}

fn queue<T>(reports: &RefCell<Vec<T>>, metrics: &Metrics, report: T) {
    match reports.try_borrow_mut() {
        Ok(mut reports) if reports.len() < WAITING_MAX => reports.push(report),
        Ok(_) | Err(_) => metrics.count(Metric::Unreported),
    }
}

fn first<T>(reports: &RefCell<Vec<T>>, max: usize) -> Vec<T> {
    let Ok(mut reports) = reports.try_borrow_mut() else { return Vec::new() };
    let count = reports.len().min(max);
    reports.drain(..count).collect()
}

// === impl Copied ===

impl Copied {
    /// Appends a chunk to the body's copy. Returns false if that would exceed the worker's limit for body copies.
    pub(super) fn add(&mut self, part: &[u8]) -> bool {
        let all = self.all.get().saturating_add(part.len());
        let fits = all <= COPIED_BYTES_MAX;
        if fits {
            self.all.set(all);
            self.bytes.extend_from_slice(part);
        }
        fits
    }
}

impl Drop for Copied {
    fn drop(&mut self) {
        self.all.set(self.all.get().saturating_sub(self.bytes.len()));
    }
}
