//! Deletes expired side data (everything but keys' records), including entries of the search index.

use latchkey_state::Collection;
use latchkey_state::tables::Sweep;

use crate::serve::background::context::Context;
use crate::serve::background::runner::{Task, TaskError};

/// How many of the index's 256 pages a round looks at.
const SWEPT_PAGES: u64 = 8;

pub(crate) struct SweepSideData(Sweep);

impl Task for SweepSideData {
    fn new(context: &Context) -> Option<Self> {
        let driver = context.driver.clone();
        // Servers that restart often would never reach the last pages if they all began at page 0.
        let start = u64::from(getrandom::u32().unwrap_or(0));
        let sweep_index = move |round: u64| {
            let driver = driver.clone();
            let first_page = start + round * SWEPT_PAGES;
            // After page 255 comes page 0.
            let pages = (first_page..first_page + SWEPT_PAGES).map(|page| page as u8);
            async move { driver.bookkeeping().search.sweep(pages).await }
        };

        let sweep =
            Sweep::new(context.driver.side_data()).with_hook(Collection::Index, sweep_index);
        Some(Self(sweep))
    }

    async fn run(&mut self) -> Result<(), TaskError> {
        Ok(self.0.run().await?)
    }
}
