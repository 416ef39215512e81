//! What a question says, and which responses count as answers.

use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use latchkey_api::audit::Action;
use latchkey_api::questions::Answer;
use latchkey_core::operation::{FailKind, FilterEvent};
use latchkey_core::record::{self, OnAmbiguous, Outcome, State, Strangers};
use serde_json::json;

use super::{
    Service, answer_to, ask, hold, hold_claim, is_held, pass, questions, record, run, says, start,
    why_left_to_person,
};
use crate::secrets::seal::ResponseCipher;
use crate::tests::world::{World, claim, defaults, fail, identity, upstream_key};
use crate::{QuestionCount, host_of};

async fn stored_outcome(world: &World, name: &str) -> Outcome {
    let record = record(world, name).await;
    let State::Completed { outcome, .. } = &record.state else { panic!("{:?}", record.state) };
    let cipher = ResponseCipher::new(&defaults().secrets, identity(name), &record).await.unwrap();
    cipher.open(outcome, name).unwrap()
}

#[tokio::test]
async fn a_question_describes_the_attempt_and_still_working_decides_nothing() {
    let (world, mut asker, service) =
        start(json!({ "answer": "still_working", "detail": "at\nthe bank" })).await;
    let ticket = hold(&world, "a").await;
    pass(&world, 2).await;
    ask(&mut asker).await;
    let expected = json!({
        "type": "latchkey.question",
        "timestamp": "2027-01-15T08:00:02Z",
        "data": {
            "key": upstream_key("a"), "fence": ticket.fence.0, "attempt": 1, "label": "label-of-a",
            "client": "acme", "rule": "payments", "namespace": "prod", "request": "POST /payments",
            "request_id": "request-of-a", "reason": "unclear_status", "last_status": 500,
            "first_attempt_at": "2027-01-15T08:00:00Z", "last_attempt_at": "2027-01-15T08:00:00Z",
            "unknown_since": "2027-01-15T08:00:00Z",
        },
    });
    assert_eq!(*service.questions.borrow(), [expected]);
    assert!(is_held(&world, "a").await);
    let history = questions(&world, "a").await;
    assert_eq!(history.answers[0].detail, "at the bank");
    assert!(history.next_at_us.is_some());
    let count =
        QuestionCount { rule: "payments".to_owned(), answer: Answer::StillWorking, count: 1 };
    assert_eq!(world.plane.question_counts(), [count]);
}

#[tokio::test]
async fn done_stores_the_response_in_the_name_of_the_service() {
    let response = |body: &[u8]| {
        let headers = [b"1", b"2"].map(|value| ("x-part".to_owned(), value.to_vec())).to_vec();
        Outcome::Response(record::Response::new(201, headers, body.to_vec()))
    };
    let headers = json!({ "X-Part": ["1", "2"] });
    for (supplied, expected) in [
        (json!(null), Outcome::Tombstone { status: 200, location: None }),
        (json!({ "status": 402 }), Outcome::Tombstone { status: 402, location: None }),
        (json!({ "status": 201, "headers": headers, "body": "paid" }), response(b"paid")),
        (json!({ "status": 201, "headers": headers, "body_base64": "/wA=" }), response(&[255, 0])),
    ] {
        let members = json!({ "answer": "done", "response": supplied });
        let (world, mut asker, service) = start(members).await;
        hold(&world, "a").await;
        ask(&mut asker).await;
        assert_eq!(stored_outcome(&world, "a").await, expected);

        let entry = world.audit().await.pop().unwrap();
        assert_eq!(entry.action, Action::Resolve);
        assert_eq!(
            entry.actor,
            format!("{} for payments (asked by Latchkey)", host_of(&service.url))
        );
        let answers = questions(&world, "a").await.answers;
        assert_eq!((answers.len(), answers[0].count), (1, 1));
        assert_eq!(
            (answers[0].answer, answers[0].status),
            (Answer::Done.into(), Some(expected.status()))
        );
    }
}

#[tokio::test]
async fn done_means_what_its_outcome_header_says() {
    for (word, is_success, is_pending) in
        [("declined", false, false), ("pending", true, true), ("succeeded", true, false)]
    {
        let response = json!({ "status": 200, "headers": { "Idempotency-Outcome": word } });
        let (world, mut asker, _service) =
            start(json!({ "answer": "done", "response": response })).await;
        hold(&world, "a").await;
        ask(&mut asker).await;
        let record = record(&world, "a").await;
        assert!(matches!(record.state, State::Completed { .. }), "{word}: {record:?}");
        assert_eq!(
            (record.known_success().is_some(), record.is_pending()),
            (is_success, is_pending),
            "{word}"
        );
    }
}

#[tokio::test]
async fn not_done_lets_a_retry_run_more_often_than_the_limit_for_unknown_attempts() {
    let (world, mut asker, service) = start(says("not_done")).await;
    for execution in 1..=4 {
        let ticket = run(&world, claim("a", OnAmbiguous::Ask, execution)).await;
        world.filter("a", FilterEvent::Fail(fail(&ticket, FailKind::Ambiguous))).await;
        ask(&mut asker).await;
        assert!(record(&world, "a").await.is_closed());
        assert_eq!(world.audit().await.pop().unwrap().action, Action::Release);
        pass(&world, 5).await;
    }
    assert!(!record(&world, "a").await.has_used_all_attempts());
    ask(&mut asker).await;
    assert_eq!(service.count(), 4);
    assert_eq!(questions(&world, "a").await.answers.len(), 4);
}

