//! Stored outcomes are sealed, so that only those who have the client's key can read them.
//!
//! A gateway encrypts an outcome (ChaCha20-Poly1305) with a key made from the deployment's secret,
//! the client's own idempotency key, and the request's fingerprint. The store and the server have
//! neither secret nor key once the outcome is there, so they can neither read nor forge it. An
//! outcome that was changed, or belongs to another key or request, does not open.
//!
//! An order's responses are encrypted without the client's key, because the order's other keys get
//! them too.

use chacha20poly1305::aead::{AeadInOut, KeyInit};
use chacha20poly1305::{ChaCha20Poly1305, Nonce};
use prost::Message;

use super::outcome::{decode_outcome, encode_outcome};
use super::state_v1;
use crate::fingerprint::{Candidate, Fingerprint, Secret};
use crate::key::identity::Identity;
pub use crate::record::Sealed;
use crate::record::{FinalKind, LocationDigest, Outcome, Response};

/// The inputs from which an outcome's encryption key is derived. Decryption needs the same values.
#[derive(Clone, Copy, Debug)]
pub struct Lock<'a> {
    /// The digest under which the key's record is stored.
    pub identity: &'a Identity,
    /// The idempotency key that the client has sent.
    pub key: &'a str,
    /// The fingerprint of the request.
    pub fingerprint: &'a Fingerprint,
}

impl Lock<'_> {
    /// Encrypts `outcome`. Never reuse a `salt` for a different outcome. `kind` is set to the
    /// default for the status.
    ///
    /// Returns `None` if the fingerprint's secret is not in `secrets`.
    #[must_use]
    pub fn seal(self, secrets: &[Secret], salt: [u8; 16], outcome: Outcome) -> Option<Sealed> {
        let status = outcome.recorded_status();
        let cipher = self.cipher(secrets, &salt, status)?;
        let location = self.location_digest(secrets, &salt, &outcome).map(Box::new);

        let mut text = encode_outcome(outcome).encode_to_vec();
        cipher.encrypt_in_place(&Nonce::default(), b"", &mut text).ok()?;

        let Fingerprint { version, secret, .. } = self.fingerprint.clone();
        Some(Sealed {
            status,
            kind: FinalKind::of(status, None),
            version,
            secret,
            salt,
            text,
            location,
            ..Sealed::default()
        })
    }

    /// The keyed digest of a redirect's `Location`, by which a server can select stored redirects
    /// without decrypting them. `None` for any other outcome.
    fn location_digest(
        self,
        secrets: &[Secret],
        salt: &[u8; 16],
        outcome: &Outcome,
    ) -> Option<LocationDigest> {
        if !matches!(outcome.status(), 300..=399) {
            return None;
        }
        let secret = secrets.iter().find(|secret| secret.id() == self.fingerprint.secret)?;
        Some(LocationDigest::new(secret, salt, outcome.location()?))
    }

    /// Decrypts `sealed`. Returns `None` if it was encrypted for another key or request, or was
    /// tampered with.
    #[must_use]
    pub fn open(self, secrets: &[Secret], sealed: &Sealed) -> Option<Outcome> {
        let cipher = self.cipher(secrets, &sealed.salt, sealed.status)?;
        let mut text = sealed.text.clone();
        cipher.decrypt_in_place(&Nonce::default(), b"", &mut text).ok()?;
        decode_outcome(state_v1::Outcome::decode(text.as_slice()).ok()?).ok()
    }

    /// The cipher for one outcome. `None` if the fingerprint's secret is not in `secrets`.
    ///
    /// Each outcome has an encryption key of its own, so the nonce can always be zero.
    fn cipher(self, secrets: &[Secret], salt: &[u8; 16], status: u16) -> Option<ChaCha20Poly1305> {
        let Fingerprint { version, secret, digest } = self.fingerprint;
        let secret = secrets.iter().find(|known| known.id() == secret)?;
        let key = secret.outcome_key([
            &self.identity.0,
            self.key.as_bytes(),
            &version.to_be_bytes(),
            digest,
            salt,
            &status.to_be_bytes(),
        ]);
        Some(ChaCha20Poly1305::new(&key.into()))
    }
}

/// The inputs for encrypting arbitrary bytes, such as an operator's proposal. Decryption needs the
/// same values.
#[derive(Clone, Copy, Debug)]
pub struct BytesLock<'a> {
    /// The name under which the encrypted bytes are stored. They cannot be decrypted under another
    /// name.
    pub identity: &'a Identity,
    /// What the bytes are for. They cannot be decrypted with another purpose.
    pub purpose: &'a str,
    /// The configured secret from which the encryption key is derived.
    pub secret: &'a Secret,
}

/// For compatibility with existing stores, arbitrary bytes are encrypted as the body of a response
/// with this status.
const BYTES_STATUS: u16 = 200;

impl BytesLock<'_> {
    /// Returns `salt`, followed by the encrypted `bytes`. The `salt` must be new.
    #[must_use]
    pub fn seal(self, salt: [u8; 16], bytes: &[u8]) -> Option<Vec<u8>> {
        let fingerprint = self.fingerprint();
        let lock = Lock { identity: self.identity, key: self.purpose, fingerprint: &fingerprint };
        let response = Response::new(BYTES_STATUS, Vec::new(), bytes.to_vec());
        let sealed =
            lock.seal(std::slice::from_ref(self.secret), salt, Outcome::Response(response))?;
        Some([salt.as_slice(), &sealed.text].concat())
    }

    /// Decrypts what [`Self::seal`] has returned. `None` if it was encrypted with another identity,
    /// purpose or secret, or was tampered with.
    #[must_use]
    pub fn open(self, sealed_bytes: &[u8]) -> Option<Vec<u8>> {
        let (salt, text) = sealed_bytes.split_first_chunk()?;
        let sealed =
            Sealed { status: BYTES_STATUS, salt: *salt, text: text.to_vec(), ..Sealed::default() };
        let fingerprint = self.fingerprint();
        let lock = Lock { identity: self.identity, key: self.purpose, fingerprint: &fingerprint };
        match lock.open(std::slice::from_ref(self.secret), &sealed)? {
            Outcome::Response(response) => Some(response.body),
            Outcome::Tombstone { .. } => None,
        }
    }

    /// A dummy fingerprint with version 0, since these bytes belong to no request. Real versions
    /// start at 1.
    fn fingerprint(self) -> Fingerprint {
        Fingerprint { version: 0, secret: self.secret.id().to_owned(), digest: [0; 32] }
    }
}

impl Sealed {
    /// Decrypts the outcome with the first fingerprint among `candidates` that works.
    #[must_use]
    pub fn open(
        &self,
        secrets: &[Secret],
        identity: &Identity,
        key: &str,
        candidates: &[Candidate],
    ) -> Option<Outcome> {
        // Try each match: fingerprints that cover different headers or query parameters can have
        // the same version.
        candidates
            .iter()
            .map(|candidate| &candidate.fingerprint)
            .filter(|fingerprint| {
                fingerprint.version == self.version && fingerprint.secret == self.secret
            })
            .find_map(|fingerprint| Lock { identity, key, fingerprint }.open(secrets, self))
    }
}

#[cfg(test)]
mod tests;
