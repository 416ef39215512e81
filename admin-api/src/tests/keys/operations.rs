//! Release, resolve and delete.

use latchkey_api::access::Role;
use latchkey_core::operation::{FilterEvent, Reply};
use latchkey_core::record::{OnAmbiguous, REST};
use latchkey_core::time::micros;
use serde_json::{Value, json};

use crate::auth::tokens::create;
use crate::tests::world::{World, claim, defaults, identity, outcome};
use crate::{AdminSettings, GatewaySecrets, Signer};

async fn act(world: &World, name: &str, action: &str, body: &Value) -> (u16, Value) {
    let path = format!("/keys/{}/{action}", identity(name).to_hex());
    let result = world.post(&path, body).await;
    (result.status.as_u16(), result.json())
}

#[tokio::test]
async fn a_held_key_is_released_and_the_next_retry_executes_as_the_next_attempt() {
    let world = World::start().await;
    world.hold("a").await;
    let body = json!({ "seen": world.seen("a").await, "reason": "the service has nothing of it" });
    let (status, result) = act(&world, "a", "release", &body).await;
    assert_eq!((status, &result["outcome"]), (200, &json!("released")), "{result}");
    assert_eq!(result["key"]["state"], "retryable");
    let again = claim("a", OnAmbiguous::Hold, 2);
    let Reply::Claimed(claimed) = world.filter("a", FilterEvent::Claim(again)).await else {
        panic!("it does not execute")
    };
    assert_eq!(claimed.attempt, 2);
    let (status, result) = act(&world, "a", "release", &body).await;
    assert_eq!((status, &result["outcome"]), (409, &json!("changed")), "{result}");
}

#[tokio::test]
async fn one_of_two_releases_succeeds_and_both_are_in_the_audit_log() {
    let world = World::start().await;
    world.hold("a").await;
    let body = json!({ "seen": world.seen("a").await, "reason": "both of us" });
    let (first, second) =
        tokio::join!(act(&world, "a", "release", &body), act(&world, "a", "release", &body));
    let outcomes = [&first.1["outcome"], &second.1["outcome"]];
    assert!(outcomes.contains(&&json!("released")), "{outcomes:?}");
    assert!(outcomes.contains(&&json!("already_released")), "{outcomes:?}");
    let entries = world.audit().await;
    assert_eq!(entries.len(), 4, "{entries:?}");
    let result: Vec<_> = entries.iter().filter_map(|it| it.outcome).map(|it| it.name()).collect();
    assert_eq!(result.len(), 2, "{result:?}");
}

#[tokio::test]
async fn releasing_a_running_execution_needs_force() {
    let world = World::start().await;
    world.claim("a", OnAmbiguous::Reexecute).await;
    let mut body = json!({ "seen": world.seen("a").await, "reason": "it hangs" });
    let (status, result) = act(&world, "a", "release", &body).await;
    assert_eq!((status, &result["outcome"]), (409, &json!("live")), "{result}");
    assert!(result["detail"].as_str().unwrap().contains("may then process both"), "{result}");
    body["force"] = json!(true);
    let (status, result) = act(&world, "a", "release", &body).await;
    assert_eq!((status, &result["outcome"]), (200, &json!("released")), "{result}");
    assert!(result["detail"].as_str().unwrap().contains("may process both"), "{result}");
}

#[tokio::test]
async fn a_late_success_of_a_released_key_is_kept_and_counted_if_the_key_ran_again() {
    let world = World::start().await;
    for (name, claimed_again) in [("kept", false), ("ran-again", true)] {
        let late = world.claim(name, OnAmbiguous::Reexecute).await;
        let body = json!({ "seen": world.seen(name).await, "reason": "it hangs", "force": true });
        assert_eq!(act(&world, name, "release", &body).await.0, 200);
        if claimed_again {
            let again = claim(name, OnAmbiguous::Reexecute, 2);
            let reply = world.filter(name, FilterEvent::Claim(again.clone())).await;
            let Reply::Claimed(claimed) = reply else { panic!("{reply:?}") };
            let ticket = again.ticket(claimed);
            assert_eq!(ticket.attempt, 2);
        }
        let before = world.driver.counts().await.unwrap().suspected_duplicates;
        let reply = world
            .filter(name, FilterEvent::Complete { ticket: late, outcome: outcome(name) })
            .await;
        let after = world.driver.counts().await.unwrap().suspected_duplicates;
        assert_eq!((reply, after - before), (Reply::Reported, claimed_again.into()));
        let key = world.get(&format!("/keys/{}", identity(name).to_hex())).await;
        assert_eq!(key["state"], "completed");
    }
}

