//! Lists, one key, its body, gateways and the audit log.

use std::collections::BTreeSet;

use axum::Extension;
use axum::body::{Body, Bytes};
use axum::http::Request;
use futures_util::StreamExt as _;
use latchkey_api::audit::{Action, AuditEntry};
use latchkey_api::keys::actions::{Effect, KeyAction};
use latchkey_api::keys::list::{FoundKeys, KeyPage};
use latchkey_api::keys::{KeyDetail, KeyState, What};
use latchkey_core::operation::{FailKind, FilterEvent};
use latchkey_core::record::OnAmbiguous;
use latchkey_core::wire::Message as _;
use latchkey_core::wire::state_v1::{BatchRequest, Gateway};
use latchkey_state::endpoint::{BATCH_PATH, Endpoint, PROTOBUF, Tokens};
use latchkey_state::statistics::Statistic;
use serde_json::json;
use tower::ServiceExt as _;

use crate::tests::world::{LEASE_US, SECOND_US, World, fail, identity, upstream_key};
use crate::{Actor, Peer, audit_entry, namespaces};

async fn page(world: &World, query: &str) -> KeyPage {
    serde_json::from_value(world.get(&format!("/keys{query}")).await).unwrap()
}

async fn names(world: &World, query: &str) -> Vec<String> {
    let mut names: Vec<_> = page(world, query).await.keys.into_iter().map(|key| key.key).collect();
    names.sort();
    names
}

async fn find(world: &World, query: &serde_json::Value) -> Vec<String> {
    let found: FoundKeys =
        serde_json::from_value(world.post("/keys/find", query).await.json()).unwrap();
    found.keys.into_iter().map(|key| key.key).collect()
}

/// A key in each state.
async fn each_state() -> World {
    let world = World::start().await;
    world.claim("lost", OnAmbiguous::Hold).await;
    for _ in 0..12 {
        world.clock.advance(SECOND_US);
        world.driver.ping().await.unwrap();
    }
    world.claim("running", OnAmbiguous::Hold).await;
    world.complete("completed").await;
    world.hold("held").await;
    let retryable = world.claim("retryable", OnAmbiguous::Reexecute).await;
    world.filter("retryable", FilterEvent::Fail(fail(&retryable, FailKind::NotDone))).await;
    for _ in 0..3 {
        // Each of these attempts may have had an effect, so it counts.
        let name = "exhausted";
        let nth = u8::try_from(world.clock.now().0 % 251).unwrap();
        let claim = crate::tests::world::claim(name, OnAmbiguous::Reexecute, nth);
        let reply = world.filter(name, FilterEvent::Claim(claim.clone())).await;
        let latchkey_core::operation::Reply::Claimed(claimed) = reply else { panic!("{reply:?}") };
        let ticket = claim.ticket(claimed);
        world.filter(name, FilterEvent::Fail(fail(&ticket, FailKind::Ambiguous))).await;
        world.clock.advance(1);
    }
    world
}

#[tokio::test]
async fn open_keys_are_filtered_by_the_query() {
    let world = each_state().await;
    let all = ["exhausted", "held", "lost", "retryable", "running"];
    assert_eq!(names(&world, "").await, all);
    assert_eq!(names(&world, "?stuck=true").await, ["exhausted", "held", "lost"]);
    assert_eq!(names(&world, "?stuck=false").await, ["retryable", "running"]);
    for (state, name) in [
        ("in_progress", "running"),
        ("lost", "lost"),
        ("held", "held"),
        ("exhausted", "exhausted"),
        ("retryable", "retryable"),
    ] {
        assert_eq!(names(&world, &format!("?state={state}")).await, [name]);
    }
    assert_eq!(names(&world, "?rule=payments&client=acme").await, all);
    assert!(names(&world, "?rule=other").await.is_empty());
    assert!(names(&world, "?client=other").await.is_empty());
    assert_eq!(names(&world, "?gateway=gateway-1").await, all);
    assert_eq!(names(&world, "?cause=gateway_lost").await, ["lost"]);
    assert_eq!(names(&world, "?cause=error_status&stuck=true").await, ["exhausted", "held"]);
    assert_eq!(names(&world, "?age_min_s=10").await, ["lost"]);
    assert_eq!(names(&world, "?attempt_min=3").await, ["exhausted"]);
}

#[tokio::test]
async fn an_execution_that_takes_too_long_is_stuck() {
    let world = World::start().await;
    let mut ticket = world.claim("slow", OnAmbiguous::Hold).await;
    for _ in 0..301 {
        world.clock.advance(SECOND_US);
        world.driver.ping().await.unwrap();
        ticket = world_renew(&world, ticket).await;
    }
    let page = page(&world, "?stuck=true&state=in_progress").await;
    assert_eq!(page.keys.len(), 1);
    assert!(page.keys[0].lease_left_us.is_some_and(|left| left <= LEASE_US && left > 0));
}

