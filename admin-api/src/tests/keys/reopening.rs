//! A service reopens an order whose pending payment has failed.

use latchkey_api::access::Role;
use latchkey_api::audit::Action;
use serde_json::json;

use crate::Rights;
use crate::tests::order::Order;
use crate::tests::world::World;

/// The status and the outcome, and whether the response says to come again.
async fn reopen(world: &World, upstream_key: &str) -> String {
    let body = json!({ "upstream_key": upstream_key, "reason": "3-D Secure failed" });
    let response = world.post("/orders/reopen", &body).await;
    let again = if response.headers.contains_key("retry-after") { ", again" } else { "" };
    format!("{} {}{again}", response.status.as_u16(), response.json()["outcome"].as_str().unwrap())
}

#[tokio::test]
async fn a_failed_payment_frees_its_order_and_a_late_copy_of_the_call_changes_nothing() {
    for (first_key, second_key) in [("card-a", "card-b"), ("", "")] {
        let order = Order::start().await;
        let pending = order.finish(first_key, 202).await;
        assert!(order.send(second_key).await.is_none());
        assert_eq!(reopen(&order.world, &pending).await, "200 reopened");
        assert_eq!(reopen(&order.world, &pending.to_uppercase()).await, "200 already_reopened");
        let response = format!("/keys/{}/response", order.identity().to_hex());
        assert_eq!(order.world.post(&response, &json!({})).await.json()["body"], json!(null));

        order.finish(second_key, 201).await;
        assert_eq!(reopen(&order.world, &pending).await, "200 already_reopened");
        assert!(order.send("card-c").await.is_none());
        let tries = order.page().await["tries"].take();
        assert_eq!(
            json!([tries[0]["is_reopened"], tries[1]["standing"]]),
            json!([true, "succeeded"])
        );
        let entry = order.world.audit().await.pop().unwrap();
        assert_eq!(
            (entry.action, entry.key.unwrap().upstream_key),
            (Action::Reopen.into(), pending)
        );
    }
}

#[tokio::test]
async fn the_caller_has_to_come_again_until_the_try_has_an_answer_that_the_server_finds() {
    let order = Order::start().await;
    let ticket = order.send("card-a").await.unwrap();
    let upstream_key = ticket.candidate.upstream_key.clone();
    let other_server = order.world.restarted().await;
    assert_eq!(reopen(&other_server, &upstream_key).await, "409 live, again");
    order.answer(ticket, 202).await;
    assert_eq!(reopen(&other_server, &upstream_key).await, "409 not_found_yet, again");
    order.world.driver.bookkeeping().search.flush().await.unwrap();
    assert_eq!(reopen(&other_server, &upstream_key).await, "200 reopened");
}

#[tokio::test]
async fn only_orders_in_the_tokens_namespaces_are_reopened() {
    let order = Order::start().await;
    let pending = order.finish("card-a", 202).await;
    let rights =
        Rights { namespaces: vec!["cards".to_owned()], ..Rights::everywhere(Role::Operator, true) };
    let outsider = order.world.for_user("otto", rights).await;
    assert_eq!(reopen(&outsider, &pending).await, "409 not_found_yet, again");
    let plain_key = order.world.complete("no-order").await.candidate.upstream_key;
    assert_eq!(reopen(&order.world, &plain_key).await, "409 not_found_yet, again");
    for invalid in ["", "a\nb", &"a".repeat(256)] {
        let body = json!({ "upstream_key": invalid, "reason": "a test" });
        order.world.post("/orders/reopen", &body).await.check(422, "unprocessable");
    }
    assert!(order.send("card-b").await.is_none());
}

#[tokio::test]
async fn with_a_second_person_the_call_is_a_proposal_that_replaces_no_other() {
    let order = Order { second_person: true, ..Order::start().await };
    let pending = order.finish("card-a", 202).await;
    let service = order.world.for_user("billing", Rights::everywhere(Role::Operator, false)).await;
    order.pass(10).await;
    order.change("forget", json!({ "despite": ["order_paid"] })).await;
    assert_eq!(reopen(&service, &pending).await, "409 refused, again");
    let withdraw = format!("/keys/{}/proposal/withdraw", order.identity().to_hex());
    let proposal = json!({ "proposal": order.page().await["proposal"]["id"], "reason": "a test" });
    assert_eq!(order.world.post(&withdraw, &proposal).await.status, 200);

    for _ in 0..2 {
        assert_eq!(reopen(&service, &pending).await, "409 needs_approval");
    }
    assert!(order.send("card-b").await.is_none());
    assert_eq!(order.world.get("/keys?needs_approval=true").await["keys"][0]["label"], "1001");
    assert_eq!(reopen(&order.world, &pending).await, "200 reopened");
    assert_eq!(order.world.audit().await.pop().unwrap().proposed_by.unwrap(), "billing");
    assert_eq!(reopen(&service, &pending).await, "200 already_reopened");
}
