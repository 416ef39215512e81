//! Counts each request once by what its client got, and writes that result to the debug log.
//!
//! Only the gateway knows the result: it rejects some requests alone, and a server's reply can get lost. The counts
//! become reports, which wait here until a server has taken them. So they outlast an outage of all servers.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use latchkey_core::config::Config;
use latchkey_core::wire::Message as _;
use latchkey_core::wire::state_v1::{ResultCount, ResultReport};

use super::host::{Host, IdMap};

/// The client has hung up before it had a response.
pub(super) const ABANDONED: &str = "abandoned";

/// Envoy has answered with an error of its own.
pub(super) const ENVOY_ERROR: &str = "envoy-error";

/// Once a statistics report has this many request counters, further counters omit the client's name.
/// Unauthenticated senders can make up any number of client names.
const NAMED_MAX: usize = 128;

/// The shortest time between two reports of request counts to the server. Each costs the store one write.
const REPORT_EVERY_US: u64 = 5_000_000;

/// The most reports of request counts that are queued for the server. While the queue is full, counts
/// accumulate for the next report.
const UNSENT_MAX: usize = 24;

/// Reports of request counts are added to one call to the server until they reach this size, in bytes.
const CALL_BYTES_MAX: usize = 256 * 1024;

/// How often the filter asks for Envoy's log level, which operators can change at any time.
const LOG_LEVEL_EVERY_US: u64 = 1_000_000;

/// The rule and client under which a request is counted.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Origin {
    /// The index of the request's rule.
    pub(super) rule: Option<usize>,
    /// The client's name, masked if it is a credential. Empty if it is unknown.
    pub(super) client: String,
}

/// Counts one worker's requests by what their clients got, such as a replay or an error, for the server's statistics.
pub(super) struct Results {
    host: Rc<dyn Host>,
    rule_names: Vec<String>,
    worker: [u8; 16],
    /// The rule and client of each guarded request that has not been answered and counted yet, by stream.
    open: RefCell<IdMap<Origin>>,
    counts: RefCell<BTreeMap<(Origin, &'static str), u64>>,
    /// When a timer tick first saw request counts that are not yet in a statistics report for the server.
    counted_since_us: Cell<Option<u64>>,
    /// The reports of request counts that no server has acknowledged. While a report is queued, its `ago_us` is
    /// not an age, but a timestamp on the worker's clock.
    unsent: RefCell<VecDeque<ResultReport>>,
    next_report: Cell<u64>,
    next_report_us: Cell<u64>,
    is_debugging: Cell<bool>,
    next_log_level_us: Cell<u64>,
}

impl Results {
    pub(super) fn new(host: Rc<dyn Host>, config: &Config, worker: [u8; 16]) -> Self {
        Self {
            rule_names: config.rules.iter().map(|rule| rule.name.clone()).collect(),
            worker,
            open: RefCell::default(),
            counts: RefCell::default(),
            counted_since_us: Cell::default(),
            unsent: RefCell::default(),
            next_report: Cell::default(),
            next_report_us: Cell::default(),
            is_debugging: Cell::new(host.is_debugging()),
            next_log_level_us: Cell::default(),
            host,
        }
    }

    /// Saves the rule and client of the request on `stream`, to count the request once it is answered.
    pub(super) fn begin(&self, stream: u32, origin: Origin) {
        if let Ok(mut open) = self.open.try_borrow_mut() {
            open.insert(stream, origin);
        }
    }

    /// Removes and returns the rule and client that [`Self::begin`] saved for `stream`, without counting the request.
    pub(super) fn cancel(&self, stream: u32) -> Option<Origin> {
        self.open.try_borrow_mut().ok()?.remove(&stream)
    }

    /// Counts the result of the request on `stream`, at most once. That stream's context must be active.
    pub(super) fn end(&self, stream: u32, result: impl FnOnce() -> &'static str) {
        if let Some(origin) = self.cancel(stream) {
            self.count(origin, result());
        }
    }

    /// Counts the active stream's request under its rule, client and `result`.
    pub(super) fn count(&self, origin: Origin, result: &'static str) {
        if self.is_debugging.get() {
            self.log(&origin, result);
        }
        let Ok(mut counts) = self.counts.try_borrow_mut() else { return };
        let mut key = (origin, result);
        if counts.len() >= NAMED_MAX && !counts.contains_key(&key) {
            key.0.client.clear();
        }
        let requests = counts.entry(key).or_default();
        *requests = requests.saturating_add(1);
    }

    fn log(&self, origin: &Origin, result: &str) {
        let request_id = self.host.property(&["request", "id"]).unwrap_or_default();
        let (request_id, rule) = (request_id.escape_ascii(), self.rule_name(origin));
        self.host.debug(&format!(
            "latchkey: verdict request_id=\"{request_id}\" rule={rule:?} result={result}"
        ));
    }

    fn rule_name(&self, origin: &Origin) -> &str {
        origin.rule.and_then(|index| self.rule_names.get(index)).map_or("", String::as_str)
    }

    /// Turns the request counts into a report for the server when one is due. A draining worker does not wait.
    pub(super) fn tick(&self, now_us: u64, is_draining: bool) {
        if now_us >= self.next_log_level_us.get() {
            self.next_log_level_us.set(now_us.saturating_add(LOG_LEVEL_EVERY_US));
            self.is_debugging.set(self.host.is_debugging());
        }
        let (Ok(mut counts), Ok(mut unsent)) =
            (self.counts.try_borrow_mut(), self.unsent.try_borrow_mut())
        else {
            return;
        };
        if counts.is_empty() {
            return;
        }
        let since_us = self.counted_since_us.get().unwrap_or(now_us);
        self.counted_since_us.set(Some(since_us));
        let is_due = is_draining || now_us >= self.next_report_us.get();
        if !is_due || unsent.len() >= UNSENT_MAX {
            return;
        }
        let counts =
            std::mem::take(&mut *counts).into_iter().map(|((origin, result), requests)| {
                let rule = self.rule_name(&origin).to_owned();
                ResultCount { rule, client: origin.client, result: result.to_owned(), requests }
            });
        let number = self.next_report.get();
        let id = [&self.worker[..], &number.to_be_bytes()].concat();
        unsent.push_back(ResultReport { id, ago_us: since_us, counts: counts.collect() });
        self.counted_since_us.set(None);
        self.next_report.set(number.wrapping_add(1));
        self.next_report_us.set(now_us.saturating_add(REPORT_EVERY_US));
    }

    pub(super) fn has_reports(&self) -> bool {
        self.unsent.try_borrow().is_ok_and(|unsent| !unsent.is_empty())
    }

    /// Copies of the oldest unacknowledged reports of request counts, as many as fit in one call to the server.
    pub(super) fn next_reports(&self, now_us: u64) -> Vec<ResultReport> {
        let (mut reports, mut bytes) = (Vec::new(), 0_usize);
        let Ok(unsent) = self.unsent.try_borrow() else { return reports };
        for report in unsent.iter() {
            if bytes >= CALL_BYTES_MAX {
                break;
            }
            bytes = bytes.saturating_add(report.encoded_len());
            reports.push(ResultReport {
                ago_us: now_us.saturating_sub(report.ago_us),
                ..report.clone()
            });
        }
        reports
    }

    /// Drops the `count` oldest reports of request counts, after they have reached the server or were given up.
    pub(super) fn drop_reports(&self, count: usize) {
        if let Ok(mut unsent) = self.unsent.try_borrow_mut() {
            let count = count.min(unsent.len());
            unsent.drain(..count);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        !self.has_reports() && self.counts.try_borrow().is_ok_and(|counts| counts.is_empty())
    }
}
