//! The one word that answers "Was it paid?".

use serde_json::{Value, json};

use crate::tests::order::Order;

/// The headline of the order's page, which a search must have too.
async fn headline(order: &Order) -> Value {
    let found = order.world.post("/keys/find", &json!({ "text": "1001" })).await.json();
    let page = order.page().await;
    assert_eq!(found["keys"][0]["headline"], page["headline"], "{found}");
    page["headline"].clone()
}

#[tokio::test]
async fn a_final_result_has_the_headline_of_its_meaning() {
    for (status, wanted) in [
        (201, "succeeded"),
        (202, "pending"),
        (402, "declined"),
        (422, "declined"),
        (409, "unknown"),
    ] {
        let order = Order::start().await;
        order.finish("card-a", status).await;
        assert_eq!(headline(&order).await, wanted, "{status}");
        assert_eq!(order.page().await["tries"][0]["headline"], wanted, "{status}");
    }
}

#[tokio::test]
async fn a_try_whose_gateway_is_lost_is_not_running() {
    let order = Order::start().await;
    order.send("card-a").await.unwrap();
    assert_eq!(headline(&order).await, "running");

    order.pass(12).await;
    let page = order.page().await;
    let (tried, listed) = (&page["tries"][0], order.world.get("/keys").await["keys"][0].take());
    assert_eq!(page["state"], "lost");
    for said in [
        &page["headline"],
        &page["standing"],
        &tried["headline"],
        &tried["standing"],
        &listed["headline"],
    ] {
        assert_eq!(said, "unknown", "{page}");
    }
    assert_eq!(page["doubts"]["release"][0]["kind"], "still_working");
    assert!(page["may_run_until_us"].as_u64() > page["now_us"].as_u64(), "{page}");
}

#[tokio::test]
async fn a_released_key_is_not_done_until_its_retry_runs() {
    let order = Order::start().await;
    order.hold("card-a").await;
    assert_eq!(
        json!([headline(&order).await, order.page().await["released"]]),
        json!(["unknown", false])
    );
    assert_eq!(order.change("release", json!({})).await["outcome"], "released");
    assert_eq!(
        json!([headline(&order).await, order.page().await["released"]]),
        json!(["not_done", true])
    );
    order.finish("card-a", 201).await;
    assert_eq!(
        json!([headline(&order).await, order.page().await["released"]]),
        json!(["succeeded", false])
    );
}

#[tokio::test]
async fn a_reopened_order_is_declined_until_another_try_pays() {
    let order = Order::start().await;
    let pending = order.finish("card-a", 202).await;
    order
        .world
        .post("/orders/reopen", &json!({ "upstream_key": pending, "reason": "a test" }))
        .await;
    assert_eq!(headline(&order).await, "declined");
    order.finish("card-b", 201).await;
    let tries = order.page().await["tries"].take();
    let headlines = json!([headline(&order).await, tries[0]["headline"], tries[1]["headline"]]);
    assert_eq!(headlines, json!(["succeeded", "declined", "succeeded"]));
}
