//! Compares the audit log with its chain, by the ten rules in `docs/security.md`.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use latchkey_state::StoreError;

use super::chain::AuditLog;
use super::link::{Digest, Reference, StoredLink, first_link_number};
use super::report::{FlawKind, Integrity, Verified};
use super::snapshot::Snapshot;

/// The lowest `audit_retention_days`, in µs. No server deletes a younger entry.
const RETENTION_MIN_US: u64 = 86_400_000_000;

/// How far the store's clock may be ahead of the clock of a verification, in µs.
const CLOCK_TOLERANCE_US: u64 = 3_600_000_000;

/// What a verification knows from outside the store.
#[derive(Clone, Copy, Debug)]
pub struct VerifyOptions<'a> {
    /// The time, in µs. Not the store's time, because its administrator could let entries expire with that.
    pub now_us: u64,
    /// How long servers keep entries.
    pub retention: Duration,
    /// The digest of a link that you have kept outside the store.
    pub known: Option<&'a str>,
    /// How long to wait for the links of entries that were just written.
    pub link_wait: Duration,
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
        let snapshot = Snapshot::read(&self.driver, &signer, options.link_wait, progress).await?;
        let mut verification = Verification::new(&snapshot, options, signer.has_secret());
        verification.check_stored_entries();
        verification.check_absent_entries();
        for stored in &snapshot.links {
            verification.check_link(stored);
        }
        verification.check_ends();
        verification.check_tokens();
        Ok(verification.finish())
    }
}

/// What the links say about a stored entry.
#[derive(Clone, Copy, Default)]
struct Coverage {
    /// Whether a link names the entry as it is.
    has_link: bool,
    has_trusted_link: bool,
    /// Whether a link names it with another digest.
    is_changed: bool,
}

/// An absent entry, or an absent link with all links before it.
#[derive(Clone, Copy)]
struct Absence {
    /// The number of the latest absent entry, as the store has it. This decides only how bad the absence is.
    claimed_number: u64,
    /// No absent entry has a higher number, as a link proves. Only this can excuse the absence.
    proven_number: u64,
    /// What it is if no retention can explain it.
    kind: FlawKind,
    /// Where the report shows it.
    shown_number: u64,
}

struct Verification<'a> {
    snapshot: &'a Snapshot,
    links: HashMap<Digest, &'a StoredLink>,
    now_us: u64,
    /// Earlier entries have expired by your setting.
    expired_before: u64,
    /// Earlier entries were deleted, as a trusted link records.
    trimmed_before: u64,
    /// The same by a trusted link that was written at a time that has not come yet. The store's clock was
    /// wrong then, and its administrator can set that clock.
    trimmed_too_early_before: u64,
    /// The same by any link. A secret that you have removed may have signed it.
    claimed_trimmed_before: u64,
    /// The earliest entry from `trimmed_before` on. A restore can bring back earlier ones.
    earliest_entry: Option<u64>,
    verified: Verified,
}

impl<'a> Verification<'a> {
    fn new(snapshot: &'a Snapshot, options: VerifyOptions<'_>, has_secret: bool) -> Self {
        let links: HashMap<_, _> =
            snapshot.links.iter().map(|stored| (stored.digest, stored)).collect();
        let has_link = |text| Digest::parse(text).is_some_and(|digest| links.contains_key(&digest));
        let retention_us = options.retention.as_secs().saturating_mul(1_000_000);
        let verified = Verified {
            link: snapshot.links.first().map(|latest| latest.digest.into()),
            checked_signatures: has_secret,
            has_known: options.known.map(has_link),
            ..Verified::default()
        };
        let mut this = Self {
            snapshot,
            links,
            now_us: options.now_us,
            expired_before: options.now_us.saturating_sub(retention_us),
            trimmed_before: 0,
            trimmed_too_early_before: 0,
            claimed_trimmed_before: 0,
            earliest_entry: None,
            verified,
        };
        for stored in &snapshot.links {
            let trimmed_before = stored.link.trimmed_before.unwrap_or(0);
            this.claimed_trimmed_before = this.claimed_trimmed_before.max(trimmed_before);
            if !this.is_trusted(stored) {
                continue;
            }
            if stored.link.trimmed_at > Some(options.now_us.saturating_add(CLOCK_TOLERANCE_US)) {
                this.trimmed_too_early_before = this.trimmed_too_early_before.max(trimmed_before);
            } else {
                this.trimmed_before = this.trimmed_before.max(trimmed_before);
            }
        }
        let numbers = snapshot.entries.iter().map(|entry| entry.number);
        this.earliest_entry = numbers.filter(|number| *number >= this.trimmed_before).min();
        this
    }

