//! Reports for clients, and numbers that outlast a restart.

use axum::body::Body;
use axum::http::Request;
use latchkey_core::operation::{Fail, FailKind, FilterEvent, Reply};
use latchkey_core::record::OnAmbiguous;
use serde_json::json;

use crate::tests::world::{Response, SECOND_US, World, claim, fail, identity};

const DAY_US: u64 = 24 * 60 * 60 * SECOND_US;

/// Sends `times` further requests with the key `name`. With a `digest`, they are different ones.
async fn again(world: &World, name: &str, times: u8, digest: Option<u8>) {
    let again = |nth: u8| {
        let mut claim = claim(name, OnAmbiguous::Hold, nth + 2);
        claim.candidates[0].fingerprint.digest = [digest.unwrap_or(7); 32];
        claim.subject.label = "<b>|7012".to_owned();
        FilterEvent::Claim(claim)
    };
    world.gateway((0..times).map(again).collect()).await;
    world.endpoint.flush(true).await.unwrap();
}

pub(crate) async fn visit(world: &World, path: &str) -> Response {
    world.send(Request::get(path).header("host", "localhost").body(Body::empty()).unwrap()).await
}

#[tokio::test]
async fn a_claim_that_its_gateway_has_withdrawn_does_not_count_as_run() {
    let world = World::start().await;
    let claim = claim("reply-lost", OnAmbiguous::Hold, 1);
    let replies = world.gateway(vec![FilterEvent::Claim(claim.clone())]).await;
    let [Reply::Claimed(claimed)] = &replies[..] else { panic!("{replies:?}") };
    let ticket = claim.ticket(claimed.clone());
    let withdrawal = Fail { fence: None, status: None, ..fail(&ticket, FailKind::NeverSent) };
    world.gateway(vec![FilterEvent::Fail(withdrawal)]).await;

    let report = world.get("/report?client=acme").await["markdown"].to_string();
    assert!(report.contains(" 0 ran,") && report.contains(" 1 did not reach"), "{report}");
}

#[tokio::test]
async fn a_report_tells_a_client_its_own_mistakes_for_ninety_days() {
    let world = World::start().await;
    world.complete("customer-7").await;
    again(&world, "customer-7", 8, Some(1)).await;
    world.clock.advance(89 * DAY_US);
    world.driver.ping().await.unwrap();
    world.hold("held").await;
    again(&world, "held", 2, None).await;
    let report = world.restarted().await.get("/report?client=acme&language=go").await;
    let reused = json!({ "reason": "idempotency-key-reused", "requests": 8 });
    let held = json!({ "reason": "idempotency-outcome-unknown", "requests": 2 });
    assert_eq!(report["rejected"], json!([reused, held]));
    let [markdown, html] = ["markdown", "html"].map(|it| report[it].as_str().unwrap());
    for part in [
        "begins with `customer-` was rejected 8 times",
        r"\<b\>\|7012",
        "| 2027-01-15 | 8 | 0 |",
        "```go",
    ] {
        assert!(markdown.contains(part), "{part}: {markdown}");
    }
    assert!(html.contains("&lt;b&gt;|7012") && !html.contains("Still running"), "{html}");
    assert_eq!(world.get("/report?client=other").await["requests"], 0);
    world.clock.advance(DAY_US);
    world.driver.ping().await.unwrap();
    assert_eq!(world.get("/report?client=acme").await["rejected"], json!([held]));
}

#[tokio::test]
async fn a_link_shows_one_report_without_an_account_for_a_week() {
    let world = World::start().await;
    let link =
        world.post("/report/links", &json!({ "client": "acme", "reason": "ticket 1" })).await;
    let path = link.json()["path"].as_str().unwrap().to_owned();
    world.hold("held").await;
    again(&world, "held", 1, None).await;
    let page = visit(&world, &format!("{path}&utm_source=mail")).await;
    assert!(page.status == 200 && page.text.contains("Unknown result: 1 request"), "{page:?}");
    assert_eq!(visit(&world, &path[..path.len() - 1]).await.status, 404);
    world.clock.advance(7 * DAY_US + SECOND_US);
    assert!(visit(&world, &path).await.text.contains("This link has ended"));
}

#[tokio::test]
async fn rejected_keys_are_still_there_after_a_restart() {
    let world = World::start().await;
    world.hold("held").await;
    again(&world, "held", 3, None).await;
    again(&world, "held", 2, Some(1)).await;
    let world = world.restarted().await;
    let key = world.get(&format!("/keys/{}", identity("held").to_hex())).await;
    assert_eq!((&key["rejected_retries"], &key["mismatches"]), (&json!(3), &json!(2)));
    assert_eq!(world.get("/conflicts").await["keys"][0]["mismatches"], 2);
    world.clock.advance(DAY_US / 12);
    assert_eq!(world.get("/conflicts").await["keys"], json!([]));
    assert_eq!(world.get("/conflicts?minutes=180").await["keys"][0]["label"], "");
}
