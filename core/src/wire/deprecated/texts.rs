//! Error texts and metric names that older filters and servers match exactly, because their
//! protocol had no numeric codes. Never reword them.

use crate::wire::state_v1::{WaitResult, Waited};

/// The error text that a filter of 0.5.0 reads in place of `FailureCode::RuleFull`.
pub(crate) const RULE_FULL: &str =
    "the rule has `stranger_keys_max` held events. Decide some of them";

/// The error text of a server of 0.6.0 for an operation in the protobuf field `versioned`.
const FORM_UNKNOWN: &str = "`kind` is missing";

/// The metric names by which a 0.5.0 filter reports the result of a duplicate request that waited
/// for the original.
const WAIT_METRICS: [(WaitResult, &str); 10] = [
    (WaitResult::Replay, "latchkey_replays"),
    (WaitResult::Conflict, "latchkey_conflicts"),
    (WaitResult::Mismatch, "latchkey_mismatches"),
    (WaitResult::OrderCompleted, "latchkey_order_completed"),
    (WaitResult::RuleChanged, "latchkey_rule_changed"),
    (WaitResult::Held, "latchkey_held"),
    (WaitResult::Asking, "latchkey_asking"),
    (WaitResult::RetryLater, "latchkey_retry_later"),
    (WaitResult::Exhausted, "latchkey_exhausted"),
    (WaitResult::OverBudget, "latchkey_over_budget"),
];

/// Whether the error text `why` means that the server is too old to decode the operation.
#[must_use]
pub fn is_refusal_of_form(why: &str) -> bool {
    why.ends_with(FORM_UNKNOWN)
}

impl Waited {
    /// Reports the result of a duplicate request that waited for the original.
    #[must_use]
    pub fn new(claim: Vec<u8>, result: WaitResult, status: u16) -> Self {
        Self { claim, metric: String::new(), status: status.into(), result: result.into() }
    }

    /// The result of a duplicate request that waited for the original. For a 0.5.0 filter, it is
    /// derived from the reported metric name.
    #[must_use]
    pub fn result_of_any_version(&self) -> WaitResult {
        if self.result() != WaitResult::Unspecified {
            return self.result();
        }
        let row = WAIT_METRICS.iter().find(|(_, metric)| *metric == self.metric);
        row.map_or(WaitResult::Unspecified, |(result, _)| *result)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operation::Reply;
    use crate::wire::state_v1::{self, Failed, result::Kind};
    use crate::wire::{OperationResult, decode_result, encode_reply};

    #[test]
    fn the_error_for_too_many_blocked_webhooks_has_a_code_and_the_text_that_older_filters_read() {
        let read = |failed| {
            let kind = Some(Kind::Failed(failed));
            decode_result(state_v1::Result { kind, ..state_v1::Result::default() }).unwrap()
        };
        let Some(Kind::Failed(sent)) = encode_reply(Reply::Full).kind else { panic!("no failure") };
        assert_eq!(sent.why, "the rule has `stranger_keys_max` held events. Decide some of them");
        let (full, why) = (OperationResult::Reply(Reply::Full), "reworded".to_owned());
        assert_eq!(read(Failed { why: why.clone(), ..sent }), full);

        assert_eq!(read(Failed { why: why.clone(), code: 99 }), OperationResult::Failed(why));
    }

    #[test]
    fn a_waiting_duplicates_result_is_read_from_its_code_or_an_older_filters_metric_name() {
        let older = Waited { metric: "latchkey_replays".to_owned(), ..Waited::default() };
        assert_eq!(older.result_of_any_version(), WaitResult::Replay);
        for result in (1..).map_while(|number| WaitResult::try_from(number).ok()) {
            let sent = Waited::new(Vec::new(), result, 409);
            let renamed = Waited { metric: "renamed".to_owned(), ..sent };
            assert_eq!(renamed.result_of_any_version(), result);
        }
    }
}
