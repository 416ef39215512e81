//! What a server knows about a stored HTTP redirect without decrypting it.

use crate::fingerprint::Secret;
use crate::key::identity::framed_digest;

/// A redirect, as two keyed digests of the [request](crate::request::redirect::Delivery): one with
/// its original URL, and one with the URL in `Location`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Redirect {
    /// The keyed digest of the request that was redirected.
    pub from: [u8; 32],
    /// The keyed digest of the same request, sent to the redirect's `Location`.
    pub to: [u8; 32],
}

/// Lets a server with the gateways' secret compare a `Location` without decrypting the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LocationDigest(pub [u8; 32]);

impl LocationDigest {
    /// Hashes a redirect's `location`. The outcome's `salt` hides from the store which keys share a
    /// `location`.
    #[must_use]
    pub fn new(secret: &Secret, salt: &[u8; 16], location: &[u8]) -> Self {
        let parts = [salt.as_slice(), location.trim_ascii()];
        Self(secret.keyed(b"location", &framed_digest(parts)))
    }
}
