//! How keys look whose rule asks the service. No question is sent here.

use latchkey_api::keys::{KeyDetail, KeyState};
use latchkey_core::operation::{
    Event, Fail, FailKind, FilterEvent, Operation, OperatorEvent, Reply, Seen,
};
use latchkey_core::questions::{AskedRules, PATIENCE};
use latchkey_core::record::OnAmbiguous;
use latchkey_core::time::micros;
use serde_json::json;

use crate::tests::world::{LEASE_US, SECOND_US, World, claim, defaults, fail, identity};

async fn server_with(address: &str, is_trial: bool) -> World {
    let mut asked = AskedRules::default();
    asked.add(address, is_trial).unwrap();
    let mut settings = defaults();
    settings.webhooks.asked = asked;
    World::start_with(settings).await
}

async fn server_that_asks() -> World {
    server_with("payments=http://127.0.0.1:1/questions", false).await
}

async fn end_unknown(world: &World, name: &str) {
    let ticket = world.claim(name, OnAmbiguous::Ask).await;
    world.filter(name, FilterEvent::Fail(fail(&ticket, FailKind::Ambiguous))).await;
}

async fn detail(world: &World, name: &str) -> KeyDetail {
    serde_json::from_value(world.get(&format!("/keys/{}", identity(name).to_hex())).await).unwrap()
}

#[tokio::test]
async fn a_key_that_is_asked_about_keeps_its_state_and_is_not_stuck() {
    let world = server_that_asks().await;
    world.claim("lost", OnAmbiguous::Ask).await;
    // In small steps, because leases are extended after a jump of the clock.
    for _ in 0..LEASE_US / SECOND_US + 2 {
        world.clock.advance(SECOND_US);
        world.driver.ping().await.unwrap();
    }
    end_unknown(&world, "held").await;
    world.hold("for-a-person").await;
    for (name, state) in [("held", KeyState::Held), ("lost", KeyState::Lost)] {
        let key = detail(&world, name).await;
        assert_eq!(
            (key.summary.state, key.summary.asking, key.summary.stuck),
            (state.into(), true, false)
        );
        assert_eq!((key.on_ambiguous.as_str(), key.not_asking_because), ("ask", None));
    }
    let stuck = world.get("/keys?stuck=true").await;
    assert_eq!((&stuck["total"], &stuck["keys"][0]["key"]), (&json!(1), &json!("for-a-person")));
    let overview = world.get("/overview").await;
    let open = &overview["statistics"]["open"];
    assert_eq!(
        json!([open["asking"], open["held"], open["lost"], open["stuck"]]),
        json!([2, 1, 0, 1])
    );
    assert_eq!(overview["rules_without_address"], json!([]));
}

#[tokio::test]
async fn a_list_has_only_the_keys_that_are_asked_about_or_only_the_others() {
    let world = server_that_asks().await;
    end_unknown(&world, "asked-about").await;
    world.hold("for-a-person").await;
    for (asking, name) in [(true, "asked-about"), (false, "for-a-person")] {
        let list = world.get(&format!("/keys?asking={asking}")).await;
        assert_eq!((&list["total"], &list["keys"][0]["key"]), (&json!(1), &json!(name)));
        assert_eq!(list["groups"]["rules"][0]["keys"], 1);
    }
    world.clock.advance(micros(PATIENCE));
    world.driver.ping().await.unwrap();
    assert_eq!(world.get("/keys?asking=true").await["total"], 0);
}

#[tokio::test]
async fn an_operator_can_decide_a_key_that_is_asked_about() {
    let world = server_that_asks().await;
    end_unknown(&world, "a").await;
    let body = json!({ "seen": world.seen("a").await, "reason": "the provider has nothing" });
    let result = world.post(&format!("/keys/{}/release", identity("a").to_hex()), &body).await;
    assert_eq!(result.json()["outcome"], "released", "{}", result.text);
    let key = detail(&world, "a").await.summary;
    assert!(!key.asking && !key.closed);
}

#[tokio::test]
async fn a_key_becomes_stuck_in_time_even_if_no_server_asks() {
    let world = server_that_asks().await;
    end_unknown(&world, "a").await;
    world.clock.advance(micros(PATIENCE));
    world.driver.ping().await.unwrap();
    let key = detail(&world, "a").await;
    assert!(key.summary.stuck && !key.summary.asking);
    assert!(key.not_asking_because.unwrap().contains("30 minutes"));
}

#[tokio::test]
async fn a_server_without_an_address_for_the_rule_says_how_to_set_one() {
    let world = server_with("other-namespace/payments=http://127.0.0.1:1/questions", false).await;
    end_unknown(&world, "a").await;
    let key = detail(&world, "a").await;
    assert!(key.summary.stuck && !key.summary.asking && key.summary.ask_address_missing);
    assert!(key.not_asking_because.unwrap().contains("--ask payments=URL"));
    assert_eq!(world.get("/overview").await["rules_without_address"], json!(["payments"]));
}

#[tokio::test]
async fn a_trial_leaves_the_key_to_a_person() {
    let world = server_with("payments=http://127.0.0.1:1/questions", true).await;
    end_unknown(&world, "a").await;
    let key = detail(&world, "a").await;
    assert!(key.summary.stuck && !key.summary.asking && !key.summary.ask_address_missing);
    assert!(key.not_asking_because.unwrap().contains("trial mode"));
}

#[tokio::test]
async fn a_key_with_hold_mentions_asking_only_if_the_server_has_an_address_for_its_rule() {
    let world = server_that_asks().await;
    world.hold("a").await;
    assert!(detail(&world, "a").await.not_asking_because.unwrap().contains("is not stored with"));
    let key = detail(&world.restarted().await, "a").await;
    assert!(key.summary.stuck);
    assert_eq!((key.questions, key.not_asking_because), (None, None));
}

#[tokio::test]
async fn a_closed_key_says_that_the_service_confirmed_that_it_did_not_run() {
    let world = server_that_asks().await;
    end_unknown(&world, "a").await;
    let record = world.driver.get(identity("a")).await.unwrap().unwrap();
    let seen = Seen { fence: record.fence, revision: record.revision };
    let event = Event::Operator { seen, event: OperatorEvent::Close };
    world.driver.apply(vec![Operation { identity: identity("a"), event }]).await.unwrap();
    let key = detail(&world, "a").await.summary;
    assert_eq!((key.state, key.closed, key.cause), (KeyState::Retryable.into(), true, None));
    assert_eq!(key.why().unwrap(), "The service confirmed that the request did not run.");
}

#[tokio::test]
async fn a_request_that_was_only_observed_is_not_said_to_have_had_no_response() {
    let world = World::start().await;
    // The record of an observed request has the execution 0, and no status.
    for (name, execution, sentence) in [("a", 0, "observe mode"), ("b", 1, "no full response")] {
        let claim = claim(name, OnAmbiguous::Hold, execution);
        let reply = world.filter(name, FilterEvent::Claim(claim.clone())).await;
        let Reply::Claimed(claimed) = reply else { panic!("{reply:?}") };
        let lost = Fail { status: None, ..fail(&claim.ticket(claimed), FailKind::Ambiguous) };
        world.filter(name, FilterEvent::Fail(lost)).await;
        let key = world.get(&format!("/keys/{}", identity(name).to_hex())).await;
        let detail: KeyDetail = serde_json::from_value(key).unwrap();
        assert!(detail.summary.why().unwrap().contains(sentence), "{name}");
    }
}
