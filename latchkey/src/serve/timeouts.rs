//! Lets the store's time limit follow the gateways', and logs if one of them is too short for the link.

use std::sync::Arc;

use latchkey_core::network::{TIMEOUT_MAX_MS, TIMEOUT_MS, store_timeout_ms, timeout_needed_ms};
use latchkey_state::Driver;
use latchkey_state::driver::PING_INTERVAL;
use latchkey_state::endpoint::Endpoint;

use super::keeper::every;

/// After this many pings, it is more than a slow start.
const PINGS: u64 = 5;

pub(super) async fn follow(driver: Arc<Driver>, endpoint: Endpoint) {
    let Some(limit) = driver.time_limit() else { return std::future::pending().await };
    let (mut due, mut misfits) = (every(PING_INTERVAL), 0);
    loop {
        due.tick().await;
        let gateways_ms = endpoint.gateways().timeouts_ms();
        limit.follow(gateways_ms.last().copied().unwrap_or(TIMEOUT_MS));
        let round_trip_ms = driver.round_trip_us() / 1_000;
        let needed_ms = timeout_needed_ms(round_trip_ms, 0);
        let fits = gateways_ms.iter().all(|ms| u64::from(*ms) >= needed_ms)
            && limit.get().as_millis() >= store_timeout_ms(needed_ms).into();
        misfits = if fits { 0 } else { misfits + 1 };
        if misfits == PINGS {
            let advised_ms = needed_ms.next_multiple_of(100).min(TIMEOUT_MAX_MS.into());
            tracing::error!(
                "the store is {round_trip_ms} ms away, so some requests will get 503. Put this server next to it, \
                 or set `state.timeout_ms` of the gateways to {advised_ms} or more. If the store's URL has \
                 `timeout_ms`, it needs {}",
                store_timeout_ms(advised_ms)
            );
        }
    }
}
