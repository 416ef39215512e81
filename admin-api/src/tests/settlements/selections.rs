//! Selected keys that the server changes in the background.

use latchkey_api::audit::Action;
use serde_json::{Value, json};

use super::{choices, finish, held, preview, result, start, state, work_until};
use crate::tests::world::{Response, SECOND_US, World, identity};

/// Starts `change` for the first `number` orders, as they are now.
async fn select(world: &World, number: u32, change: Value) -> Response {
    let mut keys = Vec::new();
    for order in 0..number {
        let identity = identity(&format!("order-{order}"));
        let record = world.driver.get(identity).await.unwrap().unwrap();
        let seen = json!({ "fence": record.fence.0, "revision": record.revision });
        keys.push(json!({ "identity": identity.to_hex(), "seen": seen }));
    }
    let body = json!({ "keys": keys, "reason": "not in the ledger", "change": change });
    world.post("/settlements/selection", &body).await
}

#[tokio::test(start_paused = true)]
async fn a_selection_is_finished_by_another_server_and_its_result_names_each_key() {
    let world = held(0..250).await;
    let started = select(&world, 250, json!({ "release": {} })).await.json();
    assert_eq!(started["name"], "Selection of 250 keys", "{started}");
    work_until(&world, |it| it["done"] == 200).await;
    world.clock.advance(6 * SECOND_US);

    let world = world.restarted().await;
    assert_eq!(finish(&world).await["summary"], "250 released.");
    assert_eq!(state(&world, "order-249").await, "retryable");
    let file = result(&world, &format!("/settlements/{}", started["id"].as_str().unwrap())).await;
    let line = format!("label-of-order-249,{},released,", identity("order-249").to_hex());
    assert!(file.contains(&line), "{file}");
}

#[tokio::test(start_paused = true)]
async fn a_selection_skips_a_key_that_has_changed_since_it_was_selected() {
    let world = held(0..2).await;
    select(&world, 2, json!({ "resolve": { "status": 201 } })).await;
    let release = json!({ "seen": world.seen("order-1").await, "reason": "by hand" });
    world.post(&format!("/keys/{}/release", identity("order-1").to_hex()), &release).await;
    finish(&world).await;
    assert_eq!(state(&world, "order-0").await, "completed");
    assert_eq!(state(&world, "order-1").await, "retryable");
}

#[tokio::test(start_paused = true)]
async fn keeping_a_selection_longer_decides_no_key() {
    let world = held(0..2).await;
    select(&world, 2, json!({ "keep": { "days": 30 } })).await;
    assert_eq!(finish(&world).await["summary"], "2 kept longer.");
    assert_eq!(state(&world, "order-0").await, "held");
}

#[tokio::test(start_paused = true)]
async fn a_selection_that_would_fail_for_every_key_does_not_start() {
    let world = held(0..1).await;
    for change in [json!({ "keep": { "days": 0 } }), json!({ "resolve": { "status": 99 } })] {
        select(&world, 1, change).await.check(422, "unprocessable");
    }
    select(&world, 0, json!({ "release": {} })).await.check(422, "unprocessable");
    assert_eq!(world.get("/settlements").await["settlements"], json!([]));
}

#[tokio::test(start_paused = true)]
async fn selections_are_audited_and_kept_apart_from_files() {
    let world = held(0..2).await;
    let file = "order,status\n1,paid\n";
    start(&world, file, &preview(&world, file, &choices("{}")).await).await;
    finish(&world).await;
    for _ in 0..11 {
        world.clock.advance(SECOND_US);
        world.driver.ping().await.unwrap();
        assert_eq!(select(&world, 1, json!({ "keep": { "days": 30 } })).await.status, 200);
        finish(&world).await;
    }
    let listed = world.get("/settlements").await["settlements"].take();
    let kinds: Vec<_> =
        listed.as_array().unwrap().iter().map(|it| it["is_selection"] == true).collect();
    assert_eq!(kinds, [vec![true; 10], vec![false]].concat());
    let entries = world.get("/audit?action=settle").await["entries"].take();
    assert!(!entries.to_string().contains("Selection"), "{entries}");
    assert!(world.audit().await.iter().any(|entry| entry.action == Action::ChangeSelection));
}