#[tokio::test]
async fn a_recorded_response_is_harmless_and_in_the_audit_log() {
    let world = World::start().await;
    world.hold("a").await;
    let resolve = async |name: &str, value: &str| {
        let response = json!({ "headers": [{ "name": name, "value": value }], "body": "<a/>" });
        let body = json!({ "seen": world.seen("a").await, "reason": "ticket 4711", "status": 201, "response": response });
        act(&world, "a", "resolve", &body).await.0
    };
    for (name, value) in [
        ("content-type", "text/html"),
        ("content-type", "image/svg+xml"),
        ("content-type", "text/plain; a=b, text/html"),
        ("location", "https://evil.example/"),
        ("location", "/\\evil.example"),
        ("set-cookie", "session=attacker"),
        ("access-control-allow-origin", "*"),
        ("location", " //127.0.0.9/"),
        ("location", "https:127.0.0.9"),
        ("location", "/\t/127.0.0.9"),
        ("content-location", "http://127.0.0.9/"),
        ("operation-location", "http://127.0.0.9/"),
        ("link", "</next>; rel=next, <//127.0.0.9/a.js>; rel=preload"),
        ("refresh", "0; url=http://127.0.0.9/"),
        ("set_cookie", "session=1"),
        ("clear-site-data", "\"*\""),
        ("x-csrf-token", "1"),
        ("www-authenticate", "Basic"),
        ("content-disposition", "attachment; filename=a.bat"),
        ("content-encoding", "br"),
        ("content-security-policy", "sandbox allow-scripts"),
        ("strict-transport-security", "max-age=0"),
        ("alt-svc", "h2=\"127.0.0.9:443\""),
        ("x-accel-redirect", "/internal"),
        ("transfer-encoding", "chunked"),
        ("idempotent-replayed", "false"),
        (":status", "200"),
    ] {
        assert_eq!(resolve(name, value).await, 422, "{name}: {value}");
    }
    assert_eq!(resolve("content-type", "text/xml; charset=utf-8").await, 200);
    let recorded = world.audit().await.remove(0).response.unwrap();
    // From `printf '<a/>' | sha256sum`.
    assert_eq!(
        recorded.body_sha256,
        "29114363f749a0226b6988dda3ca2492a954117ab6b5f382706c20300dabc079"
    );
    assert_eq!(
        recorded.headers.iter().map(|it| &*it.value).collect::<Vec<_>>(),
        ["text/xml; charset=utf-8", "sandbox"]
    );
}

#[tokio::test]
async fn a_recorded_response_can_have_any_header_that_describes_the_result() {
    let world = World::start().await;
    world.hold("a").await;
    let headers = [
        ("x-payment-id", "17"),
        ("cache-control", "no-store"),
        ("stripe-version", "2024-06-20"),
        ("vary", "accept"),
        ("retry-after", "5"),
        ("x-ratelimit-remaining", "9"),
        ("x-request-id", "4f961c32"),
        ("x-content-type-options", "nosniff"),
        ("idempotency-key", "a"),
        ("location", "payments/17?at=12:00"),
        ("link", "</payments/17/receipt>; rel=related"),
        ("content-type", "application/octet-stream"),
    ];
    let headers = json!(headers.map(|(name, value)| json!({ "name": name, "value": value })));
    let response = json!({ "headers": headers, "body": "17" });
    let body = json!({ "seen": world.seen("a").await, "reason": "ticket 4711", "status": 201, "response": response });
    let (status, result) = act(&world, "a", "resolve", &body).await;
    assert_eq!(status, 200, "{result}");
    assert_eq!(json!(world.audit().await.remove(0).response.unwrap().headers), headers);
}

#[tokio::test]
async fn a_key_is_resolved_with_a_response_or_without_one() {
    let world = World::start().await;
    for (name, response) in [
        ("with", json!({ "headers": [{ "name": "etag", "value": "1" }], "body": "[1]" })),
        ("without", Value::Null),
    ] {
        world.hold(name).await;
        let body = json!({
            "seen": world.seen(name).await, "reason": "seen in the ledger", "status": 201,
            "response": response,
        });
        let (status, result) = act(&world, name, "resolve", &body).await;
        assert_eq!((status, &result["outcome"]), (200, &json!("resolved")), "{result}");
        let key = world.get(&format!("/keys/{}", identity(name).to_hex())).await;
        assert_eq!(key["response"]["by_operator"], true);
        let path = format!("/keys/{}/response", identity(name).to_hex());
        let opened = world.post(&path, &json!({ "key": name })).await.json();
        let text = if response.is_null() { Value::Null } else { json!("[\n  1\n]") };
        assert_eq!(opened["body"]["text"], text, "{opened}");
        assert!(world.audit().await.iter().any(|it| it.status == Some(201)));
        let (status, result) = act(&world, name, "resolve", &body).await;
        assert_eq!((status, &result["outcome"]), (200, &json!("already_completed")), "{result}");
    }
}

