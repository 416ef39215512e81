//! Computes fingerprints of large bodies and JSON as the first release did, so that its stored keys still match.

use super::{Candidate, Framed, VERSION_JSON, VERSION_LARGE, VERSION_RAW, json};

const VERSION_JSON_TREE: u32 = 2;

const fn first_version(present: u32) -> Option<u32> {
    match present {
        VERSION_LARGE => Some(VERSION_RAW),
        VERSION_JSON => Some(VERSION_JSON_TREE),
        _ => None,
    }
}

impl Candidate {
    /// Whether `stored` has the first release's version of this fingerprint, and so may be of the same request.
    pub(crate) fn has_replaced(&self, stored: &Self) -> bool {
        let is_older = first_version(self.fingerprint.version) == Some(stored.fingerprint.version);
        is_older && stored.recipe == 0 && self.recipe != 0
    }
}

impl Framed {
    /// Whether the first release computed this request's fingerprint in another way.
    #[must_use]
    pub const fn has_changed(&self) -> bool {
        first_version(self.version).is_some()
    }

    /// The hash input that the first release built for this request and its `body`.
    #[must_use]
    pub fn as_at_first(&self, body: &[u8]) -> Option<Self> {
        let version = first_version(self.version)?;
        let body = if version == VERSION_RAW { body } else { &json::tree_digest(body)? };
        let (head, length) = (self.bytes.get(1..self.body_at)?, (body.len() as u64).to_be_bytes());
        Some(Self { version, bytes: [&[version as u8], head, &length, body].concat(), ..*self })
    }
}
