//! One worker's statistics for the server: counts each request once by its *result*, which is what
//! its client got, such as `replayed` or an error's code. Envoy's debug log gets each result too.
//!
//! Only the gateway knows the result: it rejects some requests alone, and a server's reply can get
//! lost. The counts become reports, which wait here until a server has taken them. So they outlast
//! an outage of all servers.

mod misses;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use latchkey_core::config::{ClientName, Config};
use latchkey_core::http::classify::Meaning;
use latchkey_core::http::problem::Kind;
use latchkey_core::request::misses::{Missed, Reason};
use latchkey_core::time::micros;
use latchkey_core::wire::state_v1::{ResultCount, ResultReport};

use self::misses::Misses;
use super::host::{Host, IdMap};
use crate::engine::SlowPart;
use crate::responses::{BYPASSED, EXECUTED, REPLAYED};
use crate::time::Instant;

/// The client has hung up before it had a response.
pub(super) const ABANDONED: &str = "abandoned";

/// Envoy has answered with an error of its own.
pub(super) const ENVOY_ERROR: &str = "envoy-error";

/// The headline of a request that did not run, because an earlier request's outcome is unknown.
const STOPPED: &str = "stopped";

/// Once a statistics report has this many request counters, further counters omit the client's
/// name. Unauthenticated senders can make up any number of client names.
const NAMED_MAX: usize = 128;

/// The shortest time between two reports of request counts to the server. Each costs the store one
/// write.
const REPORT_EVERY: Duration = Duration::from_secs(5);

/// The most reports of request counts that are queued for the server. While the queue is full,
/// counts accumulate for the next report.
const UNSENT_MAX: usize = 24;

/// How often the filter asks for Envoy's log level, which operators can change at any time.
const LOG_LEVEL_EVERY: Duration = Duration::from_secs(1);

/// The rule and client under which a request is counted.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Attribution {
    /// The index of the request's rule.
    pub(super) rule: Option<usize>,
    /// The client's name, masked if it is a credential. Empty if it is unknown.
    pub(super) client: String,
}

/// What a client has got.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ClientResult {
    result: &'static str,
    /// The one word that says whether the request went through, such as succeeded or declined.
    /// Empty unless the client has got a response of the service, or the request was [`STOPPED`].
    /// For a refusal because of overload, it names the [`SlowPart`], if that is known.
    headline: &'static str,
}

/// A guarded request that has not been answered and counted yet.
struct OpenRequest {
    attribution: Attribution,
    /// What the service's response means, such as a success or a decline, once that is known.
    meaning: Option<Meaning>,
    /// Whether the request has found another request running with its key.
    is_conflict: bool,
    /// When the request's headers arrived. `None` unless the log level was debug.
    began_at: Option<Instant>,
}

#[derive(Default)]
struct Count {
    requests: u32,
    /// The part of `requests` that has found its key running.
    conflicts: u32,
}

struct UnsentReport {
    /// The time of the report's first count.
    since: Instant,
    report: ResultReport,
}

/// Counts one worker's requests by what their clients got, such as a replay or an error, for the
/// server's statistics.
pub(super) struct Results {
    host: Rc<dyn Host>,
    rule_names: Vec<String>,
    /// For each rule, whether it gives one name to all callers.
    fixed_clients: Vec<bool>,
    /// The requests that have no result yet, by the id of their HTTP stream.
    open: RefCell<IdMap<OpenRequest>>,
    counts: RefCell<BTreeMap<(Attribution, ClientResult), Count>>,
    misses: RefCell<Misses>,
    /// When a timer tick first saw request counts that are not yet in a statistics report for the
    /// server.
    counted_since: Cell<Option<Instant>>,
    /// The reports of request counts that wait for a call.
    unsent: RefCell<VecDeque<UnsentReport>>,
    next_report_at: Cell<Instant>,
    slow_part: Cell<Option<SlowPart>>,
    is_debugging: Cell<bool>,
    next_log_level_at: Cell<Instant>,
}

