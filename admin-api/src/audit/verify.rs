//! Compares the audit log with its chain, by the ten rules below.
//!
//! The number of an entry or of a block is a time, in µs since the Unix epoch. So this file
//! compares numbers with the retention and with the times of tokens.
//!
//! The chain consists of signed *blocks*, each with the digests of some entries and of the block
//! before. To *trim* is to delete expired entries, which a block records. A *join* names the last
//! block of another branch. `acceptable` collects what a new block must say if a person accepts the
//! result.
//!
//! A block is *trusted* if its signature is valid, or if we have no secret to check it. The store's
//! administrator can change any row, so only what a trusted block says counts as proof.
//!
//! # The chain's rules
//!
//! 1. Whenever a server appends entries, it adds a block. The block has the digests of these
//!    entries and of the previous block, and is signed with the first secret.
//! 2. A digest is computed from the entry's stored bytes. So it covers every action and field, also
//!    those that another version wrote.
//! 3. An entry is covered only if a block with a valid signature names it. Neither its content, nor
//!    its age, nor later blocks can make up for that.
//! 4. Each block has a signed number, which follows from the previous block. The entries of earlier
//!    blocks never have a higher number.
//! 5. Before a server deletes expired entries, it signs a note with the time and the last entry
//!    that it will delete. A verification accepts that note unless its time is in the future by the
//!    verifier's clock.
//! 6. Apart from that, entries may be missing only at the beginning of the log, and only if they
//!    have expired by the verifier's clock and `audit_retention_days`.
//! 7. While a server has several secrets, it uses the first to sign again what the others have
//!    signed. It signs nothing else that way.
//! 8. If a crash, a restore, a wrong clock, an older server or a missing secret can explain a
//!    difference, the result is *not covered*, until a person accepts it.
//! 9. Any other difference between the log and its chain is *not intact*, and nobody can accept it.
//! 10. Only a block's digest that is kept outside the store proves that the end of the log was not
//!     cut off. That digest must be recent, because blocks expire with their entries.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use latchkey_core::time::{DAY_US, HOUR_US, SECOND_US};
use latchkey_state::StoreError;

use super::block::{Digest, Reference, StoredBlock, first_block_number};
use super::chain::AuditLog;
use super::report::{FlawKind, Integrity, Verified};
use super::snapshot::Snapshot;

/// The lowest `audit_retention_days`, in µs. No server deletes a younger entry.
const RETENTION_MIN_US: u64 = DAY_US;

/// How far the store's clock may be ahead of the clock of a verification, in µs.
const CLOCK_TOLERANCE_US: u64 = HOUR_US;

/// What a verification knows from outside the store.
#[derive(Clone, Copy, Debug)]
pub struct VerifyOptions<'a> {
    /// The time, in µs. Not the store's time, because its administrator could let entries expire
    /// with that.
    pub now_us: u64,
    /// How long servers keep entries.
    pub retention: Duration,
    /// The digest of a block that you have kept outside the store.
    pub known: Option<&'a str>,
    /// How long to wait for the blocks of entries that were just written.
    pub block_wait: Duration,
}

impl AuditLog {
    /// Verifies the whole log. `progress` gets the number of rows that were read so far.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn verify(
        &self,
        options: VerifyOptions<'_>,
        progress: impl FnMut(usize),
    ) -> Result<Verified, StoreError> {
        let signer = self.secrets.signer().await;
        let snapshot = Snapshot::read(&self.driver, &signer, options.block_wait, progress).await?;

        let mut verification = Verification::new(&snapshot, options, signer.has_secret());
        verification.check_stored_entries();
        verification.check_absent_entries();
        for stored in &snapshot.blocks {
            verification.check_block(stored);
        }
        verification.check_ends();
        verification.check_tokens();
        Ok(verification.finish())
    }
}

/// What the blocks say about a stored entry.
#[derive(Clone, Copy, Default)]
struct Coverage {
    /// Whether a block names the entry as it is.
    has_block: bool,
    has_trusted_block: bool,
    /// Whether a block names it with another digest.
    is_changed: bool,
}

