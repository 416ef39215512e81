//! Detects that the store has lost data, as after a failover, and reports that in the log and the
//! metrics. Each run writes the time into one entry, the *stamp*. A stamp that has vanished or gone
//! back proves a loss.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use latchkey_core::time::StoreTime;
use latchkey_state::endpoint::Endpoint;
use latchkey_state::{Driver, StoreError};
use tracing::{error, info};

use super::context::Context;
use super::runner::{Task, TaskError};
use crate::data_loss::{ADVICE, sentence, view};
use crate::serve::health::{StoreHealth, Writes};

pub(super) struct WatchDataLoss {
    driver: Arc<Driver>,
    endpoint: Endpoint,
    health: Arc<StoreHealth>,
    /// The end of the latest loss that the log has.
    reported_until: StoreTime,
}

/// A loss that no operator has acknowledged.
struct OpenLoss {
    until: StoreTime,
    message: String,
}

impl Task for WatchDataLoss {
    fn new(context: &Context) -> Option<Self> {
        Some(Self {
            driver: context.driver.clone(),
            endpoint: context.endpoint.clone(),
            health: context.health.clone(),
            reported_until: StoreTime(0),
        })
    }

    async fn run(&mut self) -> Result<(), TaskError> {
        // `watch` compares the stamp with the last one seen, and writes a new one.
        let stamped = self.driver.watch().await;
        let failure = stamped.as_ref().err().map(ToString::to_string);
        self.health.note_write(Writes::Changes, failure, Instant::now());

        let open_loss = match &stamped {
            Err(damage @ StoreError::Damaged(_)) => {
                // Damage has no end. With `MAX`, it is logged once.
                Some(OpenLoss { until: StoreTime(u64::MAX), message: damage.to_string() })
            }
            Ok(()) | Err(_) => self.driver.last_loss().map(|loss| OpenLoss {
                until: loss.until_us,
                message: format!("{} {ADVICE}", sentence(&view(&loss))),
            }),
        };
        self.report(open_loss);

        // After a loss, look for requests that have run again because the store had lost their
        // keys.
        let now = self.driver.moment().now;
        self.endpoint.note_incidents(now, &self.driver.find_repeated().await);

        Ok(stamped?)
    }
}

impl WatchDataLoss {
    /// Updates the metrics, and logs a loss once, and again if it grows or is acknowledged.
    fn report(&mut self, open_loss: Option<OpenLoss>) {
        let losses = &self.health.losses;
        let was_open = losses.is_open.swap(open_loss.is_some(), Ordering::Relaxed);
        match open_loss {
            Some(OpenLoss { until, message }) if until > self.reported_until => {
                self.reported_until = until;
                error!("{message}");
                losses.count.fetch_add(1, Ordering::Relaxed);
            }
            None if was_open => info!("the loss in the store is acknowledged"),
            Some(_) | None => {}
        }
    }
}
