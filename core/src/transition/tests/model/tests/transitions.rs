//! Worlds without a safeguard of the transitions.

use super::*;
use crate::transition::Safeguard;

#[test]
fn mismatch_first() {
    let config = Config { executions: REQUESTS_2, ..EXACT };
    needs(Safeguard::MismatchFirst, config, Violation::ForeignResponse);
}

#[test]
fn effects_remembered_and_fingerprint_replaced() {
    const CORRECTED: &[Plan] =
        &[plan(0, false), Plan { request: 1, ..plan(1, false) }, plan(0, false)];
    let config = Config { executions: CORRECTED, ..EXACT };
    needs(Safeguard::EffectsRemembered, config, Violation::EffectForgotten);
    let without = Some(Safeguard::FingerprintReplaced.into());
    finds(Config { without, ..config }, Violation::TwoRequestsRan);
}

#[test]
fn claims_once() {
    needs(Safeguard::ClaimsOnce, Config { copies: 1, ..EXACT }, Violation::OrphanedClaim);
}

#[test]
fn fence_never_restarts() {
    needs(Safeguard::FenceNeverRestarts, Config { retentions: 1, ..EXACT }, Violation::FenceFalls);
    needs(Safeguard::FenceNeverRestarts, Config { acts: 1, ..EXACT }, Violation::FenceFalls);
}

#[test]
fn revision_compared() {
    let config = Config { executions: HOLD_2, acts: 1, ..EXACT };
    needs(Safeguard::RevisionCompared, config, Violation::OperatorOutdated);
}

#[test]
fn strictest_terms() {
    let config = Config { executions: MIXED_2, ..EXACT };
    needs(Safeguard::StrictestTerms, config, Violation::HoldBroken);
}

#[test]
fn outage_is_not_a_lost_lease() {
    let config = Config { outages: 1, ..EXACT };
    needs(Safeguard::OutageIsNotALostLease, config, Violation::KnownSuccessRepeated);
}

#[test]
fn own_lease_by_record() {
    let config = Config { outages: 1, restarts: true, ..EXACT };
    needs(Safeguard::OwnLeaseByRecord, config, Violation::ConcurrentExecution);
}

#[test]
fn attempts_limited() {
    let config = Config { attempts_max: 1, ..EXACT };
    needs(Safeguard::AttemptsLimited, config, Violation::TooManyAttempts);
}

#[test]
fn late_success_kept() {
    needs(Safeguard::LateSuccessKept, EXACT, Violation::SuccessDropped);
}

#[test]
fn late_answer_decides() {
    let config = Config { executions: HOLD_2, timeouts: 1, ..EXACT };
    needs(Safeguard::LateAnswerDecides, config, Violation::HeldAllKnown);
}

#[test]
fn success_outranks() {
    needs(Safeguard::SuccessOutranks, Config { timeouts: 1, ..EXACT }, Violation::SuccessDropped);
    let config = Config { executions: REEXECUTE_3, ..EXACT };
    needs(Safeguard::SuccessOutranks, config, Violation::RanAfterSuccess);
}

#[test]
fn owner_returns() {
    let config = Config { executions: HOLD_2, ..EXACT };
    needs(Safeguard::OwnerReturns, config, Violation::HeldNeverRan);
    needs(Safeguard::OwnerReturns, config, Violation::HeldAllKnown);
    needs(Safeguard::OwnerReturns, Config { acts: 1, ..config }, Violation::ReleasedRunning);
}

#[test]
fn deleted_at_rest() {
    let config = Config { executions: HOLD_2, lease: 3, behind: 1, acts: 1, ..EXACT };
    needs(Safeguard::DeletedAtRest, config, Violation::FenceFalls);
}
