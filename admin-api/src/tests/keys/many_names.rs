//! One request finds the keys for several names.

use latchkey_api::keys::list::FIND_MANY_MAX;
use latchkey_core::operation::{Claim, FailKind, FilterEvent, Reply};
use latchkey_core::record::OnAmbiguous;
use serde_json::json;

use super::store_cost::{Cost, server};
use crate::AdminSettings;
use crate::tests::world::{World, claim, defaults, fail, identity, upstream_key};

async fn cost(world: &World, query: serde_json::Value) -> Cost {
    Cost::of_post(world, "/keys/find-many", &query).await
}

async fn hold(world: &World, claim: Claim) {
    let reply = world.gateway(vec![FilterEvent::Claim(claim.clone())]).await.remove(0);
    let Reply::Claimed(claimed) = reply else { panic!("{reply:?}") };
    let failed = fail(&claim.ticket(claimed), FailKind::Ambiguous);
    world.gateway(vec![FilterEvent::Fail(failed)]).await;
}

#[tokio::test]
async fn many_names_share_one_read_of_the_open_keys_and_of_the_index() {
    let world = World::start().await;
    let keys: Vec<_> = (0..FIND_MANY_MAX).map(|nth| format!("key-{nth}")).collect();
    for key in &keys {
        world.hold(key).await;
    }
    world.complete("completed").await;
    world.driver.bookkeeping().search.flush().await.unwrap();

    for prefix in ["label-of-", "request-of-", "unknown-"] {
        let texts: Vec<_> = keys.iter().map(|key| format!("{prefix}{key}")).collect();
        let one = cost(&world, json!({ "texts": texts[..1] })).await;
        assert!(one.listed >= keys.len(), "{one:?}");
        assert_eq!(cost(&world, json!({ "texts": texts })).await, one, "{prefix}");
    }

    let identities: Vec<_> = keys.iter().map(|key| identity(key).to_hex()).collect();
    let nothing = cost(&world, json!({ "texts": [] })).await;
    assert_eq!(
        cost(&world, json!({ "texts": [], "identities": identities })).await,
        Cost { requests: nothing.requests + keys.len(), ..nothing }
    );
}

#[tokio::test]
async fn each_text_finds_what_it_finds_alone() {
    let world = World::start().await;
    for key in ["held", "held-too"] {
        hold(&world, claim(key, OnAmbiguous::Hold, 1)).await;
    }
    // The label of this key is the request id of another.
    let mut namesake = claim("namesake", OnAmbiguous::Hold, 1);
    namesake.subject.label = "Request-of-held-too".to_owned();
    hold(&world, namesake).await;
    world.complete("indexed").await;
    world.endpoint.flush(true).await.unwrap();
    // A crash loses this key's search terms, and another client's open key has the same name.
    world.complete("unindexed").await;
    let mut of_other_client = claim("unindexed", OnAmbiguous::Hold, 1);
    of_other_client.subject.client = "globex".to_owned();
    hold(&world, of_other_client).await;

    let (upstream_key, digits) = (upstream_key("held"), identity("held").to_hex());
    let cases = [
        ("held", 1, true),
        ("\"held\"", 1, true),
        (" LABEL-of-held ", 1, true),
        ("request-of-held", 1, true),
        (&upstream_key.to_uppercase(), 1, true),
        (&digits[..8], 1, true),
        (&digits[..20].to_uppercase(), 1, true),
        (&digits, 1, true),
        ("label-of-indexed", 1, true),
        ("request-of-held-too", 2, true),
        ("unindexed", 2, true),
        ("of-held", 3, false),
        ("globex", 1, false),
        ("unknown", 0, false),
        ("held", 1, true),
    ];
    let texts = cases.map(|(text, _, _)| text);

    for read_only in [true, false] {
        let settings = AdminSettings { read_only, ..defaults() };
        let server = server(&world, world.store.clone(), settings).await;
        let found = server.post("/keys/find-many", &json!({ "texts": texts })).await.json();
        for (index, (text, count, exact)) in cases.into_iter().enumerate() {
            let result = &found["results"][index];
            assert_eq!(result["keys"].as_array().unwrap().len(), count, "{text}");
            assert_eq!(result["exact"], exact, "{text}");
            assert_eq!(*result, server.post("/keys/find", &json!({ "text": text })).await.json());
        }

        let query = json!({ "texts": ["unindexed", "held"], "client": "globex" });
        let found = server.post("/keys/find-many", &query).await.json();
        assert_eq!(found["results"][0]["keys"].as_array().unwrap().len(), 1);
        assert_eq!(found["results"][1]["keys"], json!([]));
    }
}

#[tokio::test]
async fn the_names_of_one_request_are_limited_and_checked() {
    let world = World::start().await;
    let longest = vec!["𝄞".repeat(1024); FIND_MANY_MAX];
    assert_eq!(world.post("/keys/find-many", &json!({ "texts": longest })).await.status, 200);

    let too_many = json!({ "texts": longest, "identities": [identity("key").to_hex()] });
    world.post("/keys/find-many", &too_many).await.check(422, "unprocessable");

    let reply = world.post("/keys/find-many", &json!({ "texts": ["key", " "] })).await;
    reply.check(422, "unprocessable");
    assert!(reply.text.contains("texts[1]"), "{}", reply.text);

    let query = json!({ "texts": [], "identities": ["key"] });
    world.post("/keys/find-many", &query).await.check(400, "bad-request");
}
