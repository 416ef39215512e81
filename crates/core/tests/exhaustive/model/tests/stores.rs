//! Each test removes one guarantee of the store from the model checker, and expects a violation.

use super::super::safeguards::StoreSafeguard;
use super::*;

#[test]
fn a_store_that_reuses_record_versions_can_lower_the_fencing_token() {
    needs(StoreSafeguard::UniqueVersions, Config { losses: 1, ..EXACT }, Violation::FenceFalls);
}

#[test]
fn a_store_that_accepts_expired_writes_can_orphan_a_claim() {
    needs(StoreSafeguard::VoidWritesFail, EXACT, Violation::OrphanedClaim);
}

#[test]
fn an_in_flight_write_that_survives_a_store_failover_can_lower_the_fencing_token() {
    let config = Config { executions: HOLD_2, lease: 3, timeout: 1, losses: 1, ..EXACT };
    needs(StoreSafeguard::FailoversEndRequests, config, Violation::FenceFalls);
}
