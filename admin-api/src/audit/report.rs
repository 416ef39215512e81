//! The result of a verification of the audit log.
//!
//! The log has a hash chain of signed *blocks*, each of which names some entries by their digests.
//! An entry is *covered* if a signed block names it.

use serde::Serialize;

use super::block::ChainBlock;

/// How many flaws of each kind are listed, and how many ranges.
const LISTED_MAX: usize = 100;

/// The result of a verification.
#[derive(Debug, Default, Serialize)]
pub struct Verified {
    /// The result in one word.
    pub result: Integrity,
    /// How many entries are covered, and are as their blocks say.
    pub entries: u64,
    /// The digest of the latest block.
    #[serde(rename = "link")]
    pub latest_block: Option<String>,
    /// Whether signatures were checked, which needs the gateways' secret.
    pub checked_signatures: bool,
    /// Whether the chain has the block whose digest you have kept outside the store. `None` if you
    /// gave no digest.
    pub has_known: Option<bool>,
    /// How many flaws there are, also those that are not listed.
    pub failures: u64,
    /// The first flaws of each kind.
    pub flaws: Vec<Flaw>,
    /// The latest entries that no signed block covers.
    pub uncovered: Vec<Uncovered>,
    /// With [`Integrity::NotCovered`]: a digest of all that is not covered. With it, a person
    /// accepts exactly what they have seen.
    pub accept_code: Option<String>,
    /// What a new signed block has to say so that all is covered. It is added if a person accepts
    /// this result.
    #[serde(skip)]
    pub(super) acceptable: ChainBlock,
}

/// What a verification says about the log, from the best to the worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Integrity {
    /// The chain covers all entries, and they match it.
    #[default]
    Intact,
    /// The chain cannot confirm all of the log. That can be harmless, or the result of tampering.
    NotCovered,
    /// The log contradicts its chain.
    NotIntact,
}

/// Something that is wrong with the log.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct Flaw {
    /// The way in which the log is wrong.
    pub kind: FlawKind,
    /// The number of the entry, which is its time in µs. For a block, that of its first entry.
    pub number: u64,
}

/// What can be wrong with the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum FlawKind {
    /// A block names an entry that does not exist.
    Missing,
    /// An entry is not as its block says.
    Changed,
    /// This block is damaged, or the block before it is missing or changed.
    Broken,
    /// An entry or a block is stored under another name than Latchkey gave it.
    Moved,
    /// A branch of the chain ends here, and the chain goes on elsewhere, as after a loss of data.
    Restarted,
    /// No block names the entry, as after a crash, or in a log from before 0.3.0.
    Unchained,
    /// None of the secrets has signed the block.
    Unsigned,
    /// The beginning of the log is gone before it has expired, and no signed block records that.
    Trimmed,
    /// A token was created before the log's first entry.
    Emptied,
}

/// Entries in a row that no signed block covers.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct Uncovered {
    /// The number of the earliest.
    pub first: u64,
    /// The number of the latest.
    pub last: u64,
    /// How many they are.
    pub entries: u64,
}

impl Verified {
    pub(super) fn add(&mut self, kind: FlawKind, number: u64) {
        self.fail(kind.integrity());
        // Many harmless flaws must not hide a flaw of another kind.
        if self.flaws.iter().filter(|listed| listed.kind == kind).count() < LISTED_MAX {
            self.flaws.push(Flaw { kind, number });
        }
    }

    pub(super) fn fail(&mut self, result: Integrity) {
        self.failures += 1;
        self.result = self.result.max(result);
    }

    /// Adds an entry that is earlier than all listed ones. `later_entry` is the next one in the
    /// log. If that is uncovered too, its range grows. Otherwise a new range begins.
    pub(super) fn add_uncovered(&mut self, number: u64, later_entry: Option<u64>) {
        if let Some(range) = self.uncovered.last_mut()
            && Some(range.first) == later_entry
        {
            range.first = number;
            range.entries += 1;
        } else if self.uncovered.len() < LISTED_MAX {
            self.uncovered.push(Uncovered { first: number, last: number, entries: 1 });
        }
    }
}

impl FlawKind {
    /// What such a flaw says about the log.
    const fn integrity(self) -> Integrity {
        match self {
            Self::Restarted | Self::Unchained | Self::Unsigned | Self::Trimmed | Self::Emptied => {
                Integrity::NotCovered
            }
            Self::Missing | Self::Changed | Self::Broken | Self::Moved => Integrity::NotIntact,
        }
    }
}
