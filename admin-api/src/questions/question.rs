//! The body of a question. `docs/asking.md` describes it for those who answer.

use latchkey_core::doubt::last_claim;
use latchkey_core::questions::UnknownOutcome;
use latchkey_core::record::Record;
use latchkey_core::time::StoreTime;
use serde_json::json;

use crate::time_text::rfc3339;

/// The question about the latest attempt of `record`. It never has the client's own key, which opens the response.
pub(crate) fn body(record: &Record, unknown: &UnknownOutcome, now: StoreTime) -> Vec<u8> {
    let subject = &record.subject;
    let label = Some(&subject.label).filter(|label| !label.is_empty());
    // A restored record was created later than its attempt began.
    let first_attempt_at = record.created_at.min(last_claim(record));
    let question = json!({
        "type": "latchkey.question",
        "timestamp": rfc3339(now.0),
        "data": {
            "key": record.candidate.derived_key,
            "fence": record.fence.0,
            "attempt": record.attempt,
            "label": label,
            "client": subject.client,
            "rule": subject.rule,
            "namespace": subject.namespace,
            "request": subject.request,
            "request_id": subject.request_id,
            "reason": unknown.reason,
            "last_status": unknown.last_status,
            "first_attempt_at": rfc3339(first_attempt_at.0),
            "last_attempt_at": rfc3339(last_claim(record).0),
            "unknown_since": rfc3339(unknown.since.0),
        },
    });
    question.to_string().into_bytes()
}
