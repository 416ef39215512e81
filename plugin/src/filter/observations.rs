//! A worker's reports of observed requests, until the root context sends them.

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
    last_call_us: Cell<u64>,
    copied_bytes: Rc<Cell<usize>>,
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

    /// The next call, and how many reports it has. `None` if it is not time.
    pub(super) fn take(&self, now_us: u64, namespace: &str) -> Option<(usize, Vec<u8>)> {
        let mut waiting = self.waiting.try_borrow_mut().ok()?;
        let gathers = now_us.saturating_sub(self.last_call_us.get()) < GATHER_US;
        if waiting.is_empty() || gathers && waiting.len() < CALL_MAX {
            return None;
        }
        self.last_call_us.set(now_us);
        let count = waiting.len().min(CALL_MAX);
        let mut observations: Vec<_> = waiting.drain(..count).collect();
        for observation in &mut observations {
            observation.ago_us = now_us.saturating_sub(observation.ago_us);
        }
        let message = wire::Observations { namespace: namespace.to_owned(), observations };
        Some((count, message.encode_to_vec()))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.try_borrow().is_ok_and(|waiting| waiting.is_empty())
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
