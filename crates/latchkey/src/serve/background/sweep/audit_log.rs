//! Deletes the entries that are older than `audit_retention_days` from the audit log, and from the
//! list of requests that may have run twice.

use std::sync::Arc;
use std::time::Duration;

use latchkey_admin_api::AuditLog;
use latchkey_core::time::StoreTime;
use latchkey_state::Driver;

use crate::serve::background::context::Context;
use crate::serve::background::runner::{Task, TaskError};

pub(crate) struct SweepAuditLog {
    driver: Arc<Driver>,
    log: Arc<AuditLog>,
    retention: Duration,
}

impl Task for SweepAuditLog {
    fn new(context: &Context) -> Option<Self> {
        Some(Self {
            driver: context.driver.clone(),
            log: context.audit_log.clone(),
            retention: context.audit_retention,
        })
    }

    async fn run(&mut self) -> Result<(), TaskError> {
        let moment = self.driver.moment();
        // The store's clock has jumped lately, so recent entries could look old.
        if moment.is_clock_in_doubt {
            return Ok(());
        }

        // An entry's number is its time in microseconds.
        let oldest = moment.now.0.saturating_sub(self.retention.as_secs() * 1_000_000);
        let duplicates = self.driver.bookkeeping().duplicates.trim(StoreTime(oldest)).await;
        self.log.trim(oldest).await?;
        Ok(duplicates?)
    }
}
