//! Completes the audit log in a copy of a store that servers were writing to during the copy.

use std::time::Duration;

use latchkey_core::time::micros;

use super::PAGE_SIZE;
use crate::tables::Log;
use crate::{Collection, Entry, Kept, Store, StoreError};

/// An entry of the audit log is covered by a signed block of the log's chain within this time.
const BLOCK_DELAY: Duration = Duration::from_mins(1);

/// The number of the latest block in the audit log's chain, or 0.
///
/// # Errors
/// If the store cannot be read.
pub async fn latest_block_number(store: &dyn Store) -> Result<u64, StoreError> {
    let latest = store.list(Collection::Chain, None, 1).await?;
    Ok(latest.first().map_or(0, |(name, _)| Log::number(name)))
}

/// Gives `take` each page of what the audit log has gained since [`latest_block_number`] returned
/// `block_number`.
///
/// A scan of the store misses some rows that servers write meanwhile. If it finds a block of the
/// log's hash chain, but misses an entry that the block signs or the block before, the copy looks
/// tampered with.
///
/// # Errors
/// The error of `take`, or what `explain` makes of an error of the store.
pub async fn log_since<E>(
    store: &dyn Store,
    block_number: u64,
    mut take: impl AsyncFnMut(Vec<Entry>) -> Result<(), E>,
    explain: impl Fn(StoreError) -> E,
) -> Result<(), E> {
    // The numbers of blocks and entries are times in µs.
    let earliest = block_number.saturating_sub(micros(BLOCK_DELAY));

    // Read the audit log's hash chain before its entries. A block is written after the entries that
    // it signs, so no copied block lacks its entries.
    for collection in [Collection::Chain, Collection::Audit] {
        let mut after = None;
        loop {
            let mut page = Vec::new();
            for (name, value) in store.list(collection, after, PAGE_SIZE).await.map_err(&explain)? {
                if Log::number(&name) >= earliest {
                    after = Some(name);
                    page.push(Entry { collection, name, value, kept: Kept::Listed });
                }
            }

            // A log lists its latest row first, so the first older row ends the search.
            let is_last_page = page.len() < PAGE_SIZE;
            take(page).await?;
            if is_last_page {
                break;
            }
        }
    }
    Ok(())
}
