//! How operators see, find and decide an order of a rule with `once_per`.

use latchkey_api::access::Role;
use serde_json::{Value, json};

use super::doubts::kinds;
use crate::Rights;
use crate::tests::order::Order;
use crate::tests::world::World;

async fn find(world: &World, query: Value) -> Value {
    let mut found = world.post("/keys/find", &query).await.json();
    assert_eq!(found["keys"].as_array().unwrap().len(), 1, "{query}: {found}");
    found["keys"][0].take()
}

async fn open_response(order: &Order, world: &World) -> crate::tests::world::Response {
    world.post(&format!("/keys/{}/response", order.identity().to_hex()), &json!({})).await
}

#[tokio::test]
async fn any_try_finds_its_order_but_only_the_current_one_can_change_it() {
    let order = Order::start().await;
    let declined = order.finish("card-a", 402).await;
    let released = order.hold("card-b").await;
    assert_eq!(order.change("release", json!({})).await["outcome"], "released");
    let stuck = order.hold("card-c").await;

    let page = order.page().await;
    let tries = page["tries"].as_array().unwrap().iter();
    let tries: Vec<_> =
        tries.map(|it| json!([it["upstream_key"], it["standing"], it["is_current"]])).collect();
    let wanted = json!([
        [declined, "declined", false],
        [released, "waits_for_retry", false],
        [stuck, "unknown", true]
    ]);
    assert_eq!(json!(tries), wanted);

    for name in ["card-a", &declined, "card-b", &released] {
        let found = find(&order.world, json!({ "text": name })).await;
        assert_eq!(
            (&found["identity"], &found["is_earlier_try"]),
            (&page["identity"], &json!(true))
        );
        for (action, body) in [("release", json!({})), ("resolve", json!({ "status": 201 }))] {
            let refused = order.change_as(&order.world, &found, action, body).await;
            assert_eq!(refused["outcome"], "changed", "{name}: {refused}");
        }
    }
    for name in ["1001", "card-c", &stuck] {
        let found = find(&order.world, json!({ "text": name })).await;
        assert_eq!((&found["fence"], found.get("is_earlier_try")), (&page["fence"], None));
    }
    // Another server lacks the names that this one has not written yet, but the key's mark leads to the order.
    let query = json!({ "text": "card-a", "client": "acme" });
    let found = find(&order.world.restarted().await, query).await;
    assert_eq!(
        (&found["upstream_key"], &found["is_earlier_try"]),
        (&json!(declined), &json!(true))
    );
}

#[tokio::test]
async fn an_order_is_listed_resolved_and_read_with_and_without_keys() {
    for (first_key, second_key) in [("card-a", "card-b"), ("", "")] {
        let order = Order::start().await;
        order.finish(first_key, 402).await;
        // This answer is final, but does not say whether the order is paid.
        order.finish(second_key, 409).await;
        let listed = order.world.get("/keys?stuck=true").await["keys"][0].take();
        assert_eq!(
            json!([listed["is_order"], listed["label"], listed["key"]]),
            json!([true, "1001", second_key])
        );
        let unclear = open_response(&order, &order.world).await;
        assert!(unclear.text.contains("17"), "{}", unclear.text);

        for status in [307, 409, 500] {
            let refused = order.change("resolve", json!({ "status": status })).await;
            assert_eq!(refused["code"], "unprocessable", "{refused}");
        }
        let result = json!({ "status": 201, "response": { "body": "{\"id\": 18}" } });
        assert_eq!(order.change("resolve", result).await["outcome"], "resolved");
        let resolved = open_response(&order, &order.world).await;
        assert!(resolved.text.contains("18"), "{}", resolved.text);
        let ben = order.world.for_user("ben", Rights::everywhere(Role::Operator, false)).await;
        open_response(&order, &ben).await.check(403, "forbidden");
        assert!(order.send("card-c").await.is_none());
    }
}

#[tokio::test]
async fn a_paid_order_is_only_deleted_despite_its_doubt() {
    let order = Order::start().await;
    order.finish("card-a", 201).await;
    order.pass(10).await;
    assert_eq!(kinds(&order.page().await["doubts"]["release"]), ["order_paid"]);
    let refused = order.change("forget", json!({ "despite": ["other_key_succeeded"] })).await;
    assert_eq!(kinds(&refused["doubts"]), ["order_paid"], "{refused}");
    assert!(order.send("card-b").await.is_none());

    let deleted = order.change("forget", json!({ "despite": ["order_paid"] })).await;
    assert_eq!(deleted["outcome"], "forgotten");
    assert_eq!(kinds(&json!(order.world.audit().await.pop().unwrap().despite)), ["order_paid"]);
    assert!(order.send("card-b").await.is_some());
}

#[tokio::test]
async fn a_rerun_deletes_only_the_try_with_the_error_also_after_an_approval() {
    for second_person in [false, true] {
        let order = Order { second_person, ..Order::start().await };
        order.finish("card-a", 402).await;
        order.finish("card-b", 404).await;
        order.pass(10).await;
        let preview = async |errors: &Value| {
            order.world.post("/stored-errors/preview", errors).await.json()["keys"].take()
        };
        assert_eq!(preview(&json!({ "rule": "payments", "status": 402 })).await, json!([]));
        let errors = json!({ "rule": "payments", "status": 404 });
        let rerun = json!({ "errors": errors, "keys": preview(&errors).await, "reason": "a test" });
        let result = order.world.post("/stored-errors/rerun", &rerun).await.json();
        assert_eq!(result["deleted"], u8::from(!second_person), "{result}");
        if second_person {
            let ben = order.world.for_user("ben", Rights::everywhere(Role::Operator, false)).await;
            let approved = order.change_as(&ben, &order.page().await, "forget", json!({})).await;
            assert_eq!(approved["outcome"], "forgotten", "{approved}");
        }
        assert!(order.send("card-a").await.is_none(), "a declined key never runs again");
        assert!(order.send("card-b").await.is_some());
    }
}
