//! Lookups in a service's own API.

use std::path::Path;

use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use jiff::Timestamp;
use latchkey_api::questions::Answer;
use latchkey_core::operation::{Claim, Fail, FailKind, FilterEvent};
use latchkey_core::record::{ExecutionId, OnAmbiguous, State};
use serde_json::{Value, json};

use super::{
    Service, another_server, ask, hold_claim, is_held, pass, questions, record, run, says,
};
use crate::tests::keys::approvals::{self, change, key};
use crate::tests::world::{World, claim, defaults, fail, identity, outcome};
use crate::{Asker, Lookup};

fn by_label() -> Value {
    json!({
        "url": "?ref={label}", "records": "items", "label": "ref", "client": "owner.id",
        "created": "at", "done": { "status": ["paid", "sent"] },
    })
}

fn by_upstream_key() -> Value {
    json!({ "url": "/{upstream_key}", "records": "items", "created": "at", "done": {} })
}

async fn start(mut lookup: Value) -> (World, Asker, Service) {
    let service = Service::start(json!({})).await;
    lookup["url"] = format!("{}{}", service.url, lookup["url"].as_str().unwrap()).into();
    let lookup = Lookup::parse(&lookup.to_string(), Path::new("")).unwrap();
    let mut settings = defaults();
    settings.webhooks.add_lookup("payments", lookup).unwrap();

    let world = World::start_with(settings).await;
    let asker = world.plane.asker().unwrap();
    (world, asker, service)
}

fn labelled(name: &str) -> Claim {
    let mut claim = claim(name, OnAmbiguous::Hold, 1);
    "order-7".clone_into(&mut claim.subject.label);
    claim
}

/// A finished record of `order-7`, from this many seconds ago.
fn payment(world: &World, age_s: i64) -> Value {
    let at = Timestamp::from_microsecond(world.driver.moment().now.0 as i64 - age_s * 1_000_000);
    let at = at.unwrap().to_string();
    json!({ "ref": "order-7", "owner": { "id": "acme" }, "at": at, "status": "paid" })
}

fn list(service: &Service, records: &[Value]) {
    let body = json!({ "items": records }).to_string();
    service.respond(move |_| body.clone().into_response());
}

async fn last_answer(world: &World) -> Answer {
    questions(world, "a").await.answers.pop().unwrap().answer.known().unwrap()
}

#[tokio::test]
async fn only_one_finished_record_of_this_client_and_attempt_resolves_a_key() {
    let (world, mut asker, service) = start(by_label()).await;
    hold_claim(&world, labelled("a")).await;
    let paid = payment(&world, 0);
    let with = |field: &str, value: Value| {
        let mut changed = paid.clone();
        changed[field] = value;
        vec![changed]
    };

    for (records, answer) in [
        (vec![], Answer::NotFound),
        (vec![paid.clone(), paid.clone()], Answer::Unclear),
        (vec![payment(&world, 2)], Answer::Unclear),
        (vec![payment(&world, -7_200)], Answer::Unclear),
        (with("at", paid["at"].as_str().unwrap().replace('Z', "").into()), Answer::Unclear),
        (with("owner", json!({ "id": "globex" })), Answer::Unclear),
        (with("owner", Value::Null), Answer::Unclear),
        (with("ref", "order-77".into()), Answer::Unclear),
        (with("status", "failed".into()), Answer::Unclear),
    ] {
        list(&service, &records);
        ask(&mut asker).await;
        assert_eq!(last_answer(&world).await, answer, "{records:?}");
        assert!(is_held(&world, "a").await);
        pass(&world, 20).await;
    }

    list(&service, &[paid]);
    ask(&mut asker).await;
    let State::Completed { outcome, .. } = record(&world, "a").await.state else { panic!() };
    assert_eq!(outcome.status, 201);
    assert!(world.audit().await.iter().all(|entry| entry.reason.starts_with("A lookup")));
    assert!(world.audit().await.iter().all(|entry| entry.response.is_none()));
}

#[tokio::test]
async fn an_error_or_another_kind_of_answer_counts_as_none() {
    let (world, mut asker, service) = start(by_label()).await;
    hold_claim(&world, labelled("a")).await;
    let paid = json!({ "items": [payment(&world, 0)] }).to_string();
    let too_large = paid.clone() + &" ".repeat(1 << 20);

    for (status, body) in
        [(401, &*paid), (302, &paid), (404, "{}"), (200, "<html>"), (200, "{}"), (200, &too_large)]
    {
        let response = (StatusCode::from_u16(status).unwrap(), body.to_owned());
        service.respond(move |_| response.clone().into_response());
        ask(&mut asker).await;
        assert_eq!(last_answer(&world).await, Answer::NoAnswer);
        pass(&world, 20).await;
    }
    assert!(is_held(&world, "a").await);
    assert!(world.get("/status").await.to_string().contains("no valid answer"));
}

