//! The history of an order label has every key that has run with that label.

use std::sync::atomic::Ordering;
use std::time::Duration;

use latchkey_core::label::{KEYS_MAX, LabelGroup, Standing};
use latchkey_core::operation::{Claim, FailKind, FilterEvent, Reply};
use latchkey_core::record::{OnAmbiguous, Subject};
use latchkey_state::faulty::Fault;
use latchkey_state::{Collection, Store as _};

use crate::support::{
    TTL, World, claim_under, claiming, identity, in_time, response, scattered, subject,
};

fn order() -> Subject {
    Subject { label: "Order 1001".to_owned(), ..subject() }
}

fn labelled(execution: u8) -> Claim {
    Claim { subject: order(), ..claim_under(execution, OnAmbiguous::Hold) }
}

/// The keys with the test's order label, as another server reads them.
async fn history(world: &World) -> LabelGroup {
    world.another().await.bookkeeping().labels.histories(&[&order()]).await.remove(0).unwrap()
}

async fn standings(world: &World) -> Vec<Standing> {
    history(world).await.keys.iter().map(|key| key.standing).collect()
}

/// How many requests to the store `work` takes.
async fn round_trips<T>(world: &World, work: impl Future<Output = T>) -> (usize, T) {
    let before = world.store.swaps.load(Ordering::SeqCst);
    let result = work.await;
    (world.store.swaps.load(Ordering::SeqCst) - before, result)
}

#[tokio::test]
async fn indexing_a_new_order_label_costs_no_round_trip_and_adding_its_result_no_read() {
    for (skips_additions, expected) in [(false, 1), (true, 2)] {
        let world = World::start().await;
        world.store.skips_additions.store(skips_additions, Ordering::SeqCst);
        let (claim_trips, ticket) = round_trips(&world, world.win_as(1, labelled(1))).await;
        assert_eq!(claim_trips, expected);
        world.complete(1, &ticket, response(1)).await;
        let driver = world.driver();
        assert_eq!(round_trips(&world, driver.bookkeeping().labels.flush()).await, (1, Ok(())));
        assert_eq!(round_trips(&world, world.claim_as(1, labelled(2))).await.0, 1, "a replay");
        assert_eq!(standings(&world).await, [Standing::Succeeded]);
    }
}

#[tokio::test]
async fn a_claim_that_is_not_granted_is_not_added_to_the_order_label_index() {
    let world = World::start().await;
    world.win(1, 1).await;
    let reply = world.claim_as(1, labelled(2)).await;
    assert!(matches!(reply, Reply::NotClaimed(_)), "{reply:?}");
    world.driver().bookkeeping().labels.flush().await.unwrap();
    assert_eq!(history(&world).await, LabelGroup::default());
}

#[tokio::test]
async fn two_claims_of_one_batch_are_both_indexed_under_their_shared_order_label() {
    let world = World::start().await;
    let claims = vec![claiming(identity(1), labelled(1)), claiming(identity(2), labelled(2))];
    let results = world.driver().apply(claims).await.unwrap().results;
    assert!(matches!(results[..], [Ok(Reply::Claimed(_)), Ok(Reply::Claimed(_))]), "{results:?}");
    assert_eq!(standings(&world).await, [Standing::Running, Standing::Running]);
}

#[tokio::test]
async fn updating_the_order_label_index_keeps_a_key_that_another_server_has_added_meanwhile() {
    let world = World::start().await;
    let ticket = world.win_as(1, labelled(1)).await;
    world.another().await.apply(vec![claiming(identity(2), labelled(2))]).await.unwrap();
    world.complete(1, &ticket, response(1)).await;
    world.driver().bookkeeping().labels.flush().await.unwrap();
    assert_eq!(standings(&world).await, [Standing::Succeeded, Standing::Running]);
}

#[tokio::test]
async fn a_key_is_in_the_order_label_index_before_it_runs_and_its_result_is_added_later() {
    let world = World::start().await;
    let ticket = world.win_as(1, labelled(1)).await;
    world.complete(1, &ticket, response(1)).await;
    assert_eq!(standings(&world).await, [Standing::Running]);

    world.store.fail_all(Fault::IsDown);
    world.driver().bookkeeping().labels.flush().await.unwrap_err();
    world.store.recover();
    world.driver().bookkeeping().labels.flush().await.unwrap();
    assert_eq!(standings(&world).await, [Standing::Succeeded]);
}

#[tokio::test]
async fn no_claim_is_granted_before_its_key_is_in_the_order_label_index_whichever_write_fails() {
    for (fault, skips_additions) in [
        (Fault::IsDown, false),
        (Fault::IsDown, true),
        (Fault::LosesAnswer, false),
        (Fault::LosesAnswer, true),
    ] {
        let mut refusals = 0;
        for failing in 1..=4 {
            let world = World::start().await;
            world.store.skips_additions.store(skips_additions, Ordering::SeqCst);
            world.store.fail_all(fault);
            let swap = world.store.swaps.load(Ordering::SeqCst) + failing;
            world.store.fail(swap, swap);
            let first = world.attempt(1, in_time(FilterEvent::Claim(labelled(1)))).await;
            world.store.recover();
            if !matches!(first, Ok(Reply::Claimed(_))) {
                refusals += 1;
                // The gateway repeats its claim.
                world.win_as(1, labelled(1)).await;
            }
            assert_eq!(standings(&world).await, [Standing::Running], "{fault:?} at {failing}");
        }
        let writes = if skips_additions { 2 } else { 1 };
        assert_eq!(
            refusals, writes,
            "the record can fail, and so can a note that is written alone"
        );
    }
}

#[tokio::test]
async fn an_expired_success_stays_indexed_while_another_key_of_its_order_has_an_unknown_outcome() {
    let world = World::start().await;
    let held = world.win_as(1, labelled(1)).await;
    world.fail(1, &held, FailKind::Ambiguous).await;
    let paid = world.win_as(2, labelled(2)).await;
    world.complete(2, &paid, response(2)).await;
    world.driver().bookkeeping().labels.flush().await.unwrap();
    world.pass(TTL + Duration::from_micros(1)).await;
    assert_eq!(world.record(2).await, None);
    assert_eq!(standings(&world).await, [Standing::Unknown, Standing::Succeeded]);
}

#[tokio::test]
async fn payments_that_share_an_order_label_all_run_when_several_servers_race() {
    let world = World::start().await;
    let mut claims = tokio::task::JoinSet::new();
    for key in 0..64 {
        let server = world.another().await;
        claims.spawn(
            async move { server.apply(vec![claiming(scattered(key), labelled(key))]).await },
        );
    }
    for applied in claims.join_all().await {
        let results = applied.unwrap().results;
        assert!(matches!(results[..], [Ok(Reply::Claimed(_))]), "{results:?}");
    }
    let history = history(&world).await;
    assert_eq!(history.keys.len(), KEYS_MAX);
    assert!(history.lacks_own_keys);
}

#[tokio::test]
async fn a_key_without_an_order_label_is_not_added_to_the_label_index() {
    let world = World::start().await;
    let ticket = world.win(1, 1).await;
    world.complete(1, &ticket, response(1)).await;
    world.driver().bookkeeping().labels.flush().await.unwrap();
    assert!(world.store.list(Collection::Labels, None, 10).await.unwrap().is_empty());
}
