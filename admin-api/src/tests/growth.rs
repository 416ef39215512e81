//! The same answers with 2,000 clients and 30,000 stuck keys.

use latchkey_core::operation::{Claim, FailKind, FilterEvent, Reply, Ticket};
use latchkey_core::record::{FinalKind, OnAmbiguous};
use latchkey_core::seal::Sealed;
use latchkey_state::statistics::Statistic;
use serde_json::json;

use super::monitoring::outages::use_budget;
use super::world::{SECOND_US, World, claim, fail};

const CLIENTS: u64 = 2_000;

/// Runs these orders. Each client has every 2,000th.
async fn run(world: &World, orders: std::ops::Range<u64>, end: fn(Ticket) -> FilterEvent) {
    let mut template = claim("any", OnAmbiguous::Hold, 1);
    let mut of = |nth: u64| -> Claim {
        let subject = &mut template.subject;
        (subject.key, subject.label) = (format!("key-{nth}"), format!("order-{nth}"));
        (subject.client, subject.request_id) =
            (format!("client-{}", nth % CLIENTS), format!("id-{nth}"));
        template.clone()
    };
    let claims: Vec<_> = orders.map(&mut of).collect();
    let replies = world.gateway(claims.iter().cloned().map(FilterEvent::Claim).collect()).await;
    let ended = |(claim, reply): (Claim, Reply)| {
        let Reply::Claimed(claimed) = reply else { panic!("{reply:?}") };
        end(claim.ticket(claimed))
    };
    world.gateway(claims.into_iter().zip(replies).map(ended).collect()).await;
    world.endpoint.flush(false).await.unwrap();
    world.clock.advance(SECOND_US);
}

#[tokio::test]
async fn the_completed_keys_of_all_clients_are_found() {
    let world = World::start().await;
    let outcome = |ticket| FilterEvent::Complete {
        ticket,
        outcome: Sealed { status: 201, kind: FinalKind::of(201, None), ..Sealed::default() },
    };
    run(&world, 0..CLIENTS, outcome).await;
    let world = world.restarted().await;
    for nth in (0..CLIENTS).step_by(40) {
        for text in ["key", "order", "id"].map(|kind| format!("{kind}-{nth}")) {
            let found = world.post("/keys/find", &json!({ "text": text })).await.json();
            assert_eq!(found["keys"][0]["client"], format!("client-{nth}"), "{text}");
        }
    }
}

#[tokio::test]
async fn the_oldest_of_thirty_thousand_stuck_keys_come_first_and_filters_miss_none() {
    let world = World::start().await;
    let held = |ticket| FilterEvent::Fail(fail(&ticket, FailKind::Ambiguous));
    run(&world, 0..100, held).await;
    for from in (100..30_000).step_by(2_990) {
        run(&world, from..from + 2_990, held).await;
    }
    let page = world.get("/keys?limit=100").await;
    assert_eq!((&page["total"], &page["more"]), (&json!(30_000), &json!(false)));
    let keys = page["keys"].as_array().unwrap();
    assert!(keys.iter().all(|key| key["key"].as_str().unwrap().len() <= "key-99".len()), "{page}");
    assert_eq!(world.get("/keys?client=client-7").await["total"], 15);
    let found = world.post("/keys/find", &json!({ "text": "order-" })).await.json();
    assert_eq!(found["more"], true, "only 50 are shown");
}

#[tokio::test]
async fn all_budgets_are_listed_and_those_that_reject_come_first() {
    let world = World::start().await;
    for nth in 0..CLIENTS {
        use_budget(&world, &format!("client-{nth}")).await;
    }
    let now_s = world.clock.now().0 / SECOND_US;
    world.endpoint.statistics().add(
        now_s,
        ["prod", "payments", "client-1999"],
        Statistic::OverBudget,
        1,
    );
    for _ in 0..10 {
        world.endpoint.flush(false).await.unwrap();
    }
    let world = world.restarted().await;
    let first = world.get("/budgets?limit=50").await;
    assert_eq!(
        (&first["total"], &first["budgets"][0]["client"]),
        (&json!(2_000), &json!("client-1999"))
    );
    assert_eq!(world.get("/budgets?page=2").await["budgets"].as_array().unwrap().len(), 976);
}

#[tokio::test]
async fn a_day_has_the_same_sums_when_it_is_asked_for_again() {
    let world = World::start().await;
    let (counted, now_s) = (world.endpoint.statistics(), world.clock.now().0 / SECOND_US);
    for minute in (0..1_440).rev() {
        counted.add(
            now_s - 60 * minute,
            ["prod", "payments", &format!("client-{}", minute % 3)],
            Statistic::Replays,
            1,
        );
        counted.flush(&world.driver).await.unwrap();
    }
    for left in [480, 479] {
        let day = world.get("/statistics?minutes=1440&by=client&spans=false").await;
        assert_eq!(day["wholes"][0]["replays"], left);
        world.clock.advance(3 * 60 * SECOND_US);
    }
    let hours = world.get("/savings").await["hours"].clone();
    assert_eq!((&hours[0], &hours[23]), (&json!(60), &json!(54)));
}
