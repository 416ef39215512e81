//! Tells Envoy's access log how the filter has handled the current request.
//!
//! The values are *filter state*, which Envoy keeps for each request. A log format reads one as
//! `%FILTER_STATE(wasm.latchkey_outcome:PLAIN)%`.

use super::host::Host;
use crate::responses::REPLAYED;

/// The rule's name.
pub(super) const RULE: &str = "latchkey_rule";
/// The digest under which the key is stored, which a request shares with its retries.
pub(super) const IDENTITY: &str = "latchkey_identity";
/// Set if a webhook event has got the replay of an earlier delivery with another body.
pub(super) const BODY_DIFFERS: &str = "latchkey_body_differs";
/// The access log's field for how the request was handled, such as `executed` or `replayed`.
const OUTCOME: &str = "latchkey_outcome";
/// Whether the response is a replay: `true` or `false`.
const IS_REPLAY: &str = "latchkey_replayed";
/// The number of the attempt that this request caused.
const ATTEMPT: &str = "latchkey_attempt";

pub(super) fn set_outcome(host: &dyn Host, outcome: &str, attempt: Option<u32>) {
    host.set_property(OUTCOME, outcome.as_bytes());
    host.set_property(IS_REPLAY, if outcome == REPLAYED { b"true" } else { b"false" });
    if let Some(attempt) = attempt {
        set_attempt(host, attempt);
    }
}

pub(super) fn set_attempt(host: &dyn Host, attempt: u32) {
    host.set_property(ATTEMPT, attempt.to_string().as_bytes());
}