async fn world_renew(
    world: &World,
    ticket: latchkey_core::operation::Ticket,
) -> latchkey_core::operation::Ticket {
    world.filter("slow", FilterEvent::Renew(ticket.clone())).await;
    ticket
}

#[tokio::test]
async fn stuck_keys_come_first_and_pages_have_no_gaps_in_any_order() {
    let world = World::start().await;
    for nth in 0..60 {
        let name = format!("key-{nth}");
        if nth % 3 == 0 {
            world.hold(&name).await;
        } else {
            world.claim(&name, OnAmbiguous::Hold).await;
        }
        world.clock.advance(1_000);
    }
    let first = page(&world, "?limit=21").await.keys;
    assert!(first[..20].iter().all(|key| key.stuck) && !first[20].stuck);
    assert_eq!((first[0].key.as_str(), first[1].key.as_str()), ("key-0", "key-3"), "oldest first");
    for (query, expected) in [("state=held", 20), ("sort=key&reverse=true", 60), ("sort=rule", 60)]
    {
        let mut seen = Vec::new();
        for number in 1..=expected / 7 + 1 {
            let page = page(&world, &format!("?limit=7&page={number}&{query}")).await;
            assert_eq!(page.total, expected, "{query}");
            seen.extend(page.keys.into_iter().map(|key| key.key));
        }
        assert_eq!(seen.len(), expected, "{query}");
        seen.sort();
        seen.dedup();
        assert_eq!(seen.len(), expected, "{query}");
    }
    let groups = page(&world, "").await.groups;
    assert_eq!((groups.clients[0].name.as_str(), groups.clients[0].keys), ("acme", 60));
    assert_eq!((groups.causes[0].name.as_str(), groups.causes[0].keys), ("error_status", 20));
}

#[tokio::test]
async fn an_open_key_is_found_by_each_of_its_names() {
    let world = World::start().await;
    world.hold("order-7012-left-stuck").await;
    world.hold("order-7013").await;
    let identity = identity("order-7012-left-stuck").to_hex();
    for text in [
        "order-7012-left-stuck",
        "7012",
        "ORDER-7012",
        &identity[..8],
        &identity,
        "request-of-order-7012-left-stuck",
    ] {
        assert_eq!(
            find(&world, &json!({ "text": text })).await,
            ["order-7012-left-stuck"],
            "{text}"
        );
    }
    assert_eq!(
        find(&world, &json!({ "text": upstream_key("order-7012-left-stuck") })).await.len(),
        1,
        "the upstream key"
    );
    assert_eq!(find(&world, &json!({ "text": "order" })).await.len(), 2);
    assert!(find(&world, &json!({ "text": "order", "client": "other" })).await.is_empty());
    assert!(find(&world, &json!({ "text": "another" })).await.is_empty());
}

#[tokio::test]
async fn a_completed_key_is_found_by_its_whole_name_without_its_client() {
    let world = World::start().await;
    world.complete("order-17").await;
    world.complete("\"order 18\"").await;
    let query = |text: &str| json!({ "text": text, "namespace": "prod", "client": "acme" });
    for text in ["order-17", "\"order-17\""] {
        assert_eq!(find(&world, &query(text)).await, ["order-17"], "{text}");
    }
    assert_eq!(find(&world, &query(&identity("order-17").to_hex())).await, [""], "not stored");
    assert_eq!(find(&world, &query("order 18")).await.len(), 1, "clients quote it");
    assert!(find(&world, &query("order")).await.is_empty());
    // Without the index, the client and the namespace are known from what gateways did.
    let world = world.restarted().await;
    world.hold("another").await;
    let counted = world.endpoint.statistics();
    let now_s = world.clock.now().0 / SECOND_US;
    counted.add(now_s, ["prod", "payments", "acme"], Statistic::FirstExecutions, 1);
    counted.flush(&world.driver).await.unwrap();
    assert_eq!(find(&world, &json!({ "text": "order-17" })).await, ["order-17"]);
}

