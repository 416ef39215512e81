//! Keys that no answer has decided for a long time, addresses that fail, and an operator's wish for a question.

use std::time::Duration;

use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use latchkey_api::access::Role;
use latchkey_core::operation::{FailKind, FilterEvent};
use latchkey_core::questions::PATIENCE;
use latchkey_core::record::OnAmbiguous;
use serde_json::{Value, json};

use super::{
    Service, another_server, ask, hold_claim, is_held, pass, questions, record, run, says, start,
    why_left_to_person,
};
use crate::tests::auth::namespaces::only;
use crate::tests::world::{World, claim, fail, identity, upstream_key};

/// Holds a key that stays for a day.
async fn hold(world: &World, name: &str) {
    let mut claim = claim(name, OnAmbiguous::Ask, 1);
    claim.terms.held_ttl = Duration::from_hours(24);
    hold_claim(world, claim).await;
}

async fn ask_again(world: &World, names: &[&str]) -> Value {
    let identities: Vec<_> = names.iter().map(|name| identity(name).to_hex()).collect();
    world.post("/keys/ask", &json!({ "identities": identities })).await.json()
}

/// The findings about questions and keys, as a server that has not asked anything sees them.
async fn findings(world: &World, service: &Service) -> Vec<String> {
    let plane = another_server(world, service.settings(false)).await.without_gateways();
    let other = World { plane, ..world.restarted().await };
    let status = other.get("/status").await;
    let findings = status["findings"].as_array().unwrap().iter();
    findings.map(|finding| finding["kind"].as_str().unwrap().to_owned()).collect()
}

#[tokio::test]
async fn two_hours_without_answers_tell_a_person_and_leave_no_key_for_them() {
    let (world, mut asker, service) = start(says("done")).await;
    service.respond(|_| StatusCode::SERVICE_UNAVAILABLE.into_response());
    for minute in 0..120 {
        hold(&world, &format!("key-{minute}")).await;
        for _ in 0..3 {
            ask(&mut asker).await;
            pass(&world, 20).await;
        }
    }
    assert_eq!(findings(&world, &service).await, ["unanswered_questions", "stuck_keys"]);

    service.answer(says("not_done"));
    for _ in 0..61 {
        ask(&mut asker).await;
        pass(&world, 1).await;
    }
    ask(&mut asker).await;
    assert!(record(&world, "key-0").await.is_closed());
    assert_eq!(world.get("/keys?state=held").await["total"], 0);
    assert_eq!(findings(&world, &service).await, [""; 0]);
}

#[tokio::test]
async fn overdue_keys_get_a_question_a_minute_after_all_others_and_the_youngest_first() {
    let service = Service::start(says("still_working")).await;
    let mut settings = service.settings(false);
    settings.webhooks.ask_rate = 1;
    let world = World::start_with(settings).await;
    let mut asker = world.plane.asker().unwrap();
    for name in ["oldest", "old"] {
        hold(&world, name).await;
        pass(&world, 10).await;
    }
    pass(&world, PATIENCE.as_secs()).await;
    hold(&world, "new").await;
    ask(&mut asker).await;
    assert_eq!(service.questions.borrow()[0]["data"]["key"], upstream_key("new"));
    let release = json!({ "seen": world.seen("new").await, "reason": "it is in the way" });
    world.post(&format!("/keys/{}/release", identity("new").to_hex()), &release).await;

    for _ in 0..40 {
        pass(&world, 1).await;
        ask(&mut asker).await;
    }
    let asked = service.questions.borrow().clone();
    let keys: Vec<_> = asked[1..].iter().map(|it| it["data"]["key"].as_str().unwrap()).collect();
    assert_eq!(keys, ["old", "oldest"].map(upstream_key));
    let history = questions(&world, "old").await;
    let pause_s = history.next_at_us.unwrap().since(history.answers[0].at_us).as_secs();
    assert!((45..=60).contains(&pause_s), "{pause_s}");
}

#[tokio::test]
async fn an_address_is_a_finding_after_a_minute_without_a_valid_answer_and_until_its_next_one() {
    for status in [StatusCode::UNAUTHORIZED, StatusCode::FOUND, StatusCode::OK] {
        let (world, mut asker, service) = start(says("done")).await;
        service.respond(move |_| (status, "<html>").into_response());
        hold(&world, "a").await;
        for second in (0..=80).step_by(20) {
            ask(&mut asker).await;
            asker.find_keys().await.unwrap();
            let is_failing = !findings(&world, &service).await.is_empty();
            assert_eq!(is_failing, second >= 60, "{status} for {second} s");
            assert_eq!(world.plane.failing_addresses()["payments"], is_failing);
            pass(&world, 20).await;
        }
        service.answer(says("still_working"));
        ask(&mut asker).await;
        asker.find_keys().await.unwrap();
        assert_eq!(findings(&world, &service).await, [""; 0]);
    }
}

#[tokio::test]
async fn an_operator_can_ask_again_at_once_also_about_a_key_that_was_left_to_them() {
    let invalid = json!({ "answer": "done", "response": { "status": 201, "bdy": "{}" } });
    let (world, mut asker, service) = start(invalid).await;
    hold(&world, "left").await;
    ask(&mut asker).await;
    service.answer(says("still_working"));
    hold(&world, "pausing").await;
    ask(&mut asker).await;

    // An answer cannot get past a doubt because somebody has asked for it.
    service.answer(says("not_done"));
    assert_eq!(ask_again(&world, &["left", "pausing"]).await["asked"], 2);
    ask(&mut asker).await;
    assert!(record(&world, "pausing").await.is_closed());
    assert!(why_left_to_person(&world, "left").await.contains("\"done\" before"));
    pass(&world, 120).await;
    ask(&mut asker).await;
    assert_eq!(service.count(), 4);

    service.answer(json!({ "answer": "done", "response": { "status": 201 } }));
    ask_again(&world, &["left"]).await;
    ask(&mut asker).await;
    assert!(!is_held(&world, "left").await);
}

#[tokio::test]
async fn a_wish_for_a_question_says_why_a_key_gets_none() {
    let (world, mut asker, service) = start(says("not_done")).await;
    world.hold("under-hold").await;
    world.complete("paid").await;
    for (name, why) in [("under-hold", "did not say"), ("paid", "not unknown"), ("no", "not found")]
    {
        let result = ask_again(&world, &[name]).await;
        assert!(result["not_asked"][0]["why"].as_str().unwrap().contains(why), "{result}");
    }
    ask(&mut asker).await;
    assert_eq!(service.count(), 0);

    let ticket = run(&world, claim("a", OnAmbiguous::Ask, 1)).await;
    world.filter("a", FilterEvent::Fail(fail(&ticket, FailKind::Ambiguous))).await;
    let stranger = world.for_user("olga", only("another-namespace", Role::Operator)).await;
    assert_eq!(ask_again(&stranger, &["a"]).await["not_asked"][0]["why"], "The key was not found.");
}
