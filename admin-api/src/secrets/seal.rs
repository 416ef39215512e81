//! Encrypts and decrypts stored responses for operators, with the gateways' secrets and the
//! client's key.
//!
//! To *seal* is to encrypt. The server can have several secrets, as during a rotation, and must
//! find the one with which the gateway made the record.

use latchkey_api::problem::Code;
use latchkey_core::fingerprint::{Secret, later_upstream_key};
use latchkey_core::key::identity::Identity;
use latchkey_core::record::order::TRIES_MAX;
use latchkey_core::record::{LocationDigest, Outcome, Record};
use latchkey_core::seal::{Lock, Sealed};

use super::GatewaySecrets;
use super::random::random;
use crate::http::problem::{ApiError, ApiResult};

/// Encrypts and decrypts the response of one record.
pub(crate) struct ResponseCipher<'a> {
    /// The secret of the gateway that made the record.
    secret: [Secret; 1],
    identity: Identity,
    record: &'a Record,
}

impl<'a> ResponseCipher<'a> {
    pub(crate) async fn new(
        secrets: &GatewaySecrets,
        identity: Identity,
        record: &'a Record,
    ) -> ApiResult<Self> {
        let text = secrets.read().await.map_err(|error| {
            let why = format!("The server cannot read its secret_file: {error}.");
            ApiError::new(Code::NoSecret, why)
        })?;

        let id = &record.candidate.fingerprint.secret;
        let mut secrets =
            text.split_whitespace().map(|secret| Secret::new(id.clone(), secret.as_bytes()));
        // The record's upstream key (the key that the service gets) is computed from the secret, so
        // it shows which secret made the record. The exception is an order under a rule that only
        // observes: there, that field may be only a name. Such a record falls back to the first
        // secret.
        let is_observed_try = record.is_order() && record.is_observed();
        let fallback = if is_observed_try { secrets.clone().next() } else { None };
        let matching = secrets.find(|secret| has_upstream_key(secret, identity, record));
        if let Some(secret) = matching.or(fallback) {
            return Ok(Self { secret: [secret], identity, record });
        }

        let why = if text.trim().is_empty() {
            format!(
                "Responses are encrypted, and this server does not have the gateways' secret \
                 {id:?}. Set LATCHKEY_SECRET or secret_file."
            )
        } else {
            format!("This server's secret is not the gateways' secret {id:?}. Correct it.")
        };
        Err(ApiError::new(Code::NoSecret, why))
    }

    pub(crate) fn seal(&self, outcome: Outcome) -> ApiResult<Sealed> {
        let sealed =
            self.lock(self.record.subject.lock_key()).seal(&self.secret, random(), outcome);
        sealed.ok_or_else(|| ApiError::new(Code::Internal, "The response cannot be encrypted."))
    }

    /// Decrypts with the client's `key`. `None` if it is another key.
    pub(crate) fn open(&self, sealed: &Sealed, key: &str) -> Option<Outcome> {
        self.lock(key).open(&self.secret, sealed)
    }

    /// The digest that `sealed` has if its `Location` is `location`.
    pub(crate) fn location_digest(&self, sealed: &Sealed, location: &str) -> LocationDigest {
        let [secret] = &self.secret;
        LocationDigest::new(secret, &sealed.salt, location.as_bytes())
    }

    fn lock<'b>(&'b self, key: &'b str) -> Lock<'b> {
        Lock { identity: &self.identity, key, fingerprint: &self.record.candidate.fingerprint }
    }
}

/// Whether the upstream key of `record` comes from `secret`.
fn has_upstream_key(secret: &Secret, identity: Identity, record: &Record) -> bool {
    let stored = &record.candidate.upstream_key;
    let first = secret.upstream_key(&record.try_key().unwrap_or(identity));
    if first == *stored {
        return true;
    }

    // An order can have several payment requests, called tries. Without a client's key, a try's
    // upstream key also depends on how many declines came before it. So test the latest numbers that
    // are possible.
    let Some(order) = record.of_order.as_ref().filter(|order| order.key.is_none()) else {
        return false;
    };
    let kept = u32::try_from(order.earlier.len()).unwrap_or(u32::MAX);
    let mut declines = (1..=order.dropped_declines.saturating_add(kept)).rev().take(2 * TRIES_MAX);
    declines.any(|declines| later_upstream_key(&first, declines) == *stored)
}
