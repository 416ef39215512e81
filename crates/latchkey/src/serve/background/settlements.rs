//! Runs the next part of a *settlement*: an operator's bulk job that decides many keys whose
//! outcome is unknown, usually from a payment provider's export.
//!
//! A settlement that starts on this server wakes the task. Its period is for settlements that other
//! servers have left.

use std::time::Duration;

use latchkey_admin_api::{SettlementWorker, WorkerError};
use tokio::time::timeout;

use super::context::Context;
use super::runner::{ErrorKind, Task, TaskError, Timer};

/// The time limit for a part, if the store hangs.
const PART_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct RunSettlements {
    worker: SettlementWorker,
}

impl Task for RunSettlements {
    fn new(context: &Context) -> Option<Self> {
        Some(Self { worker: context.admin.as_ref()?.settlement_worker()? })
    }

    async fn run(&mut self) -> Result<(), TaskError> {
        match timeout(PART_TIMEOUT, self.worker.run_next_part()).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(WorkerError::StoreUnavailable(message))) => {
                Err(TaskError { kind: ErrorKind::StoreDown, message })
            }
            Ok(Err(WorkerError::Other(message))) => {
                Err(TaskError { kind: ErrorKind::Other, message })
            }
            Err(_) => Err(TaskError::timeout(PART_TIMEOUT)),
        }
    }

    async fn wait(&mut self, timer: &mut Timer) {
        tokio::select! {
            () = timer.wait() => {}
            () = self.worker.wait_for_work() => {}
        }
    }
}
