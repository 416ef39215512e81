//! Stored outcomes are sealed, so that only those who have the client's key can read them.
//!
//! A gateway encrypts an outcome (ChaCha20-Poly1305) with a key made from the deployment's secret,
//! the client's own idempotency key, and the request's fingerprint. The store and the server have
//! neither secret nor key once the outcome is there, so they can neither read nor forge it. An outcome
//! that was changed, or belongs to another key or request, does not open.

use chacha20poly1305::aead::{AeadInOut, KeyInit};
use chacha20poly1305::{ChaCha20Poly1305, Nonce};
use prost::Message;

use super::convert::{decode_outcome, encode_outcome};
use super::state_v1;
use crate::fingerprint::{Candidate, Fingerprint, Secret};
use crate::key::identity::Identity;
use crate::record::Outcome;
pub use crate::record::Sealed;

/// What an outcome belongs to. It opens only with all of it.
#[derive(Clone, Copy, Debug)]
pub struct Lock<'a> {
    /// The key's name in the store.
    pub identity: &'a Identity,
    /// The client's own key.
    pub key: &'a str,
    /// The fingerprint of the request.
    pub fingerprint: &'a Fingerprint,
}

impl Lock<'_> {
    /// Encrypts `outcome`. The `salt` must be new, or that of the same outcome.
    ///
    /// Returns `None` if the fingerprint's secret is not in `secrets`.
    #[must_use]
    pub fn seal(self, secrets: &[Secret], salt: [u8; 16], outcome: Outcome) -> Option<Sealed> {
        let status = outcome.status();
        let cipher = self.cipher(secrets, &salt, status)?;
        let mut text = encode_outcome(outcome).encode_to_vec();
        cipher.encrypt_in_place(&Nonce::default(), b"", &mut text).ok()?;
        let Fingerprint { version, secret, .. } = self.fingerprint.clone();
        Some(Sealed { status, version, secret, salt, text, redirect: None })
    }

    /// Decrypts `sealed`. Returns `None` if it belongs to something else or was changed.
    #[must_use]
    pub fn open(self, secrets: &[Secret], sealed: &Sealed) -> Option<Outcome> {
        let cipher = self.cipher(secrets, &sealed.salt, sealed.status)?;
        let mut text = sealed.text.clone();
        cipher.decrypt_in_place(&Nonce::default(), b"", &mut text).ok()?;
        decode_outcome(state_v1::Outcome::decode(text.as_slice()).ok()?).ok()
    }

    /// Each outcome has an encryption key of its own, so the nonce can always be zero.
    fn cipher(self, secrets: &[Secret], salt: &[u8; 16], status: u16) -> Option<ChaCha20Poly1305> {
        let Fingerprint { version, secret, digest } = self.fingerprint;
        let secret = secrets.iter().find(|it| it.id() == secret)?;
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

impl Sealed {
    /// Decrypts it for the request that has one of `candidates`.
    #[must_use]
    pub fn open(
        &self,
        secrets: &[Secret],
        identity: &Identity,
        key: &str,
        candidates: &[Candidate],
    ) -> Option<Outcome> {
        // Fingerprints that differ in headers or the query have the same version.
        let fingerprints = candidates.iter().map(|candidate| &candidate.fingerprint);
        let mut fitting =
            fingerprints.filter(|it| it.version == self.version && it.secret == self.secret);
        fitting.find_map(|fingerprint| Lock { identity, key, fingerprint }.open(secrets, self))
    }
}

#[cfg(test)]
mod tests;
