//! A queue delivers every event one to five times, in any order.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use latchkey_harness::postgres::PostgresServer;
use latchkey_inbox::{Event, Inbox};
use latchkey_tests::client::Request;
use latchkey_tests::ports;
use latchkey_tests::processes::Watchdog;
use latchkey_tests::wait::until;
use serde_json::json;
use sqlx::PgPool;
use tokio::sync::Mutex;
use tokio::task::JoinSet;

use super::program;

const EVENTS: usize = 300;
const ACCOUNTS: usize = 20;
const CONSUMERS: usize = 8;

/// Takes everything from the outbox.
async fn deliveries(inbox: &Inbox<sqlx::Postgres>) -> Vec<Event> {
    let mut deliveries = Vec::new();
    let mut deliver = async |event: Event| {
        deliveries.extend(std::iter::repeat_n(event, fastrand::usize(1..=5)));
        Ok(())
    };
    while inbox.deliver(&mut deliver).await.unwrap() > 0 {}
    fastrand::shuffle(&mut deliveries);
    deliveries
}

/// Sends each event to the service, and again if the service fails.
async fn consume(queue: Arc<Mutex<Vec<Event>>>, service: SocketAddr) {
    loop {
        let Some(event) = queue.lock().await.pop() else { return };
        let body = serde_json::to_value(&event).unwrap();
        let response = Request::post("/events").json(&body).send(service).await;
        if !response.is_ok_and(|response| response.status == 204) {
            queue.lock().await.insert(0, event);
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_event_is_applied_once_in_any_order() {
    let postgres = PostgresServer::start();
    let url = postgres.url("postgres", "sslmode=disable");
    let database = PgPool::connect(&url).await.unwrap();
    program::create_tables(&database).await.unwrap();
    let inbox = Inbox::new(database.clone());
    let mut tx = database.begin().await.unwrap();
    for number in 0..EVENTS {
        let payment = json!({ "reference": format!("{}", number % ACCOUNTS), "amount": number });
        inbox.publish(&mut tx, "paid", &payment).await.unwrap();
    }
    tx.commit().await.unwrap();

    let service = ports::free().unwrap();
    let folder = tempfile::tempdir().unwrap().keep();
    let watchdog = Watchdog::start(&folder, false).unwrap();
    let mut process = program::start(service, &url, &folder, &watchdog).await.unwrap();
    let queue = Arc::new(Mutex::new(deliveries(&inbox).await));
    let mut consumers = JoinSet::new();
    for _ in 0..CONSUMERS {
        consumers.spawn(consume(Arc::clone(&queue), service));
    }
    let half = queue.lock().await.len() / 2;
    until("half of the events are delivered", async || {
        Ok((queue.lock().await.len() <= half).then_some(()))
    })
    .await
    .unwrap();
    process.kill();
    process = program::start(service, &url, &folder, &watchdog).await.unwrap();
    consumers.join_all().await;
    drop(process);

    let balances: Vec<(String, i64)> =
        sqlx::query_as("SELECT name, balance FROM accounts").fetch_all(&database).await.unwrap();
    assert_eq!(balances.len(), ACCOUNTS);
    for (name, balance) in balances {
        let first: usize = name.parse().unwrap();
        let expected: usize = (first..EVENTS).step_by(ACCOUNTS).sum();
        assert_eq!(balance, i64::try_from(expected).unwrap(), "account {name}");
    }
}
