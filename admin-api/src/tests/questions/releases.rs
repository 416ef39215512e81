//! What operators and auditors see of the service's "not done".

use std::time::Duration;

use latchkey_core::label::{KEYS_MAX, history_name};
use latchkey_core::operation::FilterEvent;
use latchkey_core::record::{FinalKind, OnAmbiguous};
use latchkey_state::tables::Text;
use latchkey_state::{Collection, Kept, Name};
use serde_json::json;

use super::{ask, hold, is_held, pass, questions, run, says, start, why_left_to_person};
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

#[tokio::test]
async fn the_service_is_asked_again_while_the_keys_with_the_label_cannot_be_read() {
    let (world, mut asker, _) = start(says("not_done")).await;
    let history = Name(history_name(&hold(&world, "a").await.subject).unwrap());
    let kept = Kept::Until(world.clock.now().plus(Duration::from_mins(1)));
    let damaged = || (Some(Text::Put("{".to_owned(), kept)), ());
    world.driver.side_data().update(Collection::Labels, history, |_, _| damaged()).await.unwrap();

    ask(&mut asker).await;
    assert!(is_held(&world, "a").await);
    assert_eq!(questions(&world, "a").await.stopped_because, None);

    world.driver.side_data().delete(Collection::Labels, history).await.unwrap();
    pass(&world, 5).await;
    ask(&mut asker).await;
    assert!(!is_held(&world, "a").await);
}

#[tokio::test]
async fn a_person_decides_if_the_label_has_too_many_keys_to_check() {
    let (world, mut asker, _) = start(says("not_done")).await;
    let label = hold(&world, "a").await.subject.label;
    let mut tickets = Vec::new();
    for number in 0..3 * KEYS_MAX {
        let mut other = claim(&format!("other-{number}"), OnAmbiguous::Ask, 1);
        other.subject.label.clone_from(&label);
        tickets.push(run(&world, other).await);
    }
    // Declined keys raise no doubt of their own.
    for ticket in tickets {
        let name = ticket.subject.key.clone();
        let mut outcome = outcome(&name);
        (outcome.status, outcome.kind) = (402, FinalKind::Declined);
        world.filter(&name, FilterEvent::Complete { ticket, outcome }).await;
    }

    ask(&mut asker).await;
    let why = why_left_to_person(&world, "a").await;
    assert!(why.contains("against the answer. Latchkey cannot check"), "{why}");
}