#[tokio::test]
async fn a_server_without_the_gateways_secret_resolves_nothing() {
    let other = GatewaySecrets::Text("not-the-gateways-secret".to_owned());
    for secrets in [GatewaySecrets::None, other] {
        let has_none = matches!(secrets, GatewaySecrets::None);
        let world = World::start_with(AdminSettings { secrets, ..defaults() }).await;
        let me = world.get("/me").await;
        let why = me["cannot_resolve_because"].as_str().unwrap_or_default();
        assert_eq!(why.starts_with("This server does not have"), has_none, "{me}");
        world.hold("a").await;
        let seen = world.seen("a").await;
        let body = json!({ "seen": seen, "reason": "a test", "status": 201 });
        let path = format!("/keys/{}/resolve", identity("a").to_hex());
        world.post(&path, &body).await.check(409, "no-secret");
        assert!(world.audit().await.is_empty());
        assert_eq!(world.seen("a").await, seen);
    }
}

#[tokio::test]
async fn a_token_that_an_administrator_of_the_store_adds_resolves_nothing() {
    let mut world = World::start().await;
    world.hold("a").await;
    let (role, unsigned) = (Role::Operator, &Signer::default());
    let added = create(&world.driver, unsigned, "eve", crate::Rights::everywhere(role, true), None)
        .await
        .unwrap();
    world.operator = added.1;
    let seen = world.seen("a").await;
    let body = json!({ "seen": seen, "reason": "a test", "status": 201 });
    let path = format!("/keys/{}/resolve", identity("a").to_hex());
    world.post(&path, &body).await.check(403, "forbidden");
    assert_eq!(world.seen("a").await, seen);
}

#[tokio::test]
async fn an_invalid_response_is_rejected_and_changes_nothing() {
    let world = World::start().await;
    world.hold("a").await;
    let seen = world.seen("a").await;
    let wrong = [
        json!({ "status": 199 }),
        json!({ "status": 600 }),
        json!({ "reason": "" }),
        json!({ "reason": "  " }),
        json!({ "reason": "two\nlines" }),
        json!({ "reason": "a".repeat(501) }),
        json!({ "response": { "headers": [{ "name": "Content-Length", "value": "1" }] } }),
        json!({ "response": { "headers": [{ "name": "content-length", "value": "1" }] } }),
        json!({ "response": { "headers": [{ "name": "etag", "value": "1\r\nx-b: 2" }] } }),
        json!({ "response": { "body": "a".repeat((1 << 20) + 1) } }),
        json!({ "status": 303, "response": { "body": "paid" } }),
    ];
    for change in wrong {
        let mut body = json!({ "seen": seen, "reason": "a test", "status": 201 });
        body.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
        let path = format!("/keys/{}/resolve", identity("a").to_hex());
        world.post(&path, &body).await.check(422, "unprocessable");
    }
    assert!(world.audit().await.is_empty());
    assert_eq!(world.seen("a").await, seen);
}

#[tokio::test]
async fn a_completed_key_can_be_deleted_and_a_held_one_cannot() {
    let world = World::start().await;
    world.complete("done").await;
    world.hold("held").await;
    for (name, status, outcome) in
        [("done", 409, "too_soon"), ("done", 200, "forgotten"), ("held", 409, "refused")]
    {
        let body = json!({ "seen": world.seen(name).await, "reason": "a test" });
        let (new_status, result) = act(&world, name, "forget", &body).await;
        assert_eq!((new_status, &result["outcome"]), (status, &json!(outcome)), "{result}");
        world.clock.advance(micros(REST));
    }
    let seen = json!({ "fence": 1, "revision": 1 });
    let (status, result) =
        act(&world, "done", "forget", &json!({ "seen": seen, "reason": "again" })).await;
    assert_eq!(
        (status, &result["outcome"], &result["key"]),
        (404, &json!("not_found"), &Value::Null)
    );
}

