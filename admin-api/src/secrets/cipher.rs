//! Keeps what operators have entered from the store's administrators.

use data_encoding::BASE64;
use latchkey_api::problem::Code;
use latchkey_core::fingerprint::{Fingerprint, Secret};
use latchkey_core::key::identity::Identity;
use latchkey_core::record::{Outcome, Response};
use latchkey_core::seal::{Lock, Sealed};
use latchkey_state::Name;

use super::GatewaySecrets;
use super::random::random;
use crate::http::problem::{ApiError, ApiResult};

/// Encrypts with the gateways' secrets, for one entry of the store.
pub(crate) struct Cipher {
    secrets: Vec<Secret>,
    identity: Identity,
    fingerprint: Fingerprint,
}

impl Cipher {
    pub(crate) async fn new(secrets: &GatewaySecrets, name: Name) -> ApiResult<Self> {
        let text = secrets.read().await.map_err(|error| {
            ApiError::new(
                Code::NoSecret,
                format!("The server cannot read its secret_file: {error}."),
            )
        })?;
        let secrets = text.split_whitespace().map(|it| Secret::new(String::new(), it.as_bytes()));
        let fingerprint = Fingerprint { version: 0, secret: String::new(), digest: [0; 32] };
        Ok(Self { secrets: secrets.collect(), identity: Identity(name.0), fingerprint })
    }

    /// The same secrets for another entry, without reading their file again.
    pub(crate) fn for_entry(&self, name: Name) -> Self {
        let (secrets, fingerprint) = (self.secrets.clone(), self.fingerprint.clone());
        Self { secrets, identity: Identity(name.0), fingerprint }
    }

    pub(crate) const fn has_secret(&self) -> bool {
        !self.secrets.is_empty()
    }

    /// Only a text of a token with the gateways' secret may record responses.
    const fn lock(&self, is_signed: bool) -> Lock<'_> {
        let key = if is_signed { "signed settlement" } else { "settlement" };
        Lock { identity: &self.identity, key, fingerprint: &self.fingerprint }
    }

    pub(crate) fn seal(&self, text: &str, is_signed: bool) -> Option<String> {
        let response = Response { status: 200, headers: Vec::new(), body: text.into() };
        let sealed =
            self.lock(is_signed).seal(&self.secrets, random(), Outcome::Response(response))?;
        Some(BASE64.encode(&[&sealed.salt[..], &sealed.text].concat()))
    }

    pub(crate) fn open(&self, text: &str) -> Option<(Vec<u8>, bool)> {
        let bytes = BASE64.decode(text.as_bytes()).ok()?;
        let (salt, text) = bytes.split_first_chunk()?;
        let sealed = Sealed { status: 200, salt: *salt, text: text.to_vec(), ..Sealed::default() };
        let mut ways = self.secrets.chunks(1).flat_map(|secret| [(secret, true), (secret, false)]);
        ways.find_map(|(secret, is_signed)| match self.lock(is_signed).open(secret, &sealed)? {
            Outcome::Response(response) => Some((response.body, is_signed)),
            Outcome::Tombstone { .. } => None,
        })
    }
}
