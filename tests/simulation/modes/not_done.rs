//! What the status says if a proxy puts `Idempotency-Outcome: not_done` on every response.

use fastrand::Rng;
use latchkey_fuzz::envoy::Manner;
use serde_json::Value;

use super::sessions::tab;
use super::{OBSERVING, Shop};
use crate::plan::{MS, Plan, SECOND};

/// Sends one request for each of the `answers`, all with one key. Returns the status' line that
/// names the header.
async fn warning(sessions: bool, gateway: usize, answers: &[&'static str]) -> Option<Value> {
    let mut random = Rng::with_seed(0);
    let plan = Plan {
        sessions,
        once_per: false,
        keyless: false,
        deliveries: false,
        manner: Manner::Direct,
        ..Plan::draw(&mut random)
    };
    let mut shop = Shop::open(plan).await;
    for answer in answers {
        shop.send(gateway, tab(0, 1, answer, MS)).await;
        for _ in 0..10 {
            shop.pass(SECOND).await;
        }
    }
    shop.deliver_reports(&mut random).await;

    let status = shop.api("/status", None).await;
    let mut lines = ["findings", "notes"].iter().flat_map(|list| status[list].as_array().unwrap());
    lines.find(|line| line["text"].as_str().unwrap().contains("Idempotency-Outcome")).cloned()
}

#[tokio::test(start_paused = true)]
async fn three_charges_for_one_key_are_urgent() {
    for answer in ["200 not_done", "201 not_done", "303 not_done"] {
        let finding = warning(false, 0, &[answer; 3]).await.expect(answer);
        assert_eq!(finding["is_urgent"], true);
        assert!(finding["remedy"].as_str().unwrap().contains("services.md#let-nginx"));
    }
}

#[tokio::test(start_paused = true)]
async fn the_header_is_also_named_for_sessions_and_while_observing() {
    for (sessions, gateway) in [(true, 0), (false, OBSERVING), (true, OBSERVING)] {
        let line = warning(sessions, gateway, &["201 not_done"; 3]).await;
        assert!(line.is_some(), "{sessions} {gateway}");
    }
}

#[tokio::test(start_paused = true)]
async fn errors_and_previews_may_say_not_done() {
    let preview = "200 not_done";
    assert_eq!(warning(false, 0, &["502 not_done"; 3]).await, None);
    assert_eq!(warning(false, 0, &[preview; 2]).await, None);
    assert_eq!(warning(false, OBSERVING, &[preview, preview, preview, "201"]).await, None);
}