#[tokio::test]
async fn a_completed_key_that_the_index_lacks_is_found_on_a_server_without_gateways() {
    let world = World::start().await;
    world.complete("order-17").await;
    let world = world.restarted().await;
    let query = json!({ "text": "order-17", "client": "acme" });
    assert!(find(&world, &query).await.is_empty(), "nothing names the namespace yet");
    let elsewhere = Endpoint::new(world.driver.clone(), Tokens::none());
    let gateway = Gateway { namespace: "prod".to_owned(), ..Gateway::default() };
    let batch = BatchRequest { gateway: Some(gateway), operations: Vec::new() };
    let call = Request::post(BATCH_PATH).header("content-type", PROTOBUF);
    let call = call.body(Body::from(batch.encode_to_vec())).unwrap();
    assert!(elsewhere.router().oneshot(call).await.unwrap().status().is_success());
    let known = &mut BTreeSet::new();
    namespaces::add(&world.driver, elsewhere.gateways(), known).await.unwrap();
    assert_eq!(find(&world, &query).await, ["order-17"]);
}

#[tokio::test]
async fn the_table_of_actions_says_what_happens() {
    for action in KeyAction::ALL {
        for (name, state) in [
            ("running", KeyState::InProgress),
            ("lost", KeyState::Lost),
            ("retryable", KeyState::Retryable),
            ("exhausted", KeyState::Exhausted),
            ("held", KeyState::Held),
            ("completed", KeyState::Completed),
        ] {
            let world = each_state().await;
            // Keys can be deleted a few seconds after they changed.
            for _ in 0..6 {
                world.clock.advance(SECOND_US);
                world.driver.ping().await.unwrap();
            }
            let path = format!("/keys/{}/{}", identity(name).to_hex(), action.name());
            let mut body = json!({ "seen": world.seen(name).await, "reason": "why" });
            if action == KeyAction::Resolve {
                body["status"] = 200.into();
            }
            if state == KeyState::Lost {
                body["despite"] = json!(["still_working"]);
            }
            let done = world.post(&path, &body).await.json()["outcome"].clone();
            let expected = match action.effect(state) {
                Effect::Does(_) => {
                    ["released", "resolved", "forgotten"].contains(&done.as_str().unwrap())
                }
                Effect::DoesByForce(_) => done == "live",
                Effect::Impossible(_) => done == "refused" || done == "already_completed",
            };
            assert!(expected, "{action:?} of a key that is {state:?}: {done}");
        }
    }
}

#[tokio::test]
async fn a_key_shows_its_history_and_what_is_stored() {
    let world = World::start().await;
    world.hold("order-17-of-acme").await;
    let seen = world.seen("order-17-of-acme").await;
    let path = format!("/keys/{}", identity("order-17-of-acme").to_hex());
    let body = json!({ "seen": seen, "reason": "not in the ledger" });
    world.clock.advance(5);
    world.post(&format!("{path}/release"), &body).await;
    let key: KeyDetail = serde_json::from_value(world.get(&path).await).unwrap();
    let summary = &key.summary;
    assert_eq!(
        (summary.key.as_str(), summary.request.as_str()),
        ("order-17-of-acme", "POST /payments")
    );
    assert_eq!((summary.gateway.as_str(), summary.cause), ("gateway-1", None), "released");
    let details: Vec<_> = key.timeline.iter().map(|it| it.detail.as_str()).collect();
    assert_eq!(
        details,
        [
            "Attempt 1.",
            "Status 500. Released by an operator.",
            "release: released. not in the ledger"
        ]
    );
    assert_eq!(key.timeline[2].text(), "Released the key. Reason: not in the ledger");
    assert_eq!(key.timeline[2].actor.as_deref(), Some("anna"));
    assert!(key.timeline.is_sorted_by_key(|it| it.at_us));
}

#[tokio::test]
async fn a_decision_is_in_the_timeline_however_busy_the_log_was_since() {
    let world = World::start().await;
    world.hold("a").await;
    let path = format!("/keys/{}", identity("a").to_hex());
    let body = json!({ "seen": world.seen("a").await, "reason": "not in the ledger" });
    world.post(&format!("{path}/release"), &body).await;
    let subject = Some(identity("another").to_hex());
    let other = AuditEntry { subject, ..world.audit().await.remove(1) };
    world.plane.0.log.append(&vec![other; 5_000]).await.unwrap();
    let key: KeyDetail = serde_json::from_value(world.get(&path).await).unwrap();
    let decisions: Vec<_> = key.timeline.iter().filter(|it| it.what == What::Operator).collect();
    assert_eq!(decisions.len(), 1, "{:?}", key.timeline);
}

#[tokio::test(start_paused = true)]
async fn guesses_of_a_key_are_limited_and_logged() {
    let world = World::start().await;
    world.complete("order-399").await;
    let path = format!("/keys/{}/response", identity("order-399").to_hex());
    for guess in 0..400 {
        let status = world.post(&path, &json!({ "key": format!("order-{guess}") })).await.status;
        assert_eq!(status, if guess < 10 { 422 } else { 429 }, "guess {guess}");
    }
    assert_eq!(world.audit().await.iter().filter(|it| it.reason == "wrong key").count(), 10);
}

