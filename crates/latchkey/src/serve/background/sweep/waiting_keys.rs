//! Deletes keys that expired while they waited for a retry. The task `sweep_open_keys` has moved
//! them from the list of unfinished keys to an index of pointers. This task walks that index, and
//! also deletes its stale pointers.

use std::sync::Arc;

use latchkey_core::retention::Waiting;
use latchkey_state::Driver;

use super::pace::{STEP_RECORDS, pause_after};
use crate::serve::background::context::Context;
use crate::serve::background::runner::{Task, TaskError};

pub(crate) struct SweepWaitingKeys {
    driver: Arc<Driver>,
}

impl Task for SweepWaitingKeys {
    fn new(context: &Context) -> Option<Self> {
        Some(Self { driver: context.driver.clone() })
    }

    async fn run(&mut self) -> Result<(), TaskError> {
        // `Unconfirmed` keys have an attempt that may have had an effect.
        for kind in [Waiting::Unconfirmed, Waiting::WithoutEffect] {
            let mut step = self.driver.sweep_waiting(kind, None, STEP_RECORDS).await?;
            while step.next.is_some() {
                pause_after(step).await;
                step = self.driver.sweep_waiting(kind, step.next, STEP_RECORDS).await?;
            }
        }
        Ok(())
    }
}
