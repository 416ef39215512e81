//! Deletes the finished keys that have expired.

use std::sync::Arc;

use latchkey_state::Driver;
use tokio::time::sleep;

use super::pace::{BUSY_PAUSE, STEP_RECORDS};
use crate::serve::background::context::Context;
use crate::serve::background::runner::{Task, TaskError};

pub(crate) struct SweepFinishedKeys {
    driver: Arc<Driver>,
}

impl Task for SweepFinishedKeys {
    fn new(context: &Context) -> Option<Self> {
        Some(Self { driver: context.driver.clone() })
    }

    async fn run(&mut self) -> Result<(), TaskError> {
        while self.driver.drop_finished(STEP_RECORDS).await?.has_more {
            sleep(BUSY_PAUSE).await;
        }
        Ok(())
    }
}
