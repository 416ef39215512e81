//! Logs that the server's buffers drop what operators would want to see.

use std::collections::BTreeMap;
use std::time::Duration;

use latchkey_state::endpoint::Endpoint;
use latchkey_state::tables::dropped::Dropped;
use tracing::warn;

use super::keeper::every;

/// A full buffer drops with each request, so the log gets sums.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

pub(super) async fn warn_regularly(endpoint: Endpoint) {
    let (mut due, mut logged_counts) = (every(WARNING_INTERVAL), BTreeMap::new());
    loop {
        due.tick().await;
        for Dropped { buffer, count } in endpoint.dropped() {
            let dropped = count - logged_counts.insert(buffer, count).unwrap_or(0);
            if dropped > 0 {
                warn!(
                    buffer,
                    dropped,
                    "reports or searches miss some requests, because this server gathered more than it \
                     could write. Keys are not affected. Check the store, or add servers"
                );
            }
        }
    }
}
