//! Stored errors that clients keep getting, and the change that lets them run again.

use latchkey_api::access::Role;
use latchkey_api::audit::Action;
use latchkey_api::keys::rerun::RerunPreview;
use latchkey_api::keys::stored_errors::ReplayedErrorList;
use latchkey_core::label::KEYS_MAX;
use latchkey_core::operation::{Claim, FilterEvent, Reply};
use latchkey_core::record::{OnAmbiguous, Outcome, REST, Sealed};
use latchkey_core::seal::Lock;
use latchkey_core::time::micros;
use serde_json::{Value, json};

use super::store_cost::Cost;
use crate::Rights;
use crate::tests::auth::namespaces::only;
use crate::tests::world::{SECOND_US, World, claim, identity, outcome, secret};

/// A claim from a filter that keeps a trail.
fn request(name: &str, execution: u8) -> Claim {
    Claim { deliveries: vec![[0; 32]], ..claim(name, OnAmbiguous::Hold, execution) }
}

/// The first claim of the key `name` for `order`.
fn request_for(order: &str, name: &str) -> Claim {
    let mut claim = request(name, 1);
    order.clone_into(&mut claim.subject.label);
    claim
}

/// The key `name` of `order` gets `status`, a second after whatever came before.
async fn answer_next(world: &World, order: &str, name: &str, status: u16) {
    world.clock.advance(SECOND_US);
    world.driver.ping().await.unwrap();
    answer(world, request_for(order, name), status, None).await;
}

async fn answer(world: &World, claim: Claim, status: u16, location: Option<&str>) {
    let name = claim.subject.key.clone();
    let reply = world.filter(&name, FilterEvent::Claim(claim.clone())).await;
    let Reply::Claimed(claimed) = reply else { panic!("{name}: {reply:?}") };
    let ticket = claim.ticket(claimed);
    let identity = identity(&name);
    let lock = Lock { identity: &identity, key: &name, fingerprint: &ticket.candidate.fingerprint };
    let response = Outcome::Tombstone { status, location: location.map(Vec::from) };
    let sealed = lock.seal(&[secret()], [1; 16], response).unwrap();
    let outcome = Sealed { shows_no_work: true, ..sealed };
    world.filter(&name, FilterEvent::Complete { ticket, outcome }).await;
}

async fn retry_runs(world: &World, name: &str, execution: u8) -> bool {
    let replies = world.gateway(vec![FilterEvent::Claim(request(name, execution))]).await;
    matches!(replies[0], Reply::Claimed(_))
}

fn not_found() -> Value {
    json!({ "rule": "payments", "status": 404 })
}

async fn preview(world: &World, errors: &Value) -> Value {
    let response = world.post("/stored-errors/preview", errors).await;
    assert_eq!(response.status, 200, "{}", response.text);
    response.json()
}

async fn send(world: &World, errors: &Value, keys: &Value) -> Value {
    world.clock.advance(micros(REST));
    world.driver.ping().await.unwrap();
    let body = json!({ "errors": errors, "keys": keys, "reason": "bad deploy" });
    let response = world.post("/stored-errors/rerun", &body).await;
    assert_eq!(response.status, 200, "{}", response.text);
    response.json()
}

async fn rerun(world: &World, errors: &Value) -> Value {
    send(world, errors, &preview(world, errors).await["keys"]).await
}

#[tokio::test(start_paused = true)]
async fn after_a_bad_deploy_one_action_lets_200_retries_run_once_each() {
    let before_restart = World::start().await;
    let names: Vec<_> = (0..200).map(|number| format!("order-{number}")).collect();
    for name in &names {
        answer(&before_restart, request(name, 1), 404, None).await;
    }
    answer(&before_restart, request("paid", 1), 201, None).await;
    answer(&before_restart, request("declined", 1), 402, None).await;
    before_restart.endpoint.flush(true).await.unwrap();
    let world = before_restart.restarted().await;

    assert_eq!(rerun(&world, &not_found()).await["deleted"], 200);
    for name in &names {
        assert!(retry_runs(&world, name, 2).await, "{name}");
        assert!(!retry_runs(&world, name, 3).await, "{name}");
    }
    assert!(!retry_runs(&world, "paid", 2).await);
    assert!(!retry_runs(&world, "declined", 2).await);
    let entries = world.audit().await;
    assert_eq!(entries.iter().filter(|entry| entry.action == Action::Forget).count(), 400);
    assert_eq!(entries[0].reason, "bad deploy (stored status 404 of rule payments)");
}

