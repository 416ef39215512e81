//! What the page that settles keys from a file decides.

use latchkey_api::settle::{MatchBy, SettleChoices, Settlement, SettlementState};

use super::words::Tone;

/// The names that a file can have for a key.
pub const NAMES: [(MatchBy, &str); 3] = [
    (MatchBy::Label, "The key's label"),
    (MatchBy::Key, "The client's key"),
    (MatchBy::UpstreamKey, "The upstream's key"),
];

const NO_CHANGE: &str = "Change nothing";
const PAID: &str = "Paid: resolve";
const UNPAID: &str = "Not paid: release";

/// What a value in the file can mean.
pub const MEANINGS: [&str; 3] = [NO_CHANGE, PAID, UNPAID];

/// What `value` means, as one of [`MEANINGS`].
#[must_use]
pub fn meaning(choices: &SettleChoices, value: &str) -> &'static str {
    let has = |values: &[String]| values.iter().any(|it| it == value);
    match (has(&choices.paid), has(&choices.unpaid)) {
        (true, _) => PAID,
        (false, true) => UNPAID,
        (false, false) => NO_CHANGE,
    }
}

/// Gives `value` one of [`MEANINGS`].
pub fn decide(choices: &mut SettleChoices, value: &str, meaning: &str) {
    for (values, name) in [(&mut choices.paid, PAID), (&mut choices.unpaid, UNPAID)] {
        values.retain(|it| it != value);
        values.extend((meaning == name).then(|| value.to_owned()));
    }
}

/// How good a settlement's state is.
#[must_use]
pub const fn tone(settlement: &Settlement) -> Tone {
    match settlement.state {
        SettlementState::Running => Tone::Busy,
        SettlementState::Done if settlement.failed + settlement.unknown == 0 => Tone::Good,
        SettlementState::Done | SettlementState::Stopped => Tone::Warn,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_has_only_its_last_meaning() {
        let mut choices = SettleChoices::default();
        for wanted in [PAID, UNPAID, NO_CHANGE] {
            decide(&mut choices, "open", wanted);
            assert_eq!(meaning(&choices, "open"), wanted);
        }
        assert_eq!(choices, SettleChoices::default());
    }
}
