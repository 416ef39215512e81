//! Every way to decide a key checks its doubts first.

use std::time::Duration;

use latchkey_api::access::Role;
use latchkey_core::label::history_name;
use latchkey_core::operation::{Claim, FailKind, FilterEvent, Reply, Ticket};
use latchkey_core::record::{FinalKind, OnAmbiguous};
use latchkey_state::faulty::Fault;
use latchkey_state::tables::Text;
use latchkey_state::{Collection, Kept, Name};
use serde_json::{Value, json};

use crate::Rights;
use crate::tests::world::{LEASE_US, SECOND_US, World, claim, fail, identity, outcome};

/// The claim of the key `name` for order 1001.
pub(super) fn for_order(name: &str) -> Claim {
    let mut claim = claim(name, OnAmbiguous::Hold, 1);
    "1001".clone_into(&mut claim.subject.label);
    claim
}

pub(super) async fn run(world: &World, claim: Claim) -> Ticket {
    let reply = world.filter(&claim.subject.key, FilterEvent::Claim(claim.clone())).await;
    let Reply::Claimed(claimed) = reply else { panic!("not claimed: {reply:?}") };
    claim.ticket(claimed)
}

pub(super) async fn hold(world: &World, claim: Claim) {
    let ticket = run(world, claim).await;
    world.filter(&ticket.subject.key, FilterEvent::Fail(fail(&ticket, FailKind::Ambiguous))).await;
}

pub(super) async fn finish(world: &World, claim: Claim, status: u16) {
    let ticket = run(world, claim).await;
    let name = ticket.subject.key.clone();
    let mut outcome = outcome(&name);
    (outcome.status, outcome.kind) = (status, FinalKind::of(status, None));
    world.filter(&name, FilterEvent::Complete { ticket, outcome }).await;
}

/// The key `first` is held, and the customer has paid with the key `second`.
pub(super) async fn paid_with_another_key() -> World {
    let world = World::start().await;
    hold(&world, for_order("first")).await;
    finish(&world, for_order("second"), 201).await;
    world
}

/// The servers write what they have buffered.
async fn flush(world: &World) {
    world.driver.bookkeeping().labels.flush().await.unwrap();
    world.driver.bookkeeping().search.flush().await.unwrap();
}

pub(super) async fn pass(world: &World, seconds: u64) {
    for _ in 0..seconds {
        world.clock.advance(SECOND_US);
        world.driver.ping().await.unwrap();
    }
}

pub(super) async fn page(world: &World) -> Value {
    world.get(&format!("/keys/{}", identity("first").to_hex())).await
}

pub(super) fn kinds(doubts: &Value) -> Vec<&str> {
    doubts.as_array().into_iter().flatten().map(|doubt| doubt["kind"].as_str().unwrap()).collect()
}

pub(super) async fn change(world: &World, action: &str, mut body: Value) -> Value {
    (body["seen"], body["reason"]) = (world.seen("first").await, json!("a test"));
    world.post(&format!("/keys/{}/{action}", identity("first").to_hex()), &body).await.json()
}

#[tokio::test]
async fn no_change_of_an_order_that_was_paid_is_made_without_its_override() {
    for (action, body, done) in [
        ("release", json!({ "force": true }), "released"),
        ("resolve", json!({ "status": 201 }), "resolved"),
        ("forget", json!({}), "forgotten"),
    ] {
        // A held key cannot be deleted, so this one is out of attempts.
        let world = World::start().await;
        let mut first = for_order("first");
        (first.terms.on_ambiguous, first.terms.attempts_max) = (OnAmbiguous::Reexecute, 1);
        hold(&world, first).await;
        finish(&world, for_order("second"), 201).await;
        pass(&world, 10).await;
        let doubt = page(&world).await["doubts"]["release"][0].take();
        assert_eq!(
            doubt["fact"],
            "The label 1001 has succeeded with another key at 2027-01-15 08:00:00 UTC."
        );
        assert_eq!(doubt["other_key"], identity("second").to_hex());

        let mut body = body;
        for despite in [json!([]), json!(["still_working"])] {
            body["despite"] = despite;
            let refused = change(&world, action, body.clone()).await;
            assert_eq!(refused["outcome"], "refused", "{action}: {refused}");
            assert_eq!(refused["doubts"], json!([doubt]));
            assert!(refused["detail"].as_str().unwrap().contains("--despite other_key_succeeded"));
            assert_eq!(page(&world).await["state"], "exhausted");
        }
        body["despite"] = json!(["other_key_succeeded"]);
        assert_eq!(change(&world, action, body).await["outcome"], done);
        assert_eq!(world.audit().await.pop().unwrap().despite[0].fact, doubt["fact"]);
    }
}

#[tokio::test]
async fn a_selection_leaves_keys_with_doubts_even_with_force() {
    let world = paid_with_another_key().await;
    world.hold("alone").await;
    world.claim("lost", OnAmbiguous::Hold).await;
    pass(&world, LEASE_US / SECOND_US + 1).await;
    let mut keys = Vec::new();
    for name in ["first", "alone", "lost"] {
        keys.push(json!({ "identity": identity(name).to_hex(), "seen": world.seen(name).await }));
    }
    let body = json!({ "keys": keys, "reason": "a test", "force": true });
    let results = world.post("/keys/release", &body).await.json()["results"].take();
    assert_eq!(kinds(&results[0]["doubts"]), ["other_key_succeeded"]);
    assert_eq!(results[1]["outcome"], "released");
    assert_eq!(kinds(&results[2]["doubts"]), ["still_working"]);
}

