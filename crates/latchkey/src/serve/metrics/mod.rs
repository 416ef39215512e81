//! Collects the values of the server's metrics for each scrape. `families.rs` has their names and
//! help texts.

mod cached;
mod expiries;
mod families;
mod stuck_keys;
mod tasks;
mod text;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use latchkey_admin_api::{AdminPlane, token_infos};
use latchkey_api::Named as _;
use latchkey_api::access::TokenInfo;
use latchkey_api::overview::setup::ServerSetup;
use latchkey_api::overview::status::{Finding, FindingKind};
use latchkey_core::record::counter::{Counter, Counts};
use latchkey_core::time::StoreTime;
use latchkey_state::endpoint::{BatchResult, Endpoint, OperationKind, ResultKind};
use latchkey_state::reports::refused_events::Refusals;
use latchkey_state::{Driver, Space, SpaceLimit};
use parking_lot::Mutex;
use tokio::time::timeout;

use super::background::TaskStatuses;
use super::health::StoreHealth;
use super::listeners::Connections;
use super::listeners::certificate::Certificate;
use cached::Cached;
use stuck_keys::{StuckCounts, StuckKeys};
use text::Text;

/// The time limit for what the store counts. Prometheus usually waits 10 s.
const STORE_TIMEOUT: Duration = Duration::from_secs(2);

