//! The history of a label has every key that has run with it.

use std::sync::atomic::Ordering;

use latchkey_core::label::{KEYS_MAX, LabelHistory, Standing};
use latchkey_core::operation::{Claim, FailKind, FilterEvent, Reply};
use latchkey_core::record::{OnAmbiguous, Subject};
use latchkey_state::faulty::Fault;
use latchkey_state::{Collection, Store as _};

use crate::support::{TTL_US, World, claim_under, claiming, in_time, response, scattered, subject};

fn order() -> Subject {
    Subject { label: "Order 1001".to_owned(), ..subject() }
}

fn labelled(execution: u8) -> Claim {
    Claim { subject: order(), ..claim_under(execution, OnAmbiguous::Hold) }
}

/// What another server reads.
async fn history(world: &World) -> LabelHistory {
    world.another().await.bookkeeping().labels.histories(&[&order()]).await.remove(0).unwrap()
}

async fn standings(world: &World) -> Vec<Standing> {
    history(world).await.keys.iter().map(|key| key.standing).collect()
}

#[tokio::test]
async fn a_key_is_in_the_history_before_it_runs_and_its_result_follows() {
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
async fn whichever_write_fails_no_claim_is_granted_without_its_note() {
    for fault in [Fault::IsDown, Fault::LosesAnswer] {
        let mut refusals = 0;
        for failing in 1..=4 {
            let world = World::start().await;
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
        assert!(refusals >= 2, "the record and the note can both fail");
    }
}

#[tokio::test]
async fn a_history_outlives_a_success_while_another_key_is_held() {
    let world = World::start().await;
    let held = world.win_as(1, labelled(1)).await;
    world.fail(1, &held, FailKind::Ambiguous).await;
    let paid = world.win_as(2, labelled(2)).await;
    world.complete(2, &paid, response(2)).await;
    world.driver().bookkeeping().labels.flush().await.unwrap();
    world.pass(TTL_US + 1).await;
    assert_eq!(world.record(2).await, None);
    assert_eq!(standings(&world).await, [Standing::Unknown, Standing::Succeeded]);
}

#[tokio::test]
async fn payments_that_share_a_label_all_run_when_several_servers_race() {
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
    assert!(history.overflows_until_us.is_some());
}

#[tokio::test]
async fn a_key_without_a_label_has_no_history() {
    let world = World::start().await;
    let ticket = world.win(1, 1).await;
    world.complete(1, &ticket, response(1)).await;
    world.driver().bookkeeping().labels.flush().await.unwrap();
    assert!(world.store.list(Collection::Labels, None, 10).await.unwrap().is_empty());
}