/// Something that a block names, but that the store lacks: an entry, or a block with all blocks
/// before it. Its times say whether it may just have expired.
#[derive(Clone, Copy)]
struct Absence {
    /// The time of the latest absent entry, by a row's name, which is not signed. So it decides
    /// only how bad the absence is.
    claimed_at_us: u64,
    /// The latest time that an absent entry can have, by the content of a block. Only this time can
    /// excuse the absence.
    proven_at_us: u64,
    /// What it is if no retention can explain it.
    kind: FlawKind,
    /// Where the report shows it.
    shown_at_us: u64,
}

struct Verification<'a> {
    snapshot: &'a Snapshot,
    blocks: HashMap<Digest, &'a StoredBlock>,
    now_us: u64,
    /// Earlier entries have expired by your setting.
    expired_before_us: u64,
    /// Earlier entries were deleted, as a trusted block records. This time and the next two are 0
    /// if no such block exists, so that no entry is earlier.
    trimmed_before_us: u64,
    /// Earlier entries were deleted, as a trusted block with a date in the future records. The
    /// store's clock was wrong then, and its administrator can set that clock, so this excuses
    /// nothing.
    trimmed_too_early_before_us: u64,
    /// Earlier entries were deleted, as any block says, also an untrusted one. A secret that you
    /// have since removed may have signed it.
    claimed_trimmed_before_us: u64,
    /// The earliest entry from `trimmed_before_us` on. A restore can bring back earlier ones.
    earliest_entry_us: Option<u64>,
    verified: Verified,
}

impl<'a> Verification<'a> {
    fn new(snapshot: &'a Snapshot, options: VerifyOptions<'_>, has_secret: bool) -> Self {
        let blocks: HashMap<_, _> =
            snapshot.blocks.iter().map(|stored| (stored.digest, stored)).collect();
        let has_block =
            |text| Digest::parse(text).is_some_and(|digest| blocks.contains_key(&digest));
        let retention_us = options.retention.as_secs().saturating_mul(SECOND_US);
        let verified = Verified {
            latest_block: snapshot.blocks.first().map(|latest| latest.digest.into()),
            checked_signatures: has_secret,
            has_known: options.known.map(has_block),
            ..Verified::default()
        };

        let mut this = Self {
            snapshot,
            blocks,
            now_us: options.now_us,
            expired_before_us: options.now_us.saturating_sub(retention_us),
            trimmed_before_us: 0,
            trimmed_too_early_before_us: 0,
            claimed_trimmed_before_us: 0,
            earliest_entry_us: None,
            verified,
        };

        for stored in &snapshot.blocks {
            this.note_trimming(stored);
        }

        let times_us = snapshot.entries.iter().map(|entry| entry.number);
        this.earliest_entry_us = times_us.filter(|at_us| *at_us >= this.trimmed_before_us).min();
        this
    }

    /// Notes which entries `stored` says were deleted, and how far we can believe that.
    fn note_trimming(&mut self, stored: &StoredBlock) {
        let Some(before_us) = stored.block.trimmed_before else { return };
        self.claimed_trimmed_before_us = self.claimed_trimmed_before_us.max(before_us);
        if !self.is_trusted(stored) {
            return;
        }

        let latest_plausible_us = self.now_us.saturating_add(CLOCK_TOLERANCE_US);
        if stored.block.trimmed_at.is_some_and(|at_us| at_us > latest_plausible_us) {
            self.trimmed_too_early_before_us = self.trimmed_too_early_before_us.max(before_us);
        } else {
            self.trimmed_before_us = self.trimmed_before_us.max(before_us);
        }
    }

    /// Whether `stored` is signed, or signatures cannot be checked. [`VerifyOptions::known`] makes
    /// no block trusted: that digest may come from a server's log, and perhaps nobody has looked at
    /// the unsigned blocks before it.
    const fn is_trusted(&self, stored: &StoredBlock) -> bool {
        stored.is_signed || !self.verified.checked_signatures
    }

    fn add(&mut self, kind: FlawKind, at_us: u64) {
        self.verified.add(kind, at_us);
    }

