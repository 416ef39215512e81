//! Stuck keys that expire, are kept longer, or stand among many that wait for a retry.

use latchkey_api::audit::{Action, Phase};
use latchkey_api::keys::list::KeyPage;
use latchkey_api::time::DAY;
use latchkey_core::operation::{Fail, FailKind, FilterEvent};
use latchkey_core::record::OnAmbiguous;
use latchkey_core::time::micros;
use serde_json::{Value, json};

use crate::audit_expiries;
use crate::tests::world::{Response, SECOND_US, World, fail, identity, upstream_key};

async fn change(world: &World, action: &str, mut body: Value) -> Response {
    (body["seen"], body["reason"]) = (world.seen("a").await, json!("a test"));
    world.post(&format!("/keys/{}/{action}", identity("a").to_hex()), &body).await
}

async fn warning(world: &World) -> Option<String> {
    let page: KeyPage = serde_json::from_value(world.get("/keys?stuck=true").await).unwrap();
    page.keys[0].expiry_warning(page.now_us)
}

#[tokio::test]
async fn a_list_warns_of_an_expiry_until_an_operator_keeps_the_key() {
    let world = World::start().await;
    world.hold("a").await;
    assert_eq!(warning(&world).await.unwrap(), "expires in 2 hours");
    for days in [0, 91] {
        change(&world, "keep", json!({ "days": days })).await.check(422, "unprocessable");
    }
    let kept = change(&world, "keep", json!({ "days": 30 })).await.json();
    assert_eq!(
        kept["detail"],
        "The key stays until 2027-02-14T08:00:00Z. It still needs a decision."
    );
    assert_eq!(warning(&world).await, None);
    let entry = world.audit().await.pop().unwrap();
    assert_eq!(
        (entry.action, entry.keep_days, &*entry.actor),
        (Action::Keep.into(), Some(30), "anna")
    );
    world.clock.advance(micros(28 * DAY));
    assert_eq!(warning(&world).await.unwrap(), "expires in 2 days");
}

#[tokio::test]
async fn keeping_a_key_needs_no_second_person_and_leaves_its_proposal() {
    let anna = World::start().await;
    let ben = super::approvals::hold(&anna, "a").await;
    assert_eq!(change(&anna, "release", json!({})).await.json()["outcome"], "needs_approval");
    assert_eq!(change(&anna, "keep", json!({ "days": 1 })).await.json()["outcome"], "kept");
    assert_eq!(change(&ben, "release", json!({})).await.json()["outcome"], "released");
}

#[tokio::test]
async fn a_resolve_names_the_end_of_its_protection() {
    let world = World::start().await;
    world.hold("a").await;
    let resolved = change(&world, "resolve", json!({ "status": 201 })).await.json();
    assert!(
        resolved["detail"].as_str().unwrap().contains("until 2027-01-15T10:00:00Z"),
        "{resolved}"
    );
}

#[tokio::test]
async fn an_undecided_expiry_is_one_audit_entry_without_the_clients_key() {
    let world = World::start().await;
    let ticket = world.hold("a").await;
    world.clock.advance(7_201 * SECOND_US);
    world.driver.sweep(None, 100).await.unwrap();
    for written in [1, 0] {
        assert_eq!(audit_expiries(&world.driver, &world.plane.0.log).await.unwrap(), written);
    }
    let entry = world.audit().await.pop().unwrap();
    assert_eq!((entry.action, entry.phase), (Action::Expire.into(), Phase::Outcome));
    assert_eq!(
        (entry.label, entry.namespaces),
        (Some(ticket.subject.label), vec!["prod".to_owned()])
    );
    let key = entry.expired_key.unwrap();
    assert_eq!(
        (&*key.client, &*key.rule, key.upstream_key),
        ("acme", "payments", upstream_key("a"))
    );
    let listed = world.get("/audit?subject=label-of-a").await;
    assert_eq!(listed["entries"].as_array().unwrap().len(), 1);
    assert!(!listed.to_string().contains("\"a\""), "{listed}");
}

#[tokio::test]
async fn unlisted_waiting_keys_are_still_listed_counted_and_found() {
    let world = World::start().await;
    world.hold("stuck").await;
    for number in 0..20 {
        let name = format!("waiting-{number:02}");
        let ticket = world.claim(&name, OnAmbiguous::Hold).await;
        let rejection = Fail { status: Some(429), ..fail(&ticket, FailKind::NotDone) };
        world.filter(&name, FilterEvent::Fail(rejection)).await;
    }
    assert_eq!(world.driver.sweep(None, 21).await.unwrap().unlisted, 20);
    for (query, total) in
        [("", 21), ("?stuck=true", 1), ("?stuck=false", 20), ("?state=retryable", 20)]
    {
        let page = world.get(&format!("/keys{query}")).await;
        assert_eq!((&page["total"], &page["more"]), (&json!(total), &json!(false)), "{query}");
    }
    assert_eq!(world.get("/statistics").await["open"]["retryable"], 20);
    let found = world.post("/keys/find", &json!({ "text": "label-of-waiting-07" })).await.json();
    assert_eq!(found["keys"][0]["key"], "waiting-07");
}
