//! What servers say about gateways that call only one of them.

use std::time::Duration;

use axum::body::Body;
use axum::http::Request;
use latchkey_core::wire::Message as _;
use latchkey_core::wire::state_v1::{BatchRequest, Gateway};
use latchkey_state::endpoint::{BATCH_PATH, PROTOBUF};
use serde_json::Value;
use tower::ServiceExt as _;

use crate::AdminPlane;
use crate::monitoring::fleet::share;
use crate::tests::world::{SECOND_US, World, defaults};

/// Each `number` has a configuration of its own.
async fn heartbeat(server: &World, number: u8) {
    let gateway = Gateway {
        node: format!("gateway-{number}"),
        worker: vec![number],
        configuration_hash: vec![number],
        observing_rules: vec![format!("rule-{number}")],
        ..Gateway::default()
    };
    let batch = BatchRequest { gateway: Some(gateway), operations: Vec::new() };
    let call = Request::post(BATCH_PATH).header("content-type", PROTOBUF);
    let call = call.body(Body::from(batch.encode_to_vec())).unwrap();
    assert_eq!(server.endpoint.router().oneshot(call).await.unwrap().status(), 200);
    share(&server.driver, server.endpoint.gateways()).await.unwrap();
}

async fn pass(servers: &[World], seconds: u64) {
    servers[0].clock.advance(seconds * SECOND_US);
    tokio::time::advance(Duration::from_secs(seconds)).await;
    for server in servers {
        server.driver.ping().await.unwrap();
    }
}

async fn agreed_status(servers: &[World]) -> Value {
    let status = servers[0].get("/status").await;
    for server in servers {
        assert_eq!(server.get("/status").await, status);
    }
    status
}

#[tokio::test(start_paused = true)]
async fn all_servers_have_the_same_findings_about_gateways() {
    let first = World::start().await;
    let mut only_admin = first.restarted().await;
    only_admin.plane =
        AdminPlane::new(only_admin.driver.clone(), only_admin.endpoint.clone(), defaults())
            .without_gateways();
    let mut servers = [first.restarted().await, first.restarted().await, first, only_admin];
    for minute in 0..=16 {
        pass(&servers, 60).await;
        if minute == 10 {
            servers[1] = servers[1].restarted().await;
        }
        heartbeat(&servers[0], 0).await;
        heartbeat(&servers[1], 1).await;
        let status = agreed_status(&servers).await;
        assert!(status["notes"].to_string().contains("rule-0, rule-1"), "{status}");
        assert_eq!(status["must_act"], minute >= 15, "a rollout of {minute} minutes: {status}");
    }
    pass(&servers, 70).await;
    assert_eq!(agreed_status(&servers).await["findings"][0]["kind"], "gateways");
    heartbeat(&servers[2], 0).await;
    assert_eq!(agreed_status(&servers).await["must_act"], false);
}

#[tokio::test(start_paused = true)]
async fn a_stopped_gateway_stays_listed_after_a_restart_and_after_servers_stop_sharing_it() {
    let first = World::start().await;
    heartbeat(&first, 0).await;
    let servers = [first.restarted().await, first];
    let silent = async |server: &World| {
        server.get("/gateways?all_servers=true").await["silent_workers"][0]["node"].clone()
    };
    assert_eq!(silent(&servers[0]).await, Value::Null);
    pass(&servers, 70).await;
    assert_eq!(silent(&servers[0]).await, "gateway-0");
    pass(&servers, 3_600).await;
    assert_eq!(silent(&servers[1]).await, "gateway-0");
}

#[tokio::test(start_paused = true)]
async fn servers_share_only_the_latest_configurations() {
    let first = World::start().await;
    let servers = [first.restarted().await, first];
    for number in 0..70 {
        pass(&servers, u64::from(number == 69)).await;
        heartbeat(&servers[0], number).await;
    }
    let overview = servers[1].get("/overview").await;
    assert_eq!(overview["gateways"]["configurations"], 64);
    assert!(overview["gateways"]["rules"].to_string().contains("rule-69"));
}
