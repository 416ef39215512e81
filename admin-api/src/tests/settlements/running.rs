//! Settlements that are stopped, interrupted, shared between servers, and deleted.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use latchkey_api::access::Role;
use latchkey_api::keys::operations::OperationOutcome;
use latchkey_state::faulty::{Fault, Faulty};
use latchkey_state::{Collection, Kept, Name};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::super::world::{SECOND_US, World, defaults, identity};
use super::{choices, finish, held, preview, result, start, start_of, state, work_until};
use crate::auth::tokens::create;
use crate::tests::keys::failures::fail;
use crate::{AdminPlane, AdminSettings, Signer};

/// A settlement that has started, in which even orders are paid.
async fn started(keys: u32) -> (World, String) {
    let world = held(0..keys).await;
    let line =
        |number| format!("{number},{}\n", if number % 2 == 0 { "paid" } else { "not found" });
    let file = format!("order,status\n{}", (0..keys).map(line).collect::<String>());
    let path = start(&world, &file, &preview(&world, &file, &choices("{}")).await).await;
    (world, path)
}

async fn faulty_server(world: &World, fault: Fault) -> (std::sync::Arc<Faulty>, AdminPlane) {
    let (faulty, driver) = Faulty::start(world.store.clone(), world.clock.clone(), fault).await;
    (faulty, AdminPlane::new(driver, world.endpoint.clone(), defaults()))
}

