//! Computes the fingerprint by which requests are compared, and the upstream key that the upstream
//! gets.
//!
//! A fingerprint is SHA-256 over a version byte and the length-framed parts of a request, then HMAC
//! with the deployment's secret. So people who can read the store cannot confirm a guess at a short
//! body. Large bodies count by their BLAKE3 digest. A rule can compare JSON by its value
//! (`json`).
//!
//! Mistakes can only cause a false "reused key", never a replay to a different request.
//!
//! A rule has several [`Recipe`]s. New keys use the first. The others are recognised, so that a
//! rule can change while its keys are in use.

mod cookie;
mod credential;
pub(crate) mod format;
mod frame;
mod implied;
pub(crate) mod json;
pub(crate) mod multipart;
pub(crate) mod parts;
mod query;
mod recipe;
mod secret;

pub(crate) use cookie::{cookie_pairs, cookie_values};
pub(crate) use credential::is_credential_name;
pub use credential::{is_credential_header, names_caller};
pub use format::Format;
pub use frame::Framed;
pub use implied::{Credentials, Implied, is_compared_by_default};
pub(crate) use implied::{chooses_account, is_of_login};
pub(crate) use json::steps_in;
pub use parts::PartDigests;
pub use query::without as query_without;
pub(crate) use query::{decoded, in_brackets};
pub use recipe::{BodyMode, DottedNames, HostMode, Recipe};
pub use secret::{MASK, Secret, later_upstream_key};

use subtle::ConstantTimeEq;

/// The version of a fingerprint with the body's bytes in it. A change of parts or framing needs
/// a new number.
pub(crate) const VERSION_RAW: u32 = 1;

/// The version of a fingerprint with the body's JSON value in it. Old keys have the version 2.
pub(crate) const VERSION_JSON: u32 = 3;

/// The version of a fingerprint with the BLAKE3 digest of a large body in it.
pub(crate) const VERSION_LARGE: u32 = 4;

/// The fingerprint format version for JSON bodies whose numbers are compared by value, so `1.0`
/// equals `1`.
const VERSION_VALUES: u32 = 5;

/// The fingerprint format version under [`BodyMode::Ignore`], where at most headers count.
const VERSION_IGNORE: u32 = 6;

/// The versions of a fingerprint with the BLAKE3 digest of a large JSON value in it, in place of
/// [`VERSION_JSON`] and [`VERSION_VALUES`].
const VERSION_LARGE_JSON: u32 = 7;
const VERSION_LARGE_VALUES: u32 = 8;

/// From this size on, the bytes of a body are hashed with BLAKE3. In WebAssembly it is four times
/// as fast as SHA-256.
const LARGE_BYTES: usize = 4096;

/// Shows whether two requests are the same.
#[derive(Clone, Debug)]
pub struct Fingerprint {
    /// The fingerprint's format: which parts of the request were hashed, and how.
    pub version: u32,
    /// The id of the secret that keyed the digest.
    pub secret: String,
    /// The request's digest, keyed with the deployment's secret (HMAC-SHA-256).
    pub digest: [u8; 32],
}

/// Digests are compared in constant time.
impl PartialEq for Fingerprint {
    fn eq(&self, other: &Self) -> bool {
        self.version == other.version
            && self.secret == other.secret
            && bool::from(self.digest.ct_eq(&other.digest))
    }
}

impl Eq for Fingerprint {}

/// A request's fingerprint, and the upstream's idempotency key that is derived with the same
/// secret.
#[derive(Clone, Debug, Eq)]
pub struct Candidate {
    /// The request's fingerprint.
    pub fingerprint: Fingerprint,
    /// What every execution of the key sends to the upstream as `Idempotency-Key`.
    pub upstream_key: String,
    /// The [`Recipe::checksum`] of the fingerprint's settings, or 0 if it is unknown, as in old
    /// records.
    pub recipe: u32,
    /// Only a request's first candidate has these.
    pub parts: PartDigests,
}

/// `parts` do not count. They only explain, and a record may lack them.
impl PartialEq for Candidate {
    fn eq(&self, other: &Self) -> bool {
        self.fingerprint == other.fingerprint
            && self.upstream_key == other.upstream_key
            && self.recipe == other.recipe
    }
}

impl Candidate {
    /// Whether both fingerprints belong to the same key, and were made with the same secret and
    /// settings (recipe). An unknown recipe matches any.
    pub(crate) fn is_comparable(&self, other: &Self) -> bool {
        // Also compare the upstream keys derived from the secrets, to detect different secrets with
        // one id.
        self.fingerprint.secret == other.fingerprint.secret
            && self.upstream_key == other.upstream_key
            && (self.recipe == other.recipe || self.recipe == 0 || other.recipe == 0)
    }
}

/// The parts of a request that a fingerprint can cover.
#[derive(Clone, Copy, Debug)]
pub struct Parts<'a> {
    /// `:method`.
    pub method: &'a [u8],
    /// `:authority`.
    pub authority: &'a [u8],
    /// `:path` up to the first `?`.
    pub path: &'a [u8],
    /// `:path` after the first `?`; empty without one.
    pub query: &'a [u8],
    /// `content-type`, as sent.
    pub content_type: &'a [u8],
    /// `content-encoding`, as sent. A compressed body is hashed without decompressing it.
    pub content_encoding: &'a [u8],
    /// All headers, names in lower case.
    pub headers: &'a [(String, String)],
    /// The whole body. Never a prefix of it.
    pub body: &'a [u8],
}

/// The unkeyed digest of a request. It is computed once, and then keyed with each secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestDigest {
    version: u32,
    digest: [u8; 32],
}

#[cfg(test)]
mod tests;
