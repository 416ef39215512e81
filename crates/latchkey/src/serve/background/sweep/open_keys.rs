//! Sweeps the store's list of unfinished keys: deletes expired keys, and moves keys that only wait
//! for a retry to a separate index. Then writes an audit entry for each key that expired while its
//! outcome was unknown and undecided.

use std::sync::Arc;

use latchkey_admin_api::{AuditLog, audit_expiries};
use latchkey_state::{Driver, StoreError};
use tokio::time::sleep;

use super::pace::{BUSY_PAUSE, STEP_RECORDS, pause_after};
use crate::serve::background::context::Context;
use crate::serve::background::runner::{Task, TaskError};

pub(crate) struct SweepOpenKeys {
    driver: Arc<Driver>,
    log: Arc<AuditLog>,
}

impl Task for SweepOpenKeys {
    fn new(context: &Context) -> Option<Self> {
        Some(Self { driver: context.driver.clone(), log: context.audit_log.clone() })
    }

    async fn run(&mut self) -> Result<(), TaskError> {
        let swept = sweep_listed_keys(&self.driver).await;
        // A retry can also find that its key has expired. So write the audit entries even if the
        // sweep above has failed.
        while audit_expiries(&self.driver, &self.log).await? > 0 {
            sleep(BUSY_PAUSE).await;
        }
        Ok(swept?)
    }
}

async fn sweep_listed_keys(driver: &Driver) -> Result<(), StoreError> {
    let mut step = driver.sweep(None, STEP_RECORDS).await?;
    while step.next.is_some() {
        pause_after(step).await;
        step = driver.sweep(step.next, STEP_RECORDS).await?;
    }
    Ok(())
}
