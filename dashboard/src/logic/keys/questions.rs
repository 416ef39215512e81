//! Chooses the colour for a service's answer to Latchkey's question whether a request took effect.

use latchkey_api::questions::{Answer, AnsweredQuestion};

use crate::logic::words::Tone;

/// How good an answer is. An answer in trial mode has changed nothing, so it never looks like a
/// success.
#[must_use]
pub fn tone(question: &AnsweredQuestion) -> Tone {
    let Some(answer) = question.answer.known() else { return Tone::Calm };
    match answer {
        Answer::NoAnswer | Answer::Unclear => Tone::Warn,
        Answer::NotFound => Tone::Calm,
        Answer::StillWorking => Tone::Busy,
        Answer::Done | Answer::NotDone if question.is_trial => Tone::Calm,
        Answer::Done | Answer::NotDone => Tone::Good,
    }
}

#[cfg(test)]
mod tests {
    use latchkey_api::keys::{KeyState, KeySummary};
    use latchkey_api::time::StoreTime;

    use super::*;
    use crate::logic::gateways::tests::key;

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
            at_us: StoreTime(0),
            count: 1,
            fence: 4,
            attempt: 1,
            answer: Answer::Done.into(),
            status: Some(201),
            detail: String::new(),
            result: String::new(),
            is_trial: false,
            is_lookup: false,
        };
        assert_eq!((done.title().as_str(), tone(&done)), ("Done, status 201", Tone::Good));
        let trial = AnsweredQuestion { is_trial: true, count: 3, ..done };
        assert_eq!(trial.title(), "Trial: Done, status 201 (3 times)");
        assert_eq!(tone(&trial), Tone::Calm);
    }
}
