//! The gateways' secrets, and signatures with them.

use std::path::PathBuf;

use latchkey_core::fingerprint::Secret;
use latchkey_core::hex;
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
    File(PathBuf),
}

impl std::fmt::Debug for GatewaySecrets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(if matches!(self, Self::None) { "no secrets" } else { "secrets" })
    }
}

/// Signs tokens and sessions. Administrators of the store cannot do that, so they cannot open or record
/// responses with a token that they add.
#[derive(Clone, Default)]
pub struct Signer(Vec<Secret>);

impl Signer {
    pub(crate) const fn has_secret(&self) -> bool {
        !self.0.is_empty()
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

impl GatewaySecrets {
    /// The secrets as they are now.
    pub async fn read(&self) -> std::io::Result<String> {
        match self {
            Self::None => Ok(String::new()),
            Self::Text(text) => Ok(text.clone()),
            Self::File(path) => tokio::fs::read_to_string(path).await,
        }
    }

    /// Signs with the first secret, and accepts all.
    pub async fn signer(&self) -> Signer {
        let text = self.read().await.unwrap_or_default();
        let secret = |text: &str| Secret::new(String::new(), text.as_bytes());
        Signer(text.split_whitespace().map(secret).collect())
    }
}
