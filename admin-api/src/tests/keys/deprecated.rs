//! Calls that programs for 0.1.0 make.

use serde_json::json;

use crate::tests::world::{World, derived_key, identity};

#[tokio::test]
async fn namespace_client_and_key_find_one_key() {
    let world = World::start().await;
    let subject = world.complete("order-17").await.subject;
    let of = |key| json!({ "namespace": subject.namespace, "client": subject.client, "key": key });
    let found = world.post("/keys/find", &of("\"order-17\"")).await.json();
    assert_eq!(found["identity"], identity("order-17").to_hex());
    assert_eq!([&found["key"], &found["key_prefix"]], ["order-17", "or"]);
    assert_eq!(found["derived_key"], derived_key("order-17"));
    world.post("/keys/find", &of("order-1")).await.check(404, "not-found");
    for invalid in [of("ö"), json!({ "key": "a" }), json!({ "key": "a", "text": "a" }), json!({})]
    {
        world.post("/keys/find", &invalid).await.check(422, "unprocessable");
    }
}

#[tokio::test]
async fn invalid_cursors_are_rejected() {
    let world = World::start().await;
    let foreign = format!("1.{}", "ab".repeat(32));
    for (cursor, code) in
        [("x", "bad-cursor"), (&foreign, "bad-cursor"), ("x&page=2", "bad-request")]
    {
        let request = world.request("GET", &format!("/keys?cursor={cursor}"), None);
        world.send(request).await.check(400, code);
    }
}

#[tokio::test]
async fn the_route_for_bodies_names_its_successor() {
    let world = World::start().await;
    world.complete("order-17").await;
    let path = format!("/keys/{}/body", identity("order-17").to_hex());
    let reply = world.send(world.request("GET", &path, None)).await;
    reply.check(410, "gone");
    assert!(reply.text.contains("POST /api/v1/keys/{identity}/response"), "{}", reply.text);
}

#[tokio::test]
async fn an_older_command_line_gets_only_the_audit_entries_that_it_can_read() {
    let world = World::start().await;
    world.hold("a").await;
    for (action, mut body) in [("keep", json!({ "days": 40 })), ("release", json!({}))] {
        (body["seen"], body["reason"]) = (world.seen("a").await, json!("a test"));
        let changed =
            world.post(&format!("/keys/{}/{action}", identity("a").to_hex()), &body).await;
        assert_eq!(changed.status, 200, "{}", changed.text);
    }
    for (user_agent, has_keep) in [("latchkey/0.3.0", false), ("latchkey-cli/0.4.0", true)] {
        let mut request = world.request("GET", "/audit", None);
        request.headers_mut().insert("user-agent", user_agent.parse().unwrap());
        let page = world.send(request).await.text;
        assert!(page.contains(r#""action":"release""#), "{page}");
        assert_eq!(page.contains(r#""action":"keep""#), has_keep, "{page}");
    }
}
