//! Operations whose store fails half-way.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use latchkey_api::audit::Phase;
use latchkey_api::keys::operations::OperationOutcome;
use latchkey_state::Name;
use serde_json::{Value, json};

use crate::AdminPlane;
use crate::tests::world::{Response, World, defaults, identity};
use latchkey_state::faulty::{Fault, Faulty};

const KEYS: [&str; 3] = ["a", "b", "c"];

/// A world with three held keys, and a request that releases them.
async fn held() -> (World, Value) {
    let world = World::start().await;
    let mut keys = Vec::new();
    for name in KEYS {
        world.hold(name).await;
        keys.push(json!({ "identity": identity(name).to_hex(), "seen": world.seen(name).await }));
    }
    (world, json!({ "keys": keys, "reason": "a test" }))
}

/// Lets the store's swaps fail from the number `first` to the number `last`.
pub(crate) async fn fail(
    world: &mut World,
    fault: Fault,
    first: usize,
    last: usize,
) -> Arc<Faulty> {
    let (store, clock) = (world.store.clone(), world.clock.clone());
    let (faulty, driver) = Faulty::start(store, clock, fault).await;
    world.plane = AdminPlane::new(driver, world.endpoint.clone(), defaults());
    faulty.fail(first, last);
    faulty
}

async fn is_released(world: &World, name: &str) -> bool {
    let record = world.driver.get(identity(name)).await.unwrap().unwrap();
    !matches!(record.state, latchkey_core::record::State::Held { .. })
}

/// The outcomes in the audit log.
async fn audited(world: &World) -> Vec<&'static str> {
    world.audit().await.into_iter().filter_map(|it| it.outcome).map(|it| it.name()).collect()
}

/// What the response says of each key, compared with what was done.
async fn check(world: &World, response: &Response, place: &str) {
    if response.status == 503 {
        assert!(response.text.contains("Nothing was changed"), "{place}: {}", response.text);
        for name in KEYS {
            assert!(!is_released(world, name).await, "{place}: {name} was changed");
        }
        return;
    }
    assert_eq!(response.status, 200, "{place}: {}", response.text);
    let response = response.json();
    let results = response["results"].as_array().unwrap();
    assert_eq!(results.len(), KEYS.len(), "{place}: {response}");
    for (result, name) in results.iter().zip(KEYS) {
        assert_eq!(result["identity"], identity(name).to_hex());
        match result["outcome"].as_str().unwrap() {
            "released" => assert!(is_released(world, name).await, "{place}: {name} was not"),
            "refused" => {
                assert_eq!(result["doubts"][0]["kind"], "cannot_check", "{place}: {response}");
                assert!(!is_released(world, name).await, "{place}: {name} was changed");
            }
            outcome => assert_eq!(outcome, "unknown", "{place}: {response}"),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn responses_are_true_whichever_store_call_fails() {
    let (mut world, body) = held().await;
    let sound = fail(&mut world, Fault::IsDown, 0, 0).await;
    world.post("/keys/release", &body).await;
    let calls = sound.swaps.load(Ordering::SeqCst);
    assert!(calls > 2 * KEYS.len(), "{calls}");
    for fault in [Fault::IsDown, Fault::LosesAnswer, Fault::Hangs] {
        for first in 1..=calls {
            for last in [first, usize::MAX] {
                let (mut world, body) = held().await;
                fail(&mut world, fault, first, last).await;
                let response = world.post("/keys/release", &body).await;
                check(&world, &response, &format!("{fault:?} from {first} to {last}")).await;
            }
        }
    }
}

async fn release_one(world: &World, body: &Value) -> Response {
    let path = format!("/keys/{}/release", identity("a").to_hex());
    world.post(&path, &json!({ "seen": body["keys"][0]["seen"], "reason": "a test" })).await
}

/// The number of the swap that changes one key: the first one after which the store may fail.
async fn changing_swap() -> usize {
    for swap in 1..100 {
        let (mut world, body) = held().await;
        // With `usize::MAX`, the store would be down from the start.
        fail(&mut world, Fault::IsDown, swap + 1, usize::MAX - 1).await;
        release_one(&world, &body).await;
        if is_released(&world, "a").await {
            return swap;
        }
    }
    panic!("no swap has released the key")
}

#[tokio::test(start_paused = true)]
async fn a_change_without_a_response_of_the_store_is_an_unknown_result() {
    let swap = changing_swap().await;
    for fault in [Fault::IsDown, Fault::LosesAnswer, Fault::Hangs] {
        let (mut world, body) = held().await;
        fail(&mut world, fault, swap, swap).await;
        let response = release_one(&world, &body).await;
        assert_eq!(response.status, 504, "{}", response.text);
        let response = response.json();
        assert_eq!(response["outcome"], "unknown");
        let detail = response["detail"].as_str().unwrap();
        assert!(detail.contains("We don't know whether the key was changed"), "{detail}");
        let state = if fault == Fault::IsDown { "held" } else { "retryable" };
        assert_eq!(response["key"]["state"], state, "the key as it is now");
        let last = world.audit().await.pop().unwrap();
        assert_eq!(
            (last.phase, last.outcome),
            (Phase::Outcome, Some(OperationOutcome::Unknown.into()))
        );
    }
}

#[tokio::test]
async fn a_key_without_a_result_does_not_hide_the_results_of_the_others() {
    let (mut world, body) = held().await;
    let lost = Fault::LosesAnswerFor(Name(identity("b").0));
    fail(&mut world, lost, 0, usize::MAX).await;
    let response = world.post("/keys/release", &body).await.json();
    let outcomes = [0, 1, 2].map(|nth| response["results"][nth]["outcome"].clone());
    assert_eq!(outcomes, ["released", "unknown", "released"], "{response}");
    assert_eq!(audited(&world).await, ["released", "unknown", "released"]);
}

#[tokio::test(start_paused = true)]
async fn the_audit_log_gets_the_outcome_also_if_the_client_hangs_up() {
    let (mut world, body) = held().await;
    fail(&mut world, Fault::IsSlow, 0, usize::MAX).await;
    let first_change = async {
        while !is_released(&world, "a").await {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::select! {
        response = world.post("/keys/release", &body) => panic!("answered at once: {response:?}"),
        () = first_change => {}
    }
    assert!(audited(&world).await.is_empty());
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(audited(&world).await, ["released"; 3]);
}

#[tokio::test(start_paused = true)]
async fn a_selection_is_changed_also_if_the_client_hangs_up_while_its_keys_are_read() {
    let (mut world, body) = held().await;
    fail(&mut world, Fault::IsSlow, 0, usize::MAX).await;
    // The new server learns the tokens, so that the next request gets to its keys.
    world.get("/me").await;
    let request = world.post("/keys/release", &body);
    assert!(tokio::time::timeout(Duration::from_millis(1_500), request).await.is_err());
    assert!(!is_released(&world, "a").await);
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert_eq!(audited(&world).await, ["released"; 3]);
}
