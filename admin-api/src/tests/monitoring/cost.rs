//! How many round trips to the store, one after the other, the status and each page of the dashboard take.

use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use latchkey_core::record::counter::Counts;
use latchkey_state::endpoint::{Endpoint, Tokens};
use latchkey_state::statistics::{RequestResult, Statistic};
use latchkey_state::stores::memory::MemoryStore;
use latchkey_state::{Collection, Driver, Name, Store, StoreError, SwapResult, Value, Write};
use tokio::time::{Instant, sleep};

use crate::AdminPlane;
use crate::tests::world::{SECOND_US, World, defaults, identity};

const KEPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/cost/admin.txt");

const ROUND_TRIPS_MAX: u128 = 20;

/// In virtual time.
const ROUND_TRIP: Duration = Duration::from_millis(10);

/// A far store. A list takes as many round trips as it can take with Redis.
#[derive(Debug)]
struct FarStore(Arc<MemoryStore>);

#[async_trait]
impl Store for FarStore {
    async fn swap(
        &self,
        collection: Collection,
        writes: Vec<Write>,
    ) -> Vec<Result<SwapResult, StoreError>> {
        sleep(ROUND_TRIP).await;
        self.0.swap(collection, writes).await
    }

    async fn list(
        &self,
        collection: Collection,
        after: Option<Name>,
        limit: usize,
    ) -> Result<Vec<(Name, Value)>, StoreError> {
        sleep(3 * ROUND_TRIP).await;
        self.0.list(collection, after, limit).await
    }

    async fn counts(&self) -> Result<Counts, StoreError> {
        sleep(ROUND_TRIP).await;
        self.0.counts().await
    }
}

/// Two servers have counted for a day. It has had an outage, duplicates in observe mode, and unguarded requests.
async fn after_a_bad_day() -> World {
    let world = World::start().await;
    let other = world.restarted().await;
    for minutes_left in (0..1_440).rev() {
        world.clock.advance(60 * SECOND_US);
        for server in [&world, &other] {
            server.driver.ping().await.unwrap();
            let (statistics, now_s) =
                (server.endpoint.statistics(), world.clock.now().0 / SECOND_US);
            let failures = if minutes_left < 5 { 50 } else { 0 };
            for (what, number) in [
                (Statistic::FirstExecutions, 50),
                (Statistic::UpstreamErrors, failures),
                (Statistic::ObservedPrevented, 1),
                (Statistic::Result(RequestResult::Unmatched), 20),
            ] {
                statistics.add(now_s, ["prod", "payments", "acme"], what, number);
            }
            server.endpoint.flush_statistics(minutes_left == 0).await.unwrap();
        }
    }
    world.hold("held").await;
    world
}

/// A server that has just started, far from the store of `world`.
async fn far_from(world: &World) -> World {
    let driver =
        Arc::new(Driver::new(Arc::new(FarStore(world.store.clone())), world.clock.clone()));
    driver.ping().await.unwrap();
    let endpoint = Endpoint::new(driver.clone(), Tokens::none());
    let plane = AdminPlane::new(driver.clone(), endpoint.clone(), defaults());
    World { driver, endpoint, plane, ..world.clone() }
}

#[tokio::test(start_paused = true)]
async fn a_cold_server_answers_each_page_within_twenty_round_trips() {
    let world = after_a_bad_day().await;
    let key = format!("/keys/{}", identity("held").to_hex());
    let mut counts = String::new();
    for path in [
        "/status",
        "/overview",
        "/overview?minutes=43200",
        "/statistics?by=client&minutes=60",
        "/statistics?by=client&minutes=1440",
        "/statistics?by=client&minutes=10080",
        "/statistics?by=client&minutes=43200",
        "/savings",
        "/observations",
        "/outages",
        "/budgets",
        "/conflicts",
        "/duplicates",
        "/keys",
        &key,
        "/refused-events",
        "/stored-errors",
        "/report?client=acme",
        "/settlements",
        "/audit",
        "/gateways",
        "/tokens",
    ] {
        let server = far_from(&world).await;
        let began = Instant::now();
        server.get(path).await;
        let round_trips = began.elapsed().as_millis() / ROUND_TRIP.as_millis();
        assert!(round_trips <= ROUND_TRIPS_MAX, "{path} takes {round_trips} round trips");
        writeln!(counts, "{}: {round_trips}", path.replace(&key, "/keys/{identity}")).unwrap();
    }
    if std::env::var_os("LATCHKEY_UPDATE").is_some() {
        std::fs::write(KEPT, &counts).unwrap();
    }
    let kept = std::fs::read_to_string(KEPT).unwrap();
    assert_eq!(counts, kept, "if a change is worth this, run the test with LATCHKEY_UPDATE=1");
}
