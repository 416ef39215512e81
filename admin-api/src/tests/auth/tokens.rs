//! Tokens over months: they expire, and the gateways' secret changes.

use std::time::Duration;

use axum::body::to_bytes;
use latchkey_api::access::Role;
use serde_json::{Value, json};
use tower::ServiceExt as _;

use crate::auth::tokens::{EXPIRED_MAX, TOKENS_MAX, create};
use crate::tests::world::{Response, SECOND_US, World, defaults, identity};
use crate::{AdminPlane, AdminSettings, GatewaySecrets, Rights, Signer, TokenError, token_texts};

/// The secret with which `World` creates keys and tokens.
const PRESENT: &str = "of-sixteen-bytes";
const OLD: &str = "the-one-before-it";

async fn create_viewer(world: &World, name: &str) -> Result<(), TokenError> {
    let (rights, life) = (Rights::everywhere(Role::Viewer, false), Duration::from_secs(60));
    create(&world.driver, &Signer::default(), name, rights, Some(life)).await.map(drop)
}

async fn warning(world: &World, name: &str) -> Value {
    let tokens = world.get("/tokens").await["tokens"].take();
    tokens.as_array().unwrap().iter().find(|it| it["name"] == name).unwrap()["warning"].clone()
}

async fn resolve(user: &World) -> Response {
    let body = json!({ "seen": user.seen("a").await, "reason": "charged", "status": 201 });
    user.post(&format!("/keys/{}/resolve", identity("a").to_hex()), &body).await
}

/// An operator whose token is signed with `secrets`, and a held key.
async fn with_token_of(secrets: GatewaySecrets) -> World {
    let world = World::start().await;
    world.hold("a").await;
    let (signer, rights) = (secrets.signer().await, Rights::everywhere(Role::Operator, false));
    let (_, operator) = create(&world.driver, &signer, "olga", rights, None).await.unwrap();
    World { operator, ..world }
}

fn with_server(world: &World, secrets: &[&str], read_only: bool) -> World {
    let secrets = GatewaySecrets::Text(secrets.join(" "));
    let settings = AdminSettings { secrets, read_only, ..defaults() };
    let plane = AdminPlane::new(world.driver.clone(), world.endpoint.clone(), settings);
    World { plane, ..world.clone() }
}

#[tokio::test]
async fn an_expired_token_says_when_it_expired() {
    let anna = World::start().await;
    let vera = anna.for_visitor("vera", 60).await;
    assert_eq!(warning(&anna, "vera").await, Value::Null);
    anna.clock.advance(60 * SECOND_US);
    let request = vera.send(vera.request("GET", "/me", None)).await;
    let sign_in = vera.post("/session", &json!({ "token": vera.operator })).await;
    for refused in [request, sign_in] {
        refused.check(401, "unauthenticated");
        assert!(refused.text.contains("expired on 2027-01-15T08:01:00Z"), "{refused:?}");
    }
    assert_eq!(warning(&anna, "vera").await, "expired");
    vera.get("/openapi.json").await;
}

#[tokio::test]
async fn expired_tokens_make_room_and_only_the_latest_stay() {
    let world = World::start().await;
    for round in ["first", "second", "third"] {
        // The world has two tokens that never expire.
        for _ in 2..TOKENS_MAX {
            create_viewer(&world, round).await.unwrap();
        }
        assert!(matches!(create_viewer(&world, round).await, Err(TokenError::TooMany)));
        world.clock.advance(60 * SECOND_US);
        world.driver.ping().await.unwrap();
    }
    create_viewer(&world, "on-call").await.unwrap();
    let stored = token_texts(&world.driver).await.unwrap();
    assert_eq!(stored.len(), 3 + EXPIRED_MAX);
    assert_eq!(stored.iter().filter(|(_, text)| text.contains("third")).count(), EXPIRED_MAX);
}

#[tokio::test]
async fn a_new_name_has_no_invisible_characters() {
    let world = World::start().await;
    for invisible in "\t\u{a0}\u{ad}\u{200b}\u{202e}\u{2800}\u{3164}\u{fe0f}\u{e0041}".chars() {
        let created = create_viewer(&world, &format!("an{invisible}na")).await;
        assert!(matches!(created, Err(TokenError::Name)), "{invisible:?}");
    }
    for name in ["Anna Berg", "Zoë", "李明", "Анна"] {
        create_viewer(&world, name).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_with_both_secrets_signs_an_older_token_again() {
    let olga = with_token_of(GatewaySecrets::Text(OLD.to_owned())).await;
    assert_eq!(warning(&olga, "olga").await, "unknown_secret");
    let refused = resolve(&olga).await;
    assert!(refused.text.contains("a secret that this server does not have"), "{refused:?}");

    for (read_only, warned) in [(true, json!("older_secret")), (false, Value::Null)] {
        let both = with_server(&olga, &[PRESENT, OLD], read_only);
        both.plane.sign_tokens().await.unwrap();
        assert_eq!(warning(&both, "olga").await, warned);
    }
    assert_eq!(resolve(&with_server(&olga, &[PRESENT], false)).await.json()["outcome"], "resolved");
}

#[tokio::test(start_paused = true)]
async fn a_server_signs_no_token_that_none_of_its_secrets_has_signed() {
    for (secrets, warned) in [
        (GatewaySecrets::None, "no_secret"),
        (GatewaySecrets::Text("of-another-fleet".to_owned()), "unknown_secret"),
    ] {
        let olga = with_server(&with_token_of(secrets).await, &[PRESENT, OLD], false);
        olga.plane.sign_tokens().await.unwrap();
        assert_eq!(warning(&olga, "olga").await, warned);
        resolve(&olga).await.check(403, "forbidden");
    }
}

#[tokio::test]
async fn an_open_export_of_the_audit_log_ends_with_its_token() {
    let anna = World::start().await;
    let lea = anna.for_visitor("lea", 3_600).await;
    anna.revoke("vic").await;
    let export = anna.plane.router().oneshot(lea.request("GET", "/audit/export", None));
    let export = export.await.unwrap();
    assert_eq!(export.status(), 200);
    anna.revoke("lea").await;
    assert!(to_bytes(export.into_body(), usize::MAX).await.is_err());
}
