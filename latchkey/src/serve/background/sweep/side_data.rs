//! Runs the one sweep of side data, and gives it the hooks of the audit log and the search index.

use latchkey_state::Collection;
use latchkey_state::tables::Sweep;

use crate::serve::background::context::Context;
use crate::serve::background::runner::{Task, TaskError};

/// How many of the index's 256 pages a round looks at.
const SWEPT_PAGES: u64 = 8;

pub(crate) struct SweepSideData(Sweep);

impl Task for SweepSideData {
    fn new(context: &Context) -> Option<Self> {
        let (driver, audit_log) = (context.driver.clone(), context.audit_log.clone());
        let audit_retention_us = context.audit_retention.as_secs() * 1_000_000;
        let sweep = Sweep::new(context.driver.side_data())
            .with_hook(Collection::Audit, move |round| {
                let audit_log = audit_log.clone();
                // Entries have their time as their number.
                let oldest = round.now.0.saturating_sub(audit_retention_us);
                async move { audit_log.trim(oldest).await }
            })
            .with_hook(Collection::Index, move |round| {
                let driver = driver.clone();
                let first_page = round.number * SWEPT_PAGES;
                // After page 255 comes page 0.
                let pages = (first_page..first_page + SWEPT_PAGES).map(|page| page as u8);
                async move { driver.bookkeeping().search.sweep(pages).await }
            });
        Some(Self(sweep))
    }

    async fn run(&mut self) -> Result<(), TaskError> {
        Ok(self.0.run().await?)
    }
}
