//! What the keys of one order mean for each other, and for the list of duplicates.

use latchkey_core::label::{KEYS_MAX, Standing};
use latchkey_core::operation::{
    Claim, Event, Fail, FailKind, FilterEvent, Operation, Reply, Verdict,
};
use latchkey_core::record::key_standing::KeyStanding;
use latchkey_core::record::{ExecutionId, FinalKind, Sealed};
use latchkey_core::time::StoreTime;
use latchkey_state::Name;
use latchkey_state::faulty::{Fault, Faulty};
use serde_json::{Value, json};

use super::doubts::{
    change, finish, for_order, hold, kinds, page, paid_with_another_key, pass, run,
};
use crate::tests::world::{World, fail, identity, outcome};

/// The key `first` is held and released.
async fn released() -> World {
    let world = World::start().await;
    hold(&world, for_order("first")).await;
    assert_eq!(change(&world, "release", json!({})).await["outcome"], "released");
    pass(&world, 1).await;
    world
}

async fn retry(world: &World, execution: u8) -> Reply {
    let claim = Claim { execution: ExecutionId([execution; 16]), ..for_order("first") };
    world.filter("first", FilterEvent::Claim(claim)).await
}

/// The causes in the list of duplicates, once the server has written what it has buffered.
async fn listed(world: &World) -> Vec<Value> {
    world.driver.bookkeeping().flush().await.unwrap();
    let page = world.get("/duplicates").await;
    page["entries"].as_array().unwrap().iter().map(|entry| entry["cause"].clone()).collect()
}

fn of_client(name: &str, client: &str) -> Claim {
    let mut claim = for_order(name);
    client.clone_into(&mut claim.subject.client);
    claim
}

#[tokio::test]
async fn a_released_key_waits_for_another_key_and_goes_back_to_a_person_if_that_one_pays() {
    let world = released().await;
    let ticket = run(&world, for_order("second")).await;
    assert!(matches!(retry(&world, 2).await, Reply::NotClaimed(Verdict::RetryLater { .. })));

    world.filter("second", FilterEvent::Complete { ticket, outcome: outcome("second") }).await;
    assert!(matches!(retry(&world, 3).await, Reply::NotClaimed(Verdict::Held { .. })));
    let page = page(&world).await;
    assert_eq!((&page["stuck"], &page["standing"]), (&json!(true), &json!("unknown")));
    assert_eq!(kinds(&page["doubts"]["release"]), ["other_key_succeeded"]);
}

#[tokio::test]
async fn a_released_key_runs_after_a_decline_and_after_a_payment_of_another_client() {
    let world = released().await;
    finish(&world, for_order("second"), 402).await;
    finish(&world, of_client("third", "another shop"), 201).await;
    assert!(matches!(retry(&world, 2).await, Reply::Claimed(_)));
}

#[tokio::test]
async fn an_overridden_doubt_stays_overridden_but_a_later_payment_counts() {
    for (pays_again, runs) in [(false, true), (true, false)] {
        let world = paid_with_another_key().await;
        let released =
            change(&world, "release", json!({ "despite": ["other_key_succeeded"] })).await;
        assert_eq!(released["outcome"], "released");
        pass(&world, 1).await;
        if pays_again {
            finish(&world, for_order("third"), 201).await;
        }
        assert_eq!(matches!(retry(&world, 2).await, Reply::Claimed(_)), runs);
    }
}

#[tokio::test]
async fn a_key_that_was_never_held_runs_whatever_other_keys_have_done() {
    let world = World::start().await;
    let ticket = run(&world, for_order("first")).await;
    let busy = Fail { status: Some(429), ..fail(&ticket, FailKind::NotDone) };
    world.filter("first", FilterEvent::Fail(busy)).await;
    finish(&world, for_order("second"), 201).await;
    assert!(matches!(retry(&world, 2).await, Reply::Claimed(_)));
}

#[tokio::test]
async fn deleting_a_stored_error_or_a_released_key_has_the_doubts_of_a_new_run() {
    let with_error = World::start().await;
    finish(&with_error, for_order("first"), 404).await;
    for world in [with_error, released().await] {
        finish(&world, for_order("second"), 201).await;
        pass(&world, 6).await;
        assert_eq!(
            kinds(&change(&world, "forget", json!({})).await["doubts"]),
            ["other_key_succeeded"]
        );
    }
}

#[tokio::test]
async fn a_key_that_is_failed_because_its_order_is_paid_is_no_decline_for_its_client() {
    let alone = World::start().await;
    hold(&alone, for_order("first")).await;
    for (world, heard) in
        [(alone, Standing::Declined), (paid_with_another_key().await, Standing::Unknown)]
    {
        assert_eq!(
            change(&world, "resolve", json!({ "status": 402 })).await["outcome"],
            "resolved"
        );
        let record = world.driver.get(identity("first")).await.unwrap().unwrap();
        assert_eq!(
            (Standing::of(&record), KeyStanding::of(&record).standing),
            (Standing::Declined, heard)
        );
    }
}

