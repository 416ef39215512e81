//! Known limits: violations that the model checker finds even with every safeguard.

use super::*;

/// Shows why a lease must exceed the gateways' timeout by more than the clock skew.
#[test]
fn a_short_lease_is_lost_although_its_owner_reports_in_time() {
    let config = Config { behind: 1, timeout: 1, ..EXACT };
    holds(Config { lease: 3, ..config });
    finds(Config { lease: 2, ..config }, Violation::KnownSuccessRepeated);
}

/// The key stays claimed until the lease ends.
#[test]
fn a_repeated_claim_after_data_loss_can_leave_a_key_claimed_without_an_owner() {
    finds(Config { losses: 1, copies: 1, ..EXACT }, Violation::OrphanedClaim);
}

/// A gateway that gave up a claim cannot know that the store's clock went back, so that the store still accepts
/// the claim. The key stays claimed, and is held for an operator if the rule says so. Nothing runs twice.
#[test]
fn a_store_clock_that_goes_back_may_leave_a_key_claimed_by_nobody() {
    let config = Config { executions: HOLD_2, late: 1, lease: 3, ..EXACT };
    finds(config, Violation::OrphanedClaim);
    finds(config, Violation::HeldNeverRan);
    let others = Violation::ALL.into_iter();
    let others =
        others.filter(|it| !matches!(it, Violation::OrphanedClaim | Violation::HeldNeverRan));
    let found = search(&config, &others.collect::<Vec<_>>());
    assert_eq!(found.violation, None);
}
