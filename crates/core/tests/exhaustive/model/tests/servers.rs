//! Each test removes one server safeguard from the model checker, and expects a violation.

use super::super::safeguards::ServerSafeguard;
use super::*;
use crate::transition::Safeguard;

#[test]
fn replying_from_a_cached_record_can_orphan_a_claim() {
    needs(Safeguard::RepliesAreCurrent, EXACT, Violation::OrphanedClaim);
}

#[test]
fn using_a_cached_record_for_non_owners_allows_concurrent_executions() {
    let config = Config { ahead: 1, ..EXACT };
    needs(ServerSafeguard::RemembersForOwners, config, Violation::ConcurrentExecution);
}

#[test]
fn ignoring_the_timestamp_in_the_stores_reply_allows_concurrent_executions() {
    let config = Config { ahead: 1, ..EXACT };
    needs(ServerSafeguard::ClockOfAnswer, config, Violation::ConcurrentExecution);
}

#[test]
fn checking_deadlines_on_the_servers_clock_can_orphan_a_claim() {
    let config = Config { ahead: 1, copies: 1, ..EXACT };
    needs(ServerSafeguard::StoreDecidesVoid, config, Violation::OrphanedClaim);
}

#[test]
fn granting_a_longer_lease_than_the_stored_one_allows_concurrent_executions() {
    let config = Config { lease: 3, behind: 1, ..EXACT };
    needs(Safeguard::LeaseOfRecord, config, Violation::ConcurrentExecution);
}

#[test]
fn store_writes_without_a_short_deadline_can_let_a_successful_request_run_again() {
    let config = Config { lease: 3, timeout: 1, outages: 1, ..EXACT };
    needs(ServerSafeguard::WritesAreShortLived, config, Violation::KnownSuccessRepeated);
}

#[test]
fn operator_writes_without_a_short_deadline_can_release_a_running_key() {
    let config = Config { executions: HOLD_2, acts: 1, outages: 1, ..EXACT };
    needs(ServerSafeguard::OperatorsWritesToo, config, Violation::ReleasedRunning);
}

#[test]
fn a_restarted_server_must_treat_all_leases_as_live() {
    let config = Config { outages: 1, restarts: true, ..EXACT };
    needs(ServerSafeguard::StartsWithLiveLeases, config, Violation::KnownSuccessRepeated);
}

#[test]
fn statistics_counters_must_be_updated_atomically_with_the_record() {
    needs(ServerSafeguard::CountsWithTheWrite, EXACT, Violation::Miscounted);
}
