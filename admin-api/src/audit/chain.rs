//! Appends to the audit log, and chains what is appended.
//!
//! Each append adds a link with the digests of its entries and of the link before, signed with the gateways'
//! secret. A link's number follows from the one before, so of two servers only one can add it.

use std::sync::Arc;

use latchkey_api::audit::AuditEntry;
use latchkey_core::hex;
use latchkey_state::{Driver, StoreError};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::{GatewaySecrets, Signer};

/// How often other servers may be faster.
const ROUNDS_MAX: usize = 32;

/// Servers that begin a chain within this time compete for the same number, in µs.
const FIRST_STEP_US: u64 = 10_000_000;

/// The audit log of a store.
pub struct AuditLog {
    pub(super) driver: Arc<Driver>,
    pub(super) secrets: GatewaySecrets,
    /// A server does not compete with itself.
    turn: tokio::sync::Mutex<()>,
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Link {
    /// The digest of the link before. The first link has none.
    pub(super) previous: Option<String>,
    /// The number and the digest of each entry.
    pub(super) entries: Vec<(u64, String)>,
}

/// An entry as it is stored. Older versions ignore `linked`.
#[derive(Serialize)]
struct StoredEntry<'a> {
    #[serde(flatten)]
    entry: &'a AuditEntry,
    /// Always true. It tells an entry that has lost its link from one of an older server, which never had one.
    linked: bool,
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
        let text =
            |entry| serde_json::to_string(&StoredEntry { entry, linked: true }).unwrap_or_default();
        let texts: Vec<_> = entries.iter().map(text).collect();
        let digests: Vec<_> = texts.iter().map(|it| digest(it)).collect();
        let numbers = self.driver.append(texts).await?;
        let link = self.chain(numbers.iter().copied().zip(digests).collect()).await?;
        // For log systems. The reason stays out, because it can name a client's key.
        for it in entries.iter().filter(|it| it.intent.is_some() || it.outcome.is_some()) {
            let (action, subject) = (<&str>::from(it.action), it.subject.as_deref());
            tracing::info!(actor = it.actor, action, subject, outcome = ?it.outcome, link, "audit");
        }
        Ok(numbers)
    }

    /// Adds a link, and returns its digest.
    async fn chain(&self, entries: Vec<(u64, String)>) -> Result<String, StoreError> {
        let (signer, _turn) = (self.secrets.signer().await, self.turn.lock().await);
        let mut link = Link { previous: None, entries };
        for _ in 0..ROUNDS_MAX {
            let last = self.driver.links(None, 1).await?.pop();
            link.previous = last.as_ref().map(|(_, text)| digest(text));
            let number = match last {
                Some((number, text)) => {
                    Link::read(&text, &signer).0.latest().max(number.saturating_add(1))
                }
                None => link.latest() / FIRST_STEP_US * FIRST_STEP_US,
            };
            let text = signer.sign(serde_json::to_string(&link).unwrap_or_default());
            let added = digest(&text);
            if self.driver.add_link(number, text).await? {
                return Ok(added);
            }
        }
        Err(StoreError::Unavailable(
            "other servers keep writing the audit log. Try again".to_owned(),
        ))
    }
}

impl Link {
    /// A link, and whether its signature is valid. A damaged one is empty.
    pub(super) fn read(text: &str, signer: &Signer) -> (Self, bool) {
        let (text, is_signed) = signer.verify(text);
        (serde_json::from_str(text).unwrap_or_default(), is_signed)
    }

    /// The number of its first entry.
    pub(super) fn first(&self) -> Option<u64> {
        self.entries.first().map(|(number, _)| *number)
    }

    /// The number of its latest entry.
    fn latest(&self) -> u64 {
        self.entries.iter().map(|(number, _)| *number).max().unwrap_or(0)
    }
}

/// Whether the entry with this text says that a link names it.
pub(super) fn promises_link(text: &str) -> bool {
    serde_json::from_str::<serde_json::Value>(text).is_ok_and(|entry| entry["linked"] == true)
}

pub(super) fn digest(text: &str) -> String {
    hex::encode(&Sha256::digest(text))
}
