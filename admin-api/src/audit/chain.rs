//! Appends to the audit log, and extends its hash chain.
//!
//! Each append adds a block with the digests of its entries and of the block before, signed with
//! the gateways' secret. The module `verify` has the chain's ten rules.

use std::sync::Arc;

use latchkey_api::audit::AuditEntry;
use latchkey_state::{Driver, StoreError};

use super::block::{ChainBlock, Digest, Reference, StoredBlock, first_block_number};
use crate::{GatewaySecrets, Signer};

/// How often a server tries to add a block. A try fails if another server has added one first.
const ROUNDS_MAX: usize = 32;

/// How many blocks are read at once. One can have 200 entries.
pub(super) const BLOCKS_CHUNK: usize = 100;

/// How many of the latest blocks show whether others sign the chain. A few commands may have lacked
/// the secret too.
const RECENT_BLOCKS: usize = 10;

/// The audit log of a store.
pub struct AuditLog {
    pub(super) driver: Arc<Driver>,
    pub(super) secrets: GatewaySecrets,
    /// Lets one task at a time add a block, so that this server's tasks do not race for one number.
    turn: tokio::sync::Mutex<()>,
}

impl AuditLog {
    /// With `secrets`, it signs what it appends, and verifies signatures.
    #[must_use]
    pub fn new(driver: Arc<Driver>, secrets: GatewaySecrets) -> Self {
        Self { driver, secrets, turn: tokio::sync::Mutex::default() }
    }

    /// Appends `entries`, and returns their numbers.
    ///
    /// # Errors
    /// If the store cannot be reached. Some of the entries may have been written.
    pub async fn append(&self, entries: &[AuditEntry]) -> Result<Vec<u64>, StoreError> {
        if entries.is_empty() {
            return Ok(Vec::new());
        }
        // An entry is texts and numbers, which serialise.
        let text = |entry| serde_json::to_string(entry).unwrap_or_default();
        let texts: Vec<_> = entries.iter().map(text).collect();
        let digests: Vec<_> = texts.iter().map(|text| Digest::of(text)).collect();
        let numbers = self.driver.side_data().audit_entries().append(texts).await?;

        let mut block = ChainBlock::default();
        for (&number, digest) in numbers.iter().zip(digests) {
            block.entries.push(Reference { number, digest });
        }
        let block_digest = String::from(self.add_block(block).await?);

        // Repeat the outcomes in the server's log, for log systems. The reason stays out, because
        // it can name a client's key.
        for entry in
            entries.iter().filter(|entry| entry.intent.is_some() || entry.outcome.is_some())
        {
            let action = entry.action.name();
            let subject = entry.subject.as_deref();
            tracing::info!(actor = entry.actor, action, subject, outcome = ?entry.outcome, link = block_digest, "audit");
        }
        Ok(numbers)
    }

    /// Whether this process has no secret, although others sign the chain. `latchkey audit verify`
    /// then reports the entries of this process as not covered by a signature.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn lacks_secret(&self) -> Result<bool, StoreError> {
        let signer = self.secrets.signer().await;
        if signer.has_secret() {
            return Ok(false);
        }
        let rows = self.driver.side_data().audit_blocks().rows(None, RECENT_BLOCKS).await?;
        Ok(rows.iter().any(|row| StoredBlock::read(row, &signer).has_signature))
    }

    /// Signs `block`, adds it after the latest block, and returns its digest.
    ///
    /// Two servers that see the same latest block compute the same number, so only one of them
    /// succeeds.
    pub(super) async fn add_block(&self, mut block: ChainBlock) -> Result<Digest, StoreError> {
        let signer = self.secrets.signer().await;
        let _turn = self.turn.lock().await;
        for _ in 0..ROUNDS_MAX {
            let latest = self.latest_block(&signer).await?;
            let number = match &latest {
                Some(latest) => latest.next_number(),
                None => first_block_number(self.driver.moment().now.0),
            };
            block.previous = latest.map(|latest| latest.digest);
            block.number = Some(number);

            let text = signer.sign(serde_json::to_string(&block).unwrap_or_default());
            let digest = Digest::of(&text);
            if self.driver.side_data().audit_blocks().add_at(number, text).await? {
                return Ok(digest);
            }
        }
        Err(StoreError::Busy("other servers keep writing the audit log. Try again".to_owned()))
    }

    pub(super) async fn latest_block(
        &self,
        signer: &Signer,
    ) -> Result<Option<StoredBlock>, StoreError> {
        let rows = self.driver.side_data().audit_blocks().rows(None, 1).await?;
        Ok(rows.first().map(|row| StoredBlock::read(row, signer)))
    }
}
