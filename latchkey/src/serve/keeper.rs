//! Background tasks on the store.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use latchkey_state::budgets::DEPOSIT_INTERVAL;
use latchkey_state::driver::PING_INTERVAL;
use latchkey_state::endpoint::Endpoint;
use latchkey_state::statistics::FLUSH_INTERVAL;
use latchkey_state::{Driver, StoreError};
use tokio::time::{Interval, MissedTickBehavior, interval, sleep, timeout};
use tracing::{debug, info, warn};

use super::health::{Change, READY, StoreHealth, Writes};
use latchkey_admin_api::namespaces;

/// Slow stores get probes too, so they must be rare. The next one comes before a failure is [`READY`] old.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);

/// How often a healthy store has to take a new entry. Without that, an idle server would miss a full disk.
const PROOF_INTERVAL: Duration = Duration::from_secs(20);

/// A ping waits this much longer than the store's own limit, to get its error.
const PING_MARGIN: Duration = Duration::from_millis(100);

/// How many different reasons for one outage are logged.
const REASONS_MAX: usize = 5;

/// Deposits wait this many times as long as the store has worked on the last ones, up to a limit.
const DEPOSIT_PAUSE_FACTOR: u32 = 10;
const DEPOSIT_PAUSE_MAX: Duration = Duration::from_secs(5);

/// Pings the store and updates `endpoint` and `health`.
pub(super) async fn ping(driver: Arc<Driver>, endpoint: Endpoint, health: Arc<StoreHealth>) {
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
            Ok(pinged) => pinged.map_err(|error| error.to_string()),
            Err(_) => Err(format!("no answer within {} ms", limit.as_millis())),
        };
        endpoint.note_ping(pinged.clone());
        let pinged = pinged.map(|_| answered = Instant::now());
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
    let mut proven_at = Instant::now();
    loop {
        due.tick().await;
        if proven_at.elapsed() >= PROOF_INTERVAL {
            proven_at = Instant::now();
            driver.forget_proof_of_space();
        }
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
pub(super) async fn deposit(endpoint: Endpoint, driver: Arc<Driver>) {
    let mut due = every(DEPOSIT_INTERVAL);
    loop {
        due.tick().await;
        let began = Instant::now();
        let flushed = endpoint.budgets().flush().await;
        // While an old snapshot is open, Postgres keeps every version of an account, and each write
        // makes the next one slower. Fewer, larger deposits leave its time to claims.
        let on_the_way = 2 * Duration::from_micros(driver.round_trip_us());
        let work = began.elapsed().saturating_sub(on_the_way);
        report(flushed);
        sleep((work * DEPOSIT_PAUSE_FACTOR).min(DEPOSIT_PAUSE_MAX)).await;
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