#[tokio::test(start_paused = true)]
async fn the_keys_of_a_preview_share_one_search_for_other_keys() {
    let world = World::start().await;
    let mut unpaid = Vec::new();
    for number in 0..450 {
        let order = format!("order-{number}");
        answer(&world, request_for(&order, &order), 404, None).await;
        if number % 10 == 0 {
            answer(&world, request_for(&order, &format!("paid-{number}")), 201, None).await;
        } else {
            unpaid.push(identity(&order).to_hex());
        }
    }
    world.endpoint.flush(true).await.unwrap();

    let shown: RerunPreview = serde_json::from_value(preview(&world, &not_found()).await).unwrap();
    unpaid.sort();
    assert_eq!(Vec::from_iter(shown.keys.into_iter().map(|key| key.identity)), unpaid);

    // One pass over the index finds the errors, and a second one finds the successes.
    let path = "/stored-errors/preview";
    let of_nobody = json!({ "rule": "payments", "status": 404, "client": "nobody" });
    let one_pass = Cost::of_post(&world, path, &of_nobody).await;
    let all = Cost::of_post(&world, path, &not_found()).await;
    assert!(one_pass.listed > 0 && all.listed <= 2 * one_pass.listed, "{one_pass:?}, {all:?}");
}

#[tokio::test]
async fn replayed_errors_are_listed_and_leave_the_overview_after_the_change() {
    let world = World::start().await;
    answer(&world, request("a", 1), 404, None).await;
    answer(&world, request("paid", 1), 201, None).await;
    for (name, execution) in [("a", 2), ("a", 3), ("paid", 2)] {
        assert!(!retry_runs(&world, name, execution).await);
    }
    let errors = world.get("/stored-errors").await["errors"].take();
    assert_eq!(errors.as_array().unwrap().len(), 1, "{errors}");
    assert_eq!((&errors[0]["status"], &errors[0]["replays"]), (&json!(404), &json!(2)));
    assert_eq!(world.get("/overview").await["replayed_errors"], errors);
    rerun(&world, &not_found()).await;
    assert_eq!(world.get("/overview").await["replayed_errors"], json!([]));
}

/// The key `name` gets `status` through `server`, which counts that.
async fn store_through(server: &World, name: &str, status: u16) {
    let ticket = server.claim(name, OnAmbiguous::Hold).await;
    let outcome = Sealed { status, ..outcome(name) };
    server.gateway(vec![FilterEvent::Complete { ticket, outcome }]).await;
    server.endpoint.flush(true).await.unwrap();
}

#[tokio::test]
async fn errors_and_redirects_that_nobody_has_retried_are_listed_for_a_day() {
    let world = World::start().await;
    let other_server = world.restarted().await;
    let first_at_us = world.clock.now().0;
    store_through(&world, "a", 404).await;
    store_through(&world, "paid", 201).await;
    world.clock.advance(SECOND_US);
    store_through(&other_server, "b", 404).await;
    world.clock.advance(SECOND_US);
    store_through(&world, "signed-out", 302).await;

    let errors = world.get("/stored-errors").await["errors"].take();
    let statuses: Vec<_> = errors.as_array().unwrap().iter().map(|row| &row["status"]).collect();
    assert_eq!(statuses, [302, 404], "{errors}");
    let stored =
        json!({ "keys": 2, "first_at_us": first_at_us, "last_at_us": first_at_us + SECOND_US });
    assert_eq!((&errors[1]["stored"], &errors[1]["replays"]), (&stored, &json!(0)));
    // A few errors that nobody retries are normal, so the overview does not warn of them.
    assert_eq!(world.get("/overview").await["replayed_errors"], json!([]));

    for minute in 0..25 * 60 {
        world.clock.advance(60 * SECOND_US);
        world.driver.ping().await.unwrap();
        if minute == 20 * 60 {
            store_through(&world, "c", 404).await;
        }
    }
    let errors = world.get("/stored-errors").await["errors"].take();
    assert_eq!(errors.as_array().unwrap().len(), 1, "{errors}");
    assert_eq!(errors[0]["stored"]["keys"], 1);
}

