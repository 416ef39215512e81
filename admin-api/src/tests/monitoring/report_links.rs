//! Links to a client's report: their namespace, and how they end.

use std::time::Duration;

use latchkey_api::access::Role;
use latchkey_api::audit::Action;
use latchkey_core::operation::FilterEvent;
use latchkey_core::record::OnAmbiguous;
use latchkey_state::tables::Sweep;
use latchkey_state::{Collection, Kept, Name};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::client_reports::visit;
use crate::report_link_id;
use crate::tests::auth::namespaces::{hold, only};
use crate::tests::world::{Response, SECOND_US, World, claim};

const WEEK_US: u64 = 7 * 86_400 * SECOND_US;

/// `cards` and `payroll` each have a client `acme`, with one rejected request.
async fn two_namespaces() -> World {
    let world = World::start().await;
    hold(&world, "cards", "card").await;
    hold(&world, "payroll", "salary").await;
    world
}

async fn share(user: &World, namespace: Option<&str>) -> Response {
    let body = json!({ "client": "acme", "namespace": namespace, "reason": "ticket 1" });
    user.post("/report/links", &body).await
}

async fn revoke(user: &World, id: &str) -> Response {
    user.post(&format!("/report/links/{id}/revoke"), &json!({ "reason": "wrong address" })).await
}

/// The orders on the page behind `link`.
async fn orders(world: &World, link: &Value) -> Vec<&'static str> {
    let page = visit(world, link["path"].as_str().unwrap()).await.text;
    ["card", "salary"].into_iter().filter(|it| page.contains(&format!("label-of-{it}"))).collect()
}

/// Stores a link as 0.3.0 did.
async fn old_link(world: &World, secret: &str) -> Value {
    let end = world.clock.now().plus(Duration::from_micros(WEEK_US));
    let query = json!({ "client": "acme", "language": "python" });
    let text = json!({ "query": query, "scope": null, "expires_at_us": end.0 }).to_string();
    let name = Name(Sha256::digest(secret).into());
    world.driver.side_data().add(Collection::Links, name, text, Kept::Until(end)).await.unwrap();
    json!({ "path": format!("/report?link={secret}") })
}

#[tokio::test]
async fn a_link_shows_one_namespace_and_asks_if_several_have_the_client() {
    let anna = two_namespaces().await;
    let refused = share(&anna, None).await;
    refused.check(422, "unprocessable");
    assert!(refused.text.contains("cards, payroll"), "{refused:?}");
    assert_eq!(orders(&anna, &share(&anna, Some("payroll")).await.json()).await, ["salary"]);

    let carla = anna.for_user("carla", only("cards", Role::Operator)).await;
    assert_eq!(orders(&anna, &share(&carla, None).await.json()).await, ["card"]);
    share(&carla, Some("payroll")).await.check(403, "forbidden");
}

#[tokio::test]
async fn a_report_names_only_your_namespaces_and_can_be_limited_to_one() {
    let anna = two_namespaces().await;
    let path = "/report?client=acme&namespace=payroll";
    let report = anna.get(path).await;
    assert_eq!(report["namespaces"], json!(["cards", "payroll"]));
    let markdown = report["markdown"].as_str().unwrap();
    assert!(markdown.contains("label-of-salary") && !markdown.contains("label-of-card"));
    let report = anna.for_user("carla", only("cards", Role::Viewer)).await.get(path).await;
    assert_eq!((&report["namespaces"], &report["requests"]), (&json!(["cards"]), &json!(0)));
}

#[tokio::test]
async fn no_link_shows_a_namespace_in_which_the_name_turns_up_later() {
    let anna = World::start().await;
    let before_any_request = share(&anna, None).await.json();
    hold(&anna, "cards", "card").await;
    let (link, old) = (share(&anna, None).await.json(), old_link(&anna, "old").await);
    for link in [&before_any_request, &link, &old] {
        assert_eq!(orders(&anna, link).await, ["card"]);
    }
    hold(&anna, "payroll", "salary").await;
    assert_eq!(orders(&anna, &link).await, ["card"]);
    for link in [&before_any_request, &old] {
        assert!(orders(&anna, link).await.is_empty());
    }
}

