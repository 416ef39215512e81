//! How often a key was replayed, and what its retries get.

use latchkey_core::operation::{FilterEvent, Reply, Verdict};
use latchkey_core::record::{OnAmbiguous, REST, Sealed};
use latchkey_core::time::micros;
use serde_json::{Value, json};

use crate::tests::world::{SECOND_US, World, claim, identity, outcome};

const KEY: &str = "order-7";

/// The key runs and succeeds. As with a gateway, the outcome's salt is the id of its `execution`.
async fn pay(world: &World, execution: u8) {
    let claim = claim(KEY, OnAmbiguous::Hold, execution);
    let reply = world.filter(KEY, FilterEvent::Claim(claim.clone())).await;
    let Reply::Claimed(claimed) = reply else { panic!("{reply:?}") };
    let outcome = Sealed { salt: [execution; 16], ..outcome(KEY) };
    world.filter(KEY, FilterEvent::Complete { ticket: claim.ticket(claimed), outcome }).await;
}

async fn retry(server: &World, times: usize) {
    let retries = vec![FilterEvent::Claim(claim(KEY, OnAmbiguous::Hold, 99)); times];
    for reply in server.gateway(retries).await {
        assert!(matches!(reply, Reply::NotClaimed(Verdict::Completed(_))), "{reply:?}");
    }
}

async fn pass(world: &World, us: u64) {
    for _ in 0..us / SECOND_US {
        world.clock.advance(SECOND_US);
        world.driver.ping().await.unwrap();
    }
}

async fn shown(server: &World) -> Value {
    server.get(&format!("/keys/{}", identity(KEY).to_hex())).await
}

async fn change(world: &World, action: &str, mut body: Value) -> Value {
    body["seen"] = world.seen(KEY).await;
    body["reason"] = "agreed".into();
    let path = format!("/keys/{}/{action}", identity(KEY).to_hex());
    world.post(&path, &body).await.json()
}

#[tokio::test]
async fn the_replays_of_two_servers_add_up() {
    let first = World::start().await;
    let second = first.restarted().await;
    pay(&first, 1).await;
    let key = shown(&first).await;
    assert_eq!((&key["replays"], &key["last_replayed_at_us"]), (&json!(0), &Value::Null));

    retry(&first, 3).await;
    first.endpoint.flush(true).await.unwrap();
    pass(&second, SECOND_US).await;
    retry(&second, 2).await;
    second.endpoint.flush(true).await.unwrap();

    for server in [&first, &second] {
        let key = shown(server).await;
        assert_eq!(key["replays"], 5);
        assert_eq!(key["last_replayed_at_us"], first.clock.now().0);
    }
}

#[tokio::test]
async fn a_new_key_has_none_of_the_replays_of_a_deleted_one_although_they_are_written_late() {
    let first = World::start().await;
    let second = first.restarted().await;
    pay(&first, 1).await;
    pass(&first, micros(REST)).await;
    retry(&first, 2).await;
    retry(&second, 3).await;

    let deleted = change(&first, "forget", json!({})).await;
    assert_eq!(deleted["outcome"], "forgotten", "{deleted}");
    first.clock.advance(1_000);
    pay(&first, 2).await;
    assert_eq!(shown(&first).await["replays"], 0);

    retry(&first, 1).await;
    for server in [&first, &second] {
        server.endpoint.flush(true).await.unwrap();
    }
    assert_eq!(shown(&first).await["replays"], 1);
}

#[tokio::test]
async fn a_new_key_has_none_of_the_replays_of_an_expired_one() {
    let world = World::start().await;
    pay(&world, 1).await;
    pass(&world, 3_590 * SECOND_US).await;
    retry(&world, 4).await;
    world.endpoint.flush(true).await.unwrap();
    assert_eq!(shown(&world).await["replays"], 4);

    pass(&world, 20 * SECOND_US).await;
    pay(&world, 2).await;
    retry(&world, 1).await;
    assert_eq!(shown(&world).await["replays"], 1);
}

#[tokio::test]
async fn a_key_says_whether_its_retries_get_only_a_status() {
    let paid = World::start().await;
    pay(&paid, 1).await;
    assert_eq!(shown(&paid).await["response"]["is_status_only"], false);

    let resolved = World::start().await;
    resolved.hold(KEY).await;
    pass(&resolved, micros(REST)).await;
    let result = change(&resolved, "resolve", json!({ "status": 201 })).await;
    assert_eq!(shown(&resolved).await["response"]["is_status_only"], true, "{result}");
}