#[tokio::test]
async fn only_the_selected_time_runs_again() {
    let world = World::start().await;
    answer(&world, request("before", 1), 404, None).await;
    world.clock.advance(SECOND_US);
    let from_us = world.driver.ping().await.unwrap().0;
    answer(&world, request("during", 1), 404, None).await;
    let errors = json!({ "rule": "payments", "status": 404, "from_us": from_us });
    assert_eq!(rerun(&world, &errors).await["deleted"], 1);
    assert!(!retry_runs(&world, "before", 2).await);
}

#[tokio::test(start_paused = true)]
async fn only_the_selected_endpoint_and_client_run_again() {
    let world = World::start().await;
    let requests = [("a", "POST /chats/1"), ("b", "PUT /chats/2"), ("c", "POST /chats/import")];
    for (name, line) in requests {
        let mut claim = request(name, 1);
        line.clone_into(&mut claim.subject.request);
        answer(&world, claim, 404, None).await;
    }

    let mut errors =
        json!({ "rule": "payments", "status": 404, "method": "POST", "path": "/chats/{id}" });
    errors["client"] = "globex".into();
    assert_eq!(preview(&world, &errors).await["keys"], json!([]));
    errors["client"] = "acme".into();
    assert_eq!(rerun(&world, &errors).await["deleted"], 1);
    for (name, _) in requests {
        assert_eq!(retry_runs(&world, name, 2).await, name == "a", "{name}");
    }
}

#[tokio::test]
async fn a_redirect_to_the_login_runs_again_and_one_to_a_receipt_does_not() {
    let world = World::start().await;
    answer(&world, request("signed-out", 1), 302, Some("/login")).await;
    answer(&world, request("paid", 1), 302, Some("/login/receipts/7")).await;
    for status in [201, 302, 408, 409, 500] {
        let errors = json!({ "rule": "payments", "status": status });
        world.post("/stored-errors/preview", &errors).await.check(422, "unprocessable");
    }
    let errors = json!({ "rule": "payments", "status": 302, "location": "/login" });
    let skipped = json!([{ "reason": "other_location", "keys": 1 }]);
    assert_eq!(preview(&world, &errors).await["skipped"], skipped);
    rerun(&world, &errors).await;
    assert!(retry_runs(&world, "signed-out", 2).await);
    assert!(!retry_runs(&world, "paid", 2).await);
}

#[tokio::test]
async fn an_order_that_another_key_pays_after_the_preview_does_not_run_again() {
    let world = World::start().await;
    answer(&world, request("first", 1), 404, None).await;
    let keys = preview(&world, &not_found()).await["keys"].take();
    let mut second = request("second", 1);
    second.subject.label = request("first", 1).subject.label;
    answer(&world, second, 201, None).await;
    let skipped = json!([{ "reason": "other_key", "keys": 1 }]);
    assert_eq!(send(&world, &not_found(), &keys).await["skipped"], skipped);
    assert!(!retry_runs(&world, "first", 2).await);
}

#[tokio::test]
async fn only_the_last_key_of_an_order_runs_again_however_often_you_ask() {
    let world = World::start().await;
    answer_next(&world, "1001", "declined", 402).await;
    answer_next(&world, "1001", "first", 404).await;
    answer_next(&world, "1001", "last", 404).await;
    world.endpoint.flush(true).await.unwrap();
    let skipped = json!([{ "reason": "other_key_failed", "keys": 1 }]);
    assert_eq!(preview(&world, &not_found()).await["skipped"], skipped);
    assert_eq!(rerun(&world, &not_found()).await["deleted"], 1);

    let keys =
        json!([{ "identity": identity("first").to_hex(), "seen": world.seen("first").await }]);
    assert_eq!(send(&world, &not_found(), &keys).await["skipped"], skipped);
    assert!(!retry_runs(&world, "first", 2).await);
    assert!(retry_runs(&world, "last", 2).await);
}

#[tokio::test]
async fn a_key_stays_if_an_earlier_key_of_its_order_can_run_already() {
    let world = World::start().await;
    answer_next(&world, "1001", "first", 404).await;
    world.endpoint.flush(true).await.unwrap();
    assert_eq!(rerun(&world, &not_found()).await["deleted"], 1);
    answer_next(&world, "1001", "last", 404).await;
    let skipped = json!([{ "reason": "other_key_failed", "keys": 1 }]);
    assert_eq!(preview(&world, &not_found()).await["skipped"], skipped);
}