    /// The index of the entry with this time. Among rows with one time, the valid name comes first.
    fn index_of(&self, at_us: u64) -> Option<usize> {
        let entries = &self.snapshot.entries;
        let index = entries.partition_point(|entry| entry.number > at_us);
        let entry = entries.get(index)?;
        (entry.number == at_us).then_some(index)
    }

    /// One for each stored entry.
    fn coverages(&self) -> Vec<Coverage> {
        let snapshot = self.snapshot;
        let mut coverages = vec![Coverage::default(); snapshot.entries.len()];
        for stored in &snapshot.blocks {
            for named in &stored.block.entries {
                let Some(index) = self.index_of(named.number) else { continue };
                if snapshot.entries[index].digest == named.digest {
                    coverages[index].has_block = true;
                    coverages[index].has_trusted_block |= self.is_trusted(stored);
                } else {
                    coverages[index].is_changed = true;
                }
            }
        }
        coverages
    }

    /// Each entry that the API can show needs a block, however old it claims to be.
    fn check_stored_entries(&mut self) {
        let snapshot = self.snapshot;
        let mut later_entry_us = None;
        for (entry, coverage) in snapshot.entries.iter().zip(self.coverages()) {
            let at_us = entry.number;
            if !entry.has_valid_name {
                self.add(FlawKind::Moved, at_us);
            } else if coverage.is_changed {
                self.add(FlawKind::Changed, at_us);
            } else if coverage.has_trusted_block {
                self.verified.entries += 1;
            } else {
                let kind =
                    if coverage.has_block { FlawKind::Unsigned } else { FlawKind::Unchained };
                self.add(kind, at_us);
                self.verified.add_uncovered(at_us, later_entry_us);
                self.verified
                    .acceptable
                    .entries
                    .push(Reference { number: at_us, digest: entry.digest });
            }
            later_entry_us = Some(at_us);
        }
    }

    fn check_absent_entries(&mut self) {
        let snapshot = self.snapshot;
        // A rotation of the secret signs entries again in new blocks. Report each entry only once.
        let mut checked = HashSet::new();
        // The entries of later blocks may have been written after the entries were read.
        for stored in snapshot.blocks.iter().take(snapshot.early_blocks) {
            for &Reference { number: at_us, .. } in &stored.block.entries {
                if self.index_of(at_us).is_none() && checked.insert(at_us) {
                    self.check_absence(Absence {
                        claimed_at_us: at_us,
                        proven_at_us: at_us,
                        kind: FlawKind::Missing,
                        shown_at_us: at_us,
                    });
                }
            }
        }
    }

    /// Checks that the blocks before `stored` exist, and that its row has the number that they give
    /// it.
    fn check_block(&mut self, stored: &StoredBlock) {
        let block = &stored.block;
        let shown_at_us = block.first_entry().unwrap_or(stored.row_number);
        if stored.is_damaged {
            return self.add(FlawKind::Broken, shown_at_us);
        }

        let previous = block.previous.and_then(|digest| self.blocks.get(&digest).copied());
        let expected_number = match (block.number, previous) {
            (Some(number), _) => number,
            // Blocks of 0.3.0 do not sign their number.
            (None, Some(previous)) => previous.next_number(),
            (None, None) if block.previous.is_none() => first_block_number(block.latest_entry()),
            (None, None) => stored.row_number,
        };
        if !stored.has_valid_name || stored.row_number != expected_number {
            self.add(FlawKind::Moved, shown_at_us);
        }

        let absence = |claimed_at_us, proven_at_us| Absence {
            claimed_at_us,
            proven_at_us,
            kind: FlawKind::Broken,
            shown_at_us,
        };
        if block.previous.is_some() && previous.is_none() {
            // A block of 0.3.0 proves only that the absent entries came before its own.
            let before_first_entry = block.first_entry().map(|first| first.saturating_sub(1));
            let proven_at_us = block.number.or(before_first_entry).unwrap_or(u64::MAX);
            self.check_absence(absence(stored.row_number, proven_at_us));
        }
        for join in &block.joins {
            if !self.blocks.contains_key(&join.digest) {
                self.check_absence(absence(join.number, join.number));
            }
        }
    }