/// The sources of the metrics.
pub(super) struct Metrics {
    endpoint: Endpoint,
    driver: Arc<Driver>,
    health: Arc<StoreHealth>,
    connections: Connections,
    certificate: Option<Certificate>,
    tasks: TaskStatuses,
    stuck_keys: StuckKeys,
    admin: Option<AdminPlane>,
    findings: Cached<Vec<Finding>>,
    setup: Arc<Mutex<ServerSetup>>,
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
        tasks: TaskStatuses,
    ) -> Self {
        let stuck_keys = StuckKeys::new(driver.clone(), endpoint.asked_rules());
        Self {
            endpoint,
            driver,
            health,
            connections,
            certificate,
            tasks,
            stuck_keys,
            admin: None,
            findings: Cached::default(),
            setup: Arc::default(),
        }
    }

    /// Adds what the admin plane counts, if the server has one.
    #[must_use]
    pub(super) fn with_admin(self, admin: Option<AdminPlane>) -> Self {
        Self { admin, ..self }
    }

    /// Records the time of each scrape in `setup`, for `latchkey check --production`.
    #[must_use]
    pub(super) fn noting_scrapes_in(self, setup: Arc<Mutex<ServerSetup>>) -> Self {
        Self { setup, ..self }
    }

    /// All current values. If the store does not answer, its counts are missing.
    pub(super) async fn text(&self) -> String {
        self.setup.lock().scraped_at_us = Some(self.driver.moment().now);

        let (findings, counts, stuck_counts, refusals, space, tokens) = tokio::join!(
            self.findings(),
            timeout(STORE_TIMEOUT, self.driver.counts()),
            self.stuck_keys.by_rule(),
            timeout(STORE_TIMEOUT, Refusals::read(&self.driver, None)),
            timeout(STORE_TIMEOUT, self.driver.space()),
            timeout(STORE_TIMEOUT, token_infos(&self.driver)),
        );

        let mut text = Text(String::with_capacity(8 << 10));
        if self.admin.is_some() {
            write_status(&mut text, findings.as_deref());
        }
        self.write_server(&mut text);
        self.write_gateways(&mut text);
        self.write_batches(&mut text);
        self.write_incidents(&mut text);
        self.write_drops(&mut text);
        self.write_requests(&mut text);
        tasks::write(&mut text, &self.tasks.current());
        self.write_expiries(&mut text, tokens.ok().and_then(Result::ok).unwrap_or_default());

        if let Ok(Ok(counts)) = counts {
            write_stored_counts(&mut text, &counts);
        }
        if let Some(stuck_counts) = stuck_counts {
            write_stuck_keys(&mut text, &stuck_counts);
        }
        if let Ok(Ok(refusals)) = refusals {
            write_refused_events(&mut text, &refusals);
        }
        if let Ok(Ok(space)) = space {
            write_space(&mut text, &space);
        }
        text.0
    }

    /// `None` without an admin API, and also if the store is too slow or too damaged for a status.
    async fn findings(&self) -> Option<Vec<Finding>> {
        let admin = self.admin.clone()?;
        self.findings.get(async move { admin.findings().await }).await
    }

    fn write_server(&self, text: &mut Text) {
        text.family(&families::BUILD_INFO);
        text.sample(&families::BUILD_INFO, &[("version", env!("CARGO_PKG_VERSION"))], 1);
        text.value(&families::STORE_UP, self.health.ready(Instant::now()).is_ok().into());
        text.value(&families::UNWRITABLE, self.health.unwritable(Instant::now()).is_some().into());
        text.value(&families::STORE_LOST, self.health.losses.count.load(Ordering::Relaxed));
        text.value(&families::LOSS_OPEN, self.health.losses.is_open.load(Ordering::Relaxed).into());
        text.value(&families::CLOCK_JUMPS, self.driver.clock_jumps());
        text.value(&families::ORDERS_PAID_TWICE, self.driver.bookkeeping().orders.paid_twice());
        text.value(&families::CONNECTIONS, self.connections.count() as u64);
    }

    fn write_expiries(&self, text: &mut Text, tokens: Vec<TokenInfo>) {
        text.family(&families::EXPIRY);
        let expiries = expiries::all(self.certificate.as_ref(), &self.endpoint, tokens);
        for ((kind, name), end) in expiries {
            text.sample(&families::EXPIRY, &[("kind", kind), ("name", &name)], end);
        }
    }

    fn write_requests(&self, text: &mut Text) {
        let rules = self.endpoint.statistics().totals();

        text.family(&families::REQUESTS);
        for (rule, totals) in &rules {
            let outcomes = totals.sums.outcomes();
            for (outcome, requests) in [
                ("succeeded", outcomes.succeeded),
                ("declined", outcomes.declined),
                ("failed", outcomes.failed),
                ("duplicates_stopped", outcomes.duplicates_stopped),
                ("unclear", outcomes.unclear),
            ] {
                text.sample(&families::REQUESTS, &[("rule", rule), ("outcome", outcome)], requests);
            }
        }

        text.family(&families::FOUND_RUNNING);
        for (rule, totals) in &rules {
            text.sample(&families::FOUND_RUNNING, &[("rule", rule)], totals.sums.found_running);
        }

        text.family(&families::MISSED);
        for (rule, totals) in &rules {
            for (reason, requests) in &totals.missed {
                text.sample(
                    &families::MISSED,
                    &[("rule", rule), ("reason", reason.name())],
                    *requests,
                );
            }
        }
    }

    fn write_gateways(&self, text: &mut Text) {
        let live = self.endpoint.gateways().live(Instant::now());
        text.value(&families::GATEWAY_WORKERS, live.workers);
        text.value(&families::GATEWAY_EXECUTIONS, live.executions_in_flight);
    }

    fn write_batches(&self, text: &mut Text) {
        let meters = self.endpoint.meters();

        text.family(&families::BATCHES);
        for result in BatchResult::ALL {
            text.sample(&families::BATCHES, &[("result", result.name())], meters.batches(*result));
        }

        text.family(&families::OPERATIONS);
        for kind in OperationKind::ALL {
            for result in ResultKind::ALL {
                let labels = [("kind", kind.name()), ("result", result.name())];
                text.sample(&families::OPERATIONS, &labels, meters.operations(*kind, *result));
            }
        }

        let (times, sum) = meters.store_times();
        text.histogram(&families::STORE_TIME, &times, sum);
    }

    fn write_incidents(&self, text: &mut Text) {
        let rules = self.endpoint.statistics().incidents();

        text.family(&families::CLAIMS);
        for (rule, counts) in &rules {
            text.sample(&families::CLAIMS, &[("rule", rule)], counts.claims);
        }

        text.family(&families::UNKNOWN_RESULTS);
        for (rule, counts) in &rules {
            text.sample(&families::UNKNOWN_RESULTS, &[("rule", rule)], counts.unknown_results);
        }

        text.family(&families::QUESTIONS);
        for asked in self.admin.iter().flat_map(AdminPlane::question_counts) {
            let labels = [("rule", asked.rule.as_str()), ("answer", asked.answer.name())];
            text.sample(&families::QUESTIONS, &labels, asked.count);
        }

        text.family(&families::ASK_ADDRESS_FAILING);
        for (rule, is_failing) in self.admin.iter().flat_map(AdminPlane::failing_addresses) {
            text.sample(&families::ASK_ADDRESS_FAILING, &[("rule", &rule)], u64::from(is_failing));
        }

        text.family(&families::DUPLICATES);
        for (rule, counts) in &rules {
            text.sample(&families::DUPLICATES, &[("rule", rule)], counts.duplicates);
        }
    }

    fn write_drops(&self, text: &mut Text) {
        text.family(&families::DROPPED_KEYS);
        for dropped in self.driver.bookkeeping().strangers.dropped_keys() {
            let labels = [("rule", dropped.rule.as_str()), ("kind", dropped.leftover.name())];
            text.sample(&families::DROPPED_KEYS, &labels, dropped.count);
        }

        text.family(&families::BUFFER_DROPS);
        for dropped in self.endpoint.dropped() {
            text.sample(&families::BUFFER_DROPS, &[("buffer", dropped.buffer)], dropped.count);
        }
    }
}