#[tokio::test]
async fn a_key_stays_if_another_key_of_its_order_runs_or_may_have_paid() {
    let world = World::start().await;
    world.filter("running", FilterEvent::Claim(request_for("1001", "running"))).await;
    world.hold("held").await;
    answer_next(&world, "1003", "conflict", 409).await;
    for (order, name) in [("1001", "a"), ("label-of-held", "b"), ("1003", "c")] {
        answer_next(&world, order, name, 404).await;
    }
    let skipped = json!([{ "reason": "other_key", "keys": 3 }]);
    assert_eq!(preview(&world, &not_found()).await["skipped"], skipped);
}

#[tokio::test]
async fn an_operator_of_another_namespace_finds_and_deletes_nothing() {
    let anna = World::start().await;
    let ben = anna.for_user("ben", only("cards", Role::Operator)).await;
    answer(&anna, request("a", 1), 404, None).await;
    assert!(!retry_runs(&anna, "a", 2).await);
    assert_eq!(ben.get("/stored-errors").await["errors"], json!([]));
    let found = preview(&ben, &not_found()).await;
    assert_eq!((&found["keys"], &found["skipped"]), (&json!([]), &json!([])));
    let keys = preview(&anna, &not_found()).await["keys"].take();
    assert_eq!(send(&ben, &not_found(), &keys).await["deleted"], 0);
    assert!(!retry_runs(&anna, "a", 3).await);
}

#[tokio::test]
async fn a_key_that_no_preview_has_shown_is_checked_too() {
    let world = World::start().await;
    answer(&world, request("paid", 1), 201, None).await;
    let keys = json!([{ "identity": identity("paid").to_hex(), "seen": world.seen("paid").await }]);
    assert_eq!(send(&world, &not_found(), &keys).await["deleted"], 0);
    assert!(!retry_runs(&world, "paid", 2).await);
}

#[tokio::test]
async fn a_rule_with_a_second_person_needs_both() {
    let anna = World::start().await;
    let ben = anna.for_user("ben", Rights::everywhere(Role::Operator, false)).await;
    let mut claim = request("a", 1);
    claim.terms.second_person = true;
    answer(&anna, claim, 404, None).await;
    assert_eq!(rerun(&anna, &not_found()).await["needs_approval"], 1);
    assert!(!retry_runs(&anna, "a", 2).await);
    assert_eq!(rerun(&ben, &not_found()).await["deleted"], 1);
}

#[tokio::test]
async fn a_rerun_counts_only_for_the_proposal_that_its_preview_has_shown() {
    let anna = World::start().await;
    let ben = anna.for_user("ben", Rights::everywhere(Role::Operator, false)).await;
    let mut claim = request("a", 1);
    claim.terms.second_person = true;
    answer(&anna, claim, 404, None).await;
    let is_left_out = |result: Value| result["skipped"][0]["reason"] == "changed";

    // Ben means to propose, and must not approve what Anna has proposed meanwhile.
    let mut shown = preview(&ben, &not_found()).await;
    let read: RerunPreview = serde_json::from_value(shown.clone()).unwrap();
    assert!(read.sentences(|_| String::new()).join(" ").contains("1 key: Your change is only a"));
    let before_proposal = shown["keys"].take();
    assert_eq!(rerun(&anna, &not_found()).await["needs_approval"], 1);
    assert!(is_left_out(send(&ben, &not_found(), &before_proposal).await));

    // His approval must not bring back what she has withdrawn.
    let with_proposal = preview(&ben, &not_found()).await["keys"].take();
    let withdrawal = json!({ "proposal": with_proposal[0]["proposal"], "reason": "not yet" });
    let path = format!("/keys/{}/proposal/withdraw", identity("a").to_hex());
    assert_eq!(anna.post(&path, &withdrawal).await.status, 200);
    assert!(is_left_out(send(&ben, &not_found(), &with_proposal).await));
    assert!(!retry_runs(&anna, "a", 2).await);
}

#[tokio::test]
async fn the_list_tells_the_hour_of_a_bad_deploy_from_the_errors_of_every_day() {
    let world = World::start().await;
    for (hour, errors) in [1, 5, 2].into_iter().enumerate() {
        for number in 0..errors {
            store_through(&world, &format!("order-{hour}-{number}"), 404).await;
        }
        world.clock.advance(3_600 * SECOND_US);
        world.driver.ping().await.unwrap();
    }

    let list: ReplayedErrorList =
        serde_json::from_value(world.get("/stored-errors").await).unwrap();
    let listed = &list.errors[0];
    assert_eq!(Vec::from_iter(listed.hours.iter().map(|hour| hour.keys)), [1, 5, 2]);
    assert_eq!(listed.peak(), Some(listed.hours[1]));
}

