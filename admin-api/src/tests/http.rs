//! Request bodies that do not arrive, or that are too large.

use axum::body::Body;
use axum::http::Request;
use futures_util::stream::pending;
use latchkey_core::record::OnAmbiguous;
use serde_json::json;

use super::world::{World, identity};

/// A request whose body never arrives.
fn unfinished(world: &World, path: &str, token: &str) -> Request<Body> {
    let mut request = world.request("POST", path, Some(&json!({})));
    let authorization = format!("Bearer {token}").parse().unwrap();
    request.headers_mut().insert("authorization", authorization);
    *request.body_mut() = Body::from_stream(pending::<Result<Vec<u8>, std::io::Error>>());
    request
}

#[tokio::test(start_paused = true)]
async fn a_body_that_does_not_arrive_in_time_is_a_request_timeout() {
    let world = World::start().await;
    let release = format!("/keys/{}/release", identity("a").to_hex());
    for path in ["/keys/find", "/session", "/keys/release", &release] {
        let request = unfinished(&world, path, &world.operator);
        world.send(request).await.check(408, "request-timeout");
    }
}

#[tokio::test(start_paused = true)]
async fn requests_that_are_not_allowed_are_rejected_without_their_body() {
    let world = World::start().await;
    world.claim("a", OnAmbiguous::Hold).await;
    let release = format!("/keys/{}/release", identity("a").to_hex());
    let started = tokio::time::Instant::now();
    let anonymous = unfinished(&world, &release, "lk_wrong");
    world.send(anonymous).await.check(401, "unauthenticated");
    let viewer = unfinished(&world, &release, &world.viewer);
    world.send(viewer).await.check(403, "forbidden");
    for _ in 0..10 {
        world.post("/session", &json!({ "token": "lk_wrong" })).await.check(401, "unauthenticated");
    }
    let guess = unfinished(&world, "/session", "lk_wrong");
    world.send(guess).await.check(429, "too-many-requests");
    assert!(started.elapsed().is_zero(), "it waited for a body");
}

#[tokio::test]
async fn a_body_with_too_many_values_is_refused_before_it_is_parsed() {
    let values = vec![0; 6 * latchkey_api::selections::SELECTION_MAX];
    let body = json!({ "keys": values });
    let response = World::start().await.post("/settlements/selection", &body).await;
    assert!(response.status == 413 && response.text.contains("JSON values"), "{}", response.text);
}
