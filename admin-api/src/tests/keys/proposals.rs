//! How proposals end without an approval, and what a late approval does.

use std::time::Duration;

use latchkey_api::access::Role;
use latchkey_api::audit::{Action, Phase};
use latchkey_api::keys::operations::{OperationOutcome, Proposal};
use latchkey_core::operation::{FilterEvent, Reply};
use latchkey_core::record::{OnAmbiguous, REST};
use latchkey_core::time::micros;
use latchkey_state::{Collection, Name, Store as _};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::approvals::{change, hold, key};
use crate::keys::operations::{Change, Grounds, Requester, Target, What, commit, prepare};
use crate::secrets::cipher::Cipher;
use crate::tests::auth::namespaces::only;
use crate::tests::world::{Response, SECOND_US, World, claim, identity, outcome};
use crate::{Actor, Rights};

/// Proposes to release the key, and returns the proposal's id.
async fn propose(user: &World) -> Value {
    assert_eq!(change(user, "release", json!({})).await, "needs_approval");
    key(user).await["proposal"]["id"].take()
}

async fn end(user: &World, verb: &str, id: &Value) -> Response {
    let path = format!("/keys/{}/proposal/{verb}", identity("a").to_hex());
    user.post(&path, &json!({ "proposal": id, "reason": "it was charged" })).await
}

#[tokio::test]
async fn its_author_withdraws_a_proposal_and_another_operator_declines_it() {
    for (verb, wrong_verb, action, who) in [
        ("withdraw", "decline", Action::WithdrawProposal, "anna"),
        ("decline", "withdraw", Action::DeclineProposal, "ben, declining anna"),
    ] {
        let anna = World::start().await;
        let ben = hold(&anna, "a").await;
        let user = if verb == "withdraw" { &anna } else { &ben };
        let id = propose(&anna).await;
        end(user, wrong_verb, &id).await.check(422, "unprocessable");
        assert_eq!(end(user, verb, &id).await.json()["id"], id);
        end(user, verb, &id).await.check(404, "not-found");

        let mut entries = anna.audit().await;
        entries.retain(|entry| entry.action == action);
        let phases: Vec<_> = entries.iter().map(|entry| entry.phase).collect();
        assert_eq!(phases, [Phase::Intent, Phase::Outcome]);
        assert_eq!((&*entries[1].who(), &*entries[1].reason), (who, "it was charged"));
        assert_eq!(entries[1].label.as_deref(), Some("label-of-a"));
        assert_eq!(entries[1].namespaces, ["prod"]);

        assert_eq!(change(&ben, "release", json!({})).await, "needs_approval");
        assert_eq!(key(&anna).await["state"], "held");
    }
}

#[tokio::test]
async fn a_change_does_nothing_if_the_proposal_is_not_the_one_that_was_seen() {
    for meanwhile in ["withdraw", "correct", "propose"] {
        let anna = World::start().await;
        let ben = hold(&anna, "a").await;
        if meanwhile != "propose" {
            propose(&anna).await;
        }
        let seen = ben.get("/keys").await["keys"][0]["proposal_id"].take();
        assert_eq!(key(&ben).await["proposal_id"], seen);

        if meanwhile == "withdraw" {
            assert_eq!(end(&anna, "withdraw", &seen).await.status, 200);
        } else {
            assert_eq!(change(&anna, "resolve", json!({ "status": 201 })).await, "needs_approval");
        }
        let waiting = key(&ben).await["proposal"].take();

        assert_eq!(change(&ben, "release", json!({ "proposal": seen })).await, "changed");
        let selected = json!({ "identity": identity("a").to_hex(), "seen": ben.seen("a").await, "proposal": seen });
        let bulk = ben.post("/keys/release", &json!({ "keys": [selected], "reason": "b" })).await;
        let detail = bulk.json()["results"][0]["detail"].take();
        let news = if waiting.is_null() { "No proposal waits" } else { "record the status 201" };
        assert!(detail.as_str().unwrap().contains(news), "{meanwhile}: {detail}");

        let now = key(&ben).await;
        assert_eq!((&now["proposal"], &now["state"]), (&waiting, &json!("held")), "{meanwhile}");
    }
}

