//! Adapts the store's timeout to the gateways' timeouts, and logs if the store's latency is too
//! high for them.

use std::sync::Arc;

use latchkey_core::network::{
    PLAIN_ROUND_TRIPS, TIMEOUT_MAX_MS, TIMEOUT_MS, store_timeout_ms, timeout_needed_ms,
};
use latchkey_core::time::micros;
use latchkey_state::Driver;
use latchkey_state::endpoint::Endpoint;
use tracing::error;

use super::context::Context;
use super::runner::{Task, TaskError};

/// After this many runs in a row, a long round trip is more than a slow start.
const RUNS_BEFORE_ERROR: u64 = 5;

pub(super) struct FollowTimeLimit {
    driver: Arc<Driver>,
    endpoint: Endpoint,
    /// In how many runs in a row a timeout was too short for the round trip to the store.
    runs_too_short: u64,
}

impl Task for FollowTimeLimit {
    fn new(context: &Context) -> Option<Self> {
        // Only a store behind a network has a time limit.
        context.driver.time_limit()?;
        Some(Self {
            driver: context.driver.clone(),
            endpoint: context.endpoint.clone(),
            runs_too_short: 0,
        })
    }

    async fn run(&mut self) -> Result<(), TaskError> {
        let Some(limit) = self.driver.time_limit() else { return Ok(()) };
        let gateways_ms = self.endpoint.gateways().timeouts_ms();
        // The set is sorted, so the store's limit follows the longest timeout of any gateway.
        limit.follow(gateways_ms.last().copied().unwrap_or(TIMEOUT_MS));

        let round_trip_ms = micros(self.driver.round_trip()) / 1_000;
        let transfer_ms = 0;
        let needed_ms = timeout_needed_ms(PLAIN_ROUND_TRIPS, round_trip_ms, transfer_ms);
        let fits = gateways_ms.iter().all(|ms| u64::from(*ms) >= needed_ms)
            && limit.get().as_millis() >= store_timeout_ms(needed_ms).into();
        self.runs_too_short = if fits { 0 } else { self.runs_too_short + 1 };

        if self.runs_too_short == RUNS_BEFORE_ERROR {
            let advised_ms = needed_ms.next_multiple_of(100).min(TIMEOUT_MAX_MS.into());
            error!(
                "the store is {round_trip_ms} ms away, so some requests will get 503. Put this \
                 server next to it, or set `state.timeout_ms` of the gateways to {advised_ms} or \
                 more. If the store's URL has `timeout_ms`, it needs {}",
                store_timeout_ms(advised_ms)
            );
        }
        Ok(())
    }
}