#[tokio::test]
async fn operators_list_and_revoke_the_links_of_their_namespaces() {
    let anna = two_namespaces().await;
    let carla = anna.for_user("carla", only("cards", Role::Operator)).await;
    let cards = share(&anna, Some("cards")).await.json();
    let payroll = share(&anna, Some("payroll")).await.json();
    let listed = json!({
        "id": cards["id"], "client": "acme", "namespace": "cards", "actor": "anna",
        "reason": "ticket 1", "expires_at_us": cards["expires_at_us"],
    });
    assert_eq!(carla.get("/report/links").await["links"], json!([listed]));
    revoke(&carla, payroll["id"].as_str().unwrap()).await.check(404, "not-found");
    let backup = anna.driver.side_data().texts(Collection::Links, None, 9).await.unwrap();

    assert_eq!(revoke(&carla, cards["id"].as_str().unwrap()).await.json(), listed);
    let entry = anna.audit().await.pop().unwrap();
    assert_eq!((entry.action, &*entry.actor), (Action::RevokeReportLink.into(), "carla"));
    for (name, text) in backup {
        anna.driver.side_data().add(Collection::Links, name, text, Kept::Listed).await.unwrap();
    }
    assert!(orders(&anna, &cards).await.is_empty());
    assert_eq!(orders(&anna, &payroll).await, ["salary"]);
    assert_eq!(carla.get("/report/links").await["links"], json!([]));
}

#[tokio::test]
async fn a_link_of_the_last_release_can_be_revoked() {
    let anna = World::start().await;
    hold(&anna, "cards", "card").await;
    let link = old_link(&anna, "old").await;
    assert_eq!(revoke(&anna, &report_link_id("old")).await.status, 200);
    assert!(orders(&anna, &link).await.is_empty());
}

#[tokio::test]
async fn a_link_ends_with_the_token_of_its_author() {
    let anna = two_namespaces().await;
    let expiring = share(&anna.for_visitor("vera", 60).await, Some("cards")).await.json();
    assert_eq!(expiring["expires_at_us"], anna.clock.now().plus(Duration::from_mins(1)).0);
    let revoked = share(&anna.for_visitor("lea", 3_600).await, Some("cards")).await.json();
    anna.revoke("lea").await;
    anna.for_visitor("lea", 3_600).await;
    assert!(orders(&anna, &revoked).await.is_empty());
    assert_eq!(orders(&anna, &expiring).await, ["card"]);
    anna.clock.advance(60 * SECOND_US);
    assert!(orders(&anna, &expiring).await.is_empty());
    assert_eq!(anna.get("/report/links").await["links"], json!([]));
}

#[tokio::test]
async fn links_are_limited_for_each_namespace_and_expired_ones_make_room() {
    let anna = two_namespaces().await;
    share(&anna, Some("cards")).await;
    let (_, text) =
        anna.driver.side_data().texts(Collection::Links, None, 1).await.unwrap().remove(0);
    for number in 1..2_000 {
        let name = Name(Sha256::digest(number.to_string()).into());
        anna.driver
            .side_data()
            .add(Collection::Links, name, text.clone(), Kept::Listed)
            .await
            .unwrap();
    }
    share(&anna, Some("cards")).await.check(429, "too-many-requests");
    assert_eq!(share(&anna, Some("payroll")).await.status, 200);
    anna.clock.advance(WEEK_US);
    anna.driver.ping().await.unwrap();
    assert_eq!(share(&anna, Some("cards")).await.status, 200);
    // One round looks at 2,000 of the 2,002 links.
    let sweep = Sweep::new(anna.driver.side_data());
    sweep.run().await.unwrap();
    sweep.run().await.unwrap();
    assert_eq!(anna.driver.side_data().texts(Collection::Links, None, 9).await.unwrap().len(), 1);
}

#[tokio::test]
async fn a_report_escapes_characters_that_reorder_text() {
    let anna = World::start().await;
    anna.hold("a").await;
    let mut retry = claim("a", OnAmbiguous::Hold, 2);
    "70\u{202e}21".clone_into(&mut retry.subject.label);
    anna.gateway(vec![FilterEvent::Claim(retry)]).await;
    anna.endpoint.flush(true).await.unwrap();
    for client in ["acme", "ac%E2%80%AEme"] {
        let report = anna.get(&format!("/report?client={client}")).await;
        for form in ["markdown", "html"] {
            let text = report[form].as_str().unwrap();
            assert!(!text.contains('\u{202e}') && text.contains("u{202e}"), "{text}");
        }
    }
    assert_eq!(latchkey_api::csv::csv_line(&["70\u{202e}21"], ','), r"70\u{202e}21");
}

/// The store's clock may be wrong. Once it is corrected, the link would work again.
#[tokio::test]
async fn a_link_that_looks_expired_can_still_be_revoked() {
    let anna = two_namespaces().await;
    let link = share(&anna, Some("payroll")).await.json();
    anna.clock.advance(WEEK_US + SECOND_US);
    anna.driver.ping().await.unwrap();
    assert_eq!(revoke(&anna, link["id"].as_str().unwrap()).await.json()["client"], "acme");
}
