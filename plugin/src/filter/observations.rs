//! Queues a worker's reports about observe mode, webhook events and waiting duplicates, until the root context
//! sends them to the server. No request waits for these reports.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use latchkey_core::wire::Message as _;
use latchkey_core::wire::state_v1::{self as wire, Observation, ResultReport, Waited};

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

/// The shortest interval between two calls that send statistics and observe-mode reports to the server, unless
/// a batch is full.
const GATHER_US: u64 = 1_000_000;

/// How often a worker warns that the server's version is too old for `once_per`.
const WARNING_EVERY_US: u64 = 60_000_000;

const SERVER_TOO_OLD: &str = "latchkey: the server is too old for `once_per`. It ignores the orders of observed \
     requests, so it counts no order that was paid twice, and does not protect these orders once the rule \
     enforces. Upgrade all Latchkey servers";

/// The most memory for copies of bodies that stream through the filter, in bytes per worker.
const COPIED_BYTES_MAX: usize = 32 * 1024 * 1024;

/// A worker's unsent background reports: about requests in observe mode, webhook events and waiting duplicates.
#[derive(Default)]
pub(super) struct Observations {
    waiting: RefCell<Vec<Observation>>,
    refused_events: RefCell<Vec<Observation>>,
    differing_events: RefCell<Vec<Observation>>,
    waited: RefCell<Vec<Waited>>,
    /// For each rule, how many reports of requests in observe mode never reached the server.
    lost: RefCell<BTreeMap<String, u64>>,
    /// For each call in flight, how many observe-mode reports of each rule count as lost if the call fails.
    under_way: RefCell<BTreeMap<u64, BTreeMap<String, u64>>>,
    last_call_us: Cell<u64>,
    next_warning_us: Cell<u64>,
    copied_bytes: Rc<Cell<usize>>,
}

/// How many reports of each kind, such as request counts or rejected webhook events, one server call carries.
#[derive(Clone, Copy)]
pub(super) struct Taken {
    /// How many reports in this call to the server are not retried if it fails: those about observe mode, waiting
    /// duplicates, and webhook events that were redelivered with a different body.
    observations: usize,
    refused_events: usize,
    pub(super) result_reports: usize,
    has_orders: bool,
    /// The id under which [`Observations::under_way`] tracks this call while it is in flight.
    call: u64,
}

