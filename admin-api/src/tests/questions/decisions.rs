//! When a server asks, and when an answer does not decide its key.

use std::time::Duration;

use latchkey_api::access::Role;
use latchkey_api::questions::Answer;
use latchkey_core::operation::{Fail, FailKind, FilterEvent, Timing};
use latchkey_core::record::{OnAmbiguous, State};
use serde_json::json;

use super::{
    Service, another_server, ask, begin_asking, finish_asking, hold, hold_claim, is_held, pass,
    questions, record, run, says, start, why_left_to_person,
};
use crate::tests::keys::approvals::{change, key};
use crate::tests::world::{LEASE_US, SECOND_US, World, claim, fail, outcome};
use crate::{AdminSettings, GatewaySecrets, Rights, TokenError, create_token};

#[tokio::test]
async fn a_server_asks_only_about_held_keys_of_rules_that_ask() {
    let (world, mut asker, service) = start(says("done")).await;
    world.hold("holds").await;
    world.claim("runs", OnAmbiguous::Ask).await;
    let mut other_rule = claim("other-rule", OnAmbiguous::Ask, 1);
    "refunds".clone_into(&mut other_rule.subject.rule);
    hold_claim(&world, other_rule).await;
    ask(&mut asker).await;
    assert_eq!(service.count(), 0);

    pass(&world, LEASE_US / SECOND_US + 1).await;
    ask(&mut asker).await;
    assert_eq!(service.count(), 1);
    assert_eq!(service.questions.borrow()[0]["data"]["reason"], "gateway_lost");
    assert!(!record(&world, "runs").await.unresolved());

    let read_only = AdminSettings { read_only: true, ..service.settings(false) };
    assert!(another_server(&world, read_only).await.asker().is_none());
    assert!(world.restarted().await.plane.asker().is_none());
}

#[tokio::test]
async fn nobody_asks_while_a_gateway_listens() {
    let (world, mut asker, service) = start(says("not_done")).await;
    let ticket = world.claim("a", OnAmbiguous::Ask).await;
    let timing = Timing::TimedOut { listens: Duration::from_mins(1) };
    let timed_out = Fail { timing, status: None, ..fail(&ticket, FailKind::Ambiguous) };
    world.filter("a", FilterEvent::Fail(timed_out)).await;
    pass(&world, 59).await;
    ask(&mut asker).await;
    assert_eq!(service.count(), 0);

    pass(&world, 30).await;
    ask(&mut asker).await;
    assert_eq!(service.questions.borrow()[0]["data"]["reason"], "timeout");
    assert!(record(&world, "a").await.is_closed());
}

#[tokio::test]
async fn an_answer_about_an_earlier_attempt_decides_nothing_and_a_late_done_prevents_a_release() {
    for late_answer in ["not_done", "done"] {
        let (world, mut asker, service) = start(says(late_answer)).await;
        hold(&world, "a").await;
        service.hangs.send_replace(true);
        begin_asking(&mut asker).await;
        service.wait_for_questions(1).await;
        assert_eq!(change(&world, "release", json!({})).await, "released");
        hold_claim(&world, claim("a", OnAmbiguous::Ask, 2)).await;
        let before = record(&world, "a").await;
        service.hangs.send_replace(false);
        finish_asking(&mut asker).await;
        assert_eq!(record(&world, "a").await.state, before.state);
        let duplicates = world.driver.counts().await.unwrap().suspected_duplicates;
        assert_eq!(duplicates, u64::from(late_answer == "done"));

        service.answer(says("not_done"));
        ask(&mut asker).await;
        if late_answer == "done" {
            assert!(why_left_to_person(&world, "a").await.contains("\"done\" before"));
        } else {
            assert!(record(&world, "a").await.is_closed());
        }
    }
}

#[tokio::test]
async fn with_a_second_person_one_operator_approves_the_answer() {
    for (answer, action, body, result) in [
        ("done", "resolve", json!({ "status": 200 }), "resolved"),
        ("not_done", "release", json!({ "despite": ["still_working"] }), "released"),
    ] {
        let (world, mut asker, _) = start(says(answer)).await;
        let mut guarded = claim("a", OnAmbiguous::Ask, 1);
        guarded.terms.second_person = true;
        let ticket = run(&world, guarded).await;
        let hung_up =
            Fail { timing: Timing::HungUp, status: None, ..fail(&ticket, FailKind::Ambiguous) };
        world.filter("a", FilterEvent::Fail(hung_up)).await;
        ask(&mut asker).await;
        assert!(why_left_to_person(&world, "a").await.contains("second person"));
        let proposer = key(&world).await["proposal"]["actor"].take();
        assert!(proposer.as_str().unwrap().ends_with("(asked by Latchkey)"));

        assert_eq!(change(&world, action, body).await, result);
        assert_eq!(world.audit().await.pop().unwrap().proposed_by.as_deref(), proposer.as_str());
    }
}

