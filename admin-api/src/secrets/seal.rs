//! With the gateways' secrets and the client's own key, operators can read and record responses.

use latchkey_api::problem::Code;
use latchkey_core::fingerprint::Secret;
use latchkey_core::key::identity::Identity;
use latchkey_core::record::{Outcome, Record};
use latchkey_core::seal::{Lock, Sealed};

use super::GatewaySecrets;
use crate::auth::Actor;
use crate::auth::tokens::random;
use crate::http::problem::{ApiResult, Refusal};

impl GatewaySecrets {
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
    pub(crate) async fn seal(
        &self,
        actor: &Actor,
        identity: &Identity,
        record: &Record,
        outcome: Outcome,
    ) -> ApiResult<Sealed> {
        let secrets = self.of(identity, record).await?;
        actor.check_signed()?;
        let sealed = lock(identity, &record.subject.key, record).seal(&secrets, random(), outcome);
        sealed.ok_or_else(|| Refusal::new(Code::Internal, "The response cannot be encrypted."))
    }

    /// Decrypts the outcome of `record` with the client's `key`. `None` if it is another key.
    pub(crate) async fn open(
        &self,
        actor: &Actor,
        identity: &Identity,
        record: &Record,
        sealed: &Sealed,
        key: &str,
    ) -> ApiResult<Option<Outcome>> {
        let secrets = self.of(identity, record).await?;
        actor.check_signed()?;
        Ok(lock(identity, key, record).open(&secrets, sealed))
    }
}

fn lock<'a>(identity: &'a Identity, key: &'a str, record: &'a Record) -> Lock<'a> {
    Lock { identity, key, fingerprint: &record.candidate.fingerprint }
}
