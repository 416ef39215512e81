//! Adds signed blocks to the audit log's hash chain for entries that exist already: after a
//! rotation of the secret, or because a person has accepted entries that a verification found
//! unsigned.
//!
//! A *block* has the digests of some entries, and of the block before. It can also have *joins*,
//! which name the last blocks of accepted side branches, and a *trimming*, which says that older
//! entries were deleted. During a rotation the server has several secrets, and the *first* is the
//! new one.

use std::collections::HashSet;

use latchkey_api::audit::AuditEntry;
use latchkey_state::StoreError;

use super::block::{ChainBlock, Digest, StoredBlock};
use super::chain::{AuditLog, BLOCKS_CHUNK};
use super::report::Verified;

/// How many entries or branches one block names at most.
const REFERENCES_MAX: usize = 200;

impl AuditLog {
    /// Signs what `verified` has found not covered. `entry` says who has accepted that, and why.
    ///
    /// # Errors
    /// If the store cannot be reached. Some of the entries may have been accepted.
    pub async fn accept(&self, verified: Verified, entry: AuditEntry) -> Result<(), StoreError> {
        self.append(&[entry]).await?;
        self.vouch_for(verified.acceptable).await
    }

    /// Signs with the first secret what only the other secrets have signed. Returns the number of
    /// such entries.
    ///
    /// It copies digests from signed blocks, and never reads an entry. So a changed entry stays
    /// changed.
    ///
    /// # Errors
    /// If the store cannot be reached. The next call does the rest.
    pub async fn sign_again(&self) -> Result<usize, StoreError> {
        let all_secrets = self.secrets.signer().await;
        if !all_secrets.has_several_secrets() {
            return Ok(0);
        }

        let first_secret = all_secrets.only_first_secret();
        let mut rotation = Rotation::default();
        let mut after = None;
        let mut signed_entries = 0;
        loop {
            let rows = self.driver.side_data().audit_blocks().rows(after, BLOCKS_CHUNK).await?;
            for row in &rows {
                let stored = StoredBlock::read(row, &all_secrets);
                let is_latest = after.replace(row.name).is_none();
                if !rotation.follows(&stored, is_latest) || !stored.is_signed {
                    continue;
                }

                let is_signed_with_first_secret = StoredBlock::read(row, &first_secret).is_signed;
                // The chain must end with a signed block, also if that block has nothing new to
                // say.
                if is_latest && !is_signed_with_first_secret {
                    self.add_block(ChainBlock::default()).await?;
                }
                rotation.add(stored.block, is_signed_with_first_secret);
            }

            for trimming in std::mem::take(&mut rotation.trimmings_to_sign) {
                self.add_block(trimming).await?;
            }
            signed_entries += rotation.to_sign.entries.len();
            self.vouch_for(std::mem::take(&mut rotation.to_sign)).await?;

            if rows.len() < BLOCKS_CHUNK {
                return Ok(signed_entries);
            }
        }
    }

    /// Adds as many blocks as it takes to say all that `statement` says.
    async fn vouch_for(&self, statement: ChainBlock) -> Result<(), StoreError> {
        if statement.trimmed_before.is_some() {
            let trimmed_before = statement.trimmed_before;
            self.add_block(ChainBlock { trimmed_before, ..ChainBlock::default() }).await?;
        }
        for entries in statement.entries.chunks(REFERENCES_MAX) {
            self.add_block(ChainBlock { entries: entries.to_vec(), ..ChainBlock::default() })
                .await?;
        }
        for joins in statement.joins.chunks(REFERENCES_MAX) {
            self.add_block(ChainBlock { joins: joins.to_vec(), ..ChainBlock::default() }).await?;
        }
        Ok(())
    }
}

/// A walk from the latest block to the earliest, which collects what the first secret has not
/// signed.
#[derive(Default)]
struct Rotation {
    /// The blocks that later blocks name, and that the walk has not reached yet.
    expected_blocks: HashSet<Digest>,
    /// What the first secret has signed, or is about to sign.
    covered_entries: HashSet<u64>,
    covered_joins: HashSet<Digest>,
    covered_trimming: Option<u64>,
    to_sign: ChainBlock,
    trimmings_to_sign: Vec<ChainBlock>,
}

impl Rotation {
    /// Whether `stored` belongs to the chain. If so, the walk next expects the blocks that it
    /// names.
    ///
    /// A block that was copied from another store with the same secret does not belong, and a new
    /// signature must not make it look as if it did.
    fn follows(&mut self, stored: &StoredBlock, is_latest: bool) -> bool {
        if !is_latest && !self.expected_blocks.remove(&stored.digest) {
            return false;
        }
        self.expected_blocks.extend(stored.block.previous);
        if stored.is_signed {
            self.expected_blocks.extend(stored.block.joins.iter().map(|join| join.digest));
        }
        true
    }

    /// Notes what `block` says. If only an older secret has signed it, queues for signing whatever
    /// no later block has said.
    fn add(&mut self, block: ChainBlock, is_signed_with_first_secret: bool) {
        let needs_signature = !is_signed_with_first_secret;
        for entry in block.entries {
            if self.covered_entries.insert(entry.number) && needs_signature {
                self.to_sign.entries.push(entry);
            }
        }
        for join in block.joins {
            if self.covered_joins.insert(join.digest) && needs_signature {
                self.to_sign.joins.push(join);
            }
        }
        if block.trimmed_before > self.covered_trimming {
            self.covered_trimming = block.trimmed_before;
            if needs_signature {
                self.trimmings_to_sign.push(ChainBlock {
                    trimmed_before: block.trimmed_before,
                    trimmed_at: block.trimmed_at,
                    ..ChainBlock::default()
                });
            }
        }
    }
}
