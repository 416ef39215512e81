//! Deletes what has expired in the collections next to the keys, such as statistics, budgets and the search index.

use std::sync::Arc;

use latchkey_state::{Driver, budgets, statistics};

use crate::serve::background::context::Context;
use crate::serve::background::runner::{Task, TaskError};

/// How many of the index's 256 pages a sweep looks at.
const SWEPT_PAGES: u8 = 8;

pub(crate) struct SweepSideData {
    driver: Arc<Driver>,
}

impl Task for SweepSideData {
    fn new(context: &Context) -> Option<Self> {
        Some(Self { driver: context.driver.clone() })
    }

    async fn run(&mut self) -> Result<(), TaskError> {
        let driver = &*self.driver;
        // More than one server adds between two sweeps.
        statistics::sweep(driver, 8).await?;
        budgets::sweep(driver).await?;
        // Operators find resolved keys through the index.
        if !driver.moment().is_clock_in_doubt {
            driver
                .bookkeeping()
                .search
                .sweep((0..SWEPT_PAGES).map(|_| getrandom::u32().unwrap_or(0) as u8))
                .await?;
        }
        Ok(())
    }
}
