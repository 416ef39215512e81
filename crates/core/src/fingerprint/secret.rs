//! The deployment's secret, and the digests that are keyed with it: requests' fingerprints, the
//! idempotency keys that the upstream gets, stand-ins for credentials, and signatures.

use std::hash::Hasher as _;

use hmac::{Hmac, KeyInit, Mac};
use sha2::{Digest, Sha256};
use siphasher::sip::SipHasher24;
use siphasher::sip128::{self, Hasher128 as _};

use super::{Fingerprint, RequestDigest};
use crate::hex;
use crate::key::identity::{Identity, framed_digest};

/// How the text begins that stands in for a credential.
pub const MASK: &str = "hidden-";

/// A deployment's HMAC secret, used for example for request fingerprints, with its public id.
#[derive(Clone)]
pub struct Secret {
    id: String,
    mac: Hmac<Sha256>,
    /// The cheap keyed hash of [`Self::short_digest`].
    short: SipHasher24,
    /// The keyed hash of [`Self::login_digest`].
    login: sip128::SipHasher24,
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Secret({})", self.id)
    }
}

impl Secret {
    /// Creates a secret from its public `id` and key material of any length.
    #[must_use]
    pub fn new(id: String, secret: &[u8]) -> Self {
        // Hashed first, so that a secret of any length fills HMAC's fixed block (RFC 2104 §2).
        let mut block = hmac::digest::Key::<Hmac<Sha256>>::default();
        for (to, from) in block.iter_mut().zip(Sha256::digest(secret)) {
            *to = from;
        }
        let mac = Hmac::<Sha256>::new(&block);

        // The other keys are derived with the HMAC, so build the secret with dummies first.
        let secret = Self { id, mac, short: SipHasher24::new(), login: sip128::SipHasher24::new() };
        let key = |purpose| secret.keyed(purpose, b"").first_chunk().copied().unwrap_or_default();
        let short = SipHasher24::new_with_key(&key(b"short digest"));
        let login = sip128::SipHasher24::new_with_key(&key(b"login"));
        Self { short, login, ..secret }
    }

    /// The secret's id.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.id
    }

    /// A request's fingerprint under this secret.
    #[must_use]
    pub fn fingerprint_of(&self, digest: &RequestDigest) -> Fingerprint {
        let RequestDigest { version, .. } = *digest;
        Fingerprint { version, secret: self.id.clone(), digest: self.fingerprint(digest) }
    }

    /// The keyed digest of a request.
    #[must_use]
    pub fn fingerprint(&self, digest: &RequestDigest) -> [u8; 32] {
        self.keyed(b"fingerprint", &digest.digest)
    }

    /// The upstream's idempotency key: a version 8 UUID (RFC 9562 §5.8) derived from the stored
    /// key's `identity`. It is the same for every execution of a key, providers accept its format,
    /// and outsiders cannot guess it.
    #[must_use]
    pub fn upstream_key(&self, identity: &Identity) -> String {
        uuid(self.keyed(b"derived key", &identity.0))
    }

    /// What is stored and shown in place of a `credential`.
    #[must_use]
    pub fn mask(&self, credential: &[u8]) -> String {
        let digest = self.keyed(b"credential", credential);
        format!("{MASK}{}", hex::encode(digest.get(..12).unwrap_or_default()))
    }

    /// A keyed digest that is never 0. It costs far less than HMAC, so the filter can afford one
    /// for each cookie.
    pub(crate) fn short_digest(&self, text: &[u8]) -> u64 {
        self.short.hash(text).max(1)
    }

    /// The hasher of [`Self::short_digest`], for a text in several pieces.
    pub(super) const fn short_hasher(&self) -> SipHasher24 {
        self.short
    }

    /// A keyed digest of the `parts` of a login's call. It never leaves the worker's memory, and
    /// each request needs one, so this is cheaper than HMAC.
    pub(crate) fn login_digest<'a>(&self, parts: impl Iterator<Item = &'a str>) -> [u8; 16] {
        let mut hasher = self.login;
        for part in parts {
            hasher.write_u64(part.len() as u64);
            hasher.write(part.as_bytes());
        }
        hasher.finish128().as_bytes()
    }

    /// Signs `text` for the admin API.
    #[must_use]
    pub fn sign(&self, text: &str) -> [u8; 32] {
        self.keyed(b"signature", text.as_bytes())
    }

    /// Derives the key that encrypts a stored response from this secret and the byte strings in
    /// `parts`.
    pub(crate) fn outcome_key(&self, parts: [&[u8]; 6]) -> [u8; 32] {
        self.keyed(b"outcome", &framed_digest(parts))
    }

    /// The HMAC of `message`. Each use has its own `purpose`, so that no digest can stand in for
    /// one of another use.
    pub(crate) fn keyed(&self, purpose: &[u8], message: &[u8]) -> [u8; 32] {
        let mut mac = self.mac.clone();
        mac.update(&(purpose.len() as u64).to_be_bytes());
        mac.update(purpose);
        mac.update(message);
        mac.finalize().into_bytes().into()
    }
}

/// The upstream's idempotency key for an order whose client sends no key, after this many
/// `declines` of the order. `first` is the upstream's key before any decline.
#[must_use]
pub fn later_upstream_key(first: &str, declines: u32) -> String {
    uuid(framed_digest([first.as_bytes(), &declines.to_be_bytes()]))
}

fn uuid(digest: [u8; 32]) -> String {
    let mut uuid = [0u8; 16];
    for (to, from) in uuid.iter_mut().zip(digest) {
        *to = from;
    }

    // Set the UUID's version (8) and variant.
    if let Some(byte) = uuid.get_mut(6) {
        *byte = (*byte & 0x0f) | 0x80;
    }
    if let Some(byte) = uuid.get_mut(8) {
        *byte = (*byte & 0x3f) | 0x80;
    }

    let mut text = hex::encode(&uuid);
    // Insert from the right, so that the other offsets stay valid.
    for dash in [20, 16, 12, 8] {
        text.insert(dash, '-');
    }
    text
}