#[tokio::test]
async fn another_key_with_the_label_leaves_the_key_to_a_person_unless_the_upstream_key_names_it() {
    for (lookup, label_repeats, stays) in
        [(by_label(), false, true), (by_label(), true, true), (by_upstream_key(), false, false)]
    {
        let (world, mut asker, service) = start(lookup).await;
        let [mut stuck, mut later] = ["a", "b"].map(labelled);
        (stuck.terms.label_repeats, later.terms.label_repeats) = (label_repeats, label_repeats);
        hold_claim(&world, stuck).await;
        let ticket = run(&world, later).await;
        world.filter("b", FilterEvent::Complete { ticket, outcome: outcome("b") }).await;

        list(&service, &[payment(&world, 0)]);
        ask(&mut asker).await;
        assert_eq!(is_held(&world, "a").await, stays);
        pass(&world, 60).await;
        ask(&mut asker).await;
        assert_eq!(service.count(), 1);
    }
}

#[tokio::test]
async fn under_second_person_a_lookup_proposes_and_never_approves() {
    for is_person_first in [false, true] {
        let (world, mut asker, service) = start(by_upstream_key()).await;
        let ben = approvals::hold(&world, "a").await;
        if is_person_first {
            assert_eq!(change(&ben, "resolve", json!({ "status": 201 })).await, "needs_approval");
        }
        list(&service, &[payment(&world, 0)]);
        ask(&mut asker).await;
        assert!(is_held(&world, "a").await);
        assert!(key(&world).await["doubts"].to_string().contains("service_said_done"));
        assert_eq!(change(&world, "release", json!({})).await, "refused");
        if !is_person_first {
            assert_eq!(change(&world, "resolve", json!({ "status": 201 })).await, "resolved");
        }
    }
}

#[tokio::test]
async fn a_record_from_after_the_attempt_may_be_the_next_instalment() {
    let (world, mut asker, service) = start(by_label()).await;
    hold_claim(&world, labelled("a")).await;
    pass(&world, 6).await;
    list(&service, &[payment(&world, 0)]);
    ask(&mut asker).await;
    assert_eq!(last_answer(&world).await, Answer::Unclear);
}

#[tokio::test]
async fn a_key_that_was_only_looked_up_gets_no_question_that_could_release_it() {
    let (world, mut asker, service) = start(by_label()).await;
    hold_claim(&world, labelled("a")).await;
    let wish = json!({ "identities": [identity("a").to_hex()] });
    assert_eq!(world.post("/keys/ask", &wish).await.json()["asked"], 1);
    list(&service, &[]);
    ask(&mut asker).await;

    service.answer(says("not_done"));
    let asking = World { plane: another_server(&world, service.settings(false)).await, ..world };
    assert_eq!(asking.post("/keys/ask", &wish).await.json()["asked"], 0);
    pass(&asking, 60).await;
    ask(&mut asking.plane.asker().unwrap()).await;
    assert_eq!(service.count(), 1);
}

#[tokio::test]
async fn a_lookup_takes_over_a_key_about_which_no_server_asks_any_more() {
    for (is_trial, answer) in [(false, "still_working"), (true, "not_done")] {
        let (world, mut asker, service) = start(by_upstream_key()).await;
        hold_claim(&world, claim("a", OnAmbiguous::Ask, 1)).await;
        service.answer(says(answer));
        ask(&mut another_server(&world, service.settings(is_trial)).await.asker().unwrap()).await;

        pass(&world, 150).await;
        list(&service, &[payment(&world, 0)]);
        ask(&mut asker).await;
        assert_eq!((service.count(), is_held(&world, "a").await), (2, false));
    }
}

#[tokio::test]
async fn only_the_latest_attempt_says_when_a_record_can_have_been_made() {
    let (world, mut asker, service) = start(by_label()).await;
    let ticket = run(&world, labelled("a")).await;
    let lost = Fail { status: None, ..fail(&ticket, FailKind::Ambiguous) };
    world.filter("a", FilterEvent::Fail(lost)).await;
    pass(&world, 400).await;
    assert_eq!(change(&world, "release", json!({})).await, "released");
    hold_claim(&world, Claim { execution: ExecutionId([2; 16]), ..labelled("a") }).await;

    list(&service, &[payment(&world, 0)]);
    ask(&mut asker).await;
    assert!(!is_held(&world, "a").await);
}

#[tokio::test]
async fn a_key_without_a_label_gets_no_call() {
    let (world, mut asker, service) = start(by_label()).await;
    let mut unlabelled = labelled("a");
    unlabelled.subject.label.clear();
    hold_claim(&world, unlabelled).await;
    ask(&mut asker).await;
    assert_eq!((service.count(), last_answer(&world).await), (0, Answer::Unclear));
    assert!(questions(&world, "a").await.stopped_because.is_some());
}

#[test]
fn a_lookup_by_label_needs_all_fields_that_tell_its_record_from_others() {
    for field in ["label", "client", "created", "done"] {
        let mut lookup = by_label();
        lookup["url"] = "http://127.0.0.1/?ref={label}".into();
        lookup.as_object_mut().unwrap().remove(field);
        let error = Lookup::parse(&lookup.to_string(), Path::new("")).unwrap_err();
        assert!(error.contains(&format!("`{field}`")), "{error}");
    }
}