impl Results {
    pub(super) fn new(host: Rc<dyn Host>, config: &Config) -> Self {
        Self {
            rule_names: config.rules.iter().map(|rule| rule.name.clone()).collect(),
            fixed_clients: config
                .rules
                .iter()
                .map(|rule| matches!(rule.client.name, ClientName::Fixed(_)))
                .collect(),
            misses: RefCell::default(),
            open: RefCell::default(),
            counts: RefCell::default(),
            counted_since: Cell::default(),
            unsent: RefCell::default(),
            next_report_at: Cell::default(),
            slow_part: Cell::default(),
            is_debugging: Cell::new(host.is_debugging()),
            next_log_level_at: Cell::default(),
            host,
        }
    }

    pub(super) const fn is_debugging(&self) -> bool {
        self.is_debugging.get()
    }

    /// Sets what the next refusals for overload are blamed on.
    pub(super) fn set_slow_part(&self, slow_part: Option<SlowPart>) {
        self.slow_part.set(slow_part);
    }

    /// Saves the rule and client of the request on `stream`, to count the request once it is
    /// answered.
    pub(super) fn begin(&self, stream: u32, attribution: Attribution) {
        let began_at = self.is_debugging().then(|| self.host.now());
        if let Ok(mut open) = self.open.try_borrow_mut() {
            let request = OpenRequest { attribution, meaning: None, is_conflict: false, began_at };
            open.insert(stream, request);
        }
    }

    /// Removes and returns the rule and client that [`Self::begin`] saved for `stream`, without
    /// counting the request.
    pub(super) fn cancel(&self, stream: u32) -> Option<Attribution> {
        Some(self.take_open(stream)?.attribution)
    }

    fn take_open(&self, stream: u32) -> Option<OpenRequest> {
        self.open.try_borrow_mut().ok()?.remove(&stream)
    }

    pub(super) fn note_meaning(&self, stream: u32, meaning: Meaning) {
        if let Ok(mut open) = self.open.try_borrow_mut()
            && let Some(request) = open.get_mut(&stream)
        {
            request.meaning = Some(meaning);
        }
    }

    pub(super) fn note_conflict(&self, stream: u32) {
        if let Ok(mut open) = self.open.try_borrow_mut()
            && let Some(request) = open.get_mut(&stream)
        {
            request.is_conflict = true;
        }
    }

    /// Counts the result of the request on `stream`, at most once. That stream's context must be
    /// active.
    pub(super) fn end(&self, stream: u32, result: impl FnOnce() -> &'static str) {
        let Some(request) = self.take_open(stream) else { return };

        let result = result();
        // The request has passed unguarded because no server answered, which is a miss too.
        if result == BYPASSED {
            let reasons = vec![(request.attribution.rule, Reason::NoServer)];
            // It fits a rule, so it resembles a payment. Its path is no longer known here.
            let request = String::new();
            let missed = Missed { reasons, request, resembles_payment: true, ignored_key: None };
            self.count_missed(missed, None);
        }

        let headline = match request.meaning {
            Some(meaning) if matches!(result, EXECUTED | REPLAYED) => meaning.headline(),
            // A request without a meaning has not run. So this is a stopped retry, and not the
            // request whose response was lost, which gets the same error code.
            None if reports_unknown_outcome(result) => STOPPED,
            Some(_) | None => "",
        };
        self.add(request, ClientResult { result, headline });
    }

    /// Counts the active stream's request, which the service has not answered, under its rule,
    /// client and `result`.
    pub(super) fn count(&self, attribution: Attribution, result: &'static str) {
        let request =
            OpenRequest { attribution, meaning: None, is_conflict: false, began_at: None };
        self.add(request, ClientResult { result, headline: "" });
    }