#[tokio::test]
async fn a_proposal_can_be_sent_again_and_is_approved_by_its_id() {
    let anna = World::start().await;
    let ben = hold(&anna, "a").await;
    for _ in 0..2 {
        assert_eq!(change(&anna, "release", json!({ "proposal": "" })).await, "needs_approval");
    }

    assert_eq!(change(&ben, "release", json!({ "proposal": "" })).await, "changed");
    let id = key(&ben).await["proposal_id"].take();
    assert_eq!(change(&ben, "release", json!({ "proposal": id })).await, "released");
}

#[tokio::test]
async fn a_list_shows_which_keys_wait_for_an_approval_until_their_proposals_end() {
    for end_of_it in ["decline", "approve", "revoke", "expire"] {
        let anna = World::start().await;
        anna.hold("no-second-person").await;
        let ben = hold(&anna, "no-proposal").await;
        hold(&anna, "a").await;
        let id = propose(&anna.for_visitor("lea", 1_000).await).await;

        let waiting = ben.get("/keys?needs_approval=true").await;
        assert_eq!((&waiting["total"], &waiting["keys"][0]["key"]), (&json!(1), &json!("a")));
        assert_eq!(waiting["keys"][0]["proposed_by"], "lea");
        assert_eq!(key(&ben).await["proposed_by"], "lea");
        assert_eq!(ben.get("/keys?needs_approval=false").await["total"], 2);
        assert_eq!(ben.get("/statistics").await["open"]["needs_approval"], 1);
        let carla = anna.for_user("carla", only("cards", Role::Operator)).await;
        assert_eq!(carla.get("/statistics").await["open"]["needs_approval"], 0);

        match end_of_it {
            "decline" => assert_eq!(end(&ben, "decline", &id).await.status, 200),
            "approve" => assert_eq!(change(&ben, "release", json!({})).await, "released"),
            "revoke" => anna.revoke("lea").await,
            _ => anna.clock.advance(1_001 * SECOND_US),
        }
        anna.driver.ping().await.unwrap();
        assert_eq!(ben.get("/keys?needs_approval=true").await["total"], 0, "{end_of_it}");
    }
}

#[tokio::test]
async fn a_proposal_for_a_running_or_completed_key_is_counted_listed_and_found() {
    for (action, body, done) in
        [("release", json!({ "force": true }), "released"), ("forget", json!({}), "forgotten")]
    {
        let anna = World::start().await;
        let ben = hold(&anna, "no-proposal").await;
        let mut claim = claim("a", OnAmbiguous::Reexecute, 1);
        claim.terms.second_person = true;
        let Reply::Claimed(claimed) = anna.filter("a", FilterEvent::Claim(claim.clone())).await
        else {
            panic!("a was not claimed")
        };
        if action == "forget" {
            let ticket = claim.ticket(claimed);
            anna.filter("a", FilterEvent::Complete { ticket, outcome: outcome("a") }).await;
            anna.clock.advance(micros(REST + Duration::from_secs(1)));
            anna.driver.ping().await.unwrap();
        }
        assert_eq!(change(&anna, action, body.clone()).await, "needs_approval");

        assert_eq!(ben.get("/statistics").await["open"]["needs_approval"], 1, "{action}");
        let waiting = ben.get("/keys?needs_approval=true").await;
        let wanted = identity("a").to_hex();
        assert_eq!(
            (&waiting["total"], &waiting["keys"][0]["identity"]),
            (&json!(1), &json!(wanted))
        );
        // The command line lists only the first digits of an identity.
        let found = ben.post("/keys/find", &json!({ "text": &wanted[..12] })).await.json();
        assert_eq!(found["keys"][0]["identity"], wanted);
        assert_eq!(ben.get("/keys?state=completed").await["total"], 0);
        let carla = anna.for_user("carla", only("cards", Role::Operator)).await;
        assert_eq!(carla.get("/keys?needs_approval=true").await["total"], 0);

        assert_eq!(change(&ben, action, body).await, done);
        assert_eq!(ben.get("/keys?needs_approval=true").await["total"], 0, "{action}");
        assert!(anna.store.list(Collection::Proposals, None, 10).await.unwrap().is_empty());
    }
}

