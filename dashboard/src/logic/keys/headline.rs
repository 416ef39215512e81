//! What pages say about a key: the word that answers "Did it go through?" (its headline), then the
//! cause or the next step.

use latchkey_api::Open;
use latchkey_api::keys::orders::OrderTry;
use latchkey_api::keys::{Headline, KeyState, KeySummary};

use crate::logic::words::Tone;

/// The headline in a response. One that this version cannot read is unknown.
#[must_use]
pub fn known(headline: Open<Headline>) -> Headline {
    headline.known().unwrap_or(Headline::Unknown)
}

/// How good a headline is. Only a success is green.
#[must_use]
pub const fn tone(headline: Headline) -> Tone {
    match headline {
        Headline::Succeeded => Tone::Good,
        Headline::Running | Headline::Pending => Tone::Busy,
        Headline::Declined | Headline::NotDone => Tone::Calm,
        Headline::Unknown => Tone::Warn,
    }
}

/// What the key waits for, in a few words. `None` if the headline says it all.
#[must_use]
pub fn second_line(key: &KeySummary) -> Option<&'static str> {
    match key.state.known() {
        _ if key.proposed_by.is_some() => Some(key.state_label()),
        _ if key.frees_itself_at_us.is_some() => Some("Frees itself"),
        Some(KeyState::Completed) => None,
        Some(KeyState::InProgress) => key.stuck.then_some("For too long"),
        _ if key.released => Some("Released, waiting for retry"),
        _ => Some(key.state_label()),
    }
}

/// What happens next if no operator acts. `None` if the rest of the page says that already.
/// `on_ambiguous` is what the key's rule does after an unknown outcome.
#[must_use]
pub fn next_step(key: &KeySummary, on_ambiguous: &str) -> Option<&'static str> {
    match key.state.known()? {
        _ if key.asking => Some(
            "Latchkey asks the service, and tells retries to come back. You do not have to do \
             anything, but you can still decide the key.",
        ),
        KeyState::Retryable => Some("The client's next retry will run."),
        KeyState::Lost if on_ambiguous == "reexecute" => Some("The client's next retry will run."),
        KeyState::Exhausted => Some("Retries are blocked until you release or resolve the key."),
        KeyState::InProgress | KeyState::Lost | KeyState::Held | KeyState::Completed => None,
    }
}

/// The only try (attempt with its own key) that has paid an order, or may pay it. `None` if there
/// are several, because reopening one of them would not free the order.
#[must_use]
pub fn paying_try(tries: &[OrderTry]) -> Option<&OrderTry> {
    let mut paying = tries
        .iter()
        .filter(|tried| matches!(known(tried.headline), Headline::Succeeded | Headline::Pending));

    let first = paying.next()?;
    if paying.next().is_some() {
        return None;
    }
    Some(first)
}

#[cfg(test)]
mod tests {
    use latchkey_api::Named as _;

    use super::*;
    use crate::logic::gateways::tests::key;

    #[test]
    fn only_a_success_looks_like_one() {
        let good: Vec<_> =
            Headline::all().filter(|headline| tone(*headline) == Tone::Good).collect();
        assert_eq!(good, [Headline::Succeeded]);
        assert_eq!(known(Open::Unknown("refunded")), Headline::Unknown);
    }

    #[test]
    fn the_second_line_does_not_repeat_the_headline() {
        let lines = [KeyState::InProgress, KeyState::Completed, KeyState::Lost]
            .map(|state| second_line(&key("a", state)));
        assert_eq!(lines, [None, None, Some("Gateway lost")]);
    }

    #[test]
    fn a_key_that_is_asked_about_does_not_call_for_a_decision() {
        let held = key("a", KeyState::Held);
        assert_eq!((second_line(&held), next_step(&held, "hold")), (Some("Needs decision"), None));
        for state in [KeyState::Held, KeyState::Lost] {
            let asking = KeySummary { asking: true, ..key("a", state) };
            assert_eq!(second_line(&asking), Some("Asking the service"));
            assert!(next_step(&asking, "ask").unwrap().contains("You do not have to do anything"));
        }
    }
}