    /// The link that you know makes no difference here. It may come from a server's log, so nobody may have
    /// looked at the unsigned links before it.
    const fn is_trusted(&self, stored: &StoredLink) -> bool {
        stored.is_signed || !self.verified.checked_signatures
    }

    fn add(&mut self, kind: FlawKind, number: u64) {
        self.verified.add(kind, number);
    }

    /// Where the entry with this number is in the snapshot. Among rows with one number, the valid name comes first.
    fn place_of(&self, number: u64) -> Option<usize> {
        let entries = &self.snapshot.entries;
        let place = entries.partition_point(|entry| entry.number > number);
        entries.get(place).filter(|entry| entry.number == number).map(|_| place)
    }

    /// Each entry that the API can show needs a link, however old it claims to be.
    fn check_stored_entries(&mut self) {
        let snapshot = self.snapshot;
        let mut coverages = vec![Coverage::default(); snapshot.entries.len()];
        for stored in &snapshot.links {
            for named in &stored.link.entries {
                let Some(place) = self.place_of(named.number) else { continue };
                if snapshot.entries[place].digest == named.digest {
                    coverages[place].has_link = true;
                    coverages[place].has_trusted_link |= self.is_trusted(stored);
                } else {
                    coverages[place].is_changed = true;
                }
            }
        }
        let mut later_entry = None;
        for (entry, coverage) in snapshot.entries.iter().zip(coverages) {
            let number = entry.number;
            if !entry.has_valid_name {
                self.add(FlawKind::Moved, number);
            } else if coverage.is_changed {
                self.add(FlawKind::Changed, number);
            } else if coverage.has_trusted_link {
                self.verified.entries += 1;
            } else {
                let kind = if coverage.has_link { FlawKind::Unsigned } else { FlawKind::Unchained };
                self.add(kind, number);
                self.verified.add_uncovered(number, later_entry);
                self.verified.acceptable.entries.push(Reference { number, digest: entry.digest });
            }
            later_entry = Some(number);
        }
    }

    fn check_absent_entries(&mut self) {
        let snapshot = self.snapshot;
        // After a rotation, two links name each entry.
        let mut checked = HashSet::new();
        // The entries of later links may have been written after the entries were read.
        for stored in snapshot.links.iter().take(snapshot.early_links) {
            for &Reference { number, .. } in &stored.link.entries {
                if self.place_of(number).is_none() && checked.insert(number) {
                    self.check_absence(Absence {
                        claimed_number: number,
                        proven_number: number,
                        kind: FlawKind::Missing,
                        shown_number: number,
                    });
                }
            }
        }
    }

    /// Checks that the links before `stored` exist, and that its row has the number that they give it.
    fn check_link(&mut self, stored: &StoredLink) {
        let link = &stored.link;
        let shown_number = link.first_entry().unwrap_or(stored.row_number);
        if stored.is_damaged {
            return self.add(FlawKind::Broken, shown_number);
        }
        let previous = link.previous.and_then(|digest| self.links.get(&digest).copied());
        let expected_number = match (link.number, previous) {
            (Some(number), _) => number,
            // Links of 0.3.0 do not sign their number.
            (None, Some(previous)) => previous.next_number(),
            (None, None) if link.previous.is_none() => first_link_number(link.latest_entry()),
            (None, None) => stored.row_number,
        };
        if !stored.has_valid_name || stored.row_number != expected_number {
            self.add(FlawKind::Moved, shown_number);
        }

        let absence = |claimed_number, proven_number| Absence {
            claimed_number,
            proven_number,
            kind: FlawKind::Broken,
            shown_number,
        };
        if link.previous.is_some() && previous.is_none() {
            // A link of 0.3.0 proves only that the absent entries came before its own.
            let before_first_entry = link.first_entry().map(|first| first.saturating_sub(1));
            let proven_number = link.number.or(before_first_entry).unwrap_or(u64::MAX);
            self.check_absence(absence(stored.row_number, proven_number));
        }
        for join in &link.joins {
            if !self.links.contains_key(&join.digest) {
                self.check_absence(absence(join.number, join.number));
            }
        }
    }

