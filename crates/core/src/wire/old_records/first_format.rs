//! Records of Latchkey's first version, which did not encrypt outcomes. A migration decodes each
//! one here, and then encrypts (*seals*) its outcome.

use prost::Message;

use crate::fingerprint::Secret;
use crate::http::syntax::is_valid;
use crate::key::identity::Identity;
use crate::record::{Outcome, Record, Sealed, State};
use crate::time::StoreTime;
use crate::wire::outcome::{decode_outcome, encode_sealed};
use crate::wire::record_message::from_message;
use crate::wire::seal::Lock;
use crate::wire::{record_v1, state_v1};

/// A record in the storage format of Latchkey's first version.
#[derive(Debug)]
pub struct FirstRecord {
    record: Record,
    outcome: Option<Outcome>,
}

/// Only the protobuf fields with the unencrypted outcome, in a record written by Latchkey's first
/// version.
#[derive(PartialEq, Message)]
struct PlaintextFields {
    #[prost(message, optional, tag = "13")]
    completed: Option<Completed>,
}

#[derive(PartialEq, Message)]
struct Completed {
    #[prost(bytes = "vec", tag = "1")]
    outcome: Vec<u8>,
}

impl FirstRecord {
    /// Decodes a record in the form that SQLite stores. `None` if it is corrupt.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let outcome = PlaintextFields::decode(bytes).ok()?.completed.unwrap_or_default().outcome;
        Self::new(record_v1::Record::decode(bytes).ok()?, &outcome)
    }

    /// Combines a record from Latchkey's first version with its encoded, unencrypted `outcome`.
    /// `None` if either is corrupt.
    #[must_use]
    pub fn new(mut record: record_v1::Record, outcome: &[u8]) -> Option<Self> {
        let Some(record_v1::record::State::Completed(completed)) = &mut record.state else {
            return Some(Self { record: from_message(record).ok()?, outcome: None });
        };

        let mut outcome = state_v1::Outcome::decode(outcome).ok()?;
        if let Some(state_v1::outcome::Kind::Response(response)) = &mut outcome.kind {
            response.headers.retain(|header| is_valid(&header.name, &header.value));
        }
        let outcome = decode_outcome(outcome).ok()?;

        // The record gets only the status for now. `seal` adds the encrypted outcome.
        completed.outcome =
            Some(encode_sealed(Sealed { status: outcome.status(), ..Sealed::default() }));
        Some(Self { record: from_message(record).ok()?, outcome: Some(outcome) })
    }

    /// The key's name in the store, which is the same as in Latchkey's first version.
    #[must_use]
    pub fn identity(&self) -> Identity {
        Identity::of(&self.record.subject)
    }

    /// When the record's retention ends.
    #[must_use]
    pub fn expires_at(&self) -> StoreTime {
        self.record.expires_at()
    }

    /// The record with its outcome encrypted, as a gateway would have stored it.
    ///
    /// # Errors
    /// Fails if none of the values in `secrets` is the secret that the record was made with. The
    /// error is that secret's id.
    pub fn seal(self, secrets: &[String]) -> Result<Record, String> {
        let identity = &self.identity();
        let Self { mut record, outcome } = self;
        let State::Completed { outcome: sealed, .. } = &mut record.state else { return Ok(record) };
        let Some(outcome) = outcome else { return Ok(record) };

        // The gateway's secret is the one that gives the record's upstream key.
        let fingerprint = &record.candidate.fingerprint;
        let secret = secrets
            .iter()
            .map(|value| Secret::new(fingerprint.secret.clone(), value.as_bytes()))
            .find(|secret| secret.upstream_key(identity) == record.candidate.upstream_key);

        // A completed record must not keep the client's key, which opens its outcome.
        let key = std::mem::take(&mut record.subject.key);
        let lock = Lock { identity, key: &key, fingerprint };
        // The execution's id serves as the salt. This fails if no secret was found.
        let encrypted = lock.seal(secret.as_slice(), record.execution.0, outcome);
        *sealed = encrypted.ok_or_else(|| fingerprint.secret.clone())?;

        Ok(record)
    }
}
