//! Metrics in Prometheus' text format.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use latchkey_admin_api::token_infos;
use latchkey_core::record::counter::{Counter, Counts};
use latchkey_state::endpoint::{BatchResult, Endpoint, OperationKind, ResultKind, STORE_BOUNDS_MS};
use latchkey_state::reports::refused_events::Refusals;
use latchkey_state::{Driver, Space, SpaceLimit};
use tokio::time::timeout;

use super::connections::Connections;
use super::files::Certificate;
use super::held::{HeldKeys, StuckCounts};
use super::{StoreHealth, expiries};

/// The time limit for what the store counts. Prometheus usually waits 10 s.
const STORE_TIMEOUT: Duration = Duration::from_secs(2);

/// The name, the type and the help of a metric.
struct Family(&'static str, &'static str, &'static str);

const BUILD_INFO: Family =
    Family("latchkey_build_info", "gauge", "Always 1. The label has the version.");
const STORE_UP: Family =
    Family("latchkey_store_up", "gauge", "1 if the store answers and takes new keys, otherwise 0.");
const UNWRITABLE: Family = Family(
    "latchkey_store_unwritable",
    "gauge",
    "1 if the store answers but takes no new keys, for example because it is full.",
);
const EXPIRY: Family = Family(
    "latchkey_expiry_timestamp_seconds",
    "gauge",
    "When a `certificate`, a `gateway_token`, or an `admin_token` that was made for over 14 days expires.",
);
const STORE_SIZE: Family =
    Family("latchkey_store_size_bytes", "gauge", "The disk or memory that the store takes.");
const STORE_CAPACITY: Family = Family(
    "latchkey_store_capacity_bytes",
    "gauge",
    "The disk of SQLite, or the maxmemory of the fullest Redis. Postgres does not tell it.",
);
const STORE_FREE: Family =
    Family("latchkey_store_free_bytes", "gauge", "What is left of that capacity.");
const CLOCK_JUMPS: Family = Family(
    "latchkey_store_clock_jumps_total",
    "counter",
    "How often the store's clock jumped by more than 2 s.",
);
const STORE_LOST: Family = Family(
    "latchkey_store_lost_total",
    "counter",
    "How often the store was found empty, older, damaged or replaced.",
);
const LOSS_OPEN: Family = Family(
    "latchkey_store_loss_open",
    "gauge",
    "1 while the store is damaged, or a loss is not acknowledged.",
);
const CONNECTIONS: Family =
    Family("latchkey_connections", "gauge", "Connections to the state endpoint.");
const GATEWAY_WORKERS: Family = Family(
    "latchkey_gateway_workers",
    "gauge",
    "Workers of gateways that called this server within the last minute.",
);
const GATEWAY_EXECUTIONS: Family = Family(
    "latchkey_gateway_executions_in_flight",
    "gauge",
    "Running executions of those workers at their last call.",
);
const BATCHES: Family =
    Family("latchkey_batches_total", "counter", "Batches of operations, by result.");
const OPERATIONS: Family = Family(
    "latchkey_operations_total",
    "counter",
    "Operations in answered batches, by kind and result.",
);

const STORE_TIME: Family = Family(
    "latchkey_store_duration_seconds",
    "histogram",
    "How long the store took over a batch, also if it failed.",
);
const CLAIMS: Family =
    Family("latchkey_claims_total", "counter", "Executions that this server allowed, by rule.");
const UNKNOWN_RESULTS: Family = Family(
    "latchkey_unknown_results_total",
    "counter",
    "Requests that ended without a known result, by rule.",
);
const DUPLICATES: Family =
    Family("latchkey_duplicates_total", "counter", "Requests that may have run twice, by rule.");
const HELD_KEYS: Family =
    Family("latchkey_held_keys", "gauge", "Keys that need a decision, by rule.");
const EXHAUSTED_KEYS: Family =
    Family("latchkey_exhausted_keys", "gauge", "Keys that are out of attempts, by rule.");

const DROPPED_KEYS: Family = Family(
    "latchkey_stranger_keys_dropped_total",
    "counter",
    "Keys that this server dropped at `stranger_keys_max`, by rule and kind: `refused`, `failed` or `held`.",
);

const BUFFER_DROPS: Family = Family(
    "latchkey_buffer_dropped_total",
    "counter",
    "What this server gathered for reports and searches, and dropped instead of storing it, by buffer.",
);

const REFUSED_EVENTS: Family = Family(
    "latchkey_refused_events_total",
    "counter",
    "Deliveries of events that gateways refused for good, by rule and reason.",
);

const LAST_REFUSAL: Family = Family(
    "latchkey_last_refused_event_timestamp_seconds",
    "gauge",
    "The Unix time of the last such delivery, if it was within a week.",
);

/// The sources of the metrics.
pub(super) struct Metrics {
    endpoint: Endpoint,
    driver: Arc<Driver>,
    health: Arc<StoreHealth>,
    connections: Connections,
    certificate: Option<Certificate>,
    held: HeldKeys,
}

impl Metrics {
    /// The metrics of a server.
    #[must_use]
    pub(super) fn new(
        endpoint: Endpoint,
        driver: Arc<Driver>,
        health: Arc<StoreHealth>,
        connections: Connections,
        certificate: Option<Certificate>,
    ) -> Self {
        let held = HeldKeys::new(driver.clone());
        Self { endpoint, driver, health, connections, certificate, held }
    }

    /// All current values. If the store does not answer, its counts are missing.
    pub(super) async fn text(&self) -> String {
        let (counts, held, refusals, space, tokens) = tokio::join!(
            timeout(STORE_TIMEOUT, self.driver.counts()),
            self.held.by_rule(),
            timeout(STORE_TIMEOUT, Refusals::read(&self.driver, None)),
            timeout(STORE_TIMEOUT, self.driver.space()),
            timeout(STORE_TIMEOUT, token_infos(&self.driver)),
        );
        let mut text = Text(String::with_capacity(8 << 10));
        self.of_server(&mut text);
        self.of_callers(&mut text);
        text.family(&EXPIRY);
        let tokens = tokens.ok().and_then(Result::ok).unwrap_or_default();
        for ((kind, name), end) in expiries::all(self.certificate.as_ref(), &self.endpoint, tokens)
        {
            text.sample(&EXPIRY, &[("kind", kind), ("name", &name)], end);
        }
        if let Ok(Ok(counts)) = counts {
            of_store(&mut text, &counts);
        }
        if let Some(StuckCounts { held, out_of_attempts, .. }) = held {
            for (family, by_rule) in [(&HELD_KEYS, held), (&EXHAUSTED_KEYS, out_of_attempts)] {
                text.family(family);
                for (rule, keys) in &by_rule {
                    text.sample(family, &[("rule", rule)], *keys);
                }
            }
        }
        if let Ok(Ok(refusals)) = refusals {
            of_refusals(&mut text, &refusals);
        }
        if let Ok(Ok(Space { used, limit })) = space {
            text.value(&STORE_SIZE, used);
            if let Some(SpaceLimit { free, capacity }) = limit {
                text.value(&STORE_CAPACITY, capacity);
                text.value(&STORE_FREE, free);
            }
        }
        text.0
    }

    fn of_server(&self, text: &mut Text) {
        text.family(&BUILD_INFO);
        text.sample(&BUILD_INFO, &[("version", env!("CARGO_PKG_VERSION"))], 1);
        text.value(&STORE_UP, self.health.ready(Instant::now()).is_ok().into());
        text.value(&UNWRITABLE, self.health.unwritable(Instant::now()).is_some().into());
        text.value(&STORE_LOST, self.health.losses.count.load(Ordering::Relaxed));
        text.value(&LOSS_OPEN, self.health.losses.is_open.load(Ordering::Relaxed).into());
        text.value(&CLOCK_JUMPS, self.driver.clock_jumps());
        text.value(&CONNECTIONS, self.connections.count() as u64);
    }

    fn of_callers(&self, text: &mut Text) {
        let live = self.endpoint.gateways().live(Instant::now());
        text.value(&GATEWAY_WORKERS, live.workers);
        text.value(&GATEWAY_EXECUTIONS, live.executions_in_flight);
        let meters = self.endpoint.meters();
        text.family(&BATCHES);
        for result in BatchResult::ALL {
            text.sample(&BATCHES, &[("result", result.name())], meters.batches(*result));
        }
        text.family(&OPERATIONS);
        for kind in OperationKind::ALL {
            for result in ResultKind::ALL {
                let labels = [("kind", kind.name()), ("result", result.name())];
                text.sample(&OPERATIONS, &labels, meters.operations(*kind, *result));
            }
        }
        let (times, sum) = meters.store_times();
        text.histogram(&STORE_TIME, &times, sum);
        let rules = self.endpoint.statistics().incidents();
        text.family(&CLAIMS);
        for (rule, counts) in &rules {
            text.sample(&CLAIMS, &[("rule", rule)], counts.claims);
        }
        text.family(&UNKNOWN_RESULTS);
        for (rule, counts) in &rules {
            text.sample(&UNKNOWN_RESULTS, &[("rule", rule)], counts.unknown_results);
        }
        text.family(&DUPLICATES);
        for (rule, counts) in &rules {
            text.sample(&DUPLICATES, &[("rule", rule)], counts.duplicates);
        }
        text.family(&DROPPED_KEYS);
        for dropped in self.driver.bookkeeping().strangers.dropped_keys() {
            let labels = [("rule", dropped.rule.as_str()), ("kind", dropped.leftover.name())];
            text.sample(&DROPPED_KEYS, &labels, dropped.count);
        }
        text.family(&BUFFER_DROPS);
        for dropped in self.endpoint.dropped() {
            text.sample(&BUFFER_DROPS, &[("buffer", dropped.buffer)], dropped.count);
        }
    }
}

fn of_store(text: &mut Text, counts: &Counts) {
    for counter in Counter::ALL {
        text.value(&family_of(counter), counts.get(counter));
    }
}

fn of_refusals(text: &mut Text, refusals: &Refusals) {
    text.family(&REFUSED_EVENTS);
    // Shows that the store was read, also if no event was ever refused.
    text.sample(&REFUSED_EVENTS, &[("rule", ""), ("reason", "")], 0);
    for (rule, reasons) in &refusals.counts {
        for (reason, count) in reasons {
            text.sample(&REFUSED_EVENTS, &[("rule", rule), ("reason", reason)], *count);
        }
    }
    text.family(&LAST_REFUSAL);
    // The latest event comes first, so it is added last.
    let times = refusals.events.iter().rev().map(|it| ((&*it.rule, &*it.reason), it.last_at_us));
    for ((rule, reason), at_us) in times.chain([(("", ""), 0)]).collect::<BTreeMap<_, _>>() {
        text.sample(&LAST_REFUSAL, &[("rule", rule), ("reason", reason)], at_us / 1_000_000);
    }
}

/// The metric of a count in the store, which is the same on all servers.
const fn family_of(counter: Counter) -> Family {
    let (name, help) = match counter {
        Counter::Restored => {
            ("latchkey_restored_total", "Records re-created after data loss in the store.")
        }
        Counter::SuspectedDuplicates => {
            ("latchkey_suspected_duplicates_total", "Requests that may have run twice.")
        }
        Counter::TakeOvers => (
            "latchkey_take_overs_total",
            "Retries that took over from an attempt whose lease was lost.",
        ),
        Counter::Holds => ("latchkey_holds_total", "Keys that were held."),
        Counter::ExpiredUnresolved => (
            "latchkey_expired_unresolved_total",
            "Keys that expired although their request may have had an effect, and nobody had released them.",
        ),
    };
    Family(name, "counter", help)
}

/// The metrics' text.
struct Text(String);

impl Text {
    fn family(&mut self, family: &Family) {
        let Family(name, kind, help) = family;
        let _ = writeln!(self.0, "# HELP {name} {help}\n# TYPE {name} {kind}");
    }

    /// A metric without labels.
    fn value(&mut self, family: &Family, value: u64) {
        self.family(family);
        self.sample(family, &[], value);
    }

    /// `times` has the cumulative count for each bound, and then the total.
    fn histogram(&mut self, family: &Family, times: &[u64], sum: Duration) {
        self.family(family);
        let bounds = STORE_BOUNDS_MS.iter().map(|ms| (*ms as f64 / 1_000.0).to_string());
        for (bound, count) in bounds.chain(["+Inf".to_owned()]).zip(times) {
            let _ = writeln!(self.0, "{}_bucket{{le=\"{bound}\"}} {count}", family.0);
        }
        let (sum, all) = (sum.as_secs_f64(), times.last().copied().unwrap_or(0));
        let _ = writeln!(self.0, "{0}_sum {sum}\n{0}_count {all}", family.0);
    }

    fn sample(&mut self, family: &Family, labels: &[(&str, &str)], value: u64) {
        self.0.push_str(family.0);
        for (at, (label, text)) in labels.iter().enumerate() {
            let before = if at == 0 { '{' } else { ',' };
            // Gateways name the rules.
            let text = text.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
            let _ = write!(self.0, "{before}{label}=\"{text}\"");
        }
        let after = if labels.is_empty() { "" } else { "}" };
        let _ = writeln!(self.0, "{after} {value}");
    }
}
