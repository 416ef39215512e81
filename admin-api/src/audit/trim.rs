//! Deletes the expired entries of the audit log. Servers call this in the background.
//!
//! The log has a hash chain of *blocks*, each with the digests of some entries, and signed with the
//! gateways' secret. A verification reports absent entries. So a *trimming* first adds a block that
//! says which entries may be absent. The numbers of entries and blocks are times in µs.

use std::time::Duration;

use latchkey_core::time::MINUTE_US;
use latchkey_state::StoreError;
use latchkey_state::tables::Log;

use super::CHUNK;
use super::block::{ChainBlock, StoredBlock};
use super::chain::{AuditLog, BLOCKS_CHUNK};
use crate::Signer;

/// The pause between two steps. Payments must not wait long for the store.
const PAUSE: Duration = Duration::from_millis(100);

/// A server without the secret cannot sign its trimming. So it deletes entries this much later, in
/// µs, and a server with the secret can be first.
const UNSIGNED_DELAY_US: u64 = MINUTE_US;

impl AuditLog {
    /// Deletes the entries that were written before `expired_before_us`, and their blocks. If there
    /// are no such entries, it only reads.
    ///
    /// # Errors
    /// If the store cannot be reached. What is left is still a valid log.
    pub async fn trim(&self, expired_before_us: u64) -> Result<(), StoreError> {
        let signer = self.secrets.signer().await;
        let delay_us = if signer.has_secret() { 0 } else { UNSIGNED_DELAY_US };
        let before = expired_before_us.saturating_sub(delay_us);
        let Some((latest_expired, _)) =
            self.driver.side_data().audit_entries().latest(Some(before), 1).await?.pop()
        else {
            return Ok(());
        };

        // Record the number of the latest expired entry, and not `before`. A number is a time, and
        // after a wrong clock, `before` could lie in the future. It would then excuse the absence
        // of entries that are yet to be written.
        let trimmed_before = latest_expired.saturating_add(1);
        self.record_trimming(trimmed_before, &signer).await?;

        // Entries go first, so that none is ever without its block.
        while self.driver.side_data().audit_entries().drop_before(trimmed_before, CHUNK).await?
            == CHUNK
        {
            tokio::time::sleep(PAUSE).await;
        }
        self.drop_blocks(trimmed_before, &signer).await
    }

    /// Adds a block to the chain that says that entries below `trimmed_before` may be absent,
    /// unless the latest block says so already.
    async fn record_trimming(
        &self,
        trimmed_before: u64,
        signer: &Signer,
    ) -> Result<(), StoreError> {
        // An unsigned block proves nothing to those who check signatures, and they would have to
        // accept it.
        if self.lacks_secret().await? {
            return Ok(());
        }
        if let Some(latest) = self.latest_block(signer).await?
            && latest.block.trimmed_before >= Some(trimmed_before)
            && (latest.is_signed || !signer.has_secret())
        {
            return Ok(());
        }

        let block = ChainBlock {
            trimmed_before: Some(trimmed_before),
            trimmed_at: Some(self.driver.moment().now.0),
            ..ChainBlock::default()
        };
        self.add_block(block).await.map(drop)
    }

    /// Deletes the blocks that name only deleted entries. The latest of them stays: a block of
    /// 0.3.0 does not sign its number, so it cannot show by itself that the blocks before it have
    /// expired.
    async fn drop_blocks(&self, trimmed_before: u64, signer: &Signer) -> Result<(), StoreError> {
        // The blocks are read from `trimmed_before` backwards, so the first expired one is the
        // latest.
        let mut after = Log::name(trimmed_before);
        let mut has_kept_one = false;
        loop {
            let rows =
                self.driver.side_data().audit_blocks().rows(Some(after), BLOCKS_CHUNK).await?;
            let mut expired = Vec::new();
            for row in &rows {
                after = row.name;
                let stored = StoredBlock::read(row, signer);
                let records_this_trimming = stored.block.trimmed_before >= Some(trimmed_before);
                if stored.next_number() >= trimmed_before || records_this_trimming {
                    continue;
                }
                if has_kept_one {
                    expired.push(row.name);
                }
                has_kept_one = true;
            }

            self.driver.side_data().audit_blocks().drop_rows(&expired).await?;
            if rows.len() < BLOCKS_CHUNK {
                return Ok(());
            }
            tokio::time::sleep(PAUSE).await;
        }
    }
}
