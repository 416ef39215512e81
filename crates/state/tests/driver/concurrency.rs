//! Concurrent operations on the same keys.

use std::sync::Arc;

use latchkey_core::operation::{Reply, Ticket, Verdict};
use latchkey_core::record::Terms;
use latchkey_state::Driver;
use tokio::task::JoinSet;

use crate::support::{LEASE, World, claim, claiming, completing, identity, response, scattered};

/// The reply to one operation.
async fn one(store: Arc<Driver>, operation: latchkey_core::operation::Operation) -> Reply {
    store.apply(vec![operation]).await.unwrap().results.remove(0).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exactly_one_of_many_concurrent_claims_of_a_key_wins() {
    let world = World::start().await;
    for key in 1..=5 {
        let mut claims = JoinSet::new();
        for n in 1..=40 {
            claims.spawn(one(world.driver(), claiming(identity(key), claim(n))));
        }
        let replies = claims.join_all().await;
        let claimed = replies.iter().filter(|reply| matches!(reply, Reply::Claimed(_))).count();
        let running =
            |reply: &&Reply| matches!(reply, Reply::NotClaimed(Verdict::InProgress { .. }));
        assert_eq!((claimed, replies.iter().filter(running).count()), (1, 39));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn taking_over_an_expired_lease_never_overwrites_a_concurrently_stored_outcome() {
    let world = World::start().await;
    let mut taken_over = 0;
    for key in 0..60 {
        let first = world.win(key, 1).await;
        world.pass(LEASE).await;
        let mut both = JoinSet::new();
        let completing = completing(identity(key), &first, response(1));
        both.spawn(one(world.driver(), completing));
        both.spawn(one(world.driver(), claiming(identity(key), claim(2))));
        let replies = both.join_all().await;
        let replay = Reply::NotClaimed(Verdict::Completed(response(1)));
        let claimed = replies.iter().any(|reply| matches!(reply, Reply::Claimed(_)));
        assert!(replies.contains(&Reply::Reported), "a success always counts: {replies:?}");
        assert!(claimed || replies.contains(&replay), "{replies:?}");
        assert_eq!(world.claim(key, 3).await, replay);
        taken_over += u64::from(claimed);
    }
    assert_eq!(world.counts().await.take_overs, taken_over);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_batches_run_each_key_exactly_once() {
    let world = World::start().await;
    let mut gateways = JoinSet::new();
    for gateway in 1..=8_u8 {
        gateways.spawn(serve(world.driver(), gateway));
    }
    let mut executed: Vec<u8> = gateways.join_all().await.into_iter().flatten().collect();
    executed.sort_unstable();
    assert_eq!(executed, (0..50).collect::<Vec<_>>(), "each key once");
}

/// Claims fifty keys that others claim too, completes what it wins, and returns those.
async fn serve(store: Arc<Driver>, gateway: u8) -> Vec<u8> {
    let keys: Vec<u8> = (0..50).map(|n| (n + gateway * 6) % 50).collect();
    let mut won = Vec::new();
    for keys in keys.chunks(10) {
        let claims = keys.iter().map(|key| claiming(scattered(*key), of(gateway))).collect();
        let applied = store.apply(claims).await.unwrap();
        let mut completions = Vec::new();
        for (key, result) in keys.iter().zip(applied.results) {
            if let Reply::Claimed(claimed) = result.unwrap() {
                let ticket: Ticket = of(gateway).ticket(claimed);
                completions.push(completing(scattered(*key), &ticket, response(*key)));
                won.push(*key);
            }
        }
        for result in store.apply(completions).await.unwrap().results {
            assert_eq!(result, Ok(Reply::Reported));
        }
    }
    won
}

fn of(gateway: u8) -> latchkey_core::operation::Claim {
    let claim = claim(gateway);
    // Make the lease longer than the test can take on any machine, so that it never expires.
    let terms = Terms { lease: 1000 * LEASE, ..claim.terms };
    latchkey_core::operation::Claim { terms, ..claim }
}