    fn check_absence(&mut self, absence: Absence) {
        if absence.proven_number < self.trimmed_before {
            return;
        }
        // Servers of 0.3.0 and servers without the secret trim the log too, but cannot sign that.
        let is_at_beginning =
            self.earliest_entry.is_none_or(|first| first > absence.claimed_number);
        if is_at_beginning && absence.proven_number < self.expired_before {
            return;
        }
        // Such a server may have had a shorter retention, or may be in the middle of its work.
        let is_old_enough = absence.claimed_number < self.now_us.saturating_sub(RETENTION_MIN_US);
        let is_said_to_be_expired =
            absence.claimed_number < self.expired_before.max(self.claimed_trimmed_before);
        let may_have_expired = is_old_enough && (is_at_beginning || is_said_to_be_expired);
        if may_have_expired || absence.proven_number < self.trimmed_too_early_before {
            self.add(FlawKind::Trimmed, absence.shown_number);
            self.offer_trimming(absence.proven_number);
        } else {
            self.add(absence.kind, absence.shown_number);
        }
    }

    /// If a person accepts the result, entries up to this number may be absent.
    fn offer_trimming(&mut self, number: u64) {
        // No acceptance may excuse the entries that are yet to be written.
        let trimmed_before = Some(number.saturating_add(1).min(self.now_us));
        let acceptable = &mut self.verified.acceptable;
        acceptable.trimmed_before = acceptable.trimmed_before.max(trimmed_before);
    }

    /// Checks the links that no other link names. Nothing shows whether more links once followed them, so
    /// there must be only one: the last link.
    fn check_ends(&mut self) {
        let snapshot = self.snapshot;
        let mut continued = HashSet::new();
        for stored in &snapshot.links {
            continued.extend(stored.link.previous);
            if self.is_trusted(stored) {
                continued.extend(stored.link.joins.iter().map(|join| join.digest));
            }
        }
        for stored in snapshot.links.iter().filter(|stored| !continued.contains(&stored.digest)) {
            let is_trusted = self.is_trusted(stored);
            let number = stored.next_number();
            if Some(stored.digest) == snapshot.last_link {
                // Usually its entries are reported already.
                if !is_trusted && self.verified.result == Integrity::Intact {
                    self.add(FlawKind::Unsigned, number);
                }
                continue;
            }
            let has_expired = number < self.trimmed_before.max(self.expired_before);
            if !(is_trusted && has_expired) {
                self.add(FlawKind::Restarted, number);
                self.verified.acceptable.joins.push(Reference { number, digest: stored.digest });
            }
        }
    }

    /// An emptied log contradicts no chain. But each token has had an entry.
    fn check_tokens(&mut self) {
        let snapshot = self.snapshot;
        for &created_at_us in &snapshot.unlogged_tokens_us {
            let has_expired = created_at_us < self.trimmed_before.max(self.expired_before);
            if !has_expired && self.earliest_entry.is_none_or(|first| first > created_at_us) {
                self.add(FlawKind::Emptied, created_at_us);
                self.offer_trimming(created_at_us);
            }
        }
    }

    fn finish(self) -> Verified {
        let mut verified = self.verified;
        if verified.has_known == Some(false) {
            verified.fail(Integrity::NotIntact);
        }
        if verified.result == Integrity::NotCovered {
            // Digests and numbers, which serialise.
            let statement = serde_json::to_string(&verified.acceptable).unwrap_or_default();
            verified.accept_code = Some(Digest::of(&statement).into());
        }
        verified
    }
}
