//! Compares the audit log with its chain.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use latchkey_api::audit::AuditEntry;
use latchkey_state::StoreError;
use serde::Serialize;

use super::CHUNK;
use super::chain::{AuditLog, Link, digest};
use super::uncovered::{Coverage, UNLINKED_US, Uncovered};

/// How many links are read at once. One can have 200 entries.
const LINKS_CHUNK: usize = 100;

/// How many flaws are listed.
const FLAWS_MAX: usize = 100;

/// The result of a verification.
#[derive(Debug, Default, Serialize)]
pub struct Verified {
    /// The result in one word.
    pub result: Integrity,
    /// How many entries are as their links say.
    pub entries: u64,
    /// The digest of the latest link.
    pub link: Option<String>,
    /// Whether signatures were checked, which needs the gateways' secret.
    pub checked_signatures: bool,
    /// Whether the chain has the link that you know, if you gave one.
    pub has_known: Option<bool>,
    /// How many flaws are not [accepted](Flaw::accepted).
    pub failures: u64,
    /// The first flaws.
    pub flaws: Vec<Flaw>,
    /// The latest entries that no chain covers, and that an older server may have written.
    pub uncovered: Vec<Uncovered>,
    /// Whether some entries were too young to be judged. Verify again after [`Self::LINK_WAIT`].
    #[serde(skip)]
    pub awaits_links: bool,
}

/// What a verification says about the log, from the best to the worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Integrity {
    /// Since the chain began, all entries match it, or you have accepted them.
    #[default]
    Intact,
    /// Nothing contradicts the chain, but it does not cover all entries, or does not exist.
    NotCovered,
    /// The log contradicts its chain.
    NotIntact,
}

/// Something that is wrong with the log.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct Flaw {
    /// What it is.
    pub kind: FlawKind,
    /// The number of the entry, which is its time in µs. For a link, that of its first entry.
    pub number: u64,
    /// Whether it can be harmless, and lies before the link that you know.
    pub accepted: bool,
}

/// What can be wrong with the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum FlawKind {
    /// A link names an entry that does not exist.
    Missing,
    /// An entry is not as its link says.
    Changed,
    /// The link before this one is missing or changed.
    Broken,
    /// The chain begins again, as after a loss of data.
    Restarted,
    /// No link names the entry. An older server writes such entries.
    Unchained,
    /// The entry says that a link names it, and none does. The link was deleted, or the server was interrupted.
    Unlinked,
    /// None of the secrets has signed the link.
    Unsigned,
}

impl AuditLog {
    /// Verifies the entries of the last `retention`. `known` is the digest of a link that you have kept
    /// outside the store. `progress` gets the number of entries so far.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn verify(
        &self,
        retention: Duration,
        known: Option<&str>,
        mut progress: impl FnMut(u64),
    ) -> Result<Verified, StoreError> {
        let (signer, began_us) = (self.secrets.signer().await, self.driver.moment().now.0);
        let oldest = || self.driver.moment().now.0.saturating_sub(retention.as_secs() * 1_000_000);
        let mut verified =
            Verified { checked_signatures: signer.has_secret(), ..Verified::default() };
        // The entries of all links, the latest one that `known` covers, and the link that was read last.
        let (mut chained, mut known_until, mut later) = (Vec::new(), None, None::<(u64, Link)>);
        loop {
            let page = self.driver.links(later.as_ref().map(|it| it.0), LINKS_CHUNK).await?;
            let links: Vec<_> = page.iter().map(|(_, text)| Link::read(text, &signer)).collect();
            let texts = self.entries(&links).await?;
            chained.extend(texts.keys());
            for ((number, text), (link, is_signed)) in page.iter().zip(links) {
                let own = digest(text);
                if let Some((at, later)) = &later
                    && later.previous.as_ref() != Some(&own)
                {
                    let kind = if later.previous.is_some() {
                        FlawKind::Broken
                    } else {
                        FlawKind::Restarted
                    };
                    verified.add(kind, later.first().unwrap_or(*at), known_until.is_some());
                }
                if known == Some(&own) {
                    known_until = link.first().or(Some(*number));
                }
                verified.link.get_or_insert(own);
                let mut needs_signature = false;
                for (number, wanted) in &link.entries {
                    let text = texts.get(number);
                    needs_signature |= text.is_some_and(|it| !is_of_command(it));
                    match text {
                        Some(text) if digest(text) == *wanted => verified.entries += 1,
                        Some(_) => verified.add(FlawKind::Changed, *number, false),
                        None if *number < oldest() => {}
                        None => verified.add(FlawKind::Missing, *number, false),
                    }
                }
                if needs_signature && !is_signed && signer.has_secret() {
                    verified.add(
                        FlawKind::Unsigned,
                        link.first().unwrap_or(*number),
                        known_until.is_some(),
                    );
                }
                later = Some((*number, link));
            }
            progress(verified.entries);
            if page.len() < LINKS_CHUNK {
                break;
            }
        }
        if let Some((number, link)) = &later
            && link.previous.is_some()
            && *number >= oldest()
        {
            verified.add(FlawKind::Broken, link.first().unwrap_or(*number), false);
        }
        verified.has_known = known.map(|_| known_until.is_some());
        if verified.has_known == Some(false) {
            verified.fail(Integrity::NotIntact);
        }
        chained.sort_unstable();
        let coverage = Coverage {
            chained,
            chain_begins: later.and_then(|(_, link)| link.first()),
            known_until,
            oldest: oldest(),
            walk_began: began_us,
        };
        self.add_uncovered(&coverage, &mut verified).await?;
        Ok(verified)
    }

    /// The entries of `links` that exist, by number.
    async fn entries(&self, links: &[(Link, bool)]) -> Result<BTreeMap<u64, String>, StoreError> {
        let numbers = links.iter().flat_map(|(link, _)| &link.entries).map(|it| it.0);
        let mut texts = BTreeMap::new();
        for chunk in Vec::from_iter(numbers.collect::<BTreeSet<_>>()).chunks(CHUNK) {
            let found = chunk.iter().zip(self.driver.logged(chunk).await?);
            texts.extend(found.filter_map(|(number, text)| Some((*number, text?))));
        }
        Ok(texts)
    }
}

impl Verified {
    /// After this time, an entry has its link or never gets one.
    pub const LINK_WAIT: Duration = Duration::from_micros(UNLINKED_US + 1_000_000);

    pub(super) fn add(&mut self, kind: FlawKind, number: u64, is_known: bool) {
        let accepted = is_known && kind != FlawKind::Broken;
        if !accepted {
            self.fail(kind.integrity());
        }
        // Accepted flaws and entries of older servers must not hide the others.
        let is_alike =
            |it: &&Flaw| it.accepted == accepted && it.kind.integrity() == kind.integrity();
        if self.flaws.iter().filter(is_alike).count() < FLAWS_MAX {
            self.flaws.push(Flaw { kind, number, accepted });
        }
    }

    fn fail(&mut self, result: Integrity) {
        self.failures += 1;
        self.result = self.result.max(result);
    }
}

impl FlawKind {
    /// What such a flaw says about the log.
    const fn integrity(self) -> Integrity {
        match self {
            Self::Unchained => Integrity::NotCovered,
            Self::Missing
            | Self::Changed
            | Self::Broken
            | Self::Restarted
            | Self::Unlinked
            | Self::Unsigned => Integrity::NotIntact,
        }
    }
}

/// Commands that open the store may lack the secret. The next signed link covers theirs.
fn is_of_command(text: &str) -> bool {
    serde_json::from_str::<AuditEntry>(text).is_ok_and(|it| it.address == crate::COMMAND_ADDRESS)
}
