//! A "done" is true whatever people have decided meanwhile, and whether or not it can resolve its key.

use latchkey_core::record::{OnAmbiguous, State};
use latchkey_state::{Collection, Name};
use serde_json::{Value, json};

use super::{
    ask, begin_asking, finish_asking, hold, hold_claim, is_held, pass, questions, record, run,
    says, start,
};
use crate::tests::keys::approvals::{change, key};
use crate::tests::monitoring::duplicates::causes;
use crate::tests::world::{World, claim, identity};

/// The service says "done" just after a person's `action`.
async fn overtaken_by(action: &str, body: Value) -> World {
    answer_overtaken_by(says("done"), action, body).await
}

async fn answer_overtaken_by(answer: Value, action: &str, body: Value) -> World {
    let (world, mut asker, service) = start(answer).await;
    hold(&world, "a").await;
    service.hangs.send_replace(true);
    begin_asking(&mut asker).await;
    service.wait_for_questions(1).await;
    change(&world, action, body).await;
    service.hangs.send_replace(false);
    finish_asking(&mut asker).await;
    world
}

async fn duplicates(world: &World) -> u64 {
    world.driver.counts().await.unwrap().suspected_duplicates
}

#[tokio::test]
async fn done_undoes_a_release_whose_retry_has_not_come_yet() {
    let world = overtaken_by("release", json!({})).await;
    let state = record(&world, "a").await.state;
    assert!(matches!(state, State::Completed { outcome, .. } if outcome.status == 200));
    assert_eq!(duplicates(&world).await, 0);
}

#[tokio::test]
async fn done_after_a_person_has_recorded_a_failure_counts_as_a_suspected_duplicate() {
    let world = overtaken_by("resolve", json!({ "status": 402 })).await;
    assert_eq!(duplicates(&world).await, 1);
    assert_eq!(causes(&world).await, ["late_done"]);
    assert!(questions(&world, "a").await.answers[0].result.contains("may have run twice"));
    pass(&world, 6).await;
    assert_eq!(change(&world, "forget", json!({})).await, "refused");

    let world = overtaken_by("resolve", json!({ "status": 201 })).await;
    assert_eq!(duplicates(&world).await, 0);
}

#[tokio::test]
async fn a_done_that_could_not_resolve_its_key_is_a_doubt_against_a_release_and_a_failure() {
    let invalid = json!({ "answer": "done", "response": { "body": "no status" } });
    let (world, mut asker, _) = start(invalid).await;
    hold(&world, "a").await;
    ask(&mut asker).await;
    let doubts = key(&world).await["doubts"].take();
    assert_eq!(doubts["release"][0]["kind"], "service_said_done");
    assert_eq!(doubts["failure"], doubts["release"]);
    assert_eq!(doubts["success"], json!([]));

    assert_eq!(change(&world, "release", json!({})).await, "refused");
    assert!(is_held(&world, "a").await);
    let despite = json!({ "despite": ["service_said_done"] });
    assert_eq!(change(&world, "release", despite).await, "released");
}

#[tokio::test]
async fn done_ends_a_proposal_to_release_the_key() {
    let (world, mut asker, _) = start(says("done")).await;
    let mut guarded = claim("a", OnAmbiguous::Ask, 1);
    guarded.terms.second_person = true;
    hold_claim(&world, guarded).await;
    assert_eq!(change(&world, "release", json!({})).await, "needs_approval");
    ask(&mut asker).await;
    assert_eq!(key(&world).await["proposal"]["action"], "resolve");
    assert_eq!(change(&world, "release", json!({})).await, "refused");
}

#[tokio::test]
async fn two_held_keys_of_one_order_that_are_both_done_count_as_a_suspected_duplicate() {
    for labels_repeat in [false, true] {
        let (world, mut asker, _) = start(says("done")).await;
        for name in ["a", "b"] {
            let mut payment = claim(name, OnAmbiguous::Ask, 1);
            "order-1".clone_into(&mut payment.subject.label);
            payment.terms.label_repeats = labels_repeat;
            hold_claim(&world, payment).await;
        }
        ask(&mut asker).await;
        assert_eq!(world.get("/keys").await["total"], 0);
        assert_eq!(duplicates(&world).await > 0, !labels_repeat);
    }
}

#[tokio::test]
async fn done_while_another_key_pays_the_order_counts_as_a_suspected_duplicate() {
    let (world, mut asker, _) = start(says("done")).await;
    hold(&world, "a").await;
    let mut second = claim("b", OnAmbiguous::Ask, 1);
    "label-of-a".clone_into(&mut second.subject.label);
    run(&world, second).await;
    ask(&mut asker).await;
    assert_eq!(duplicates(&world).await, 1);
    assert_eq!(causes(&world).await, ["order_paid_twice"]);
}

#[tokio::test]
async fn done_for_a_key_that_was_deleted_during_the_question_gets_an_entry() {
    let (world, mut asker, service) = start(says("done")).await;
    hold(&world, "a").await;
    service.hangs.send_replace(true);
    begin_asking(&mut asker).await;
    service.wait_for_questions(1).await;
    world.driver.side_data().delete(Collection::Records, Name(identity("a").0)).await.unwrap();
    service.hangs.send_replace(false);
    finish_asking(&mut asker).await;
    assert_eq!(causes(&world).await, ["late_done"]);
}

#[tokio::test]
async fn a_rejection_with_an_invalid_response_is_not_taken_for_a_success() {
    for declined in [
        json!({ "answer": "done", "response": { "status": 402, "body": { "error": "declined" } } }),
        json!({ "answer": "done", "status": 402 }),
    ] {
        let (world, mut asker, _) = start(declined).await;
        hold(&world, "a").await;
        ask(&mut asker).await;
        assert_eq!(questions(&world, "a").await.answers[0].status, Some(402));
        assert_eq!(change(&world, "resolve", json!({ "status": 402 })).await, "resolved");
    }
}

#[tokio::test]
async fn the_history_says_when_an_answer_contradicts_a_success_that_a_person_has_recorded() {
    for answer in [says("not_done"), json!({ "answer": "done", "response": { "status": 402 } })] {
        let world = answer_overtaken_by(answer, "resolve", json!({ "status": 201 })).await;
        assert!(questions(&world, "a").await.answers[0].result.contains("contradicts"));
    }
}
