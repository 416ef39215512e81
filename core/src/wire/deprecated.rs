//! Error texts and metric names that older filters and servers match exactly, because their protocol had no
//! numeric codes. Never reword them.

use super::state_v1::{Failed, FailureCode, WaitResult, Waited};

/// The error text that version 0.5.0 uses in place of [`FailureCode::RuleFull`].
pub(super) const RULE_FULL: &str =
    "the rule has `stranger_keys_max` held events. Decide some of them";

/// The error text of a server that is too old to decode an operation. Version 0.4.0 returns it for operations
/// in the protobuf field `on_order`, 0.5.0 for those in `for_newer_server`, and 0.6.0 for those in `versioned`.
const FORM_UNKNOWN: &str = "`kind` is missing";

/// The metric names by which a 0.5.0 filter reports the result of a duplicate request that waited for the
/// original.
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

impl Failed {
    /// The failure's code. For a server of 0.5.0, the code is derived from the error text.
    pub(super) fn code_of_any_version(&self) -> FailureCode {
        if self.code == 0 && self.why == RULE_FULL { FailureCode::RuleFull } else { self.code() }
    }
}

impl Waited {
    /// Reports the result of a duplicate request that waited for the original, in a form that a 0.5.0 server can
    /// read too.
    #[must_use]
    pub fn new(claim: Vec<u8>, result: WaitResult, status: u16) -> Self {
        let row = WAIT_METRICS.iter().find(|(known, _)| *known == result);
        let metric = row.map_or("", |(_, metric)| metric).to_owned();
        Self { claim, metric, status: status.into(), result: result.into() }
    }

    /// The result of a duplicate request that waited for the original. For a 0.5.0 filter, it is derived from the
    /// reported metric name.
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
    use crate::wire::state_v1::{self, result::Kind};
    use crate::wire::{OperationResult, decode_result, encode_reply};

    #[test]
    fn the_error_for_too_many_blocked_webhooks_is_recognised_by_its_code_or_an_older_servers_text()
    {
        let read = |failed| {
            let kind = Some(Kind::Failed(failed));
            decode_result(state_v1::Result { kind, ..state_v1::Result::default() }).unwrap()
        };
        let Some(Kind::Failed(sent)) = encode_reply(Reply::Full).kind else { panic!("no failure") };
        assert_eq!(sent.why, "the rule has `stranger_keys_max` held events. Decide some of them");
        let (full, why) = (OperationResult::Reply(Reply::Full), "reworded".to_owned());
        assert_eq!(read(Failed { why: why.clone(), ..sent }), full);
        assert_eq!(read(Failed { code: 0, ..sent }), full);
        assert_eq!(read(Failed { why: why.clone(), code: 99 }), OperationResult::Failed(why));
    }

    #[test]
    fn a_waiting_duplicates_result_is_read_from_its_code_or_an_older_filters_metric_name() {
        assert_eq!(Waited::new(Vec::new(), WaitResult::Replay, 201).metric, "latchkey_replays");
        for result in (1..).map_while(|number| WaitResult::try_from(number).ok()) {
            let sent = Waited::new(Vec::new(), result, 409);
            let renamed = Waited { metric: "renamed".to_owned(), ..sent.clone() };
            assert_eq!(renamed.result_of_any_version(), result);
            assert_eq!(Waited { result: 0, ..sent }.result_of_any_version(), result);
        }
    }
}