#[tokio::test]
async fn anything_but_an_explicit_answer_about_this_attempt_decides_nothing() {
    type SetUp = fn(&Service);
    let cases: [(&str, SetUp); 11] = [
        ("404", |service| {
            service.respond(|it| {
                (StatusCode::NOT_FOUND, answer_to(it, &says("not_done"))).into_response()
            });
        }),
        ("302", |service| {
            service.respond(|_| (StatusCode::FOUND, [("location", "/elsewhere")]).into_response());
        }),
        ("not a JSON object", |service| service.respond(|_| StatusCode::OK.into_response())),
        ("not a JSON object", |service| {
            service.respond(|it| {
                let list = json!([it["data"]["key"], it["data"]["fence"], "not_done", null, null]);
                list.to_string().into_response()
            });
        }),
        ("not a JSON object", |service| {
            service.respond(|it| {
                let twice =
                    answer_to(it, &says("not_done")).replacen('{', r#"{"answer":"done","#, 1);
                twice.into_response()
            });
        }),
        ("not a JSON object", |service| {
            service.answer(json!({ "answer": "not_done", "fence": null }))
        }),
        ("another key", |service| service.answer(json!({ "answer": "not_done", "key": "b" }))),
        ("another attempt", |service| service.answer(json!({ "answer": "not_done", "fence": 7 }))),
        ("`answer` is not", |service| service.answer(says("NOT_DONE"))),
        ("has a `response`", |service| {
            service.answer(json!({ "answer": "not_done", "response": { "status": 201 } }));
        }),
        ("larger than", |service| {
            service.answer(json!({ "answer": "not_done", "detail": "x".repeat(5 << 20) }));
        }),
    ];
    for (why, set_up) in cases {
        let (world, mut asker, service) = start(json!({})).await;
        set_up(&service);
        hold(&world, "a").await;
        let before = record(&world, "a").await;
        ask(&mut asker).await;
        assert_eq!(record(&world, "a").await, before, "{why}");
        assert_eq!(service.count(), 1, "{why}");
        let entry = questions(&world, "a").await.answers.remove(0);
        assert_eq!(entry.answer, Answer::NoAnswer, "{why}");
        assert!(entry.detail.contains(why), "{why}: {}", entry.detail);
    }
}

#[tokio::test]
async fn a_response_that_comes_too_late_decides_nothing() {
    let service = Service::start(says("not_done")).await;
    service.hangs.send_replace(true);
    let mut world = World::start_with(service.settings(false)).await;
    let admin = Arc::get_mut(&mut world.plane.0).unwrap();
    admin.webhooks = admin.webhooks.clone().with_timeout(Duration::from_millis(50));
    hold(&world, "a").await;
    ask(&mut world.plane.asker().unwrap()).await;
    assert!(is_held(&world, "a").await);
    assert_eq!(questions(&world, "a").await.answers[0].answer, Answer::NoAnswer);
}

#[tokio::test]
async fn done_with_a_response_that_cannot_be_stored_is_left_to_a_person() {
    for response in [
        json!({ "status": 201, "headers": { "set-cookie": "a=b" }, "body": "" }),
        json!({ "status": 99 }),
        json!({ "status": 503 }),
        json!({ "status": 429, "body": "later" }),
        json!({ "status": 201, "bdy": "paid" }),
        json!({ "body": "no status" }),
        json!({ "status": 201, "body": { "id": 7 } }),
        json!({ "status": 201, "body_base64": "?" }),
        json!({ "status": 201, "body": "", "body_base64": "" }),
    ] {
        let (world, mut asker, _) = start(json!({ "answer": "done", "response": response })).await;
        hold(&world, "a").await;
        ask(&mut asker).await;
        assert!(why_left_to_person(&world, "a").await.contains("do not release"), "{response}");
        assert_eq!(questions(&world, "a").await.answers[0].answer, Answer::Done);
    }
}

#[tokio::test]
async fn done_with_a_misplaced_status_is_not_taken_for_a_success() {
    for members in [
        json!({ "answer": "done", "status": 402 }),
        json!({ "answer": "done", "status": 402, "response": { "status": 201 } }),
        json!({ "answer": "done", "body": "paid", "response": { "status": 201 } }),
        json!({ "answer": "done", "respons": { "status": 402 } }),
    ] {
        let (world, mut asker, _) = start(members).await;
        hold(&world, "a").await;
        ask(&mut asker).await;
        assert!(why_left_to_person(&world, "a").await.contains("belong in `response`"));
    }
}

#[tokio::test]
async fn other_unknown_members_are_ignored() {
    let members = json!({ "answer": "done", "response": { "status": 402 }, "order": [1] });
    let (world, mut asker, _) = start(members).await;
    hold(&world, "a").await;
    ask(&mut asker).await;
    assert_eq!(stored_outcome(&world, "a").await.status(), 402);
}

#[tokio::test]
async fn the_refusal_of_an_event_that_anyone_could_have_forged_is_left_to_a_person() {
    let refused = json!({ "answer": "done", "response": { "status": 400 } });
    let (world, mut asker, _) = start(refused).await;
    let mut event = claim("a", OnAmbiguous::Ask, 1);
    event.terms.strangers = Some(Strangers { keys_max: 10, is_certain: true, are_events: true });
    hold_claim(&world, event).await;
    ask(&mut asker).await;
    assert!(why_left_to_person(&world, "a").await.contains("forged"));
}