#[tokio::test]
async fn a_response_opens_with_the_clients_key_without_secrets_and_that_is_logged() {
    let world = World::start().await;
    world.complete("a").await;
    let path = format!("/keys/{}", identity("a").to_hex());
    let key = world.get(&path).await;
    assert_eq!((&key["key"], &key["response"]["status"]), (&json!(""), &json!(201)));
    let path = format!("{path}/response");
    world.post(&path, &json!({ "key": "b" })).await.check(422, "unprocessable");
    let opened = world.post(&path, &json!({ "key": "a" })).await.json();
    let headers = opened["headers"].to_string();
    assert!(!headers.contains("4711") && headers.contains("(redacted)"), "{headers}");
    let text = opened["body"]["text"].as_str().unwrap();
    assert!(text.contains("17") && !text.contains("4242"), "{text}");
    let entries = world.audit().await;
    assert_eq!((entries.len(), entries[0].action.name()), (2, "see_body"));
    world.hold("b").await;
    let path = format!("/keys/{}/response", identity("b").to_hex());
    world.post(&path, &json!({ "key": "b" })).await.check(404, "not-found");
}

#[tokio::test]
async fn the_audit_log_is_filtered_paged_and_exported() {
    let world = World::start().await;
    for nth in 0..5 {
        let name = format!("key-{nth}");
        world.hold(&name).await;
        let body = json!({ "seen": world.seen(&name).await, "reason": format!("reason {nth}") });
        world.post(&format!("/keys/{}/release", identity(&name).to_hex()), &body).await;
    }
    let page = world.get("/audit?limit=3").await;
    let numbers = |page: &serde_json::Value| {
        let entries = page["entries"].as_array().unwrap().clone();
        // The clock stands, so the numbers are those after it.
        let first = world.clock.now().0 - 1;
        entries.iter().map(|it| it["number"].as_u64().unwrap() - first).collect::<Vec<_>>()
    };
    assert_eq!(numbers(&page), [10, 9, 8]);
    let next = page["next"].as_u64().unwrap();
    assert_eq!(numbers(&world.get(&format!("/audit?limit=3&before={next}")).await), [7, 6, 5]);
    assert_eq!(numbers(&world.get(&format!("/audit?before={}", next - 5)).await), [2, 1]);
    let subject = identity("key-2").to_hex();
    for (digits, found) in [(64, &[6, 5][..]), (8, &[6, 5]), (7, &[])] {
        let page = world.get(&format!("/audit?subject={}", &subject[..digits])).await;
        assert_eq!(numbers(&page), found, "{digits} digits");
    }
    assert_eq!(numbers(&world.get("/audit?actor=vic").await), [0; 0]);
    assert_eq!(numbers(&world.get("/audit?actor=Anna&limit=1").await), [10]);
    assert_eq!(numbers(&world.get("/audit?action=release&limit=1").await), [10]);
    let response = world.send(world.request("GET", "/audit/export", None)).await;
    assert_eq!(response.text.lines().count(), 10);
    assert!(
        response.text.lines().all(|line| serde_json::from_str::<serde_json::Value>(line).is_ok())
    );
}

#[tokio::test]
async fn an_export_is_read_in_parts_and_one_at_a_time() {
    let world = World::start().await;
    let actor = Actor::without_token("anna", "127.0.0.1");
    let entry = audit_entry(&world.driver, &actor, Action::SeeBody);
    world.plane.0.log.append(&vec![entry; 5_000]).await.unwrap();
    let routes = world.plane.router().layer(Extension(Peer(None)));
    let export = async |path: &str| {
        let request = world.request("GET", path, None);
        routes.clone().oneshot(request).await.unwrap()
    };
    let running = export("/audit/export").await;
    assert_eq!(export("/audit/export").await.status(), 429);
    let parts: Vec<_> = running.into_body().into_data_stream().collect().await;
    let lines = |part: &Result<Bytes, axum::Error>| {
        part.as_ref().unwrap().iter().filter(|byte| **byte == b'\n').count()
    };
    assert_eq!(parts.iter().map(lines).sum::<usize>(), 5_000);
    assert_eq!(parts.iter().map(lines).max(), Some(500), "what is in memory at once");
    let next = export("/audit/export?limit=7").await.into_body().into_data_stream();
    assert_eq!(next.collect::<Vec<_>>().await.iter().map(lines).sum::<usize>(), 7);
}
