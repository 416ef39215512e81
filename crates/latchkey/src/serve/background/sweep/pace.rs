//! Throttles the deletion of expired keys, so that it does not delay the gateways' batches of store
//! operations.

use std::time::Duration;

use latchkey_state::driver::Swept;
use tokio::time::sleep;
use tracing::debug;

/// The most records in one step. The gateways' batches must not wait long for a step, so it also
/// ends after [`STEP_BYTES`](latchkey_state::stores::STEP_BYTES).
pub(super) const STEP_RECORDS: usize = 500;

/// The pause between steps, in which the store works on batches.
const PAUSE: Duration = Duration::from_millis(100);

/// The pause while there is more to delete. Deletion must keep up with new keys.
pub(super) const BUSY_PAUSE: Duration = Duration::from_millis(20);

/// Sleeps after a step of a sweep, and only briefly if the step had much to do.
///
/// `dropped` keys were deleted. `unlisted` keys were moved to the index of keys that wait for a
/// retry.
pub(super) async fn pause_after(Swept { dropped, unlisted, .. }: Swept) {
    if dropped + unlisted > 0 {
        debug!(dropped, unlisted, "swept");
    }
    let is_busy = dropped + unlisted > STEP_RECORDS / 2;
    sleep(if is_busy { BUSY_PAUSE } else { PAUSE }).await;
}