#[tokio::test]
async fn an_order_that_an_expired_key_has_paid_does_not_run_again() {
    let world = World::start().await;
    answer_next(&world, "1001", "paid", 201).await;
    world.driver.bookkeeping().labels.flush().await.unwrap();
    world.driver.bookkeeping().search.flush().await.unwrap();
    for _ in 0..3_601 {
        world.clock.advance(SECOND_US);
        world.driver.ping().await.unwrap();
    }
    answer_next(&world, "1001", "again", 404).await;
    answer_next(&world, "1002", "unpaid", 404).await;
    assert_eq!(rerun(&world, &not_found()).await["deleted"], 1);
    assert!(!retry_runs(&world, "again", 2).await);
    assert!(retry_runs(&world, "unpaid", 2).await);
}

#[tokio::test]
async fn an_order_does_not_run_again_if_other_clients_hide_its_expired_payment() {
    let world = World::start().await;
    answer_next(&world, "1001", "paid", 201).await;
    for number in 0..=KEYS_MAX {
        world.clock.advance(SECOND_US);
        world.driver.ping().await.unwrap();
        let mut other = request_for("1001", "paid");
        other.subject.client = format!("client-{number}");
        let Reply::Claimed(claimed) =
            world.gateway(vec![FilterEvent::Claim(other.clone())]).await.remove(0)
        else {
            panic!("not claimed");
        };
        let complete =
            FilterEvent::Complete { ticket: other.ticket(claimed), outcome: outcome("paid") };
        world.gateway(vec![complete]).await;
    }
    world.driver.bookkeeping().labels.flush().await.unwrap();
    world.driver.bookkeeping().search.flush().await.unwrap();
    for _ in 0..3_601 {
        world.clock.advance(SECOND_US);
        world.driver.ping().await.unwrap();
    }

    answer_next(&world, "1001", "again", 404).await;
    answer_next(&world, "1002", "unpaid", 404).await;
    assert_eq!(rerun(&world, &not_found()).await["deleted"], 1);
    assert!(!retry_runs(&world, "again", 2).await);
}

/// Deletes the key `name` on its own, as an approval does.
async fn delete(world: &World, name: &str, despite: &[&str]) -> Value {
    let path = format!("/keys/{}/forget", identity(name).to_hex());
    let body = json!({ "seen": world.seen(name).await, "reason": "agreed", "despite": despite });
    world.post(&path, &body).await.json()
}

#[tokio::test]
async fn the_approval_of_one_key_notices_that_another_key_has_paid_since_the_proposal() {
    let anna = World::start().await;
    let ben = anna.for_user("ben", Rights::everywhere(Role::Operator, false)).await;
    for (order, name) in [("1001", "paid-since"), ("1002", "unpaid")] {
        let mut claim = request_for(order, name);
        claim.terms.second_person = true;
        answer(&anna, claim, 404, None).await;
    }
    assert_eq!(rerun(&anna, &not_found()).await["needs_approval"], 2);
    answer_next(&anna, "1001", "new", 201).await;

    assert_eq!(delete(&ben, "unpaid", &[]).await["outcome"], "forgotten");
    let paid = "other_key_succeeded";
    assert_eq!(delete(&ben, "paid-since", &[]).await["doubts"][0]["kind"], paid);

    // Both have to override a doubt that the first operator has not seen.
    assert_eq!(delete(&ben, "paid-since", &[paid]).await["outcome"], "needs_approval");
    assert_eq!(delete(&anna, "paid-since", &[]).await["doubts"][0]["kind"], paid);
    assert_eq!(delete(&anna, "paid-since", &[paid]).await["outcome"], "forgotten");
}

#[tokio::test(start_paused = true)]
async fn a_preview_that_is_cut_says_where_the_next_one_begins() {
    let world = World::start().await;
    for number in 0..1_003 {
        answer(&world, request(&format!("order-{number}"), 1), 404, None).await;
    }
    let mut errors = not_found();
    errors["after"] = preview(&world, &errors).await["next"].take();
    let rest = preview(&world, &errors).await;
    assert_eq!(rest["keys"].as_array().unwrap().len(), 3);
    assert!(rest["next"].is_null());
}
