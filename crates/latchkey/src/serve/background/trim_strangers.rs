//! Evicts the oldest keys of unauthenticated senders from rules that exceed their limit.

use std::sync::Arc;

use latchkey_state::Driver;

use super::context::Context;
use super::runner::{Task, TaskError};

/// The first run, and then one in so many, reads all queues. The other runs read only the queues
/// that have grown.
const RUNS_PER_FULL_TRIM: u64 = 60;

pub(super) struct TrimStrangers {
    driver: Arc<Driver>,
    runs: u64,
}

impl Task for TrimStrangers {
    fn new(context: &Context) -> Option<Self> {
        Some(Self { driver: context.driver.clone(), runs: 0 })
    }

    async fn run(&mut self) -> Result<(), TaskError> {
        let is_full_trim = self.runs.is_multiple_of(RUNS_PER_FULL_TRIM);
        self.runs += 1;
        if is_full_trim {
            self.driver.bookkeeping().strangers.trim_all().await?;
        } else {
            self.driver.bookkeeping().strangers.trim_grown().await?;
        }
        Ok(())
    }
}