#[tokio::test]
async fn a_selection_has_an_outcome_for_each_key() {
    let world = World::start().await;
    let mut keys = Vec::new();
    for name in ["held-1", "held-2"] {
        world.hold(name).await;
        keys.push(json!({ "identity": identity(name).to_hex(), "seen": world.seen(name).await }));
    }
    world.claim("live", OnAmbiguous::Hold).await;
    keys.push(json!({ "identity": identity("live").to_hex(), "seen": world.seen("live").await }));
    let none = json!({ "fence": 1, "revision": 1 });
    keys.push(json!({ "identity": identity("none").to_hex(), "seen": none }));
    keys[1]["seen"]["revision"] = json!(99);
    let result = world.post("/keys/release", &json!({ "keys": keys, "reason": "all" })).await;
    assert_eq!(result.status, 200);
    let result = result.json();
    let outcomes: Vec<_> = result["results"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| it["outcome"].as_str().unwrap())
        .collect();
    assert_eq!(outcomes, ["released", "changed", "live", "not_found"]);
    assert_eq!(world.audit().await.len(), 8);

    let many: Vec<_> = (0..201)
        .map(|nth| json!({ "identity": identity(&format!("k{nth}")).to_hex(), "seen": none }))
        .collect();
    let many = json!({ "keys": many, "reason": "too many" });
    world.post("/keys/release", &many).await.check(422, "unprocessable");
    world
        .post("/keys/release", &json!({ "keys": [], "reason": "none" }))
        .await
        .check(422, "unprocessable");
}

#[tokio::test]
async fn a_key_that_is_selected_twice_is_released_once() {
    let world = World::start().await;
    world.hold("a").await;
    let key = json!({ "identity": identity("a").to_hex(), "seen": world.seen("a").await });
    let twice = json!({ "keys": [key, key], "reason": "twice" });
    let result = world.post("/keys/release", &twice).await.json();
    let outcomes = [0, 1].map(|nth| result["results"][nth]["outcome"].clone());
    assert_eq!(outcomes, ["released", "already_released"], "{result}");
    assert_eq!(world.audit().await.len(), 4);
}

#[tokio::test(start_paused = true)]
async fn changes_are_rate_limited() {
    let world = World::start().await;
    let body = json!({ "seen": { "fence": 1, "revision": 1 }, "reason": "a flood" });
    let path = format!("/keys/{}/release", identity("none").to_hex());
    for _ in 0..100 {
        assert_eq!(world.post(&path, &body).await.status, 404);
    }
    world.post(&path, &body).await.check(429, "too-many-requests");
}

#[tokio::test]
async fn results_name_their_keys_and_the_audit_log_has_only_labels() {
    let world = World::start().await;
    crate::tests::settlements::hold(&world, "secret-a", "Order-7012").await;
    crate::tests::settlements::hold(&world, "secret-b", "").await;
    let mut keys = Vec::new();
    for name in ["secret-a", "secret-b"] {
        keys.push(json!({ "identity": identity(name).to_hex(), "seen": world.seen(name).await }));
    }
    let body = json!({ "keys": keys, "reason": "paid", "status": 201 });
    let results = world.post("/keys/resolve", &body).await.json();
    assert_eq!([0, 1].map(|at| results["results"][at]["name"].clone()), ["Order-7012", "secret-b"]);
    assert!(!world.get("/audit").await.to_string().contains("secret-"));
    for (subject, entries) in [("order-7012", 2), ("7012", 2), ("701", 0)] {
        let found = world.get(&format!("/audit?subject={subject}")).await;
        assert_eq!(found["entries"].as_array().unwrap().len(), entries, "{subject}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_bulk_change_is_one_entry_of_a_grouped_page() {
    let world = World::start().await;
    let mut keys = Vec::new();
    for name in (0..656).map(|number| format!("order-{number}")) {
        let fence = world.hold(&name).await.fence.0;
        let revision = world.driver.get(identity(&name)).await.unwrap().unwrap().revision;
        let seen = json!({ "fence": fence, "revision": revision });
        keys.push(json!({ "identity": identity(&name).to_hex(), "seen": seen }));
    }
    for part in [&keys[..1]].into_iter().chain(keys.chunks(200)) {
        world.post("/keys/release", &json!({ "keys": part, "reason": "not paid" })).await;
    }
    let page = world.get("/audit?grouped=true").await;
    assert_eq!(page["entries"][0]["outcomes"], json!([["released", 655], ["already_released", 1]]));
    assert_eq!(page["entries"].as_array().unwrap().len(), 3, "and two of the single release");
    let export = world.send(world.request("GET", "/audit/export?grouped=true", None)).await;
    assert_eq!(export.text.lines().count(), 2 * 657);
}
