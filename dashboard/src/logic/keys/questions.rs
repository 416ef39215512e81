//! What pages say about keys whose rule asks the service.

use latchkey_api::keys::KeySummary;
use latchkey_api::questions::{Answer, AnsweredQuestion};

use crate::logic::words::{self, Tone};

/// What a key's state means for the request and its retries.
#[must_use]
pub fn meaning(key: &KeySummary) -> &'static str {
    if key.asking {
        "The outcome is unknown, so Latchkey asks the service, and tells retries to come back. You do \
         not have to do anything, but you can still decide the key."
    } else {
        key.state.text(words::meaning)
    }
}

/// How good an answer is. An answer in trial mode has changed nothing, so it never looks like a success.
#[must_use]
pub fn tone(question: &AnsweredQuestion) -> Tone {
    let Some(answer) = question.answer.known() else { return Tone::Calm };
    match answer {
        Answer::NoAnswer => Tone::Warn,
        Answer::StillWorking => Tone::Busy,
        Answer::Done | Answer::NotDone if question.is_trial => Tone::Calm,
        Answer::Done | Answer::NotDone => Tone::Good,
    }
}

#[cfg(test)]
mod tests {
    use latchkey_api::keys::KeyState;

    use super::*;
    use crate::logic::gateways::tests::key;

    #[test]
    fn a_key_that_is_asked_about_does_not_call_for_a_decision() {
        let held = key("a", KeyState::Held);
        assert_eq!(held.state_label(), "Needs decision");
        assert_eq!(meaning(&held), words::meaning(KeyState::Held));
        for state in [KeyState::Held, KeyState::Lost] {
            let asking = KeySummary { asking: true, ..key("a", state) };
            assert_eq!(asking.state_label(), "Asking the service");
            assert!(meaning(&asking).contains("You do not have to do anything"));
        }
    }

    #[test]
    fn a_proposal_needs_approval_also_while_the_service_is_asked() {
        for asking in [false, true] {
            let proposed_by = Some("anna".to_owned());
            let proposed = KeySummary { asking, proposed_by, ..key("a", KeyState::Held) };
            assert_eq!(proposed.state_label(), "Needs approval");
        }
    }

    #[test]
    fn an_answer_in_trial_mode_is_shown_as_such() {
        let done = AnsweredQuestion {
            at_us: 0,
            count: 1,
            fence: 4,
            attempt: 1,
            answer: Answer::Done.into(),
            status: Some(201),
            detail: String::new(),
            result: String::new(),
            is_trial: false,
        };
        assert_eq!((done.title().as_str(), tone(&done)), ("Done, status 201", Tone::Good));
        let trial = AnsweredQuestion { is_trial: true, count: 3, ..done };
        assert_eq!(trial.title(), "Trial: Done, status 201 (3 times)");
        assert_eq!(tone(&trial), Tone::Calm);
    }
}
