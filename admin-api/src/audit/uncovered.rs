//! Finds the entries of the audit log that no link names.
//!
//! Versions before 0.3.0 wrote no chain, so such an entry alone is no sign of tampering. An entry that
//! [promises a link](super::chain::promises_link) and has none is.

use latchkey_state::StoreError;
use serde::Serialize;

use super::CHUNK;
use super::chain::{AuditLog, promises_link};
use super::verify::{FlawKind, Verified};

/// How many ranges are listed.
const RANGES_MAX: usize = 100;

/// How long an entry can wait for its link, in µs.
pub(super) const UNLINKED_US: u64 = 10_000_000;

/// Entries in a row that no chain covers, as an older server writes them.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct Uncovered {
    /// The number of the earliest.
    pub first: u64,
    /// The number of the latest.
    pub last: u64,
    /// How many they are.
    pub entries: u64,
    /// Whether they lie before the chain's beginning, or before the link that you know.
    pub accepted: bool,
}

/// What the walk along the chain has found. Times are in µs, like the numbers of entries.
pub(super) struct Coverage {
    /// The numbers of all entries that a link names, sorted.
    pub(super) chained: Vec<u64>,
    /// The first entry of the earliest link.
    pub(super) chain_begins: Option<u64>,
    /// The first entry of the link that you know.
    pub(super) known_until: Option<u64>,
    /// Earlier entries have expired, and their links may be gone already.
    pub(super) oldest: u64,
    /// When the walk began.
    pub(super) walk_began: u64,
}

impl AuditLog {
    /// Adds the entries without a link to `verified`.
    pub(super) async fn add_uncovered(
        &self,
        coverage: &Coverage,
        verified: &mut Verified,
    ) -> Result<(), StoreError> {
        let (mut before, mut continues_range) = (None, false);
        loop {
            let page = self.driver.log(before, CHUNK).await?;
            let young = coverage.walk_began.saturating_sub(UNLINKED_US)
                ..=self.driver.moment().now.0 + UNLINKED_US;
            for &(number, ref text) in &page {
                let continued_range = std::mem::take(&mut continues_range);
                let is_before_chain = Some(number) < coverage.chain_begins;
                let is_known = Some(number) < coverage.known_until;
                if coverage.chained.binary_search(&number).is_ok()
                    || (is_before_chain && number < coverage.oldest)
                {
                    continue;
                }
                if young.contains(&number) {
                    verified.awaits_links |= number <= coverage.walk_began;
                } else if promises_link(text) {
                    verified.add(FlawKind::Unlinked, number, is_known);
                } else {
                    if !is_before_chain {
                        verified.add(FlawKind::Unchained, number, is_known);
                    }
                    let accepted = is_before_chain || is_known;
                    continues_range =
                        list(&mut verified.uncovered, number, accepted, continued_range);
                }
            }
            before = page.get(CHUNK - 1).map(|(number, _)| *number);
            if before.is_none() {
                return Ok(());
            }
        }
    }
}

/// Adds an entry that is earlier than all in `ranges`. Returns whether there was room for it.
fn list(ranges: &mut Vec<Uncovered>, number: u64, accepted: bool, continues_range: bool) -> bool {
    if let Some(range) = ranges.last_mut()
        && continues_range
        && range.accepted == accepted
    {
        range.first = number;
        range.entries += 1;
        return true;
    }
    let has_room = ranges.len() < RANGES_MAX;
    if has_room {
        ranges.push(Uncovered { first: number, last: number, entries: 1, accepted });
    }
    has_room
}
