//! A worker's reports of observed requests and refused events, until the root context sends them.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use latchkey_core::wire::Message as _;
use latchkey_core::wire::state_v1::{self as wire, Observation};

use super::metrics::Metrics;
use crate::metric::Metric;

/// The most reports that wait, and the most in one call.
const WAITING_MAX: usize = 4096;
const CALL_MAX: usize = 1000;

/// How long reports gather, unless a call is full.
const GATHER_US: u64 = 1_000_000;

/// The most memory for bodies that pass, in bytes per worker.
const COPIED_BYTES_MAX: usize = 32 * 1024 * 1024;

/// What a worker has observed and not reported.
#[derive(Default)]
pub(super) struct Observations {
    waiting: RefCell<Vec<Observation>>,
    refused_events: RefCell<Vec<Observation>>,
    last_call_us: Cell<u64>,
    copied_bytes: Rc<Cell<usize>>,
}

/// How many reports a call has.
#[derive(Clone, Copy)]
pub(super) struct Taken {
    observations: usize,
    refused_events: usize,
}

/// A body that passes. Its memory counts until it is dropped.
pub(super) struct Copied {
    pub(super) bytes: Vec<u8>,
    all: Rc<Cell<usize>>,
}

// === impl Observations ===

impl Observations {
    pub(super) fn put(&self, metrics: &Metrics, observation: Observation) {
        metrics.count(Metric::Observed);
        match self.waiting.try_borrow_mut() {
            Ok(mut waiting) if waiting.len() < WAITING_MAX => waiting.push(observation),
            Ok(_) | Err(_) => metrics.count(Metric::Unreported),
        }
    }

    pub(super) fn refuse(&self, metrics: &Metrics, event: Observation) {
        match self.refused_events.try_borrow_mut() {
            Ok(mut refused_events) if refused_events.len() < WAITING_MAX => {
                refused_events.push(event)
            }
            Ok(_) | Err(_) => metrics.count(Metric::Unreported),
        }
    }

    /// The next call. `None` if it is not time.
    pub(super) fn take(&self, now_us: u64, namespace: &str) -> Option<(Taken, Vec<u8>)> {
        let (mut waiting, refused_events) =
            (self.waiting.try_borrow_mut().ok()?, self.refused_events.try_borrow().ok()?);
        let gathers = now_us.saturating_sub(self.last_call_us.get()) < GATHER_US;
        if waiting.is_empty() && refused_events.is_empty() || gathers && waiting.len() < CALL_MAX {
            return None;
        }
        self.last_call_us.set(now_us);
        let count = waiting.len().min(CALL_MAX);
        let mut observations: Vec<_> = waiting.drain(..count).collect();
        let mut refused_events: Vec<_> = refused_events.iter().take(CALL_MAX).cloned().collect();
        for observation in observations.iter_mut().chain(&mut refused_events) {
            observation.ago_us = now_us.saturating_sub(observation.ago_us);
        }
        let taken = Taken { observations: count, refused_events: refused_events.len() };
        let message = wire::Observations {
            namespace: namespace.to_owned(),
            observations,
            refusals: refused_events,
        };
        Some((taken, message.encode_to_vec()))
    }

    /// The call has ended. Refused events are sent until they arrive, because an outage can be their cause.
    pub(super) fn ended(&self, metrics: &Metrics, taken: Taken, arrived: bool, is_draining: bool) {
        let done = if arrived || is_draining { taken.refused_events } else { 0 };
        if let Ok(mut refused_events) = self.refused_events.try_borrow_mut() {
            let done = done.min(refused_events.len());
            refused_events.drain(..done);
        }
        if !arrived {
            metrics.add(Metric::Unreported, taken.observations.saturating_add(done));
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        [&self.waiting, &self.refused_events]
            .iter()
            .all(|it| it.try_borrow().is_ok_and(|it| it.is_empty()))
    }

    pub(super) fn copy(&self) -> Copied {
        Copied { bytes: Vec::new(), all: Rc::clone(&self.copied_bytes) }
    }
}

// === impl Copied ===

impl Copied {
    /// Adds a part, unless that is too much memory.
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