#[tokio::test]
async fn a_decline_and_labels_that_repeat_are_no_doubt() {
    let world = World::start().await;
    hold(&world, for_order("first")).await;
    finish(&world, for_order("second"), 402).await;
    assert_eq!(change(&world, "release", json!({})).await["outcome"], "released");

    let world = World::start().await;
    let mut instalment = for_order("first");
    instalment.terms.label_repeats = true;
    finish(&world, for_order("second"), 201).await;
    hold(&world, instalment).await;
    assert_eq!(change(&world, "release", json!({})).await["outcome"], "released");
}

#[tokio::test]
async fn the_doubt_outlives_the_other_key_and_its_server() {
    for (has_flushed, expected) in [(true, "other_key_succeeded"), (false, "other_key_open")] {
        let world = paid_with_another_key().await;
        if has_flushed {
            flush(&world).await;
        }
        let world = world.restarted().await;
        assert_eq!(kinds(&page(&world).await["doubts"]["release"]), ["other_key_succeeded"]);
        pass(&world, 3_601).await;
        assert_eq!(world.driver.get(identity("second")).await.unwrap(), None);
        assert_eq!(kinds(&change(&world, "release", json!({})).await["doubts"]), [expected]);
    }
}

#[tokio::test]
async fn a_success_that_expired_before_the_key_came_is_a_doubt() {
    let world = World::start().await;
    finish(&world, for_order("second"), 201).await;
    flush(&world).await;
    pass(&world, 3_601).await;
    hold(&world, for_order("first")).await;
    assert_eq!(kinds(&page(&world).await["doubts"]["success"]), ["other_key_succeeded"]);
}

#[tokio::test]
async fn keys_of_a_server_without_histories_are_checked_in_the_index() {
    let world = paid_with_another_key().await;
    flush(&world).await;
    let history = Name(history_name(&for_order("first").subject).unwrap());
    assert!(world.driver.side_data().delete(Collection::Labels, history).await.unwrap());
    let refused = change(&world, "release", json!({})).await;
    assert_eq!(kinds(&refused["doubts"]), ["other_key_succeeded"]);
}

#[tokio::test]
async fn a_key_without_a_history_is_not_released_unchecked_whichever_read_fails() {
    for failing in 1..=6 {
        let mut world = paid_with_another_key().await;
        flush(&world).await;
        let history = Name(history_name(&for_order("first").subject).unwrap());
        assert!(world.driver.side_data().delete(Collection::Labels, history).await.unwrap());
        let body = json!({ "seen": world.seen("first").await, "reason": "a test" });
        let store = super::failures::fail(&mut world, Fault::IsDown, failing, failing).await;
        world.post(&format!("/keys/{}/release", identity("first").to_hex()), &body).await;
        store.recover();
        assert_eq!(page(&world).await["state"], "held", "call {failing} has failed");
    }
}

#[tokio::test]
async fn a_history_that_cannot_be_read_is_a_doubt_and_stops_no_payment() {
    let world = World::start().await;
    hold(&world, for_order("first")).await;
    let history = Name(history_name(&for_order("first").subject).unwrap());
    let kept = Kept::Until(world.clock.now().plus(Duration::from_mins(1)));
    let damaged = || (Some(Text::Put("{".to_owned(), kept)), ());
    world.driver.side_data().update(Collection::Labels, history, |_, _| damaged()).await.unwrap();
    finish(&world, for_order("second"), 402).await;
    assert_eq!(kinds(&change(&world, "release", json!({})).await["doubts"]), ["cannot_check"]);
}

#[tokio::test]
async fn an_order_that_is_paid_between_proposal_and_approval_needs_both_people_again() {
    let anna = World::start().await;
    let ben = anna.for_user("ben", Rights::everywhere(Role::Operator, false)).await;
    let mut claim = for_order("first");
    claim.terms.second_person = true;
    hold(&anna, claim).await;
    assert_eq!(change(&anna, "release", json!({})).await["outcome"], "needs_approval");
    finish(&anna, for_order("second"), 201).await;

    assert_eq!(change(&ben, "release", json!({})).await["outcome"], "refused");
    let despite = json!({ "despite": ["other_key_succeeded"] });
    assert_eq!(change(&ben, "release", despite.clone()).await["outcome"], "needs_approval");
    assert_eq!(change(&anna, "release", despite).await["outcome"], "released");
}

#[tokio::test]
async fn a_release_without_a_label_says_what_it_could_not_check_and_is_made() {
    for (label, has_note) in [("", true), ("1001", false)] {
        let world = World::start().await;
        let mut first = for_order("first");
        label.clone_into(&mut first.subject.label);
        hold(&world, first).await;
        let before = page(&world).await;
        assert_eq!(before["release_note"].is_string(), has_note);
        let released = change(&world, "release", json!({})).await;
        assert_eq!(released["outcome"], "released");
        assert_eq!(released["note"], before["release_note"]);
    }
}