    fn add(&self, request: OpenRequest, mut client_result: ClientResult) {
        let OpenRequest { attribution, is_conflict, began_at, .. } = request;
        if let Some(slow_part) = self.slow_part.get()
            && client_result.result == Kind::GatewayOverloaded.slug()
        {
            client_result.headline = slow_part.name();
        }

        if self.is_debugging.get() {
            let ClientResult { result, headline } = client_result;
            self.host.note_result(result, headline);
            let took = match began_at {
                Some(began_at) => {
                    format!(" took_us={}", micros(self.host.now().since(began_at)))
                }
                None => String::new(),
            };
            self.log("verdict", attribution.rule, &format!("result={result}{took}"));
        }

        let Ok(mut counts) = self.counts.try_borrow_mut() else { return };
        let mut key = (attribution, client_result);
        if counts.len() >= NAMED_MAX && !counts.contains_key(&key) {
            let (attribution, _) = &mut key;
            attribution.client.clear();
        }

        let count = counts.entry(key).or_default();
        count.requests = count.requests.saturating_add(1);
        if is_conflict {
            count.conflicts = count.conflicts.saturating_add(1);
        }
    }

    fn log(&self, event: &str, rule: Option<usize>, details: &str) {
        let request_id = self.host.property(&["request", "id"]).unwrap_or_default();
        let request_id = request_id.escape_ascii();
        let rule = self.rule_name(rule);
        self.host.debug(&format!(
            "latchkey: {event} request_id=\"{request_id}\" rule={rule:?} {details}"
        ));
    }

    fn rule_name(&self, rule: Option<usize>) -> &str {
        rule.and_then(|index| self.rule_names.get(index)).map_or("", String::as_str)
    }

    /// Does the periodic work, at each tick of the worker's timer.
    pub(super) fn tick(&self, now: Instant, is_draining: bool) {
        self.refresh_log_level(now);
        self.queue_report_if_due(now, is_draining);
    }

    fn refresh_log_level(&self, now: Instant) {
        if now >= self.next_log_level_at.get() {
            self.next_log_level_at.set(now.plus(LOG_LEVEL_EVERY));
            self.is_debugging.set(self.host.is_debugging());
        }
    }

    /// Turns the counts into a report for the server when one is due. A draining worker is about to
    /// stop, so it does not wait.
    fn queue_report_if_due(&self, now: Instant, is_draining: bool) {
        let Ok(mut unsent) = self.unsent.try_borrow_mut() else { return };
        if !self.has_counts() {
            return;
        }

        let since = self.counted_since.get().unwrap_or(now);
        self.counted_since.set(Some(since));
        let is_due = is_draining || now >= self.next_report_at.get();
        if !is_due || unsent.len() >= UNSENT_MAX {
            return;
        }

        let report = ResultReport {
            counts: self.take_counts(),
            misses: self.take_misses(),
            ..ResultReport::default()
        };
        unsent.push_back(UnsentReport { since, report });
        self.counted_since.set(None);
        self.next_report_at.set(now.plus(REPORT_EVERY));
    }

    fn take_counts(&self) -> Vec<ResultCount> {
        let counts = self.counts.take().into_iter();
        counts
            .map(|((attribution, ClientResult { result, headline }), count)| ResultCount {
                rule: self.rule_name(attribution.rule).to_owned(),
                client: attribution.client,
                result: result.to_owned(),
                requests: count.requests.into(),
                conflicts: Some(count.conflicts.into()),
                headline: headline.to_owned(),
                is_fixed_client: self.has_fixed_client(attribution.rule),
            })
            .collect()
    }

    fn has_fixed_client(&self, rule: Option<usize>) -> bool {
        rule.and_then(|index| self.fixed_clients.get(index)) == Some(&true)
    }

    fn has_counts(&self) -> bool {
        self.counts.try_borrow().is_ok_and(|counts| !counts.is_empty())
            || self.misses.try_borrow().is_ok_and(|misses| !misses.is_empty())
    }

    pub(super) fn queued_reports(&self) -> usize {
        self.unsent.try_borrow().map_or(0, |unsent| unsent.len())
    }

    /// Takes the oldest queued report, and sets its age: the time since its first count.
    pub(super) fn take_report(&self, now: Instant) -> Option<ResultReport> {
        let UnsentReport { since, report } = self.unsent.try_borrow_mut().ok()?.pop_front()?;
        Some(ResultReport { ago_us: micros(now.since(since)), ..report })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queued_reports() == 0 && !self.has_counts()
    }
}

fn reports_unknown_outcome(result: &str) -> bool {
    result == Kind::OutcomeUnknown.slug() || result == Kind::AttemptsExhausted.slug()
}
