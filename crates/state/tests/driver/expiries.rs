//! What is saved for the audit log when a key expires while its outcome is still unknown.

use std::sync::atomic::Ordering;
use std::time::Duration;

use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{
    Claim, Event, FailKind, FilterEvent, Operation, OperatorEvent, Reply,
};
use latchkey_core::record::{OnAmbiguous, Subject};
use latchkey_core::time::SECOND;
use latchkey_state::faulty::Fault;

use crate::support::{
    HELD_TTL, World, claim, claim_under, claiming, fail, identity, in_time, subject,
};

/// Gives key 1 an unknown outcome that blocks its retries, and lets the key expire.
async fn world_with_expired_key() -> World {
    let world = World::start().await;
    let mut claim = claim_under(1, OnAmbiguous::Hold);
    "order-7012".clone_into(&mut claim.subject.label);
    let ticket = world.win_as(1, claim).await;
    world.fail(1, &ticket, FailKind::Ambiguous).await;
    world.pass(HELD_TTL + Duration::from_micros(1)).await;
    world
}

async fn noted_labels(world: &World) -> Vec<String> {
    let expiries = world.driver().bookkeeping().expiries.take(10).await.unwrap();
    expiries.into_iter().map(|expiry| expiry.label).collect()
}

#[tokio::test]
async fn the_sweep_and_a_retry_both_audit_the_expiry_of_a_key_with_an_unknown_outcome() {
    let swept = world_with_expired_key().await;
    swept.driver().sweep(None, 100).await.unwrap();
    assert_eq!(noted_labels(&swept).await, ["order-7012"]);

    let retried = world_with_expired_key().await;
    assert_eq!(retried.win(1, 2).await.attempt, 1);
    assert_eq!(noted_labels(&retried).await, ["order-7012"]);
}

#[tokio::test]
async fn a_retry_in_a_new_namespace_saves_the_old_records_expiry_for_the_audit_log() {
    let world = World::start().await;
    let (old, first) = (Identity::of(&subject()), claim_under(1, OnAmbiguous::Hold));
    world.driver().apply(vec![claiming(old, first)]).await.unwrap();
    world.pass(2 * HELD_TTL).await;
    let new = Subject { namespace: "new".to_owned(), ..subject() };
    let retry = Claim { subject: new.clone(), previous: vec![subject()], ..claim(2) };
    world.driver().apply(vec![claiming(Identity::of(&new), retry)]).await.unwrap();
    let expiries = world.driver().bookkeeping().expiries.take(10).await.unwrap();
    assert_eq!(expiries.iter().map(|expiry| &expiry.identity).collect::<Vec<_>>(), [&old.to_hex()]);
    assert_eq!(world.counts().await.expired_unresolved, 1);
}

#[tokio::test]
async fn the_expiry_of_a_key_with_an_unknown_outcome_is_audited_whichever_store_call_fails() {
    for failing in 1..=4 {
        let world = world_with_expired_key().await;
        world.store.fail_all(Fault::IsDown);
        let next = world.store.swaps.load(Ordering::SeqCst) + failing;
        world.store.fail(next, next);
        let retry = world.attempt(1, in_time(FilterEvent::Claim(claim(2)))).await;
        assert_eq!(matches!(retry, Ok(Reply::Claimed(_))), failing == 4, "swap {failing}");
        world.store.recover();
        world.driver().sweep(None, 100).await.unwrap();
        assert_eq!(noted_labels(&world).await, ["order-7012"], "swap {failing}");
    }
}

#[tokio::test]
async fn a_second_server_writes_a_keys_expiry_to_the_audit_log_only_if_the_first_does_not_finish() {
    let world = world_with_expired_key().await;
    world.driver().sweep(None, 100).await.unwrap();
    assert_eq!(world.driver().bookkeeping().expiries.take(10).await.unwrap().len(), 1);
    assert_eq!(world.another().await.bookkeeping().expiries.take(10).await.unwrap(), []);
    world.pass(60 * SECOND).await;
    let taken = world.another().await.bookkeeping().expiries.take(10).await.unwrap();
    assert_eq!(taken.len(), 1);
    world.driver().bookkeeping().expiries.finish(&taken).await.unwrap();
    world.pass(60 * SECOND).await;
    assert_eq!(world.driver().bookkeeping().expiries.take(10).await.unwrap(), []);
}

#[tokio::test]
async fn a_released_keys_expiry_is_not_audited_even_if_a_server_remembers_it_as_running() {
    let world = World::start().await;
    let ticket = world.win_as(1, claim_under(1, OnAmbiguous::Hold)).await;
    let release = Operation {
        identity: identity(1),
        event: Event::Operator {
            seen: world.seen(1).await,
            event: OperatorEvent::Release { force: true, accepts_other_keys: false },
        },
    };
    world.another().await.apply(vec![release]).await.unwrap();
    world.pass(2 * HELD_TTL).await;
    let late = FilterEvent::Fail(fail(&ticket, FailKind::Ambiguous));
    assert_eq!(world.filter(1, late).await, Reply::Gone);
    assert_eq!(world.driver().bookkeeping().expiries.take(10).await.unwrap(), []);
}

#[tokio::test]
async fn extending_a_keys_retention_also_extends_its_entry_in_the_order_label_index() {
    let world = World::start().await;
    let mut claim = claim_under(1, OnAmbiguous::Hold);
    "order-7012".clone_into(&mut claim.subject.label);
    let ticket = world.win_as(1, claim).await;
    world.fail(1, &ticket, FailKind::Ambiguous).await;
    world.driver().bookkeeping().labels.flush().await.unwrap();
    let for_us = 90 * 24 * 60 * 60 * SECOND;
    let event = Event::Operator {
        seen: world.seen(1).await,
        event: OperatorEvent::Keep { duration: for_us },
    };
    world.driver().apply(vec![Operation { identity: identity(1), event }]).await.unwrap();
    let history =
        world.driver().bookkeeping().labels.histories(&[&ticket.subject]).await.remove(0).unwrap();
    assert!(history.keys[0].until_us >= world.now().plus(for_us));
}
