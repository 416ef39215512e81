//! The search index finds completed keys by key, order label, request id and upstream key.

use std::time::Duration;

use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{OperatorEvent, Reply};
use latchkey_core::record::Record;
use latchkey_core::wire::encode_record;
use latchkey_state::faulty::Fault;
use latchkey_state::{Change, Collection, Kept, Name, Store as _, Value, Write};

use crate::support::{
    HELD_TTL, World, claim, claiming, completing, identity, mismatched, response, subject,
};

/// The keys that a newly started server finds in the search index for the search term `name`.
async fn found(world: &World, name: &str) -> Vec<Identity> {
    world
        .another()
        .await
        .bookkeeping()
        .search
        .find(&[name], world.now(), 50)
        .await
        .unwrap()
        .identities
}

async fn complete(world: &World, key: u8) {
    let mut claim = claim(key);
    claim.subject.label = format!("Bücher {key}");
    let ticket = world.win_as(key, claim).await;
    world.complete(key, &ticket, response(key)).await;
}

async fn entries(world: &World) -> usize {
    world.store.list(Collection::Index, None, 10_000).await.unwrap().len()
}

#[tokio::test]
async fn keys_that_a_gateway_or_an_operator_has_completed_are_found_by_each_search_term() {
    let world = World::start().await;
    complete(&world, 1).await;
    world.win(2, 2).await;
    world.operate(2, OperatorEvent::Resolve { outcome: response(2), force: true }).await;
    world.win(3, 3).await;
    world.driver().bookkeeping().search.flush().await.unwrap();
    let upstream_key = world.record(1).await.unwrap().candidate.upstream_key;
    for name in [subject().key, subject().request_id, upstream_key] {
        assert_eq!(found(&world, &name).await, [identity(1), identity(2)], "{name}");
    }
    assert_eq!(found(&world, "BÜCHER 1").await, [identity(1)]);
    assert_eq!(found(&world, "Bücher 2").await, []);
    assert_eq!(entries(&world).await, 1);
}

#[tokio::test]
async fn buffered_search_terms_survive_an_outage_of_the_store() {
    let world = World::start().await;
    complete(&world, 1).await;
    world.store.fail_all(Fault::IsDown);
    world.driver().bookkeeping().search.flush().await.unwrap_err();
    world.store.recover();
    world.driver().bookkeeping().search.flush().await.unwrap();
    assert_eq!(found(&world, "Bücher 1").await, [identity(1)]);
}

#[tokio::test]
async fn the_search_index_packs_its_terms_into_pages_and_drops_them_when_they_expire() {
    let world = World::start().await;
    let driver = world.driver();
    for key in 0..=255 {
        complete(&world, key).await;
        driver.bookkeeping().search.flush().await.unwrap();
    }
    let sorted = entries(&world).await;
    assert!((100..256).contains(&sorted), "{sorted} entries");
    driver.bookkeeping().search.sweep(0..=255).await.unwrap();
    for key in 0..=255 {
        assert_eq!(found(&world, &format!("Bücher {key}")).await, [identity(key)]);
    }
    // A search for several names skips the pages between theirs.
    for step in [1, 7, 100] {
        let keys: Vec<u8> = (0..=255).step_by(step).collect();
        let labels: Vec<_> = keys.iter().map(|key| format!("Bücher {key}")).collect();
        let searches: Vec<_> = labels.iter().map(|label| vec![label.as_str()]).collect();
        let all = driver.bookkeeping().search.find_all(&searches, world.now(), 50).await.unwrap();
        let found: Vec<_> = all.into_iter().map(|indexed| indexed.identities).collect();
        assert_eq!(found, Vec::from_iter(keys.into_iter().map(|key| [identity(key)])));
    }
    assert!(
        driver.bookkeeping().search.find(&[&subject().key], world.now(), 50).await.unwrap().more
    );
    // The index remembers a paid order for `HELD_TTL`, so let that time pass to empty the index.
    world.outage(HELD_TTL + Duration::from_micros(1));
    driver.ping().await.unwrap();
    driver.bookkeeping().search.sweep(0..=255).await.unwrap();
    assert_eq!(entries(&world).await, 0);
}

#[tokio::test]
async fn the_first_replay_indexes_a_key_that_an_older_server_completed() {
    let world = World::start().await;
    // Those servers stored no `trail`, and never wrote the search index.
    let older = world.another().await;
    let ticket = world.win(1, 1).await;
    older.apply(vec![completing(identity(1), &ticket, response(1))]).await.unwrap();
    let record = Record { trail: None, ..world.record(1).await.unwrap() };
    let change = Change::Put(Value::new(encode_record(record)), Kept::Listed);
    older.side_data().delete(Collection::Records, Name(identity(1).0)).await.unwrap();
    let write = Write { change, ..Write::check(Name(identity(1).0), None) };
    world.store.swap(Collection::Records, vec![write]).await.remove(0).unwrap();

    world.claim_as(1, mismatched(2)).await;
    world.driver().bookkeeping().search.flush().await.unwrap();
    assert_eq!(found(&world, &subject().key).await, []);

    for execution in 3..6 {
        let replay = world.driver().apply(vec![claiming(identity(1), claim(execution))]).await;
        assert!(matches!(replay.unwrap().results[0], Ok(Reply::NotClaimed(_))));
        assert_eq!(entries(&world).await, usize::from(execution > 3), "a replay does not write");
        world.driver().bookkeeping().search.flush().await.unwrap();
        for name in [subject().key, subject().request_id] {
            assert_eq!(found(&world, &name).await, [identity(1)], "{name}");
        }
    }
    assert_eq!(entries(&world).await, 1);
}
