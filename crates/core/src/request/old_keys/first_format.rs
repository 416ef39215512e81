//! Computes fingerprints of large bodies and JSON as the first release did, so that its stored keys
//! still match.
//!
//! A *fingerprint* is a digest of the parts of a request that a retry must repeat. Its `version`
//! says how they were hashed. A `Candidate` has a finished fingerprint, and `Framed` is the input
//! for one.

use crate::fingerprint::{Candidate, Framed, VERSION_JSON, VERSION_LARGE, VERSION_RAW, json};

/// The first release's fingerprint version for JSON, which hashed each value of the tree.
const VERSION_JSON_TREE: u32 = 2;

/// The version that the first release used in place of `present`. `None` if nothing has changed.
const fn first_version(present: u32) -> Option<u32> {
    match present {
        VERSION_LARGE => Some(VERSION_RAW),
        VERSION_JSON => Some(VERSION_JSON_TREE),
        _ => None,
    }
}

impl Candidate {
    /// Whether `stored` is from the first release, and has the format that `self`'s format has
    /// replaced. The two may then differ even for the same request.
    pub(crate) fn has_replaced(&self, stored: &Self) -> bool {
        let is_older = first_version(self.fingerprint.version) == Some(stored.fingerprint.version);
        // `recipe` is the checksum of the fingerprint's settings, and 0 from older versions.
        is_older && stored.recipe == 0 && self.recipe != 0
    }
}

impl Framed {
    /// Whether Latchkey's first release computed this request's fingerprint differently.
    #[must_use]
    pub const fn has_changed(&self) -> bool {
        first_version(self.version).is_some()
    }

    /// The fingerprint's hash input for this request and its `body`, in the format of Latchkey's
    /// first release. `None` if that format is the same, or `body` is not valid JSON although it
    /// must be.
    #[must_use]
    pub fn as_at_first(&self, body: &[u8]) -> Option<Self> {
        let version = first_version(self.version)?;
        let body = if version == VERSION_RAW { body } else { &json::tree_digest(body)? };

        // Everything between the version byte and the body is the same in both formats.
        let head = self.bytes.get(1..self.body_at)?;
        let length = (body.len() as u64).to_be_bytes();
        let bytes = [&[version as u8], head, &length, body].concat();
        Some(Self { version, bytes, ..*self })
    }
}
