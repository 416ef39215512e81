//! Groups the results of an operator's change to many keys, so that equal results share one line.
//! Keys that were skipped because of a doubt (the server's safety warning) come first.

use latchkey_api::keys::doubts::DoubtKind;
use latchkey_api::keys::operations::{Operated, OperationOutcome};
use latchkey_api::time::StoreTime;

/// Groups of equal results. Among 200 keys, nobody would find those that still need a person, so
/// they come first.
#[must_use]
pub fn groups(results: &[Operated]) -> Vec<Vec<&Operated>> {
    let (in_doubt, others): (Vec<_>, Vec<_>) =
        results.iter().partition(|result| !result.doubts.is_empty());

    let mut groups: Vec<Vec<&Operated>> = Vec::new();
    for result in in_doubt.into_iter().chain(others) {
        let equal_group = groups
            .iter_mut()
            .find(|group| group.first().is_some_and(|first| are_equal(first, result)));
        match equal_group {
            Some(group) => group.push(result),
            None => groups.push(vec![result]),
        }
    }
    groups
}

/// When the doubt about this key ends by itself. `None` if the key has no doubt, or any other
/// doubt.
#[must_use]
pub fn doubt_ends_at(result: &Operated) -> Option<StoreTime> {
    let only_waits = !result.doubts.is_empty()
        && result.doubts.iter().all(|doubt| doubt.kind == DoubtKind::StillWorking);
    if !only_waits {
        return None;
    }

    result.key.as_ref()?.may_run_until_us
}

/// Whether two results can share a line. Their texts may differ in a time: when a doubt ends by
/// itself, or when a resolved or kept key expires.
fn are_equal(one: &Operated, other: &Operated) -> bool {
    if doubt_ends_at(one).is_some() && doubt_ends_at(other).is_some() {
        return true;
    }

    let names_expiry =
        one.outcome == OperationOutcome::Resolved || one.outcome == OperationOutcome::Kept;
    one.outcome == other.outcome
        && one.doubts == other.doubts
        && (names_expiry || one.detail == other.detail)
}

#[cfg(test)]
mod tests {
    use latchkey_api::keys::doubts::Doubt;
    use latchkey_api::keys::{KeyState, KeySummary};

    use super::*;
    use crate::logic::gateways::tests::key;

    fn result(outcome: OperationOutcome, text: &str, doubt: Option<DoubtKind>) -> Operated {
        let doubt =
            doubt.map(|kind| Doubt { kind: kind.into(), fact: text.to_owned(), other_key: None });
        Operated {
            identity: String::new(),
            name: String::new(),
            outcome: outcome.into(),
            detail: text.to_owned(),
            key: Some(KeySummary {
                may_run_until_us: Some(StoreTime(7)),
                ..key("a", KeyState::Held)
            }),
            doubts: doubt.into_iter().collect(),
            note: None,
        }
    }

    #[test]
    fn equal_results_take_one_line_and_each_payment_by_another_key_has_its_own() {
        use OperationOutcome::{Refused, Released, Resolved};
        let results = [
            result(Released, "runs", None),
            result(Refused, "until 14:02", Some(DoubtKind::StillWorking)),
            result(Refused, "1001 is paid", Some(DoubtKind::OtherKeySucceeded)),
            result(Released, "runs", None),
            result(Refused, "until 14:03", Some(DoubtKind::StillWorking)),
            result(Refused, "1002 is paid", Some(DoubtKind::OtherKeySucceeded)),
            result(Resolved, "until 14:02", None),
            result(Resolved, "until 14:03", None),
            result(Released, "runs", None),
        ];
        assert_eq!(groups(&results).iter().map(Vec::len).collect::<Vec<_>>(), [2, 1, 1, 3, 2]);
    }
}
