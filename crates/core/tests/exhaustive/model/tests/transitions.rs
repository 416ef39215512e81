//! Each test removes one safeguard of the state transitions from the model checker, and expects a violation.

use super::*;
use crate::transition::Safeguard;

#[test]
fn without_the_fingerprint_check_a_response_reaches_another_request() {
    let config = Config { executions: REQUESTS_2, ..EXACT };
    needs(Safeguard::MismatchFirst, config, Violation::ForeignResponse);
}

#[test]
fn a_different_request_may_reuse_only_a_key_without_effects_and_must_replace_its_fingerprint() {
    const CORRECTED: &[Plan] =
        &[plan(0, false), Plan { request: 1, ..plan(1, false) }, plan(0, false)];
    let config = Config { executions: CORRECTED, ..EXACT };
    needs(Safeguard::EffectsRemembered, config, Violation::EffectForgotten);
    let without = Some(Safeguard::FingerprintReplaced.into());
    finds(Config { without, ..config }, Violation::TwoRequestsRan);
}

#[test]
fn granting_an_execution_a_second_claim_can_orphan_it() {
    needs(Safeguard::ClaimsOnce, Config { copies: 1, ..EXACT }, Violation::OrphanedClaim);
}

#[test]
fn the_fencing_token_must_not_restart_after_a_key_expires_or_is_deleted() {
    needs(Safeguard::FenceNeverRestarts, Config { retentions: 1, ..EXACT }, Violation::FenceFalls);
    needs(Safeguard::FenceNeverRestarts, Config { acts: 1, ..EXACT }, Violation::FenceFalls);
}

#[test]
fn without_the_revision_check_an_operator_acts_on_a_stale_view() {
    let config = Config { executions: HOLD_2, acts: 1, ..EXACT };
    needs(Safeguard::RevisionCompared, config, Violation::OperatorOutdated);
}

#[test]
fn unless_a_key_keeps_its_strictest_settings_a_laxer_rule_reruns_it_after_an_unknown_outcome() {
    let config = Config { executions: MIXED_2, ..EXACT };
    needs(Safeguard::StrictestTerms, config, Violation::HoldBroken);
}

#[test]
fn treating_a_store_outage_as_a_lost_lease_can_let_a_successful_request_run_again() {
    let config = Config { outages: 1, ..EXACT };
    needs(Safeguard::OutageIsNotALostLease, config, Violation::KnownSuccessRepeated);
}

#[test]
fn extending_the_owners_lease_after_an_outage_allows_concurrent_executions() {
    let config = Config { outages: 1, restarts: true, ..EXACT };
    needs(Safeguard::OwnLeaseByRecord, config, Violation::ConcurrentExecution);
}

#[test]
fn without_the_attempt_limit_a_request_runs_too_often() {
    let config = Config { attempts_max: 1, ..EXACT };
    needs(Safeguard::AttemptsLimited, config, Violation::TooManyAttempts);
}

#[test]
fn a_success_after_a_lost_lease_must_be_stored() {
    needs(Safeguard::LateSuccessKept, EXACT, Violation::SuccessDropped);
}

#[test]
fn ignoring_a_response_after_the_timeout_keeps_a_key_blocked_although_its_outcome_is_known() {
    let config = Config { executions: HOLD_2, timeouts: 1, ..EXACT };
    needs(Safeguard::LateAnswerDecides, config, Violation::HeldAllKnown);
}

#[test]
fn a_success_must_become_the_keys_result_even_while_a_later_attempt_runs() {
    needs(Safeguard::SuccessOutranks, Config { timeouts: 1, ..EXACT }, Violation::SuccessDropped);
    let config = Config { executions: REEXECUTE_3, ..EXACT };
    needs(Safeguard::SuccessOutranks, config, Violation::RanAfterSuccess);
}

#[test]
fn an_execution_must_be_able_to_resume_a_key_that_was_blocked_because_its_lease_expired() {
    let config = Config { executions: HOLD_2, ..EXACT };
    needs(Safeguard::OwnerReturns, config, Violation::HeldNeverRan);
    needs(Safeguard::OwnerReturns, config, Violation::HeldAllKnown);
    needs(Safeguard::OwnerReturns, Config { acts: 1, ..config }, Violation::ReleasedRunning);
}

#[test]
fn deleting_a_record_right_after_a_change_can_lower_the_fencing_token() {
    let config = Config { executions: HOLD_2, lease: 3, behind: 1, acts: 1, ..EXACT };
    needs(Safeguard::DeletedAtRest, config, Violation::FenceFalls);
}
