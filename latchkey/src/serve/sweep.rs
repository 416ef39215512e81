//! Deletes what has expired. Each part runs on its own, so a list that fails or is long holds up no other part.

use std::sync::Arc;
use std::time::Duration;

use latchkey_admin_api::{AuditLog, audit_expiries};
use latchkey_core::record::retention::Waiting;
use latchkey_state::driver::Swept;
use latchkey_state::{Driver, StoreError, budgets, statistics};
use tokio::time::sleep;
use tracing::{debug, info, warn};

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

/// Deletes expired records, and entries of the audit log that are older than `audit_retention`.
pub(super) async fn sweep(driver: Arc<Driver>, log: AuditLog, audit_retention: Duration) {
    let (driver, log) = (&*driver, &log);
    tokio::join!(
        log_clock_doubt(driver),
        repeat("finished keys", || finished_keys(driver)),
        repeat("open keys", || open_keys(driver, log)),
        repeat("keys that wait for a retry", || waiting_keys(driver)),
        repeat("the audit log", || audit_log(driver, log, audit_retention)),
        repeat("statistics, budgets and the index", || other_collections(driver)),
    );
}

/// Runs one part for ever, and logs when it begins to fail and when it works again.
async fn repeat<F>(part: &'static str, sweep_part: impl Fn() -> F)
where
    F: Future<Output = Result<(), StoreError>>,
{
    let mut is_failing = false;
    loop {
        let result = sweep_part().await;
        match &result {
            Ok(()) if is_failing => info!(part, "deleting expired records again"),
            Err(error) if !is_failing => warn!(part, %error, "cannot delete expired records"),
            Ok(()) | Err(_) => {}
        }
        is_failing = result.is_err();
        sleep(SWEEP_INTERVAL).await;
    }
}

async fn finished_keys(driver: &Driver) -> Result<(), StoreError> {
    while driver.drop_finished(SWEEP_RECORDS).await? == SWEEP_RECORDS {
        sleep(BUSY_PAUSE).await;
    }
    Ok(())
}

async fn open_keys(driver: &Driver, log: &AuditLog) -> Result<(), StoreError> {
    let swept = listed_keys(driver).await;
    // Retries find expired keys too, so their audit entries must not depend on the list.
    while audit_expiries(driver, log).await? > 0 {
        sleep(BUSY_PAUSE).await;
    }
    swept
}

async fn listed_keys(driver: &Driver) -> Result<(), StoreError> {
    let mut step = driver.sweep(None, SWEEP_RECORDS).await?;
    while step.next.is_some() {
        pause_after(step).await;
        step = driver.sweep(step.next, SWEEP_RECORDS).await?;
    }
    Ok(())
}

async fn waiting_keys(driver: &Driver) -> Result<(), StoreError> {
    for kind in [Waiting::Unconfirmed, Waiting::WithoutEffect] {
        let mut step = driver.sweep_waiting(kind, None, SWEEP_RECORDS).await?;
        while step.next.is_some() {
            pause_after(step).await;
            step = driver.sweep_waiting(kind, step.next, SWEEP_RECORDS).await?;
        }
    }
    Ok(())
}

async fn pause_after(Swept { dropped, unlisted, .. }: Swept) {
    if dropped + unlisted > 0 {
        debug!(dropped, unlisted, "swept");
    }
    let is_busy = dropped + unlisted > SWEEP_RECORDS / 2;
    sleep(if is_busy { BUSY_PAUSE } else { SWEEP_PAUSE }).await;
}

async fn audit_log(driver: &Driver, log: &AuditLog, retention: Duration) -> Result<(), StoreError> {
    let moment = driver.moment();
    if moment.is_clock_in_doubt {
        return Ok(());
    }
    // Entries have their time as their number.
    let oldest = moment.now.0.saturating_sub(retention.as_secs() * 1_000_000);
    log.trim(oldest).await
}

async fn other_collections(driver: &Driver) -> Result<(), StoreError> {
    // More than one server adds between two sweeps.
    statistics::sweep(driver, 8).await?;
    budgets::sweep(driver).await?;
    // Operators find resolved keys through the index.
    if !driver.moment().is_clock_in_doubt {
        driver
            .bookkeeping()
            .search
            .sweep((0..SWEPT_PAGES).map(|_| getrandom::u32().unwrap_or(0) as u8))
            .await?;
    }
    Ok(())
}

async fn log_clock_doubt(driver: &Driver) {
    let mut was_in_doubt = false;
    loop {
        let is_in_doubt = driver.moment().is_clock_in_doubt;
        if is_in_doubt && !was_in_doubt {
            warn!(
                "the store's clock has jumped by more than an hour, or no server ran for that long. Stuck \
                 keys and the audit log do not expire until the clock has been steady for six hours. If \
                 the clock is wrong, correct it before then"
            );
        } else if was_in_doubt && !is_in_doubt {
            info!("the store's clock is steady: stuck keys and the audit log expire again");
        }
        was_in_doubt = is_in_doubt;
        sleep(SWEEP_INTERVAL).await;
    }
}
