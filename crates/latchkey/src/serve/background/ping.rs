//! Pings the store, and tells the endpoint and the readiness probe whether the store answers.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use latchkey_state::Driver;
use latchkey_state::driver::PING_INTERVAL;
use latchkey_state::endpoint::Endpoint;
use tokio::time::timeout;
use tracing::{info, warn};

use super::context::Context;
use super::runner::{Task, TaskError};
use crate::serve::health::{Change, READY, StoreHealth};

/// A ping waits this much longer than the store's own time limit, to get the store's error.
const PING_MARGIN: Duration = Duration::from_millis(100);

/// How many different reasons for one outage are logged. The first reason is often only that the
/// store is late.
const REASONS_MAX: usize = 5;

pub(super) struct Ping {
    driver: Arc<Driver>,
    endpoint: Endpoint,
    health: Arc<StoreHealth>,
    answered_at: Instant,
    /// The reasons that the log has for the present outage.
    logged_reasons: BTreeSet<String>,
}

impl Task for Ping {
    fn new(context: &Context) -> Option<Self> {
        Some(Self {
            driver: context.driver.clone(),
            endpoint: context.endpoint.clone(),
            health: context.health.clone(),
            answered_at: Instant::now(),
            logged_reasons: BTreeSet::new(),
        })
    }

    async fn run(&mut self) -> Result<(), TaskError> {
        let limit = self.time_limit();
        let began = Instant::now();
        let pinged = match timeout(limit, self.driver.ping()).await {
            Ok(pinged) => pinged.map_err(TaskError::from),
            Err(_) => Err(TaskError::timeout(limit)),
        };

        self.endpoint.note_ping(pinged.clone().map_err(|error| error.message));
        match pinged {
            Ok(_) => {
                self.note_success();
                Ok(())
            }
            Err(error) => {
                self.health.note(Err(error.message.clone()), Instant::now());

                // A ping that fails slowly, soon after a success, is not logged. Gateways repeat
                // their calls, so a few late packets cost no request.
                let is_only_late =
                    began.elapsed() > limit / 2 && self.answered_at.elapsed() < READY;
                if !is_only_late {
                    self.log_new_reason(&error.message);
                }
                Err(error)
            }
        }
    }
}

impl Ping {
    fn time_limit(&self) -> Duration {
        match self.driver.time_limit() {
            Some(limit) => (limit.get() + PING_MARGIN).clamp(PING_INTERVAL, READY),
            None => PING_INTERVAL,
        }
    }

    fn note_success(&mut self) {
        self.answered_at = Instant::now();
        if let Change::Up(silent) = self.health.note(Ok(()), self.answered_at)
            && !self.logged_reasons.is_empty()
        {
            self.logged_reasons.clear();
            info!(silent_s = silent.as_secs(), "the store answers again");
        }
    }

    fn log_new_reason(&mut self, why: &str) {
        if self.logged_reasons.len() < REASONS_MAX && self.logged_reasons.insert(why.to_owned()) {
            match self.logged_reasons.len() {
                1 => warn!(%why, "the store does not answer: batches get 503"),
                _ => warn!(%why, "the store is still unavailable"),
            }
        }
    }
}
