//! Each test removes one gateway safeguard from the model checker, and expects a violation.

use super::super::safeguards::GatewaySafeguard;
use super::*;

#[test]
fn two_concurrent_server_calls_from_one_execution_can_orphan_its_claim() {
    needs(GatewaySafeguard::OneInFlight, EXACT, Violation::OrphanedClaim);
}

#[test]
fn forwarding_after_the_lease_allows_concurrent_executions() {
    needs(GatewaySafeguard::ForwardedWithinLease, EXACT, Violation::ConcurrentExecution);
}

#[test]
fn renewing_an_expired_claim_can_lower_the_fencing_token() {
    let config = Config { acts: 1, ..EXACT };
    needs(GatewaySafeguard::ExpiredClaimsClaimAgain, config, Violation::FenceFalls);
}

#[test]
fn forwarding_before_the_claim_is_acknowledged_allows_concurrent_executions() {
    needs(GatewaySafeguard::AcknowledgedFirst, EXACT, Violation::ConcurrentExecution);
}

#[test]
fn an_execution_with_a_stale_fencing_token_must_return_the_stored_outcome() {
    needs(GatewaySafeguard::FencedReturnsRecord, EXACT, Violation::TwoOutcomes);
}

#[test]
fn a_claim_is_orphaned_unless_the_gateway_reports_that_it_never_sent_the_request() {
    needs(GatewaySafeguard::NeverSentIsReported, EXACT, Violation::OrphanedClaim);
}

#[test]
fn a_key_that_never_ran_gets_stuck_unless_an_execution_refused_a_second_claim_reports_back() {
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
