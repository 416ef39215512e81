//! Observe-mode data from versions up to 0.5.0. They kept only a key's identity, an HTTP status and
//! the digest of a fingerprint.
//!
//! What they have stored, and what their gateways report, becomes an ordinary record. Its
//! fingerprint has the version 0, until a claim with the same digest supplies the fingerprint's
//! other fields.

pub(super) mod fingerprints;
mod records;
