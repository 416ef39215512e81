//! Batches: their operations apply in order, but not as one transaction.

use std::time::Duration;

use latchkey_core::operation::{Operation, Reply, Verdict};

use crate::support::{LEASE, World, claim, claiming, completing, in_progress, response, scattered};

#[tokio::test]
async fn an_empty_batch_returns_the_stores_time() {
    let world = World::start().await;
    let applied = world.driver().apply(vec![]).await.unwrap();
    assert_eq!((applied.now, applied.results), (world.now(), vec![]));
}

#[tokio::test]
async fn a_batchs_results_come_in_the_order_of_its_operations() {
    let world = World::start().await;
    // The identities are unsorted, so a store that sorts them has to restore the order of its answers.
    let keys: Vec<u8> = (0..40).map(|n: u8| n.wrapping_mul(97)).collect();
    let claims: Vec<_> = keys.iter().map(|key| claiming(scattered(*key), claim(*key))).collect();
    let applied = world.driver().apply(claims.clone()).await.unwrap();
    assert_eq!(applied.now, world.now());
    let mut completions = Vec::new();
    for (key, result) in keys.iter().zip(applied.results) {
        let Ok(Reply::Claimed(claimed)) = result else { panic!("not claimed: {result:?}") };
        let ticket = claim(*key).ticket(claimed);
        completions.push(completing(scattered(*key), &ticket, response(*key)));
    }
    for result in world.driver().apply(completions).await.unwrap().results {
        assert_eq!(result, Ok(Reply::Reported));
    }
    for (key, result) in keys.iter().zip(world.driver().apply(claims).await.unwrap().results) {
        assert_eq!(result, Ok(Reply::NotClaimed(Verdict::Completed(response(*key)))));
    }
}

#[tokio::test]
async fn operations_on_one_key_apply_in_their_order() {
    let world = World::start().await;
    let (one, two) = (scattered(200), scattered(3));
    let batch: Vec<Operation> = vec![
        claiming(one, claim(1)),
        claiming(two, claim(2)),
        claiming(one, claim(3)),
        claiming(two, claim(4)),
        claiming(one, claim(1)),
    ];
    let mut results = world.driver().apply(batch).await.unwrap().results.into_iter();
    let mut next = || results.next().unwrap().unwrap();
    let Reply::Claimed(first) = next() else { panic!("the first claims key one") };
    assert!(matches!(next(), Reply::Claimed(_)));
    assert_eq!(next(), Reply::NotClaimed(in_progress(Duration::ZERO, LEASE)));
    assert_eq!(next(), Reply::NotClaimed(in_progress(Duration::ZERO, LEASE)));
    let again = latchkey_core::operation::Claimed { repeated: true, ..first.clone() };
    assert_eq!(next(), Reply::Claimed(again), "the first again");

    let ticket = claim(1).ticket(first);
    let batch = vec![completing(one, &ticket, response(1)), claiming(one, claim(5))];
    let results = world.driver().apply(batch).await.unwrap().results;
    let replay = Reply::NotClaimed(Verdict::Completed(response(1)));
    assert_eq!(results, [Ok(Reply::Reported), Ok(replay)]);
}
