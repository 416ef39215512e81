//! Background tasks on the store.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use latchkey_state::budgets::{self, DEPOSIT_INTERVAL};
use latchkey_state::driver::PING_INTERVAL;
use latchkey_state::endpoint::Endpoint;
use latchkey_state::statistics::{self, FLUSH_INTERVAL};
use latchkey_state::{Driver, StoreError};
use tokio::time::{Interval, MissedTickBehavior, interval, sleep, timeout};
use tracing::{debug, info, warn};

use super::health::{Change, READY, StoreHealth, Writes};
use latchkey_admin_api::namespaces;

/// How often expired records are deleted. They count as absent even before that.
pub(super) const SWEEP_INTERVAL: Duration = Duration::from_secs(10);

/// The size of a step. Batches must not wait long for it.
const SWEEP_RECORDS: usize = 500;

/// The pause between steps, for batches.
const SWEEP_PAUSE: Duration = Duration::from_millis(100);

/// The pause while there is more to delete. Keys must go as fast as they can come.
const BUSY_PAUSE: Duration = Duration::from_millis(20);

/// How many of the index's 256 pages a sweep looks at.
const SWEPT_PAGES: u8 = 8;

/// Slow stores get probes too, so they must be rare. The next one comes before a failure is [`READY`] old.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);

/// A ping waits this much longer than the store's own limit, to get its error.
const PING_MARGIN: Duration = Duration::from_millis(100);

/// How many different reasons for one outage are logged.
const REASONS_MAX: usize = 5;

/// Pings the store and updates `health`.
pub(super) async fn ping(driver: Arc<Driver>, health: Arc<StoreHealth>) {
    let (mut due, mut reasons, mut answered) =
        (every(PING_INTERVAL), BTreeSet::new(), Instant::now());
    loop {
        due.tick().await;
        let limit = driver
            .time_limit()
            .map_or(PING_INTERVAL, |it| it.get() + PING_MARGIN)
            .clamp(PING_INTERVAL, READY);
        let began = Instant::now();
        let pinged = match timeout(limit, driver.ping()).await {
            Ok(pinged) => {
                pinged.map(|_| answered = Instant::now()).map_err(|error| error.to_string())
            }
            Err(_) => Err(format!("no answer within {} ms", limit.as_millis())),
        };
        // Gateways repeat their calls, so a few late packets cost no request.
        let is_only_late = began.elapsed() > limit / 2 && answered.elapsed() < READY;
        let why = pinged.clone().err().filter(|_| !is_only_late).unwrap_or_default();
        match health.note(pinged, Instant::now()) {
            Change::Up(_) if reasons.is_empty() => {}
            // The first reason is often only that the store is late.
            Change::None | Change::Down => {
                if !why.is_empty() && reasons.len() < REASONS_MAX && reasons.insert(why.clone()) {
                    match reasons.len() {
                        1 => warn!(%why, "the store does not answer: batches get 503"),
                        _ => warn!(%why, "the store is still unavailable"),
                    }
                }
            }
            Change::Up(silent) => {
                reasons.clear();
                info!(silent_s = silent.as_secs(), "the store answers again");
            }
        }
    }
}

/// Finds out whether the store takes new keys, and updates `health`.
pub(super) async fn probe(driver: Arc<Driver>, health: Arc<StoreHealth>) {
    let (mut due, mut was_unwritable) = (every(PROBE_INTERVAL), false);
    loop {
        due.tick().await;
        let failure = driver.probe().await.err().map(|error| error.to_string());
        health.note_write(Writes::NewEntries, failure, Instant::now());
        match health.unwritable(Instant::now()) {
            Some(why) if !was_unwritable => {
                was_unwritable = true;
                warn!(%why, "the store takes no new keys: they get 503. Check its disk and memory");
            }
            None if was_unwritable && health.ready(Instant::now()).is_ok() => {
                was_unwritable = false;
                info!("the store takes new keys again");
            }
            Some(_) | None => {}
        }
    }
}

/// Writes the numbers of first executions to the store. Lost numbers make budgets smaller for a while.
pub(super) async fn deposit(endpoint: Endpoint) {
    let mut due = every(DEPOSIT_INTERVAL);
    loop {
        due.tick().await;
        report(endpoint.budgets().flush().await);
    }
}

/// Writes statistics and other evidence to the store. After an error, the next flush writes them.
pub(super) async fn flush(endpoint: Endpoint) {
    let mut due = every(FLUSH_INTERVAL);
    loop {
        due.tick().await;
        report(endpoint.flush(false).await);
    }
}

/// Remembers which tokens are revoked, and writes them again if the store has lost that.
pub(super) async fn revoked(driver: Arc<Driver>) {
    let mut due = every(PROBE_INTERVAL);
    loop {
        due.tick().await;
        report(driver.revoked_tokens().await.map(drop));
    }
}

/// Writes the namespaces of gateways to the store.
pub(super) async fn namespaces(endpoint: Endpoint, driver: Arc<Driver>) {
    let (mut due, mut known) = (every(FLUSH_INTERVAL), BTreeSet::new());
    loop {
        due.tick().await;
        report(namespaces::add(&driver, endpoint.gateways(), &mut known).await);
    }
}

pub(super) fn every(period: Duration) -> Interval {
    let mut due = interval(period);
    due.set_missed_tick_behavior(MissedTickBehavior::Delay);
    due
}

/// Pings already warn if the store does not answer.
fn report(flushed: Result<(), StoreError>) {
    if let Err(error) = flushed {
        debug!(%error, "cannot write counts to the store");
    }
}

/// Deletes expired records, and entries of the audit log that are older than `audit_retention`.
pub(super) async fn sweep(driver: Arc<Driver>, audit_retention: Duration) {
    let mut failing = false;
    loop {
        match sweep_all(&driver, audit_retention).await {
            Ok(dropped) => {
                if dropped > 0 {
                    debug!(dropped, "swept");
                }
                if failing {
                    info!("deleting expired records again");
                }
                failing = false;
            }
            Err(error) => {
                if !failing {
                    warn!(%error, "cannot delete expired records");
                }
                failing = true;
            }
        }
        sleep(SWEEP_INTERVAL).await;
    }
}

/// Deletes all of them, step by step.
async fn sweep_all(driver: &Driver, audit_retention: Duration) -> Result<usize, StoreError> {
    let (mut dropped, mut after) = (0, None);
    loop {
        let step = driver.sweep(after, SWEEP_RECORDS).await?;
        dropped += step.dropped;
        after = step.next;
        if after.is_none() && step.dropped < SWEEP_RECORDS {
            break;
        }
        sleep(if step.dropped < SWEEP_RECORDS { SWEEP_PAUSE } else { BUSY_PAUSE }).await;
    }
    // Entries have their time as their number.
    let oldest = driver.moment().now.0.saturating_sub(audit_retention.as_secs() * 1_000_000);
    while driver.drop_log_before(oldest, SWEEP_RECORDS).await? == SWEEP_RECORDS {
        sleep(SWEEP_PAUSE).await;
    }
    // More than one server adds between two sweeps.
    statistics::sweep(driver, 8).await?;
    budgets::sweep(driver).await?;
    driver.sweep_index((0..SWEPT_PAGES).map(|_| getrandom::u32().unwrap_or(0) as u8)).await?;
    Ok(dropped)
}