#[tokio::test]
async fn only_the_proposal_that_you_saw_ends_and_only_in_your_namespaces() {
    let anna = World::start().await;
    let ben = hold(&anna, "a").await;
    let replaced = propose(&anna).await;
    change(&anna, "resolve", json!({ "status": 201 })).await;
    end(&ben, "decline", &replaced).await.check(404, "not-found");
    let id = key(&ben).await["proposal"]["id"].take();
    let carla = anna.for_user("carla", only("cards", Role::Operator)).await;
    end(&carla, "decline", &id).await.check(404, "not-found");
    assert_eq!(key(&ben).await["proposal"]["status"], 201);
}

/// A release of the key as it is now, which has read all that it needs and is not committed yet.
async fn prepared_release(world: &World, actor: &Actor) -> Change {
    let seen = serde_json::from_value(world.seen("a").await).unwrap();
    let what =
        What::Release { force: false, grounds: Grounds::Selection { has_service_stopped: false } };
    let deadline = Instant::now() + std::time::Duration::from_secs(600);
    let by = Requester { actor, reason: "checked" };
    prepare(
        &world.plane.0,
        by,
        Target { identity: identity("a"), seen, proposal: None },
        &what,
        deadline,
    )
    .await
    .unwrap()
}

#[tokio::test]
async fn a_slow_proposal_does_not_replace_one_that_its_author_has_not_seen() {
    for has_seen_an_earlier_one in [false, true] {
        let anna = World::start().await;
        hold(&anna, "a").await;
        if has_seen_an_earlier_one {
            change(&anna, "resolve", json!({ "status": 200 })).await;
        }
        let carla = Actor::without_token("carla", "");
        let slow = prepared_release(&anna, &carla).await;
        assert_eq!(change(&anna, "resolve", json!({ "status": 201 })).await, "needs_approval");
        let operated = commit(anna.plane.0.clone(), &carla, "checked", vec![slow], false).await;
        assert_eq!(operated.unwrap()[0].outcome, OperationOutcome::Changed);
        assert_eq!(key(&anna).await["proposal"]["status"], 201);
    }
}

#[tokio::test]
async fn a_proposal_whose_approval_is_on_its_way_cannot_be_withdrawn_or_replaced() {
    let anna = World::start().await;
    hold(&anna, "a").await;
    let id = propose(&anna).await;
    prepared_release(&anna, &Actor::without_token("ben", "")).await;
    assert_eq!(propose(&anna).await, id);
    assert_eq!(change(&anna, "resolve", json!({ "status": 201 })).await, "changed");
    assert!(end(&anna, "withdraw", &id).await.text.contains("has just approved"));
    // The approval never reached the key.
    anna.clock.advance(61 * SECOND_US);
    assert_eq!(end(&anna, "withdraw", &id).await.status, 200);
}

#[tokio::test]
async fn a_name_that_looks_like_the_authors_is_no_second_person() {
    let anna = World::start().await;
    hold(&anna, "a").await;
    let twin = anna.for_user("\u{430}nna", Rights::everywhere(Role::Operator, false)).await;
    propose(&anna).await;
    assert_eq!(change(&twin, "release", json!({})).await, "needs_approval");
}

#[tokio::test]
async fn a_proposal_ends_when_the_token_of_its_author_expires() {
    let anna = World::start().await;
    hold(&anna, "a").await;
    propose(&anna.for_visitor("vera", 60).await).await;
    anna.clock.advance(60 * SECOND_US);
    assert_eq!(change(&anna, "release", json!({})).await, "needs_approval");
}

#[tokio::test]
async fn servers_of_the_last_release_can_read_a_proposal() {
    let anna = World::start().await;
    hold(&anna, "a").await;
    propose(&anna).await;
    let name = Name(identity("a").0);
    let stored = anna.driver.side_data().text(Collection::Proposals, name).await.unwrap().unwrap();
    let (json, _) =
        Cipher::new(&anna.plane.0.settings.secrets, name).await.unwrap().open(&stored).unwrap();
    let (_, tokens, proposal): (u64, Vec<String>, Proposal) =
        serde_json::from_slice(&json).unwrap();
    assert_eq!((tokens.len(), &*proposal.actor), (1, "anna"));
}
