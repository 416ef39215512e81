//! A stored block of the hash chain that makes the audit log tamper-evident: a signed list of
//! entries' digests, with the digest of the block before.
//!
//! The manual, the command line and the server's log call a block a link.
//!
//! Entries and blocks have numbers, which are times in µs since the Unix epoch. To *trim* the log
//! is to delete its expired entries.
//!
//! The chain should be one line. After a loss of data it can have a second *branch*, which ends in
//! a block that no other block continues.

use latchkey_core::hex;
use latchkey_core::time::SECOND_US;
use latchkey_state::tables::LogRow;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::Signer;

/// The number of a chain's first block is the time, rounded down to this many µs. So servers that
/// begin a chain at once compete for the same number.
const FIRST_STEP_US: u64 = 10 * SECOND_US;

/// What a block says. Version 0.3.0 writes and reads only `previous` and `entries`.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct ChainBlock {
    /// The block before. The first block has none.
    pub(super) previous: Option<Digest>,
    pub(super) entries: Vec<Reference>,
    /// The number of its row. The signature does not cover the row's name, so the block repeats the
    /// number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) number: Option<u64>,
    /// Entries with lower numbers may be absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) trimmed_before: Option<u64>,
    /// The store's time when a server deleted those entries, in µs. Absent if a person has accepted
    /// their absence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) trimmed_at: Option<u64>,
    /// The last blocks of other branches that a person has accepted, each with its
    /// [`StoredBlock::next_number`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) joins: Vec<Reference>,
}

/// How a block names an entry or another block. It is stored as a pair.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(from = "(u64, Digest)", into = "(u64, Digest)")]
pub(super) struct Reference {
    pub(super) number: u64,
    pub(super) digest: Digest,
}

/// The SHA-256 of a stored text. So it also covers fields that this version does not know.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(super) struct Digest([u8; 32]);

/// A row of the chain.
pub(super) struct StoredBlock {
    /// The number in the row's name, which the store's administrator can change.
    pub(super) row_number: u64,
    /// Whether the row's name has a form that Latchkey writes.
    pub(super) has_valid_name: bool,
    pub(super) digest: Digest,
    /// Empty if the row is damaged.
    pub(super) block: ChainBlock,
    pub(super) is_damaged: bool,
    /// Whether it has any signature, also an invalid one.
    pub(super) has_signature: bool,
    /// Whether one of the signer's secrets has signed it.
    pub(super) is_signed: bool,
}

impl StoredBlock {
    /// Parses a row, which is JSON with an optional signature after it, and checks that signature.
    pub(super) fn read(row: &LogRow, signer: &Signer) -> Self {
        let (json, is_valid) = signer.verify(&row.text);
        let signature = row.text.strip_prefix(json).unwrap_or_default();
        let block = serde_json::from_str::<ChainBlock>(json).ok();
        Self {
            row_number: row.number,
            has_valid_name: row.has_plain_name() || row.has_displaced_name(),
            digest: Digest::of(&row.text),
            is_damaged: block.is_none(),
            block: block.unwrap_or_default(),
            has_signature: !signature.is_empty(),
            // In capitals, the signature would still be valid, but the block would have another
            // digest.
            is_signed: is_valid && !signature.bytes().any(|byte| byte.is_ascii_uppercase()),
        }
    }

    /// The number of the block after this one: the time of this block's latest entry, but at least
    /// one more than its own number. Servers of all versions must compute the same.
    pub(super) fn next_number(&self) -> u64 {
        self.block.latest_entry().max(self.row_number.saturating_add(1))
    }
}

impl ChainBlock {
    pub(super) fn first_entry(&self) -> Option<u64> {
        self.entries.first().map(|entry| entry.number)
    }

    pub(super) fn latest_entry(&self) -> u64 {
        self.entries.iter().map(|entry| entry.number).max().unwrap_or(0)
    }
}

/// The number of a block that begins a chain at this time.
pub(super) const fn first_block_number(time_us: u64) -> u64 {
    time_us / FIRST_STEP_US * FIRST_STEP_US
}

impl Digest {
    pub(super) fn of(text: &str) -> Self {
        Self(Sha256::digest(text).into())
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        hex::decode(text)?.try_into().ok().map(Self)
    }
}

impl TryFrom<String> for Digest {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        Self::parse(&text).ok_or("a digest has 64 hexadecimal digits")
    }
}

impl From<Digest> for String {
    fn from(digest: Digest) -> Self {
        hex::encode(&digest.0)
    }
}

impl From<(u64, Digest)> for Reference {
    fn from((number, digest): (u64, Digest)) -> Self {
        Self { number, digest }
    }
}

impl From<Reference> for (u64, Digest) {
    fn from(reference: Reference) -> Self {
        (reference.number, reference.digest)
    }
}
