//! The JSON body with which the server asks the upstream service whether a request took effect.
//! `docs/asking.md` describes it for those who answer.

use latchkey_core::doubt::last_claim;
use latchkey_core::questions::UnknownOutcome;
use latchkey_core::record::{Fence, Record, Subject};
use latchkey_core::time::StoreTime;
use serde_json::json;

use super::answer::ServiceReply;
use crate::http::client::PrivateAuthorities;
use crate::secrets::random::random_hex;
use crate::time_text::rfc3339;
use crate::webhooks::{Caller, WebhookSecrets, WebhookUrl};

/// A question about one attempt.
pub struct Question<'a> {
    /// The idempotency key that the service got, which Latchkey derives from the client's.
    pub key: &'a str,
    /// The attempt's fence: a number that rises with each attempt of a key.
    pub fence: Fence,
    /// The attempt's number, from 1.
    pub attempt: u32,
    /// The request.
    pub subject: &'a Subject,
    /// Why the server asks.
    pub unknown: &'a UnknownOutcome,
    /// When the key's first attempt began.
    pub first_attempt_at: StoreTime,
    /// When this attempt began.
    pub last_attempt_at: StoreTime,
}

/// The question about the latest attempt of `record`.
pub(crate) fn body(record: &Record, unknown: &UnknownOutcome, now: StoreTime) -> Vec<u8> {
    let question = Question {
        key: &record.candidate.upstream_key,
        fence: record.fence,
        attempt: record.attempt,
        subject: &record.subject,
        unknown,
        // A restored record was created later than its attempt began.
        first_attempt_at: record.created_at.min(last_claim(record)),
        last_attempt_at: last_claim(record),
    };
    question.body(now)
}

impl Question<'_> {
    /// The JSON. It never has the client's own key, because that key decrypts the stored response.
    fn body(&self, now: StoreTime) -> Vec<u8> {
        let Self { subject, unknown, .. } = self;
        let label = Some(&subject.label).filter(|label| !label.is_empty());
        let question = json!({
            "type": "latchkey.question",
            "timestamp": rfc3339(now),
            "data": {
                "key": self.key,
                "fence": self.fence.0,
                "attempt": self.attempt,
                "label": label,
                "client": subject.client,
                "rule": subject.rule,
                "namespace": subject.namespace,
                "request": subject.request,
                "request_id": subject.request_id,
                "reason": unknown.reason,
                "last_status": unknown.last_status,
                "first_attempt_at": rfc3339(self.first_attempt_at),
                "last_attempt_at": rfc3339(self.last_attempt_at),
                "unknown_since": rfc3339(unknown.since),
            },
        });
        question.to_string().into_bytes()
    }
}

/// Sends questions for `latchkey ask-test`: as a server does, but about keys that are in no store.
pub struct Questioner(Caller);

impl Questioner {
    /// Without a secret, its questions are unsigned.
    #[must_use]
    pub fn new(secrets: WebhookSecrets, authorities: PrivateAuthorities) -> Self {
        Self(Caller::new(secrets).trusting(authorities))
    }

    /// Returns the response's status, and what the server would read in the response.
    ///
    /// # Errors
    /// Why there is no complete response.
    pub async fn ask(
        &self,
        url: &WebhookUrl,
        question: &Question<'_>,
        now: StoreTime,
    ) -> Result<(u16, ServiceReply), String> {
        let id = format!("msg_{}", random_hex::<16>());
        let response = self.0.post(url.expose(), &id, question.body(now)).await;
        let response = response.map_err(|error| error.to_string())?;
        let Question { key, fence, .. } = *question;
        let status = response.status;
        let subject = Subject::default();
        Ok((status, ServiceReply::read_about(status, &response.body, key, fence, &subject)))
    }
}