#[tokio::test]
async fn an_operator_can_approve_a_response_that_only_the_service_may_supply() {
    let headers = json!({ "content-type": "application/json" });
    let response = json!({ "status": 200, "headers": headers, "body": "OK" });
    let (world, mut asker, _) = start(json!({ "answer": "done", "response": response })).await;
    let mut guarded = claim("a", OnAmbiguous::Ask, 1);
    guarded.terms.second_person = true;
    hold_claim(&world, guarded).await;
    ask(&mut asker).await;

    let headers = json!([{ "name": "content-type", "value": "application/json" }]);
    let with = |body| json!({ "status": 200, "response": { "headers": headers, "body": body } });
    assert!(change(&world, "resolve", with("Paid")).await.is_null());
    assert_eq!(change(&world, "resolve", with("OK")).await, "resolved");
}

#[tokio::test]
async fn an_answer_neither_approves_nor_replaces_the_proposal_of_a_person() {
    for answer in [json!({ "answer": "done", "response": { "status": 402 } }), says("not_done")] {
        let (world, mut asker, _) = start(answer).await;
        let mut guarded = claim("a", OnAmbiguous::Ask, 1);
        guarded.terms.second_person = true;
        hold_claim(&world, guarded).await;
        assert_eq!(change(&world, "release", json!({})).await, "needs_approval");
        ask(&mut asker).await;
        assert!(why_left_to_person(&world, "a").await.contains("anna"));
        assert_eq!(key(&world).await["proposal"]["actor"], "anna");
    }
}

#[tokio::test]
async fn no_token_can_have_the_name_of_a_service() {
    let world = World::start().await;
    let signer = GatewaySecrets::None.signer().await;
    for name in ["x for payments (asked by Latchkey)", "x (Asked by L\u{430}tchkey)."] {
        let rights = Rights::everywhere(Role::Operator, false);
        let created = create_token(&world.driver, &signer, name, rights, None).await;
        assert!(matches!(created, Err(TokenError::NameOfService)), "{name}");
    }
}

#[tokio::test]
async fn an_order_that_another_key_has_paid_is_resolved_but_not_released() {
    for answer in ["not_done", "done"] {
        let (world, mut asker, _) = start(says(answer)).await;
        hold(&world, "a").await;
        let mut second = claim("b", OnAmbiguous::Ask, 1);
        "label-of-a".clone_into(&mut second.subject.label);
        let ticket = run(&world, second).await;
        world.filter("b", FilterEvent::Complete { ticket, outcome: outcome("b") }).await;
        ask(&mut asker).await;
        if answer == "done" {
            assert!(matches!(record(&world, "a").await.state, State::Completed { .. }));
            assert!(questions(&world, "a").await.answers[0].result.contains("may have run twice"));
            assert_eq!(world.driver.counts().await.unwrap().suspected_duplicates, 1);
        } else {
            assert!(why_left_to_person(&world, "a").await.contains("succeeded with another key"));
        }
    }
}

#[tokio::test]
async fn without_the_gateways_secret_done_is_left_to_a_person() {
    let (world, _, service) = start(says("done")).await;
    hold(&world, "a").await;
    let settings = AdminSettings { secrets: GatewaySecrets::None, ..service.settings(false) };
    ask(&mut another_server(&world, settings).await.asker().unwrap()).await;
    assert!(why_left_to_person(&world, "a").await.contains("LATCHKEY_SECRET"));
    assert_eq!(questions(&world, "a").await.answers[0].answer, Answer::Done);
}

#[tokio::test]
async fn a_trial_changes_nothing_and_its_history_outlasts_the_decision() {
    let service = Service::start(says("not_done")).await;
    let world = World::start_with(service.settings(true)).await;
    let mut asker = world.plane.asker().unwrap();
    world.hold("a").await;
    hold(&world, "b").await;
    let before = [record(&world, "a").await, record(&world, "b").await];
    for _ in 0..2 {
        ask(&mut asker).await;
        pass(&world, 30).await;
    }
    assert_eq!(service.count(), 2);
    assert_eq!([record(&world, "a").await, record(&world, "b").await], before);
    assert!(world.audit().await.is_empty());

    assert_eq!(change(&world, "resolve", json!({ "status": 201 })).await, "resolved");
    let entry = questions(&world, "a").await.answers.remove(0);
    assert_eq!((entry.answer, entry.is_trial), (Answer::NotDone.into(), true));

    // After the trial, the server asks again, and follows only the new answer.
    ask(&mut another_server(&world, service.settings(false)).await.asker().unwrap()).await;
    assert_eq!(service.count(), 3);
    assert!(!is_held(&world, "b").await);
}
