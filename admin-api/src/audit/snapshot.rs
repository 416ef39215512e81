//! Reads the audit log and its chain for a verification, while servers append and trim.
//!
//! Servers write an entry before its block, and record a trimming before they delete. So the order
//! here is: blocks, entries, and then the blocks that were added meanwhile. It reads only lists, as
//! the API does. A row that can be read by its name but is not listed counts as absent.
//!
//! The chain consists of *blocks*, each of which names some entries by their digests. A *trimming*
//! deletes expired entries.

use std::collections::HashSet;
use std::time::Duration;

use latchkey_api::audit::{Action, AuditEntry};
use latchkey_core::time::SECOND_US;
use latchkey_state::{Driver, Name, StoreError};
use tokio::time::Instant;

use super::CHUNK;
use super::block::{Digest, StoredBlock};
use super::chain::BLOCKS_CHUNK;
use crate::Signer;
use crate::auth::tokens;

/// A server adds an entry's block right after the entry. After this time in µs, an entry without a
/// block never gets one.
const YOUNG_US: u64 = 10 * SECOND_US;

/// How often the blocks of young entries are looked for.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Default)]
pub(super) struct Snapshot {
    /// The blocks that existed before the entries were read, the latest first. Then those that came
    /// later.
    pub(super) blocks: Vec<StoredBlock>,
    /// How many of the blocks existed before the entries were read.
    pub(super) early_blocks: usize,
    /// The block that a server would continue now.
    pub(super) last_block: Option<Digest>,
    /// The latest first.
    pub(super) entries: Vec<StoredEntry>,
    /// The creation times, in µs, of the operators' tokens whose creation is not in the log. They
    /// can show that the log was emptied.
    pub(super) unlogged_tokens_us: Vec<u64>,
    block_names: HashSet<Name>,
}

pub(super) struct StoredEntry {
    pub(super) number: u64,
    pub(super) digest: Digest,
    pub(super) has_valid_name: bool,
}

impl Snapshot {
    /// Waits up to `block_wait` for the blocks of young entries. `progress` gets the number of rows
    /// so far.
    pub(super) async fn read(
        driver: &Driver,
        signer: &Signer,
        block_wait: Duration,
        mut progress: impl FnMut(usize),
    ) -> Result<Self, StoreError> {
        let mut snapshot = Self::default();
        let tokens = tokens::infos(driver).await?;
        snapshot.read_new_blocks(driver, signer, &mut progress).await?;
        snapshot.early_blocks = snapshot.blocks.len();

        let entries_read_at_us = driver.moment().now.0;
        let logged_tokens = snapshot.read_entries(driver, &mut progress).await?;
        for token in tokens {
            if !logged_tokens.contains(&token.id) {
                snapshot.unlogged_tokens_us.push(token.created_at_us.0);
            }
        }

        let deadline = Instant::now() + block_wait;
        loop {
            snapshot.read_new_blocks(driver, signer, &mut progress).await?;
            if Instant::now() >= deadline || !snapshot.awaits_blocks(entries_read_at_us) {
                return Ok(snapshot);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Reads from the latest block back to one that was read before.
    async fn read_new_blocks(
        &mut self,
        driver: &Driver,
        signer: &Signer,
        progress: &mut impl FnMut(usize),
    ) -> Result<(), StoreError> {
        let mut after = None;
        loop {
            let rows = driver.side_data().audit_blocks().rows(after, BLOCKS_CHUNK).await?;
            for row in &rows {
                if !self.block_names.insert(row.name) {
                    return Ok(());
                }
                let stored = StoredBlock::read(row, signer);
                // The first row of a read is the latest block.
                if after.replace(row.name).is_none() {
                    self.last_block = Some(stored.digest);
                }
                self.blocks.push(stored);
            }

            progress(self.blocks.len() + self.entries.len());
            if rows.len() < BLOCKS_CHUNK {
                return Ok(());
            }
        }
    }

    /// Reads all entries into `self.entries`. Returns the ids of the tokens whose creation is in
    /// the log.
    async fn read_entries(
        &mut self,
        driver: &Driver,
        progress: &mut impl FnMut(usize),
    ) -> Result<HashSet<String>, StoreError> {
        let mut logged_tokens = HashSet::new();
        let mut after = None;
        loop {
            let rows = driver.side_data().audit_entries().rows(after, CHUNK).await?;
            for row in &rows {
                after = Some(row.name);
                self.entries.push(StoredEntry {
                    number: row.number,
                    digest: Digest::of(&row.text),
                    has_valid_name: row.has_plain_name(),
                });
                if let Ok(entry) = serde_json::from_str::<AuditEntry>(&row.text)
                    && entry.action == Action::CreateToken
                {
                    logged_tokens.extend(entry.subject);
                }
            }

            progress(self.blocks.len() + self.entries.len());
            if rows.len() < CHUNK {
                return Ok(logged_tokens);
            }
        }
    }

    /// Whether an entry from about `now_us` has no block.
    fn awaits_blocks(&self, now_us: u64) -> bool {
        let mut waiting = HashSet::new();
        for entry in &self.entries {
            if entry.number.abs_diff(now_us) < YOUNG_US {
                waiting.insert(entry.number);
            }
        }
        for entry in self.blocks.iter().flat_map(|stored| &stored.block.entries) {
            waiting.remove(&entry.number);
        }
        !waiting.is_empty()
    }
}
