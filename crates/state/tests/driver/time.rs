//! Retention, sweeping, and outages.

use std::time::Duration;

use latchkey_core::operation::{FailKind, Reply};
use latchkey_core::record::OnAmbiguous;
use latchkey_core::time::SECOND;
use latchkey_state::clocks::SILENCE;

use crate::support::{HELD_TTL, LEASE, TTL, World, claim_under, in_progress, mismatched, response};

#[tokio::test]
async fn the_fencing_token_keeps_growing_after_a_key_expires() {
    let world = World::start().await;
    let first = world.win(1, 1).await;
    world.pass(SECOND).await;
    world.complete(1, &first, response(1)).await;
    world.pass(TTL).await;
    assert!(world.record(1).await.is_some(), "up to its end, that included");
    world.pass(Duration::from_micros(1)).await;
    assert_eq!(world.record(1).await, None);

    let second = world.win_as(1, mismatched(2)).await;
    assert_eq!(second.attempt, 1);
    assert!(second.fence > first.fence);
    assert_eq!(world.counts().await.expired_unresolved, 0);
}

#[tokio::test]
async fn a_key_that_expires_with_an_unknown_outcome_increments_the_expired_unresolved_counter_once()
{
    let world = World::start().await;
    let ticket = world.win(1, 1).await;
    world.fail(1, &ticket, FailKind::Ambiguous).await;
    let held = world.win_as(2, claim_under(1, OnAmbiguous::Hold)).await;
    world.fail(2, &held, FailKind::Ambiguous).await;
    world.win(3, 1).await;
    world.win_as(4, claim_under(1, OnAmbiguous::Hold)).await;

    world.pass(TTL + Duration::from_micros(1)).await;
    assert_eq!(world.record(1).await, None);
    assert!(world.record(2).await.is_some());
    assert!(world.record(3).await.is_some(), "lost: from the end of its lease");
    world.pass(LEASE).await;
    assert_eq!(world.record(3).await, None);
    world.pass(HELD_TTL - TTL - LEASE).await;
    assert_eq!(world.record(2).await, None);
    assert!(world.record(4).await.is_some(), "held or lost under hold: long");

    let counted = || async { world.counts().await.expired_unresolved };
    assert_eq!(counted().await, 0, "looking does not count");
    assert_eq!(world.fail(1, &ticket, FailKind::NotDone).await, Reply::Gone);
    assert_eq!(counted().await, 1, "an operation finds it");
    world.driver().sweep(None, 100).await.unwrap();
    assert_eq!(counted().await, 3, "a sweep finds the others");
    world.driver().sweep(None, 100).await.unwrap();
    assert_eq!(counted().await, 3);
}

#[tokio::test]
async fn a_sweep_drops_what_has_expired_and_nothing_else() {
    let world = World::start().await;
    for key in 1..=3 {
        world.win(key, 1).await;
    }
    let ticket = world.win(4, 1).await;
    world.complete(4, &ticket, response(4)).await;
    world.pass(LEASE + TTL).await;
    world.win(5, 1).await;
    assert_eq!(world.counts().await.expired_unresolved, 0);
    world.pass(Duration::from_micros(1)).await;
    assert_eq!(world.driver().sweep(None, 100).await.unwrap().dropped, 3);
    assert_eq!(world.counts().await.expired_unresolved, 3);
    assert_eq!(world.driver().sweep(None, 100).await.unwrap().dropped, 0);
    for key in 1..=4 {
        assert_eq!(world.record(key).await, None);
    }
    assert!(world.record(5).await.is_some());
    assert_eq!(world.listed(10).await.len(), 1);
}

#[tokio::test]
async fn a_sweep_deletes_no_more_expired_keys_in_one_step_than_its_limit() {
    let world = World::start().await;
    for key in 1..=5 {
        world.win(key, 1).await;
    }
    world.pass(LEASE + TTL + Duration::from_micros(1)).await;
    let mut after = None;
    for dropped in [2, 2, 1] {
        let swept = world.driver().sweep(after, 2).await.unwrap();
        assert_eq!(swept.dropped, dropped);
        after = swept.next;
    }
    assert_eq!(after, None);
    assert_eq!(world.counts().await.expired_unresolved, 5);
}

#[tokio::test]
async fn leases_do_not_expire_during_an_outage_of_the_store() {
    let world = World::start().await;
    let ticket = world.win(1, 1).await;
    world.outage(LEASE + SECOND);
    world.driver().ping().await.unwrap();
    let age = LEASE + SECOND;
    assert_eq!(world.claim(1, 2).await, Reply::NotClaimed(in_progress(age, LEASE)));
    world.pass(LEASE - Duration::from_micros(1)).await;
    let refused = Reply::NotClaimed(in_progress(
        age + LEASE - Duration::from_micros(1),
        Duration::from_micros(1),
    ));
    assert_eq!(world.claim(1, 2).await, refused);
    let renewed = Reply::Renewed { lease_left: LEASE };
    assert_eq!(world.renew(1, &ticket).await, renewed, "its owner has come back");
    world.pass(LEASE).await;
    assert_eq!(world.win(1, 2).await.attempt, 2, "served all the time: lost");
}

#[tokio::test]
async fn a_claim_detects_a_past_store_outage_without_waiting_for_a_ping_of_the_store() {
    let world = World::start().await;
    world.win(1, 1).await;
    world.pass(LEASE - SILENCE).await;
    world.outage(SILENCE + Duration::from_micros(1));
    let refused = Reply::NotClaimed(in_progress(LEASE + Duration::from_micros(1), LEASE));
    assert_eq!(world.claim(1, 2).await, refused);

    let world = World::start().await;
    world.win(1, 1).await;
    world.pass(LEASE - SILENCE).await;
    world.outage(SILENCE);
    assert_eq!(world.win(1, 2).await.attempt, 2, "no longer than servers may be late");
}
