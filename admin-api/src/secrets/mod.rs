//! The gateways' secrets, and all signing and encryption with them.
//!
//! This module has no handlers, and does not know who asks. Its callers check the actor's rights.
//!
//! Gateways encrypt stored responses with a secret that the store does not have. A server with that
//! secret can read and record responses for operators. During a rotation there are several secrets:
//! the first one signs, and all are accepted.

pub(crate) mod cipher;
pub(crate) mod random;
pub(crate) mod seal;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use latchkey_core::fingerprint::Secret;
use latchkey_core::hex;
use parking_lot::Mutex;
use subtle::ConstantTimeEq as _;

/// Where the secrets are. Several are separated by white space.
#[derive(Clone, Default)]
pub enum GatewaySecrets {
    /// The server has none, and can neither read nor record responses.
    #[default]
    None,
    /// In a variable of the environment.
    Text(String),
    /// In a file, which is read whenever they are needed. So they can be replaced at any time.
    File(SecretFile),
}

/// A file with secrets. While it is missing or empty, as in the middle of a replacement, its last
/// secrets stay in use. Otherwise the server would write unsigned entries and sessions, and reject
/// signed tokens.
#[derive(Clone)]
pub struct SecretFile {
    path: PathBuf,
    last: Arc<Mutex<LastRead>>,
}

struct LastRead {
    /// The last content that had a secret.
    secrets: Option<String>,
    has_warned: bool,
}

impl SecretFile {
    /// Reads the file for the first time.
    #[must_use]
    pub fn open(path: PathBuf) -> Self {
        let secrets = std::fs::read_to_string(&path).ok().filter(|text| !text.trim().is_empty());
        Self { path, last: Arc::new(Mutex::new(LastRead { secrets, has_warned: false })) }
    }

    /// The path of the file with the secrets.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The file's content, or its last secrets if it is unreadable or empty. It warns once each
    /// time the file breaks.
    async fn read(&self) -> std::io::Result<String> {
        let content = tokio::fs::read_to_string(&self.path).await;
        let mut last = self.last.lock();
        let file = self.path.display();
        let why = match &content {
            Ok(text) if text.trim().is_empty() => "it is empty".to_owned(),
            Ok(text) => {
                if last.has_warned {
                    tracing::info!(%file, "secret_file can be read again");
                }
                *last = LastRead { secrets: Some(text.clone()), has_warned: false };
                return content;
            }
            Err(error) => error.to_string(),
        };

        if !last.has_warned {
            last.has_warned = true;
            if last.secrets.is_some() {
                tracing::warn!(%file, %why, "cannot read secret_file, so its last secrets stay in \
                    use. Restore the file");
            } else {
                tracing::warn!(%file, %why, "cannot read secret_file, so audit entries are not \
                    signed. Correct the file");
            }
        }
        last.secrets.clone().map_or(content, Ok)
    }
}

impl std::fmt::Debug for GatewaySecrets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(if matches!(self, Self::None) { "no secrets" } else { "secrets" })
    }
}

/// Signs tokens and sessions. Administrators of the store cannot do that, so they cannot open or
/// record responses with a token that they add.
#[derive(Clone, Default)]
pub struct Signer(Vec<Secret>);

impl Signer {
    pub(crate) const fn has_secret(&self) -> bool {
        !self.0.is_empty()
    }

    pub(crate) const fn has_several_secrets(&self) -> bool {
        self.0.len() > 1
    }

    /// A signer that accepts only what this one would sign now.
    pub(crate) fn only_first_secret(&self) -> Self {
        Self(self.0.iter().take(1).cloned().collect())
    }

    /// Shows whether two servers have the same first secret. It is too short to confirm a guess.
    pub(crate) fn checksum(&self) -> Option<u16> {
        let [high, low, ..] = self.0.first()?.sign("checksum");
        Some(u16::from_be_bytes([high, low]))
    }

    /// Adds a signature, if there is a secret.
    pub(crate) fn sign(&self, text: String) -> String {
        match self.0.first() {
            Some(secret) => format!("{text}\n{}", hex::encode(&secret.sign(&text))),
            None => text,
        }
    }

    /// The text without its signature, and whether that is valid.
    pub fn verify<'a>(&self, text: &'a str) -> (&'a str, bool) {
        let Some((text, signature)) = text.split_once('\n') else { return (text, false) };
        let signature = hex::decode(signature).unwrap_or_default();
        let is_valid = |secret: &Secret| bool::from(secret.sign(text).as_slice().ct_eq(&signature));
        (text, self.0.iter().any(is_valid))
    }
}

/// With which of the server's secrets a stored text is signed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Signature {
    FirstSecret,
    OlderSecret,
    UnknownSecret,
    #[default]
    Missing,
}

impl Signature {
    /// The `stored` text without its signature, and what that is worth.
    pub(crate) fn split<'a>(stored: &'a str, signer: &Signer) -> (&'a str, Self) {
        let (text, is_valid) = signer.verify(stored);
        let signature = if text == stored {
            Self::Missing
        } else if !is_valid {
            Self::UnknownSecret
        } else if signer.sign(text.to_owned()) == stored {
            Self::FirstSecret
        } else {
            Self::OlderSecret
        };
        (text, signature)
    }

    pub(crate) const fn is_valid(self) -> bool {
        matches!(self, Self::FirstSecret | Self::OlderSecret)
    }
}

impl GatewaySecrets {
    /// The secrets as they are now.
    pub async fn read(&self) -> std::io::Result<String> {
        match self {
            Self::None => Ok(String::new()),
            Self::Text(text) => Ok(text.clone()),
            Self::File(file) => file.read().await,
        }
    }

    /// Signs with the first secret, and accepts all.
    pub async fn signer(&self) -> Signer {
        let text = self.read().await.unwrap_or_default();
        let secret = |text: &str| Secret::new(String::new(), text.as_bytes());
        Signer(text.split_whitespace().map(secret).collect())
    }
}