/// Writes the findings of `latchkey status`. `None` means that the store is too slow or too damaged
/// for a status, which counts as an urgent finding.
fn write_status(text: &mut Text, findings: Option<&[Finding]>) {
    let must_act = findings.is_none_or(|findings| !findings.is_empty());
    text.value(&families::MUST_ACT, must_act.into());

    text.family(&families::FINDING);
    let Some(findings) = findings else {
        let (no_rule, is_urgent) = ("", true);
        write_finding(text, FindingKind::Unavailable, no_rule, is_urgent);
        return;
    };
    for finding in findings {
        write_finding(text, finding.kind, &finding.rule, finding.is_urgent);
    }
}

fn write_finding(text: &mut Text, kind: FindingKind, rule: &str, is_urgent: bool) {
    let urgent = if is_urgent { "true" } else { "false" };
    let labels = [("kind", kind.name()), ("rule", rule), ("urgent", urgent)];
    text.sample(&families::FINDING, &labels, 1);
}

fn write_stuck_keys(text: &mut Text, counts: &StuckCounts) {
    for (family, by_rule) in [
        (&families::HELD_KEYS, &counts.held),
        (&families::ASKING_KEYS, &counts.asking),
        (&families::EXHAUSTED_KEYS, &counts.out_of_attempts),
    ] {
        text.family(family);
        for (rule, keys) in by_rule {
            text.sample(family, &[("rule", rule)], *keys);
        }
    }
}

fn write_space(text: &mut Text, space: &Space) {
    text.value(&families::STORE_SIZE, space.used);
    if let Some(SpaceLimit { free, capacity }) = space.limit {
        text.value(&families::STORE_CAPACITY, capacity);
        text.value(&families::STORE_FREE, free);
    }
}

fn write_stored_counts(text: &mut Text, counts: &Counts) {
    for counter in Counter::ALL {
        text.value(&families::of_stored_count(counter), counts.get(counter));
    }
}

fn write_refused_events(text: &mut Text, refusals: &Refusals) {
    text.family(&families::REFUSED_EVENTS);
    // Shows that the store was read, also if no event was ever refused.
    text.sample(&families::REFUSED_EVENTS, &[("rule", ""), ("reason", "")], 0);
    for (rule, reasons) in &refusals.counts {
        for (reason, count) in reasons {
            text.sample(&families::REFUSED_EVENTS, &[("rule", rule), ("reason", reason)], *count);
        }
    }

    text.family(&families::LAST_REFUSED_EVENT);
    // The latest event comes first in the list. In reverse, its time overwrites the earlier ones.
    let mut last_times = BTreeMap::new();
    for event in refusals.events.iter().rev() {
        last_times.insert((&*event.rule, &*event.reason), event.last_at_us);
    }
    // As above, this sample shows that the store was read.
    last_times.insert(("", ""), StoreTime(0));
    for ((rule, reason), at) in last_times {
        text.sample(
            &families::LAST_REFUSED_EVENT,
            &[("rule", rule), ("reason", reason)],
            at.unix_s(),
        );
    }
}
