//! Signs entries that exist already: after a rotation of the secret, or because a person has accepted them.

use std::collections::HashSet;
use std::time::Duration;

use latchkey_api::audit::AuditEntry;
use latchkey_state::{Collection, StoreError};
use tokio::time::Instant;

use super::chain::{AuditLog, LINKS_CHUNK};
use super::link::{Digest, Link, StoredLink};
use super::report::Verified;

/// How many entries or branches one link names at most.
const REFERENCES_MAX: usize = 200;

/// How often a server looks whether its secrets have changed.
const SECRETS_INTERVAL: Duration = Duration::from_secs(1);

/// How often it looks for entries of servers that still sign with another secret.
const SIGN_AGAIN_INTERVAL: Duration = Duration::from_secs(3600);

/// How long it waits after a failure.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

impl AuditLog {
    /// Signs what `verified` has found not covered. `entry` says who has accepted that, and why.
    ///
    /// # Errors
    /// If the store cannot be reached. Some of the entries may have been accepted.
    pub async fn accept(&self, verified: Verified, entry: AuditEntry) -> Result<(), StoreError> {
        self.append(&[entry]).await?;
        self.vouch_for(verified.acceptable).await
    }

    /// Calls [`Self::sign_again`] at once, whenever the secrets change, and every hour. Never returns.
    pub async fn follow_rotations(self) {
        let mut last_secrets = None;
        let mut due = Instant::now();
        loop {
            let secrets = self.secrets.read().await.ok().map(|text| Digest::of(&text));
            if secrets != last_secrets || Instant::now() >= due {
                last_secrets = secrets;
                let pause = match self.sign_again().await {
                    Ok(0) => SIGN_AGAIN_INTERVAL,
                    Ok(entries) => {
                        tracing::info!(entries, "signed the audit log with the first secret");
                        SIGN_AGAIN_INTERVAL
                    }
                    Err(error) => {
                        tracing::warn!(
                            %error,
                            "cannot sign the audit log with the first secret. Keep the other secrets until this works"
                        );
                        RETRY_INTERVAL
                    }
                };
                due = Instant::now() + pause;
            }
            tokio::time::sleep(SECRETS_INTERVAL).await;
        }
    }

    /// Signs with the first secret what only the other secrets have signed. Returns the number of such entries.
    ///
    /// It copies digests from signed links, and never reads an entry. So a changed entry stays changed.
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
            let rows = self.driver.log_rows(Collection::Chain, after, LINKS_CHUNK).await?;
            for row in &rows {
                let stored = StoredLink::read(row, &all_secrets);
                let is_latest = after.replace(row.name).is_none();
                if !rotation.follows(&stored, is_latest) || !stored.is_signed {
                    continue;
                }
                let is_signed_with_first_secret = StoredLink::read(row, &first_secret).is_signed;
                // The chain must end with a signed link, also if that link has nothing new to say.
                if is_latest && !is_signed_with_first_secret {
                    self.add_link(Link::default()).await?;
                }
                rotation.add(stored.link, is_signed_with_first_secret);
            }
            for trimming in std::mem::take(&mut rotation.trimmings_to_sign) {
                self.add_link(trimming).await?;
            }
            signed_entries += rotation.to_sign.entries.len();
            self.vouch_for(std::mem::take(&mut rotation.to_sign)).await?;
            if rows.len() < LINKS_CHUNK {
                return Ok(signed_entries);
            }
        }
    }

    /// Adds as many links as it takes to say all that `statement` says.
    async fn vouch_for(&self, statement: Link) -> Result<(), StoreError> {
        if statement.trimmed_before.is_some() {
            let trimmed_before = statement.trimmed_before;
            self.add_link(Link { trimmed_before, ..Link::default() }).await?;
        }
        for entries in statement.entries.chunks(REFERENCES_MAX) {
            self.add_link(Link { entries: entries.to_vec(), ..Link::default() }).await?;
        }
        for joins in statement.joins.chunks(REFERENCES_MAX) {
            self.add_link(Link { joins: joins.to_vec(), ..Link::default() }).await?;
        }
        Ok(())
    }
}

/// A walk from the latest link to the earliest, which collects what the first secret has not signed.
#[derive(Default)]
struct Rotation {
    /// The links that later links name, and that the walk has not reached yet.
    expected_links: HashSet<Digest>,
    /// What the first secret has signed, or is about to sign.
    covered_entries: HashSet<u64>,
    covered_joins: HashSet<Digest>,
    covered_trimming: Option<u64>,
    to_sign: Link,
    trimmings_to_sign: Vec<Link>,
}

impl Rotation {
    /// Whether `stored` belongs to the chain. A link that was copied from another store with the same secret
    /// does not, and a new signature must not make it look as if it did.
    fn follows(&mut self, stored: &StoredLink, is_latest: bool) -> bool {
        if !is_latest && !self.expected_links.remove(&stored.digest) {
            return false;
        }
        self.expected_links.extend(stored.link.previous);
        if stored.is_signed {
            self.expected_links.extend(stored.link.joins.iter().map(|join| join.digest));
        }
        true
    }

    fn add(&mut self, link: Link, is_signed_with_first_secret: bool) {
        let needs_signature = !is_signed_with_first_secret;
        for entry in link.entries {
            if self.covered_entries.insert(entry.number) && needs_signature {
                self.to_sign.entries.push(entry);
            }
        }
        for join in link.joins {
            if self.covered_joins.insert(join.digest) && needs_signature {
                self.to_sign.joins.push(join);
            }
        }
        if link.trimmed_before > self.covered_trimming {
            self.covered_trimming = link.trimmed_before;
            if needs_signature {
                self.trimmings_to_sign.push(Link {
                    trimmed_before: link.trimmed_before,
                    trimmed_at: link.trimmed_at,
                    ..Link::default()
                });
            }
        }
    }
}
