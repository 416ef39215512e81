//! Each test removes one gateway safeguard from the model checker, and expects a violation.

use super::super::safeguards::GatewaySafeguard;
use super::*;

#[test]
fn two_operations_in_flight_can_orphan_a_claim() {
    needs(GatewaySafeguard::OneInFlight, EXACT, Violation::OrphanedClaim);
}

#[test]
fn forwarding_after_the_lease_allows_concurrent_executions() {
    needs(GatewaySafeguard::ForwardedWithinLease, EXACT, Violation::ConcurrentExecution);
}

#[test]
fn renewing_an_expired_claim_can_lower_the_fence() {
    let config = Config { acts: 1, ..EXACT };
    needs(GatewaySafeguard::ExpiredClaimsClaimAgain, config, Violation::FenceFalls);
}

#[test]
fn forwarding_before_the_claim_is_acknowledged_allows_concurrent_executions() {
    needs(GatewaySafeguard::AcknowledgedFirst, EXACT, Violation::ConcurrentExecution);
}

#[test]
fn a_fenced_execution_must_return_the_stored_outcome() {
    needs(GatewaySafeguard::FencedReturnsRecord, EXACT, Violation::TwoOutcomes);
}

#[test]
fn not_reporting_an_unsent_request_orphans_its_claim() {
    needs(GatewaySafeguard::NeverSentIsReported, EXACT, Violation::OrphanedClaim);
}

#[test]
fn not_reporting_never_sent_after_an_already_used_claim_holds_a_key_that_never_ran() {
    let config = Config { executions: HOLD_2, ..EXACT };
    needs(GatewaySafeguard::SpentIsReported, config, Violation::HeldNeverRan);
}

#[test]
fn not_retrying_the_report_of_an_outcome_orphans_its_claim() {
    needs(GatewaySafeguard::OutcomesAreRepeated, EXACT, Violation::OrphanedClaim);
}

#[test]
fn repeating_a_refused_claim_can_orphan_it() {
    let config = Config { copies: 1, ..EXACT };
    needs(GatewaySafeguard::RefusedClaimsAreNotRepeated, config, Violation::OrphanedClaim);
}
