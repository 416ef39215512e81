//! A `tower` service that retries, around one that fails.

use std::convert::Infallible;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use http::{Request, Response, StatusCode};
use latchkey_client::Retries;
use tokio::task::JoinSet;
use tower::{Layer as _, ServiceExt as _, service_fn};

fn payment() -> Request<&'static str> {
    Request::post("/payments").body("12 EUR").unwrap()
}

fn unavailable() -> Response<()> {
    let mut response = Response::new(());
    *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
    response
}

#[tokio::test]
async fn all_attempts_of_an_operation_have_one_key() {
    let keys = Arc::new(Mutex::new(Vec::new()));
    let received = Arc::clone(&keys);
    let service = service_fn(move |request: Request<&str>| {
        let mut received = received.lock().unwrap();
        received.push(request.headers()["idempotency-key"].clone());
        let result = match received.len() {
            1 => Err("connection lost"),
            2 => Ok(unavailable()),
            _ => Ok(Response::new(())),
        };
        async { result }
    });
    let client = Retries::within(Duration::from_secs(60)).layer(service);
    assert_eq!(client.oneshot(payment()).await.unwrap().status(), StatusCode::OK);
    let keys = keys.lock().unwrap();
    assert!(keys.len() == 3 && keys.iter().all(|key| *key == keys[0]), "{keys:?}");
}

#[tokio::test]
async fn a_client_has_one_budget_for_all_its_operations() {
    const OPERATIONS: usize = 1_000;
    // A fifth of the requests, and ten per second for ten seconds.
    const RETRIES_MAX: usize = OPERATIONS / 5 + 100;
    let attempts = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&attempts);
    let failing = service_fn(move |_: Request<&str>| {
        counted.fetch_add(1, Ordering::Relaxed);
        async { Ok::<_, Infallible>(unavailable()) }
    });
    let client = Retries::within(Duration::from_secs(2)).layer(failing);
    let mut operations = JoinSet::new();
    for _ in 0..OPERATIONS {
        operations.spawn(client.clone().oneshot(payment()));
    }
    for result in operations.join_all().await {
        assert_eq!(result.unwrap().status(), StatusCode::SERVICE_UNAVAILABLE);
    }
    let retries = attempts.load(Ordering::Relaxed) - OPERATIONS;
    assert!((1..=RETRIES_MAX).contains(&retries), "{retries} retries");
}
