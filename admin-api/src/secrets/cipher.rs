//! Encrypts operators' input, such as the lines of an uploaded file, so that the store's
//! administrators cannot read it.
//!
//! It uses the secrets that the server shares with the gateways. There are several during a
//! rotation: the first one encrypts, and all decrypt.

use data_encoding::BASE64;
use latchkey_api::problem::Code;
use latchkey_core::fingerprint::Secret;
use latchkey_core::key::identity::Identity;
use latchkey_core::seal::BytesLock;
use latchkey_state::Name;

use super::GatewaySecrets;
use super::random::random;
use crate::http::problem::{ApiError, ApiResult};

/// Encrypts with the gateways' secrets, for one entry of the store.
pub(crate) struct Cipher {
    secrets: Vec<Secret>,
    /// The entry's name in the store. It is part of the encryption, so a text cannot be moved to
    /// another entry.
    identity: Identity,
}

impl Cipher {
    pub(crate) async fn new(secrets: &GatewaySecrets, name: Name) -> ApiResult<Self> {
        let text = secrets.read().await.map_err(|error| {
            ApiError::new(
                Code::NoSecret,
                format!("The server cannot read its secret_file: {error}."),
            )
        })?;
        let secrets =
            text.split_whitespace().map(|secret| Secret::new(String::new(), secret.as_bytes()));
        Ok(Self { secrets: secrets.collect(), identity: Identity(name.0) })
    }

    /// The same secrets for another entry, without reading their file again.
    pub(crate) fn for_entry(&self, name: Name) -> Self {
        let secrets = self.secrets.clone();
        Self { secrets, identity: Identity(name.0) }
    }

    pub(crate) const fn has_secret(&self) -> bool {
        !self.secrets.is_empty()
    }

    /// What encrypts and decrypts with `secret`.
    ///
    /// `is_signed` says whether the text's author had a token that is signed with the gateways'
    /// secret. Only such a text may record a response for a key. The mark goes into `purpose`,
    /// which is part of the encryption, so nobody can change it without the secret.
    const fn lock<'a>(&'a self, secret: &'a Secret, is_signed: bool) -> BytesLock<'a> {
        let purpose = if is_signed { "signed settlement" } else { "settlement" };
        BytesLock { identity: &self.identity, purpose, secret }
    }

    /// Encrypts `text` with the first secret. `None` if there is no secret.
    pub(crate) fn seal(&self, text: &str, is_signed: bool) -> Option<String> {
        let sealed = self.lock(self.secrets.first()?, is_signed).seal(random(), text.as_bytes())?;
        Some(BASE64.encode(&sealed))
    }

    /// Decrypts `text`, and returns it with the `is_signed` that it was sealed with. `None` if no
    /// secret fits.
    pub(crate) fn open(&self, text: &str) -> Option<(Vec<u8>, bool)> {
        let sealed = BASE64.decode(text.as_bytes()).ok()?;
        for secret in &self.secrets {
            for is_signed in [true, false] {
                if let Some(bytes) = self.lock(secret, is_signed).open(&sealed) {
                    return Some((bytes, is_signed));
                }
            }
        }
        None
    }
}
