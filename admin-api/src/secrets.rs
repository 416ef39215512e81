//! The gateways' secrets. With them and the client's own key, operators can read and record responses.

use std::path::PathBuf;

use latchkey_api::problem::Code;
use latchkey_core::fingerprint::Secret;
use latchkey_core::hex;
use latchkey_core::identity::Identity;
use latchkey_core::record::{Outcome, Record};
use latchkey_core::seal::{Lock, Sealed};
use subtle::ConstantTimeEq as _;

use super::access::Actor;
use super::access::tokens::random;
use super::problem::{ApiResult, Refusal};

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

    /// The secret of the gateway that made `record`.
    async fn of(&self, identity: &Identity, record: &Record) -> ApiResult<[Secret; 1]> {
        let text = self.read().await.map_err(|error| {
            let why = format!("The server cannot read its secret_file: {error}.");
            Refusal::new(Code::NoSecret, why)
        })?;
        let id = &record.candidate.fingerprint.secret;
        let mut secrets =
            text.split_whitespace().map(|secret| Secret::new(id.clone(), secret.as_bytes()));
        let is_it = |it: &Secret| it.derived_key(identity) == record.candidate.derived_key;
        secrets.find(is_it).map(|secret| [secret]).ok_or_else(|| {
            let why = if text.trim().is_empty() {
                format!(
                    "Responses are encrypted, and this server does not have the gateways' secret \
                     {id:?}. Set LATCHKEY_SECRET or secret_file."
                )
            } else {
                format!("This server's secret is not the gateways' secret {id:?}. Correct it.")
            };
            Refusal::new(Code::NoSecret, why)
        })
    }

    /// Encrypts `actor`'s `outcome` for `record`.
    pub(super) async fn seal(
        &self,
        actor: &Actor,
        identity: &Identity,
        record: &Record,
        outcome: Outcome,
    ) -> ApiResult<Sealed> {
        let secrets = self.of(identity, record).await?;
        check(actor)?;
        let sealed = lock(identity, &record.subject.key, record).seal(&secrets, random(), outcome);
        sealed.ok_or_else(|| Refusal::new(Code::Internal, "The response cannot be encrypted."))
    }

    /// Decrypts the outcome of `record` with the client's `key`. `None` if it is another key.
    pub(super) async fn open(
        &self,
        actor: &Actor,
        identity: &Identity,
        record: &Record,
        sealed: &Sealed,
        key: &str,
    ) -> ApiResult<Option<Outcome>> {
        let secrets = self.of(identity, record).await?;
        check(actor)?;
        Ok(lock(identity, key, record).open(&secrets, sealed))
    }
}

fn check(actor: &Actor) -> ApiResult<()> {
    if actor.is_signed {
        return Ok(());
    }
    let why = format!(
        "The token {:?} was created without the gateways' secret. Set LATCHKEY_SECRET or secret_file, \
         and create a new one.",
        actor.name
    );
    Err(Refusal::new(Code::Forbidden, why))
}

fn lock<'a>(identity: &'a Identity, key: &'a str, record: &'a Record) -> Lock<'a> {
    Lock { identity, key, fingerprint: &record.candidate.fingerprint }
}
