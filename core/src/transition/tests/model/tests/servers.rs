//! Worlds without a safeguard of servers.

use super::super::safeguards::ServerSafeguard;
use super::*;
use crate::transition::Safeguard;

#[test]
fn replies_are_current() {
    needs(Safeguard::RepliesAreCurrent, EXACT, Violation::OrphanedClaim);
}

#[test]
fn remembers_for_owners() {
    let config = Config { ahead: 1, ..EXACT };
    needs(ServerSafeguard::RemembersForOwners, config, Violation::ConcurrentExecution);
}

#[test]
fn clock_of_answer() {
    let config = Config { ahead: 1, ..EXACT };
    needs(ServerSafeguard::ClockOfAnswer, config, Violation::ConcurrentExecution);
}

#[test]
fn store_decides_void() {
    let config = Config { ahead: 1, copies: 1, ..EXACT };
    needs(ServerSafeguard::StoreDecidesVoid, config, Violation::OrphanedClaim);
}

#[test]
fn lease_of_record() {
    let config = Config { lease: 3, behind: 1, ..EXACT };
    needs(Safeguard::LeaseOfRecord, config, Violation::ConcurrentExecution);
}

#[test]
fn writes_are_short_lived() {
    let config = Config { lease: 3, timeout: 1, outages: 1, ..EXACT };
    needs(ServerSafeguard::WritesAreShortLived, config, Violation::KnownSuccessRepeated);
}

#[test]
fn operators_writes_too() {
    let config = Config { executions: HOLD_2, acts: 1, outages: 1, ..EXACT };
    needs(ServerSafeguard::OperatorsWritesToo, config, Violation::ReleasedRunning);
}

#[test]
fn starts_with_live_leases() {
    let config = Config { outages: 1, restarts: true, ..EXACT };
    needs(ServerSafeguard::StartsWithLiveLeases, config, Violation::KnownSuccessRepeated);
}

#[test]
fn counts_with_the_write() {
    needs(ServerSafeguard::CountsWithTheWrite, EXACT, Violation::Miscounted);
}
