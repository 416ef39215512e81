//! Finds out whether the store takes new keys, by writing a test entry (a *probe*), and tells
//! `/readyz`.
//!
//! A probe adds load even to a store that is already slow, so probes must be rare. But the task's
//! period must be shorter than [`READY`](crate::serve::health::READY), so that a second probe runs
//! before one failure makes the server unready.

use std::sync::Arc;
use std::time::{Duration, Instant};

use latchkey_state::Driver;
use tracing::{info, warn};

use super::context::Context;
use super::runner::{Task, TaskError};
use crate::serve::health::{StoreHealth, Writes};

/// How often a healthy store has to take a new entry. Without that, an idle server would miss a
/// full disk.
const PROOF_INTERVAL: Duration = Duration::from_secs(20);

pub(super) struct WriteProbe {
    driver: Arc<Driver>,
    health: Arc<StoreHealth>,
    proven_at: Instant,
    was_unwritable: bool,
}

impl Task for WriteProbe {
    fn new(context: &Context) -> Option<Self> {
        Some(Self {
            driver: context.driver.clone(),
            health: context.health.clone(),
            proven_at: Instant::now(),
            was_unwritable: false,
        })
    }

    async fn run(&mut self) -> Result<(), TaskError> {
        if self.proven_at.elapsed() >= PROOF_INTERVAL {
            self.proven_at = Instant::now();
            // After a success, `probe` writes nothing until the store may be full. This makes it
            // write.
            self.driver.forget_proof_of_space();
        }

        let probed = self.driver.probe().await;
        let failure = probed.as_ref().err().map(ToString::to_string);
        self.health.note_write(Writes::NewEntries, failure, Instant::now());

        match self.health.unwritable(Instant::now()) {
            Some(why) if !self.was_unwritable => {
                self.was_unwritable = true;
                warn!(%why, "the store takes no new keys: they get 503. Check its disk and memory");
            }
            None if self.was_unwritable && self.health.ready(Instant::now()).is_ok() => {
                self.was_unwritable = false;
                info!("the store takes new keys again");
            }
            Some(_) | None => {}
        }

        Ok(probed?)
    }
}
