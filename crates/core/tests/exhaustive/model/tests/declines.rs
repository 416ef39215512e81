//! Model checker scenarios whose service declines: with 402, or with a 422 that may be the refusal of a
//! duplicate.

use super::*;
use crate::transition::Safeguard;

const DECLINING: Config = Config { decline: Some(402), ..EXACT };
const REFUSING: Config = Config { decline: Some(422), ..EXACT };

#[test]
fn a_paid_key_is_never_reported_as_declined_despite_retries_and_responses_after_timeouts() {
    holds(DECLINING);
    holds(Config { timeouts: 1, ..REFUSING });
    holds(Config { executions: REEXECUTE_3, in_turn: true, ..REFUSING });
}

/// Attempt 1 pays and its response is lost. The service refuses attempt 2 as a duplicate.
#[test]
fn forgetting_an_unknown_attempt_lets_a_paid_key_be_declined() {
    needs(Safeguard::UnknownIsRemembered, REFUSING, Violation::PaidKeyDeclined);
}

#[test]
fn only_the_latest_attempts_failure_may_become_the_result() {
    needs(Safeguard::FailureOfLatestOnly, REFUSING, Violation::EarlierFailureStored);
}

/// An operator resolves the key as failed, and then its success arrives.
#[test]
fn success_outranks_a_stored_failure() {
    let config = Config { executions: HOLD_2, acts: 1, in_turn: true, ..DECLINING };
    needs(Safeguard::SuccessOutranks, config, Violation::PaidKeyDeclined);
    needs(Safeguard::SuccessOutranks, REFUSING, Violation::SuccessDropped);
}
