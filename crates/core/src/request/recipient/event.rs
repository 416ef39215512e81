//! Redacts a webhook's replay: a request that shares only the event id gets a confirmation, never
//! content.
//!
//! Anyone can post `{"update_id": 1001}` to a webhook, and the service, which checks secrets and
//! signatures, does not see a replayed request. So the service's body and headers go only to the
//! very request that it has answered: one with the same body, query and credentials. Other headers
//! do not count, because every proxy adds some that differ each time.
//!
//! A *note* identifies a request by two digests in hex: `<body> <query and credentials>`. A stored
//! response has the note of the request that it has answered, in `made_for`.

use latchkey_basics::sort::sort;

use super::Fit;
use crate::fingerprint::{Parts, Secret};
use crate::hex;
use crate::record::Response;

/// A header counts as a sender's credential if its name contains one of these words.
const CREDENTIAL_WORDS: [&str; 9] =
    ["auth", "cookie", "hash", "hmac", "key", "password", "secret", "sig", "token"];

/// Some senders retry an event until the body acknowledges it, such as Adyen with `[accepted]` and
/// Alipay with `success`. A body with only these words reveals no more than its status.
const CONFIRMING_WORDS: [&str; 7] =
    ["accepted", "notificationresponse", "ok", "received", "status", "success", "true"];

const CONFIRMATION_BYTES_MAX: usize = 64;

/// How many bytes of each digest of a webhook request are stored with the response.
const DIGEST_BYTES: usize = 16;

/// The digests that identify one HTTP request with a webhook event.
#[derive(Clone, Debug)]
pub struct Delivery {
    /// What identifies the webhook request, under each secret: the keyed digest of its body, and
    /// then that of its query and credentials.
    notes: Vec<String>,
    /// The unkeyed digests, which an old record has as its note. Never store them:
    /// without a secret, they confirm a guessed password.
    unkeyed_note: String,
    /// Whether the rule, now or in a previous version, compares webhook events only by id, and
    /// ignores their bodies.
    is_named_by_id: bool,
}

impl Delivery {
    /// Computes the notes of `request`. `is_named_by_id` is as in the field of that name.
    pub(super) fn of(request: &Parts<'_>, is_named_by_id: bool, secrets: &[Secret]) -> Self {
        let body_digest = blake3::hash(request.body).into();
        let digests = [body_digest, credentials_digest(request)];

        let notes = secrets.iter().map(|secret| keyed_note(digests, secret)).collect();
        Self { notes, unkeyed_note: note_of(digests), is_named_by_id }
    }

    /// The note to store, under the preferred secret.
    pub(super) fn note(&self) -> &[u8] {
        self.notes.first().map_or(&[], String::as_bytes)
    }

    fn all_notes(&self) -> impl Iterator<Item = &[u8]> {
        self.notes.iter().chain([&self.unkeyed_note]).map(String::as_bytes)
    }

    /// The unkeyed digest of the body.
    pub(super) fn body_digest(&self) -> &[u8] {
        body_part(self.unkeyed_note.as_bytes())
    }

    /// Whether this request's body differs from that of the request with the note `made_for`.
    pub(super) fn has_other_body(&self, made_for: &[u8]) -> bool {
        self.all_notes().all(|note| body_part(note) != body_part(made_for))
    }

    /// What this request gets of the stored response: all of it if it is the request with the note
    /// `made_for`. Otherwise it gets the status, and the body only if that merely confirms.
    pub(super) fn fit(
        &self,
        made_for: Option<&[u8]>,
        status: u16,
        headers: &[(String, Vec<u8>)],
        body: &[u8],
    ) -> Fit {
        let is_same_delivery = match made_for {
            Some(stored) => self.all_notes().any(|note| note == stored),
            // Without a note, trust the fingerprint, unless it ignores the body.
            None => !self.is_named_by_id,
        };
        if is_same_delivery {
            return Fit::Whole;
        }

        let mut confirmation = Response::new(status, Vec::new(), Vec::new());
        if only_confirms(body) {
            let content_type = headers.iter().filter(|(name, _)| name == "content-type");
            confirmation.headers.extend(content_type.cloned());
            confirmation.body = body.to_vec();
        }
        Fit::Changed(confirmation)
    }
}

/// The unkeyed digest of the request's credentials and query.
fn credentials_digest(request: &Parts<'_>) -> [u8; 32] {
    let mut credentials: Vec<_> =
        request.headers.iter().filter(|(name, _)| is_credential(name)).collect();
    sort(&mut credentials);

    let names_and_values = credentials.into_iter().flat_map(|(name, value)| [name, value]);
    let mut hash = blake3::Hasher::new();
    for part in names_and_values.map(String::as_bytes).chain([request.query]) {
        hash.update(&(part.len() as u64).to_be_bytes()).update(part);
    }
    hash.finalize().into()
}

fn is_credential(header: &str) -> bool {
    CREDENTIAL_WORDS.iter().any(|word| header.contains(word))
}

fn keyed_note(digests: [[u8; 32]; 2], secret: &Secret) -> String {
    note_of(digests.map(|digest| secret.keyed(b"event note", &digest)))
}

fn note_of(digests: [[u8; 32]; 2]) -> String {
    digests.map(|digest| hex::encode(digest.get(..DIGEST_BYTES).unwrap_or_default())).join(" ")
}

/// The body's digest: the first of the two digests in `note`, which together identify a webhook
/// request.
fn body_part(note: &[u8]) -> &[u8] {
    note.get(..2 * DIGEST_BYTES).unwrap_or(note)
}

/// Whether `body` is short, and has only [`CONFIRMING_WORDS`] and JSON's punctuation.
fn only_confirms(body: &[u8]) -> bool {
    if body.is_empty() || body.len() > CONFIRMATION_BYTES_MAX {
        return false;
    }

    let mut words = body.split(|byte| b"{}[]\":, \r\n".contains(byte));
    words.all(|word| word.is_empty() || is_confirming(word))
}

fn is_confirming(word: &[u8]) -> bool {
    CONFIRMING_WORDS.iter().any(|known| word.eq_ignore_ascii_case(known.as_bytes()))
}