/// A copy of a body that streams through the filter. It counts towards [`COPIED_BYTES_MAX`] until it is dropped.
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
            add(&mut lost, rule, count);
        }
    }

    pub(super) fn refuse(&self, metrics: &Metrics, event: Observation) {
        queue(&self.refused_events, metrics, event);
    }

    /// Reports a webhook event that got the replay of an earlier delivery with a different body.
    pub(super) fn differs(&self, metrics: &Metrics, event: Observation) {
        queue(&self.differing_events, metrics, event);
    }

    pub(super) fn waited(&self, metrics: &Metrics, waited: Waited) {
        queue(&self.waited, metrics, waited);
    }

    /// Takes the next batch of background reports for the server. Returns the number of reports of each kind, and
    /// the encoded body. `None` if no batch is due.
    pub(super) fn take(
        &self,
        now_us: u64,
        namespace: &str,
        results: impl FnOnce() -> Vec<ResultReport>,
        has_results: bool,
    ) -> Option<(Taken, Vec<u8>)> {
        if !has_results && self.is_empty() && self.lost.try_borrow().ok()?.is_empty() {
            return None;
        }
        let (mut waiting, refused_events) =
            (self.waiting.try_borrow_mut().ok()?, self.refused_events.try_borrow().ok()?);
        let (mut differing_events, mut waited) =
            (self.differing_events.try_borrow_mut().ok()?, self.waited.try_borrow_mut().ok()?);
        let gathers = now_us.saturating_sub(self.last_call_us.get()) < GATHER_US;
        let is_full = waiting.len().max(differing_events.len()) >= CALL_MAX
            || waited.len() >= WAITED_CALL_MAX;
        if gathers && !is_full {
            return None;
        }
        self.last_call_us.set(now_us);
        let mut bytes = 0_usize;
        let fitting = waiting.iter().take(CALL_MAX).take_while(|observation| {
            bytes = bytes.saturating_add(observation.encoded_len());
            bytes <= CALL_BYTES_MAX
        });
        let fitting = fitting.count().max(1);
        let mut observations = first(&mut waiting, fitting);
        let lost = std::mem::take(&mut *self.lost.try_borrow_mut().ok()?);
        let mut by_rule = lost.clone();
        for observation in &observations {
            add(&mut by_rule, &observation.rule, 1);
        }
        let differing_events = first(&mut differing_events, CALL_MAX);
        let waited = first(&mut waited, WAITED_CALL_MAX);
        let count =
            observations.len().saturating_add(differing_events.len()).saturating_add(waited.len());
        let mut refused_events: Vec<_> = refused_events.iter().take(CALL_MAX).cloned().collect();
        for observation in observations.iter_mut().chain(&mut refused_events) {
            observation.ago_us = now_us.saturating_sub(observation.ago_us);
        }
        let mut under_way = self.under_way.try_borrow_mut().ok()?;
        let call = under_way.last_key_value().map_or(0, |(last, _)| last.saturating_add(1));
        under_way.insert(call, by_rule);
        let has_orders = observations.iter().any(|it| it.order.is_some());
        let results = results();
        let taken = Taken {
            observations: count,
            refused_events: refused_events.len(),
            result_reports: results.len(),
            has_orders,
            call,
        };
        let message = wire::Observations {
            namespace: namespace.to_owned(),
            observations,
            refusals: refused_events,
            waited,
            differing_events,
            lost,
            results,
            reports_results: true,
        };
        Some((taken, message.encode_to_vec()))
    }

    /// Handles the end of a call that sent reports to the server. Reports of rejected webhook events are retried
    /// until they arrive, because the outage that failed this call may also have caused the rejections.
    pub(super) fn ended(&self, metrics: &Metrics, taken: Taken, arrived: bool, is_draining: bool) {
        let done = if arrived || is_draining { taken.refused_events } else { 0 };
        if let Ok(mut refused_events) = self.refused_events.try_borrow_mut() {
            let done = done.min(refused_events.len());
            refused_events.drain(..done);
        }
        let by_rule =
            self.under_way.try_borrow_mut().ok().and_then(|mut calls| calls.remove(&taken.call));
        if !arrived {
            metrics.add(Metric::Unreported, taken.observations.saturating_add(done));
            for (rule, count) in by_rule.iter().flatten() {
                self.add_lost(rule, *count);
            }
        }
    }

    /// A warning to log if `reply` shows that the server is too old for `once_per` in observe mode.
    /// At most one a minute.
    pub(super) fn warning(&self, taken: Taken, reply: &[u8], now_us: u64) -> Option<&'static str> {
        let knows_orders = wire::ObservationsReply::decode(reply).is_ok_and(|it| it.knows_orders);
        if !taken.has_orders || knows_orders || now_us < self.next_warning_us.get() {
            return None;
        }
        self.next_warning_us.set(now_us.saturating_add(WARNING_EVERY_US));
        Some(SERVER_TOO_OLD)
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

fn add(counts: &mut BTreeMap<String, u64>, rule: &str, count: u64) {
    let sum = counts.entry(rule.to_owned()).or_default();
    *sum = sum.saturating_add(count);
}

fn first<T>(reports: &mut Vec<T>, max: usize) -> Vec<T> {
    reports.drain(..reports.len().min(max)).collect()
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_filter_warns_once_a_minute_if_the_server_ignores_order_numbers_in_observe_mode() {
        let observations = Observations::default();
        let call = |order: Option<wire::ObservedOrder>, reply: &[u8], now_s: u64| {
            observations.waiting.borrow_mut().push(Observation { order, ..Observation::default() });
            let now_us = now_s.saturating_mul(1_000_000);
            let (taken, _) = observations.take(now_us, "shop", Vec::new, false).unwrap();
            observations.warning(taken, reply, now_us)
        };
        let order = || Some(wire::ObservedOrder::default());
        let new_reply = wire::ObservationsReply { knows_orders: true }.encode_to_vec();
        assert_eq!(call(None, b"", 1), None);
        assert_eq!(call(order(), &new_reply, 2), None);
        assert_eq!(call(order(), b"", 3), Some(SERVER_TOO_OLD));
        assert_eq!(call(order(), b"", 62), None);
        assert_eq!(call(order(), b"", 63), Some(SERVER_TOO_OLD));
    }
}