    /// An absence is no flaw if a trusted trimming or the retention explains it. It is only
    /// `Trimmed` if an unsigned trimming may explain it. Otherwise it is a flaw of its own `kind`.
    fn check_absence(&mut self, absence: Absence) {
        if absence.proven_at_us < self.trimmed_before_us {
            return;
        }

        // Servers of 0.3.0 and servers without the secret trim the log too, but cannot sign that.
        let is_at_beginning =
            self.earliest_entry_us.is_none_or(|first| first > absence.claimed_at_us);
        if is_at_beginning && absence.proven_at_us < self.expired_before_us {
            return;
        }

        // Such a server may have had a shorter retention, or may be in the middle of its work.
        let is_old_enough = absence.claimed_at_us < self.now_us.saturating_sub(RETENTION_MIN_US);
        let is_said_to_be_expired =
            absence.claimed_at_us < self.expired_before_us.max(self.claimed_trimmed_before_us);
        let may_have_expired = is_old_enough && (is_at_beginning || is_said_to_be_expired);
        if may_have_expired || absence.proven_at_us < self.trimmed_too_early_before_us {
            self.add(FlawKind::Trimmed, absence.shown_at_us);
            self.offer_trimming(absence.proven_at_us);
        } else {
            self.add(absence.kind, absence.shown_at_us);
        }
    }

    /// If a person accepts the result, entries up to this time may be absent.
    fn offer_trimming(&mut self, at_us: u64) {
        // No acceptance may excuse the entries that are yet to be written.
        let trimmed_before_us = Some(at_us.saturating_add(1).min(self.now_us));
        let acceptable = &mut self.verified.acceptable;
        acceptable.trimmed_before = acceptable.trimmed_before.max(trimmed_before_us);
    }

    /// Checks the blocks that no other block names. Nothing shows whether more blocks once followed
    /// them, so there must be only one: the last block.
    fn check_ends(&mut self) {
        let snapshot = self.snapshot;
        let mut continued = HashSet::new();
        for stored in &snapshot.blocks {
            continued.extend(stored.block.previous);
            if self.is_trusted(stored) {
                continued.extend(stored.block.joins.iter().map(|join| join.digest));
            }
        }

        for stored in snapshot.blocks.iter().filter(|stored| !continued.contains(&stored.digest)) {
            let is_trusted = self.is_trusted(stored);
            let end_us = stored.next_number();
            if Some(stored.digest) == snapshot.last_block {
                // The last block must be signed. Report that only if nothing else was found,
                // because usually its entries are reported already.
                if !is_trusted && self.verified.result == Integrity::Intact {
                    self.add(FlawKind::Unsigned, end_us);
                }
                continue;
            }

            let has_expired = end_us < self.trimmed_before_us.max(self.expired_before_us);
            if !(is_trusted && has_expired) {
                self.add(FlawKind::Restarted, end_us);
                self.verified
                    .acceptable
                    .joins
                    .push(Reference { number: end_us, digest: stored.digest });
            }
        }
    }

    /// If the log and its chain are both emptied, nothing contradicts anything. But the creation of
    /// each token was logged, so a token from before the first entry shows the loss.
    fn check_tokens(&mut self) {
        let snapshot = self.snapshot;
        for &created_at_us in &snapshot.unlogged_tokens_us {
            let has_expired = created_at_us < self.trimmed_before_us.max(self.expired_before_us);
            if !has_expired && self.earliest_entry_us.is_none_or(|first| first > created_at_us) {
                self.add(FlawKind::Emptied, created_at_us);
                self.offer_trimming(created_at_us);
            }
        }
    }

    fn finish(self) -> Verified {
        let mut verified = self.verified;
        let lacks_known_block = verified.has_known == Some(false);
        if lacks_known_block {
            verified.fail(Integrity::NotIntact);
        }
        if verified.result == Integrity::NotCovered {
            // Serialising cannot fail, because `acceptable` has only digests and numbers.
            let statement = serde_json::to_string(&verified.acceptable).unwrap_or_default();
            verified.accept_code = Some(Digest::of(&statement).into());
        }
        verified
    }
}
