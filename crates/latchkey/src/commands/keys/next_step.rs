//! The advice that `latchkey keys` prints for a key: what the operator should do next.

use latchkey_api::keys::{Headline, KeyState, KeySummary};

use crate::text::short;

pub(super) struct NextStep {
    /// Two or three words, for a list.
    pub(super) label: &'static str,
    pub(super) sentence: String,
}

pub(super) fn next_step(key: &KeySummary) -> NextStep {
    let id = short(&key.identity);
    let is_unclear = key.headline == Headline::Unknown || key.headline == Headline::Pending;

    let (label, sentence) = match key.state.known() {
        _ if key.proposed_by.is_some() => (
            "Needs approval",
            &*format!("A second person runs `latchkey keys approve {id}`, or declines."),
        ),
        _ if key.is_earlier_try => ("See its order", "This is an earlier try. Look at its order."),
        _ if key.asking => (
            "Wait for answer",
            "Wait. Latchkey is asking your service, whose answer decides the key.",
        ),
        _ if key.frees_itself_at_us.is_some() => {
            ("Wait", "Wait. Nobody saw the request's end, and its session frees itself.")
        }
        Some(KeyState::InProgress) if key.stuck => {
            ("Check the service", "Find out why your service has not responded for so long.")
        }
        Some(KeyState::InProgress) => ("Wait", "Wait for your service's response."),
        Some(KeyState::Retryable) => {
            ("Waiting for retry", "Nothing. The client's next retry runs.")
        }
        Some(KeyState::Lost | KeyState::Held | KeyState::Exhausted) => (
            "Needs decision",
            &*format!(
                "Look it up in your service. If it went through, run \
                 `latchkey keys resolve {id}`. If not, run `latchkey keys release {id}`."
            ),
        ),
        Some(KeyState::Completed) if is_unclear && key.is_plain() => {
            ("Check the service", "Look it up in your service if you need to know.")
        }
        Some(KeyState::Completed) if is_unclear => {
            ("Ask your provider", "Ask your provider if you need to know.")
        }
        Some(KeyState::Completed) if key.observed => {
            ("", "If the client needs the result, look it up in your service.")
        }
        Some(KeyState::Completed) => ("", "Nothing."),
        None => ("", "Upgrade the command line, which does not know this key's state."),
    };
    NextStep { label, sentence: sentence.to_owned() }
}
