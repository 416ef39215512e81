//! Remembers for a long time that a request with a label has succeeded.
//!
//! Order 1001 is paid on Monday, and its key expires on Tuesday with the label's key history. On
//! Friday its refund gets stuck, and the payment provider's export says "1001, paid", which may
//! mean Monday's payment. To keep every history for a month would make the store several times as
//! large. So a success leaves one item of 37 bytes in the [search index](super). Like all of the
//! index, it is lost if its server crashes within a second.

use latchkey_core::key::identity::{Identity, framed_digest};
use latchkey_core::label::{self, Standing};
use latchkey_core::record::{Record, Subject};
use latchkey_core::time::StoreTime;

use super::SearchIndex;
use crate::StoreError;

/// The search index's trace of a successful request, whose key may have expired since. The key's
/// identity, client and rule are kept as truncated digests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PastSuccess {
    identity: [u8; 8],
    client: [u8; 8],
    rule: [u8; 8],
    /// When the key was completed.
    pub at: StoreTime,
}

/// The past successes of one label.
#[derive(Clone, Debug)]
pub struct PastSuccesses {
    /// The latest ones.
    pub found: Vec<PastSuccess>,
    /// Whether the label may have more.
    pub more: bool,
}

impl PastSuccess {
    /// Whether the key had this `identity`.
    #[must_use]
    pub fn has_identity(&self, identity: &Identity) -> bool {
        identity.0.starts_with(&self.identity)
    }

    /// Whether the key had this `client`.
    #[must_use]
    pub fn has_client(&self, client: &str) -> bool {
        self.client == short_digest(client)
    }

    /// Whether the key had this `rule`.
    #[must_use]
    pub fn has_rule(&self, rule: &str) -> bool {
        self.rule == short_digest(rule)
    }

    /// Encodes this success as 32 bytes, which the search index stores where it usually has a key's
    /// identity.
    fn to_bytes(self) -> [u8; 32] {
        let mut bytes = [0; 32];
        let parts = [self.identity, self.client, self.rule, self.at.0.to_be_bytes()];
        bytes.copy_from_slice(parts.as_flattened());
        bytes
    }

    fn from_bytes(bytes: &[u8; 32]) -> Self {
        // Four parts of eight bytes each: identity, client, rule and time.
        let (parts, _) = bytes.as_chunks::<8>();
        let at = StoreTime(u64::from_be_bytes(parts[3]));
        Self { identity: parts[0], client: parts[1], rule: parts[2], at }
    }
}

/// What the search index keeps of a successful request with a label.
pub(super) struct IndexedSuccess {
    pub(super) term: String,
    pub(super) bytes: [u8; 32],
    pub(super) until: StoreTime,
}

impl IndexedSuccess {
    /// What the search index keeps of a successful request. `None` unless the key has a label, and
    /// has either succeeded or got a redirect that may lead to a confirmation page.
    pub(super) fn of(identity: &[u8; 32], record: &Record) -> Option<Self> {
        let term = search_term(&record.subject)?;
        if Standing::of(record) != Standing::Succeeded && !record.may_have_stored_receipt() {
            return None;
        }

        let success = PastSuccess {
            identity: *identity.first_chunk()?,
            client: short_digest(&record.subject.client),
            rule: short_digest(&record.subject.rule),
            at: record.changed_at,
        };
        let until = record.changed_at.plus(record.terms.held_ttl);
        Some(Self { term, bytes: success.to_bytes(), until })
    }
}

/// The internal search term for a label's successes. Its line break keeps it apart from every key,
/// label and request id, so a user's search never finds it.
fn search_term(subject: &Subject) -> Option<String> {
    let history = label::history_name(subject)?;
    Some(format!("succeeded\n{}", latchkey_core::hex::encode(&history)))
}

fn short_digest(name: &str) -> [u8; 8] {
    framed_digest([name.as_bytes()]).first_chunk().copied().unwrap_or_default()
}

impl SearchIndex {
    /// For each of `subjects`: the last `most` successful keys with its label within `held_ttl_s`.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn past_successes(
        &self,
        subjects: &[&Subject],
        most: usize,
    ) -> Result<Vec<PastSuccesses>, StoreError> {
        // A subject without a label gets an empty term, which matches nothing.
        let terms: Vec<_> =
            subjects.iter().map(|subject| search_term(subject).unwrap_or_default()).collect();
        let terms: Vec<_> = terms.iter().map(String::as_str).collect();

        let mut successes = Vec::with_capacity(terms.len());
        for found in self.find_each(&terms, most).await? {
            // Under these terms, the index has an encoded success in place of each identity.
            let decoded =
                found.identities.iter().map(|Identity(bytes)| PastSuccess::from_bytes(bytes));
            successes.push(PastSuccesses { found: decoded.collect(), more: found.more });
        }
        Ok(successes)
    }
}