#[tokio::test(start_paused = true)]
async fn another_server_finishes_wherever_the_first_one_ends() {
    for last in 1.. {
        let (world, _) = started(4).await;
        let (faulty, plane) = faulty_server(&world, Fault::IsDown).await;
        faulty.fail(last, 1_000);
        let _ended = tokio::time::timeout(Duration::from_secs(1), plane.run_settlements()).await;
        world.clock.advance(6 * SECOND_US);
        assert_eq!(finish(&world).await["summary"], "2 resolved. 2 released.", "call {last}");
        let made = [Some(OperationOutcome::Resolved), Some(OperationOutcome::Released)];
        assert!(
            world
                .audit()
                .await
                .iter()
                .filter(|it| made.contains(&it.outcome.and_then(|outcome| outcome.known())))
                .count()
                <= 4
        );
        for (number, wanted) in (0..4).zip(["completed", "retryable"].repeat(2)) {
            assert_eq!(state(&world, &format!("order-{number}")).await, wanted, "call {last}");
        }
        if faulty.swaps.load(Ordering::SeqCst) < last {
            assert!(last > 10, "{last}");
            break;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_server_reports_the_changes_of_the_server_that_took_over() {
    // The first two swaps take the lease.
    const AFTER_THE_LEASE: usize = 3;
    for last in 1.. {
        let (world, _) = started(4).await;
        let (slow, slow_plane) = faulty_server(&world, Fault::IsSlow).await;
        slow.fail(AFTER_THE_LEASE, AFTER_THE_LEASE);
        let (ending, ending_plane) = faulty_server(&world, Fault::Hangs).await;
        ending.fail(last, last);
        let take_over = async {
            tokio::time::sleep(Duration::from_millis(500)).await;
            world.clock.advance(6 * SECOND_US);
            ending_plane.run_settlements().await;
        };
        let both = async { tokio::join!(slow_plane.run_settlements(), take_over) };
        let _ended = tokio::time::timeout(Duration::from_millis(1_500), both).await;
        world.clock.advance(6 * SECOND_US);
        assert_eq!(finish(&world).await["summary"], "2 resolved. 2 released.", "call {last}");
        if ending.swaps.load(Ordering::SeqCst) < last {
            assert!(last > 10, "{last}");
            break;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_settlement_is_either_deleted_or_continued_when_both_happen_at_once() {
    let mut winners = BTreeSet::new();
    for slow_swap in 1.. {
        let (ben, path) = started(4).await;
        ben.post(&format!("{path}/stop"), &Value::Null).await;
        let mut anna = ben.restarted().await;
        let faulty = fail(&mut anna, Fault::IsSlow, slow_swap, slow_swap).await;
        let delete = async { anna.post(&format!("{path}/delete"), &Value::Null).await.status };
        let resume = async {
            tokio::time::sleep(Duration::from_millis(500)).await;
            ben.post(&format!("{path}/continue"), &Value::Null).await.status
        };
        let (deleted, continued) = tokio::join!(delete, resume);
        assert!((deleted == 200) != (continued == 200), "swap {slow_swap}: {deleted}, {continued}");
        if continued == 200 {
            assert_eq!(finish(&ben).await["summary"], "2 resolved. 2 released.");
        }
        winners.insert(continued == 200);
        if faulty.swaps.load(Ordering::SeqCst) < slow_swap {
            break;
        }
    }
    assert_eq!(winners.len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_key_that_the_store_never_confirms_does_not_stop_the_others() {
    let (mut world, _) = started(4).await;
    let (faulty, plane) =
        faulty_server(&world, Fault::LosesAnswerFor(Name(identity("order-1").0))).await;
    faulty.fail(0, usize::MAX);
    world.plane = plane;
    assert_eq!(
        finish(&world).await["summary"],
        "2 resolved. 1 released. 1 with an unknown result."
    );
}

#[tokio::test(start_paused = true)]
async fn only_one_of_two_servers_runs_a_settlement_and_a_read_only_one_never() {
    let (world, _) = started(450).await;
    let server = |settings| AdminPlane::new(world.driver.clone(), world.endpoint.clone(), settings);
    let reader = server(AdminSettings { read_only: true, ..defaults() });
    let _never = tokio::time::timeout(Duration::from_secs(10), reader.run_settlements()).await;
    assert_eq!(world.get("/settlements").await["settlements"][0]["done"], 0);
    tokio::spawn(server(defaults()).run_settlements());
    assert_eq!(finish(&world).await["summary"], "225 resolved. 225 released.");
    assert_eq!(
        world.driver.side_data().audit_entries().latest(None, 2_000).await.unwrap().len(),
        2 + 2 * 450
    );
}

#[tokio::test(start_paused = true)]
async fn a_stopped_settlement_changes_nothing_until_it_is_continued() {
    let (world, path) = started(450).await;
    work_until(&world, |it| it["done"] == 200).await;
    world.clock.advance(6 * SECOND_US);
    let stopped = world.post(&format!("{path}/stop"), &Value::Null).await.json();
    assert_eq!(stopped["state"], "stopped");
    let _never =
        tokio::time::timeout(Duration::from_secs(10), world.plane.clone().run_settlements()).await;
    assert_eq!(result(&world, &path).await.matches(",to_re").count(), 250);
    assert_eq!(state(&world, "order-200").await, "held");
    world.post(&format!("{path}/continue"), &Value::Null).await;
    assert_eq!(finish(&world).await["summary"], "225 resolved. 225 released.");
    let log = world.get("/audit?action=settle").await;
    let reasons = [0, 2, 4].map(|at| log["entries"][at]["reason"].clone());
    assert_eq!(reasons, ["Continued", "Stopped", "the export"]);
}

#[tokio::test(start_paused = true)]
async fn the_store_keeps_twenty_settlements_for_a_week() {
    let (world, first) = started(1).await;
    finish(&world).await;
    world.hold("order-1").await;
    let file = "order,status\n1,paid\n";
    let preview = preview(&world, file, &choices("{}")).await;
    for _ in 0..20 {
        start(&world, file, &preview).await;
    }
    assert!(result(&world, &first).await.contains("Settlement not found"));
    world.post("/settlements", &start_of(file, &preview)).await.check(429, "too-many-requests");
    world.clock.advance(7 * 86_400 * SECOND_US);
    world.driver.ping().await.unwrap();
    work_until(&world, Value::is_null).await;
}

#[tokio::test(start_paused = true)]
async fn only_a_token_with_the_secret_records_responses() {
    let (mut world, path) = started(1).await;
    // An administrator of the store can neither read the file, nor replace it.
    let name = Name(Sha256::digest(format!("{}/0", &path["/settlements/".len()..])).into());
    let stored =
        world.driver.side_data().text(Collection::Settlements, name).await.unwrap().unwrap();
    assert!(!stored.contains("0,paid"), "{stored}");
    let (key, seen) = (identity("order-0").to_hex(), world.seen("order-0").await);
    let step = json!({ "identity": key, "seen": seen, "paid": { "status": 200 } });
    let line = json!({ "text": "", "verdict": "to_resolve", "detail": "", "step": step });
    let forged = format!("open {}", json!({ "separator": ",", "lines": [line] }));
    world.driver.side_data().delete(Collection::Settlements, name).await.unwrap();
    let kept = Kept::Until(world.clock.now().plus(Duration::from_hours(1)));
    world.driver.side_data().add(Collection::Settlements, name, forged, kept).await.unwrap();
    assert_eq!(finish(&world).await["summary"], "1 failed.");

    let unsigned = create(
        &world.driver,
        &Signer::default(),
        "eve",
        crate::Rights::everywhere(Role::Operator, false),
        None,
    )
    .await;
    world.operator = unsigned.unwrap().1;
    let file = "order,status\n0,paid\n";
    let start = start_of(file, &preview(&world, file, &choices("{}")).await);
    world.post("/settlements", &start).await.check(403, "forbidden");
    assert_eq!(state(&world, "order-0").await, "held");
}

#[tokio::test(start_paused = true)]
async fn deleting_a_stopped_settlement_leaves_nothing_in_the_store_and_its_other_keys_held() {
    let (world, path) = started(450).await;
    let delete = format!("{path}/delete");
    work_until(&world, |it| it["done"] == 200).await;
    world.post(&delete, &Value::Null).await.check(422, "unprocessable");
    world.post(&format!("{path}/stop"), &Value::Null).await;
    let rights = crate::Rights::everywhere(Role::Operator, false);
    let elsewhere = crate::Rights { namespaces: vec!["cards".to_owned()], ..rights };
    world
        .for_user("carla", elsewhere)
        .await
        .post(&delete, &Value::Null)
        .await
        .check(404, "not-found");

    assert_eq!(world.post(&delete, &Value::Null).await.status, 200);
    for part in ["", "0", "1", "2"] {
        let name =
            Name(Sha256::digest(format!("{}/{part}", &path["/settlements/".len()..])).into());
        assert_eq!(
            world.driver.side_data().text(Collection::Settlements, name).await.unwrap(),
            None
        );
    }
    assert_eq!(state(&world, "order-200").await, "held");
    world.post(&delete, &Value::Null).await.check(404, "not-found");
}
