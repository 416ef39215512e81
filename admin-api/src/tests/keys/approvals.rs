//! Rules that ask for a second person.

use latchkey_api::access::Role;
use latchkey_core::operation::{FailKind, FilterEvent, Reply};
use latchkey_core::record::OnAmbiguous;
use latchkey_state::{Collection, Name};
use serde_json::{Value, json};

use crate::Rights;
use crate::tests::world::{SECOND_US, World, claim, fail, identity};

/// Holds `name` under such a rule. Returns the world of a second operator.
pub(crate) async fn hold(world: &World, name: &str) -> World {
    let mut claim = claim(name, OnAmbiguous::Hold, 1);
    claim.terms.second_person = true;
    let Reply::Claimed(claimed) = world.filter(name, FilterEvent::Claim(claim.clone())).await
    else {
        panic!("{name} was not claimed")
    };
    world.filter(name, FilterEvent::Fail(fail(&claim.ticket(claimed), FailKind::Ambiguous))).await;
    world.for_user("ben", Rights::everywhere(Role::Operator, false)).await
}

pub(crate) async fn change(user: &World, action: &str, mut body: Value) -> Value {
    (body["seen"], body["reason"]) = (user.seen("a").await, json!("a test"));
    user.post(&format!("/keys/{}/{action}", identity("a").to_hex()), &body).await.json()["outcome"]
        .take()
}

pub(crate) async fn key(user: &World) -> Value {
    user.get(&format!("/keys/{}", identity("a").to_hex())).await
}

fn paid(body: &str) -> Value {
    json!({ "status": 201, "response": { "headers": [], "body": body } })
}

#[tokio::test]
async fn only_the_same_change_of_another_operator_is_made() {
    let anna = World::start().await;
    let ben = hold(&anna, "a").await;
    let anna_again = anna.for_user("Anna", Rights::everywhere(Role::Operator, false)).await;
    assert_eq!(change(&ben, "release", json!({})).await, "needs_approval");
    for (user, body) in [
        (&ben, "<secret 1>"),
        (&anna, "<secret 2>"),
        (&anna, "<secret 2>"),
        (&anna_again, "<secret 2>"),
    ] {
        assert_eq!(change(user, "resolve", paid(body)).await, "needs_approval");
        assert_eq!(key(&anna).await["state"], "held");
    }
    let viewer = World { operator: anna.viewer.clone(), ..anna.clone() };
    assert_eq!(key(&viewer).await["proposal"]["response"], Value::Null);
    let stored =
        anna.driver.side_data().text(Collection::Proposals, Name(identity("a").0)).await.unwrap();
    assert!(!stored.unwrap().contains("secret"));

    let proposal = key(&ben).await["proposal"].take();
    let same = json!({ "status": proposal["status"], "response": proposal["response"] });
    assert_eq!(change(&ben, "resolve", same).await, "resolved");
    let entry = anna.audit().await.pop().unwrap();
    assert_eq!((entry.who(), entry.response.is_some()), ("ben, approving anna".to_owned(), true));
    assert_eq!(key(&anna).await["proposal"], Value::Null);

    assert_eq!(change(&anna, "release", json!({})).await, "already_completed");
    anna.clock.advance(10 * SECOND_US);
    assert_eq!(change(&anna, "forget", json!({})).await, "needs_approval");
    assert_eq!(change(&ben, "forget", json!({})).await, "forgotten");
}

#[tokio::test]
async fn a_stored_key_needs_a_second_person_after_a_retry_under_such_a_rule() {
    let anna = World::start().await;
    anna.hold("a").await;
    for (execution, second_person) in [(2, true), (3, false)] {
        let mut retry = claim("a", OnAmbiguous::Hold, execution);
        retry.terms.second_person = second_person;
        anna.filter("a", FilterEvent::Claim(retry)).await;
        assert_eq!(change(&anna, "release", json!({})).await, "needs_approval");
    }
}

#[tokio::test]
async fn a_proposal_ends_with_the_token_of_its_author() {
    let anna = World::start().await;
    let ben = hold(&anna, "a").await;
    assert_eq!(change(&ben, "release", json!({})).await, "needs_approval");
    let tokens = anna.get("/tokens").await;
    let token = tokens["tokens"].as_array().unwrap().iter().find(|it| it["name"] == "ben").unwrap();
    let path = format!("/tokens/{}/revoke", token["id"].as_str().unwrap());
    anna.post(&path, &json!({ "reason": "stolen" })).await;
    assert_eq!(key(&anna).await["proposal"], Value::Null);
    assert_eq!(change(&anna, "release", json!({})).await, "needs_approval");
}