#[tokio::test]
async fn a_second_success_of_one_client_and_rule_is_listed_once_and_has_its_own_count() {
    let world = World::start().await;
    let mut refund = for_order("refund");
    "refunds".clone_into(&mut refund.subject.rule);
    for claim in [for_order("first"), of_client("other", "another shop"), refund] {
        finish(&world, claim, 201).await;
    }
    finish(&world, for_order("declined"), 402).await;
    assert!(listed(&world).await.is_empty());

    pass(&world, 1).await;
    finish(&world, for_order("second"), 201).await;
    assert_eq!(listed(&world).await, ["order_paid_twice"]);
    assert_eq!(world.driver.bookkeeping().orders.paid_twice(), 1);
    assert_eq!(world.driver.counts().await.unwrap().suspected_duplicates, 0);
}

#[tokio::test]
async fn a_second_success_is_listed_although_the_stores_answer_was_lost() {
    let world = World::start().await;
    finish(&world, for_order("first"), 201).await;
    let ticket = run(&world, for_order("second")).await;
    assert!(listed(&world).await.is_empty());

    let fault = Fault::LosesAnswerFor(Name(identity("second").0));
    let (faulty, driver) = Faulty::start(world.store.clone(), world.clock.clone(), fault).await;
    // The first swap finds the record, and the second one changes it.
    faulty.fail(2, 2);
    let event = FilterEvent::Complete { ticket, outcome: outcome("second") };
    let event = Event::Filter { void_after: StoreTime(u64::MAX), event };
    let applied = driver.apply(vec![Operation { identity: identity("second"), event }]).await;
    assert!(applied.unwrap().results[0].is_err());
    driver.bookkeeping().flush().await.unwrap();
    assert_eq!(listed(&world).await, ["order_paid_twice"]);
}

#[tokio::test]
async fn successes_whose_labels_repeat_are_not_listed() {
    let world = World::start().await;
    for name in ["may", "june"] {
        let mut claim = for_order(name);
        claim.terms.label_repeats = true;
        finish(&world, claim, 201).await;
    }
    assert!(listed(&world).await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn many_other_clients_with_the_same_order_number_make_no_difference() {
    let world = World::start().await;
    for number in 0..3 * KEYS_MAX {
        finish(&world, of_client(&format!("key-{number}"), &format!("shop-{number}")), 201).await;
    }
    hold(&world, for_order("first")).await;
    assert_eq!(change(&world, "release", json!({})).await["outcome"], "released");

    for name in ["second", "third"] {
        pass(&world, 1).await;
        finish(&world, for_order(name), 201).await;
    }
    assert!(matches!(retry(&world, 2).await, Reply::NotClaimed(Verdict::Held { .. })));
    assert_eq!(listed(&world).await, ["order_paid_twice"]);
}

#[tokio::test]
async fn a_decline_after_an_operators_success_is_listed_and_on_the_keys_page() {
    let world = World::start().await;
    let ticket = run(&world, for_order("first")).await;
    pass(&world, 11).await;
    assert_eq!(change(&world, "resolve", json!({ "status": 201 })).await["outcome"], "resolved");
    let declined = FilterEvent::Complete {
        ticket,
        outcome: Sealed { status: 402, kind: FinalKind::of(402, None), ..outcome("first") },
    };
    for _repeated in 0..2 {
        world.filter("first", declined.clone()).await;
        pass(&world, 1).await;
    }
    assert_eq!(listed(&world).await, ["contradiction"]);
    let page = page(&world).await;
    let entry =
        page["timeline"].as_array().unwrap().iter().find(|entry| entry["what"] == "contradicted");
    assert!(entry.unwrap()["detail"].as_str().unwrap().contains("Status 402"), "{page}");
}

#[tokio::test]
async fn the_keys_page_has_each_attempt_with_its_status() {
    let world = released().await;
    let Reply::Claimed(claimed) = retry(&world, 2).await else { panic!("not claimed") };
    let ticket = Claim { execution: ExecutionId([2; 16]), ..for_order("first") }.ticket(claimed);
    let unavailable = Fail { status: Some(503), ..fail(&ticket, FailKind::Ambiguous) };
    world.filter("first", FilterEvent::Fail(unavailable)).await;

    let page = page(&world).await;
    let claims =
        page["timeline"].as_array().unwrap().iter().filter(|entry| entry["what"] == "claimed");
    assert_eq!(
        claims.map(|entry| entry["sentence"].as_str().unwrap()).collect::<Vec<_>>(),
        [
            "Attempt 1. Status 500. An operator has said that it had no effect.",
            "Attempt 2. Status 503. It may still be running.",
        ]
    );
    assert_eq!(kinds(&page["doubts"]["release"]), ["still_working"]);
}
