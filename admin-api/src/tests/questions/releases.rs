//! What operators and auditors see of the service's "not done".

use latchkey_core::operation::FilterEvent;
use latchkey_core::record::OnAmbiguous;
use serde_json::json;

use super::{ask, hold, run, says, start};
use crate::tests::world::{claim, identity, outcome};

#[tokio::test]
async fn the_retry_after_not_done_is_listed_and_exported_and_raises_no_alarm() {
    let (world, mut asker, _) = start(says("not_done")).await;
    hold(&world, "a").await;
    ask(&mut asker).await;
    assert_eq!(world.get("/duplicates?after_release=true").await["entries"], json!([]));
    run(&world, claim("a", OnAmbiguous::Ask, 2)).await;

    let list = world.get("/duplicates?after_release=true").await;
    assert_eq!(list["entries"][0]["cause"], "not_done");
    let file = world.send(world.request("GET", "/duplicates/csv", None)).await.text;
    assert!(file.contains("Retried after the service said not done,label-of-a,"), "{file}");
    assert_eq!(world.get("/overview").await["duplicates"]["count"], 0);
    assert_eq!(world.driver.counts().await.unwrap().suspected_duplicates, 0);
}

#[tokio::test]
async fn a_success_of_an_attempt_that_was_called_not_done_is_an_alarm() {
    for has_retry_run in [false, true] {
        let (world, mut asker, _) = start(says("not_done")).await;
        let ticket = hold(&world, "a").await;
        ask(&mut asker).await;
        if has_retry_run {
            run(&world, claim("a", OnAmbiguous::Ask, 2)).await;
        }
        for _ in 0..2 {
            let success = FilterEvent::Complete { ticket: ticket.clone(), outcome: outcome("a") };
            world.filter("a", success).await;
        }
        let status = world.get("/status").await;
        assert_eq!(status["findings"][0]["text"], "1 request may have run twice", "{status}");
    }
}

#[tokio::test]
async fn the_audit_log_can_show_only_what_people_have_decided() {
    let (world, mut asker, _) = start(says("not_done")).await;
    hold(&world, "by-service").await;
    ask(&mut asker).await;
    world.hold("by-anna").await;
    let release = json!({ "seen": world.seen("by-anna").await, "reason": "not at the bank" });
    world.post(&format!("/keys/{}/release", identity("by-anna").to_hex()), &release).await;
    for path in ["/audit", "/audit/export", "/audit/csv"] {
        for (query, has_service) in [("", true), ("?people=true", false)] {
            let text = world.send(world.request("GET", &format!("{path}{query}"), None)).await.text;
            assert!(text.contains("label-of-by-anna"), "{text}");
            assert_eq!(text.contains("label-of-by-service"), has_service, "{path}{query}");
        }
    }
}
