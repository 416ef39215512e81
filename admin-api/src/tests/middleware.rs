//! Sign-ins and rejected requests in the server's log.

use std::cell::RefCell;
use std::io::{Result as IoResult, Write};
use std::time::Duration;

use axum::body::Body;
use axum::http::Request;
use serde_json::json;

use super::world::{World, defaults};
use crate::AdminSettings;

thread_local! {
    /// What this thread logs. Each test has a thread of its own.
    static LOG: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

struct Log;

impl Write for Log {
    fn write(&mut self, bytes: &[u8]) -> IoResult<usize> {
        LOG.with_borrow_mut(|log| log.write(bytes))
    }

    fn flush(&mut self) -> IoResult<()> {
        Ok(())
    }
}

async fn logged_world(settings: AdminSettings) -> World {
    // Only the first call has an effect.
    let _ = tracing_subscriber::fmt().with_ansi(false).with_writer(|| Log).try_init();
    let world = World::start_with(settings).await;
    lines();
    world
}

/// The lines since the last call.
fn lines() -> String {
    String::from_utf8(LOG.take()).unwrap()
}

fn sign_in(token: &str) -> Request<Body> {
    let request = Request::post("/api/v1/session").header("host", "localhost:7072");
    let request = request.header("content-type", "application/json");
    request.body(Body::from(json!({ "token": token }).to_string())).unwrap()
}

#[tokio::test(start_paused = true)]
async fn sign_ins_and_rejected_requests_are_logged_without_tokens() {
    let world = logged_world(defaults()).await;
    let mut logged = String::new();
    let mut check = |request: &str, wanted: &[&str]| {
        let line = lines();
        assert_eq!(line.lines().count(), 1, "{line}");
        for part in wanted.iter().chain([&"address=\"192.0.2.7\"", &request]) {
            assert!(line.contains(part), "{part} is missing: {line}");
        }
        logged.push_str(&line);
    };
    let mut send = async |request: Request<Body>, wanted: &[&str]| {
        let response = world.send_from("192.0.2.7", request).await;
        check(response.headers["x-request-id"].to_str().unwrap(), wanted);
    };
    send(sign_in(&world.viewer), &["INFO", "signed in with a token", "actor=\"vic\""]).await;
    send(sign_in("lk_wrong"), &["WARN", "sign-in failed", "code=\"unauthenticated\""]).await;
    let mut invalid = world.request("GET", "/me", None);
    invalid.headers_mut().insert("authorization", "Bearer lk_wrong".parse().unwrap());
    send(invalid, &["WARN", "invalid token or session"]).await;
    let mut forbidden = world.request("GET", "/tokens", None);
    let viewer = format!("Bearer {}", world.viewer);
    forbidden.headers_mut().insert("authorization", viewer.parse().unwrap());
    send(forbidden, &["WARN", "request rejected", "actor=\"vic\"", "forbidden"]).await;
    assert!(!logged.contains("lk_"), "{logged}");
}

#[tokio::test(start_paused = true)]
async fn strangers_cannot_fill_the_log_or_hide_what_users_do() {
    let world = logged_world(defaults()).await;
    for _ in 0..200 {
        world.send(sign_in("lk_wrong")).await;
    }
    let failed = lines().lines().count();
    assert_eq!(failed, 50);
    let mut forbidden = world.request("GET", "/tokens", None);
    let viewer = format!("Bearer {}", world.viewer);
    forbidden.headers_mut().insert("authorization", viewer.parse().unwrap());
    world.send(forbidden).await;
    assert!(lines().contains("vic"));
    tokio::time::sleep(Duration::from_secs(11)).await;
    let summary = lines();
    assert!(summary.contains("left_out=150"), "{summary}");
}

#[tokio::test(start_paused = true)]
async fn behind_a_trusted_proxy_the_clients_address_counts() {
    let trusted_proxies = vec!["10.0.0.0/8".parse().unwrap()];
    let world = World::start_with(AdminSettings { trusted_proxies, ..defaults() }).await;
    let send = async |client: &'static str, token: &str| {
        let mut request = sign_in(token);
        request.headers_mut().insert("x-forwarded-for", client.parse().unwrap());
        world.send_from("10.0.0.1", request).await
    };
    for _ in 0..10 {
        send("192.0.2.1", "lk_wrong").await.check(401, "unauthenticated");
    }
    send("192.0.2.1", &world.viewer).await.check(429, "too-many-requests");
    assert_eq!(send("192.0.2.2", &world.viewer).await.status, 200);
    let entry = world.audit().await.pop().unwrap();
    assert_eq!((entry.actor.as_str(), entry.address.as_str()), ("vic", "192.0.2.2"));
}
