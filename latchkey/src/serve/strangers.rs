//! The background task that keeps the keys of strangers within their rules' limits.

use std::sync::Arc;
use std::time::Duration;

use latchkey_state::Driver;
use tracing::debug;

use super::keeper::every;

/// How often the queues that have grown are trimmed.
const TRIM_INTERVAL: Duration = Duration::from_secs(1);

/// The first trim, and then one in so many, reads all queues.
const TRIMS_PER_ROUND: u64 = 60;

/// Drops the oldest keys of rules that have too many.
pub(super) async fn trim(driver: Arc<Driver>) {
    let mut due = every(TRIM_INTERVAL);
    for number in 0_u64.. {
        due.tick().await;
        let trimmed = if number.is_multiple_of(TRIMS_PER_ROUND) {
            driver.bookkeeping().strangers.trim_all().await
        } else {
            driver.bookkeeping().strangers.trim_grown().await
        };
        // Pings already warn if the store does not answer.
        if let Err(error) = trimmed {
            debug!(%error, "cannot drop the oldest keys of strangers");
        }
    }
}
