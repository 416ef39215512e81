//! Tests data loss: a store loses its latest writes, or all the data that it had when a gateway last used it.

use std::time::Duration;

use latchkey_core::operation::{Claim, FilterEvent, Reply, Verdict};
use latchkey_core::time::SECOND;
use latchkey_core::time::StoreTime;
use latchkey_core::transition::duplicates::Cause;
use latchkey_state::duplicates::List;
use latchkey_state::faulty::Fault;
use latchkey_state::{Collection, Name};

use crate::support::{World, claim, identity, in_time, response};

fn heeding(execution: u8) -> Claim {
    Claim { heeds_loss: true, ..claim(execution) }
}

#[tokio::test]
async fn the_loss_of_an_outcome_written_after_the_stores_last_heartbeat_is_detected() {
    let world = World::start().await;
    let driver = world.driver();
    driver.watch().await.unwrap();
    world.outage(Duration::from_micros(10));
    for key in [1, 2] {
        world.complete(key, &world.win(key, key).await, response(key)).await;
    }
    driver.side_data().delete(Collection::Records, Name(identity(2).0)).await.unwrap();
    world.outage(SECOND / 10);
    assert_eq!(world.claim_as(2, heeding(3)).await, Reply::Suspended);
    assert!(matches!(
        world.claim_as(1, heeding(4)).await,
        Reply::NotClaimed(Verdict::Completed(_))
    ));

    assert_eq!(driver.find_repeated().await, []);
    assert!(matches!(world.claim(2, 5).await, Reply::Claimed(_)));
    assert_eq!(driver.find_repeated().await[0].identity, identity(2));
    assert_eq!(driver.find_repeated().await, []);
    assert_eq!(driver.counts().await.unwrap().suspected_duplicates, 1);
}

#[tokio::test]
async fn an_idle_server_probes_its_store_as_soon_as_a_stamp_fails() {
    let world = World::start().await;
    let driver = world.driver();
    driver.probe().await.unwrap();
    world.store.fail_all(Fault::IsDown);
    assert_eq!(driver.probe().await, Ok(()), "a proven store gets no write");
    driver.watch().await.unwrap_err();
    driver.probe().await.unwrap_err();
}

#[tokio::test]
async fn data_loss_is_reported_only_if_the_store_lacks_a_heartbeat_that_another_server_saw_in_it() {
    let (world, elsewhere) = (World::start().await, World::start().await);
    let (ours, other) = (world.driver(), world.another().await);
    ours.watch().await.unwrap();
    world.outage(SECOND);
    other.watch().await.unwrap();
    let seen = other.exchange_seen_stamp(None, None);
    assert_eq!(ours.exchange_seen_stamp(seen, None), None, "it has not looked yet");
    ours.watch().await.unwrap();
    assert_eq!((ours.exchange_seen_stamp(seen, None), ours.last_loss()), (seen, None));

    elsewhere.driver().exchange_seen_stamp(seen, Some("another namespace".to_owned()));
    assert!(matches!(elsewhere.claim_as(1, heeding(1)).await, Reply::Claimed(_)));
    elsewhere.driver().exchange_seen_stamp(seen, None);
    assert_eq!(elsewhere.claim_as(2, heeding(2)).await, Reply::Suspended);
}

#[tokio::test]
async fn a_duplicate_after_data_loss_counts_once_even_if_the_first_gateway_reports_later() {
    let world = World::start().await;
    let driver = world.driver();
    driver.watch().await.unwrap();
    world.outage(Duration::from_micros(10));
    let first = world.win(1, 1).await;
    driver.side_data().delete(Collection::Records, Name(identity(1).0)).await.unwrap();
    world.outage(SECOND / 10);
    driver.watch().await.unwrap();
    world.win(1, 2).await;
    assert_eq!(driver.find_repeated().await.len(), 1);
    world.complete(1, &first, response(1)).await;
    assert_eq!(world.counts().await.suspected_duplicates, 1);
    let list = List::Suspected;
    let entries = driver
        .bookkeeping()
        .duplicates
        .page(list, list.before(StoreTime(u64::MAX)), 10)
        .await
        .unwrap();
    let causes: Vec<_> = entries.into_iter().map(|entry| entry.duplicate.unwrap().cause).collect();
    assert_eq!(causes, [Cause::DataLoss]);
}

#[tokio::test]
async fn a_server_that_was_paused_during_a_move_grants_nothing_even_if_the_mark_is_then_wiped() {
    let world = World::start().await;
    let driver = world.driver();
    driver.watch().await.unwrap();
    world.outage(3 * SECOND);
    let mover = world.another().await;
    mover.change_stamps(|stamp, _| stamp.moved_to = Some("there".to_owned())).await.unwrap();
    for key in [1, 2] {
        let refusal = world.attempt(key, in_time(FilterEvent::Claim(claim(key)))).await;
        assert!(refusal.unwrap_err().reason().contains("moved to there"));
        assert!(world.record(key).await.is_none());
        mover.change_stamps(|stamp, _| stamp.moved_to = None).await.unwrap();
    }
    assert_eq!(driver.moved().await, "there");
}
