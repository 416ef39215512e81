//! Users who have some namespaces only. The contract checks that no endpoint shows them others.

use axum::body::Body;
use axum::http::Request;
use latchkey_api::access::Role;
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{FailKind, FilterEvent, Reply};
use latchkey_core::record::OnAmbiguous;
use latchkey_core::wire::Message as _;
use latchkey_core::wire::state_v1::{BatchRequest, Gateway, Observation, Observations};
use latchkey_state::endpoint::{BATCH_PATH, OBSERVATIONS_PATH, PROTOBUF};
use serde_json::{Value, json};
use tower::ServiceExt as _;

use crate::tests::world::{World, claim, fail, secret};
use crate::{Actor, Rights};

pub(crate) fn only(namespace: &str, role: Role) -> Rights {
    Rights { role, may_see_bodies: false, namespaces: vec![namespace.to_owned()] }
}

/// Holds a key in `namespace`, rejects a retry, and returns its identity.
pub(crate) async fn hold(world: &World, namespace: &str, key: &str) -> String {
    let [first, retry] = [1, 2].map(|execution| {
        let mut claim = claim(key, OnAmbiguous::Hold, execution);
        namespace.clone_into(&mut claim.subject.namespace);
        claim.candidates[0].upstream_key = secret().upstream_key(&Identity::of(&claim.subject));
        claim
    });
    let claims = [&first, &retry].map(|it| FilterEvent::Claim(it.clone()));
    let Reply::Claimed(claimed) = world.gateway(claims.into()).await.remove(0) else {
        panic!("{key}")
    };
    world.gateway(vec![FilterEvent::Fail(fail(&first.ticket(claimed), FailKind::Ambiguous))]).await;
    world.endpoint.flush(true).await.unwrap();
    Identity::of(&first.subject).to_hex()
}

/// Gives the namespace `prod` something on each page.
pub(crate) async fn fill(world: &World, key: &str) {
    let namespace = "prod".to_owned();
    let gateway = Gateway {
        node: "gateway-1".to_owned(),
        namespace: namespace.clone(),
        ..Gateway::default()
    };
    let greeting = BatchRequest { gateway: Some(gateway), operations: Vec::new() }.encode_to_vec();
    let rejected = vec![Observation {
        rule: "payments".to_owned(),
        rejected: "key-missing".to_owned(),
        ..Observation::default()
    }];
    let reports = Observations {
        namespace,
        observations: rejected.clone(),
        refusals: rejected,
        id: vec![1],
        ..Observations::default()
    }
    .encode_to_vec();
    for (path, body) in [(BATCH_PATH, greeting), (OBSERVATIONS_PATH, reports)] {
        let call = Request::post(path).header("content-type", PROTOBUF).body(Body::from(body));
        assert_eq!(world.endpoint.router().oneshot(call.unwrap()).await.unwrap().status(), 200);
    }
    crate::tests::monitoring::outages::use_budget(world, "acme").await;
    for number in 0..10 {
        hold(world, "prod", &format!("failed-{number}")).await;
    }
    let identity = hold(world, "prod", key).await;
    let stale = json!({ "seen": { "fence": 1, "revision": 1 }, "reason": "a test" });
    world.post(&format!("/keys/{identity}/release"), &stale).await;
}

async fn release(as_user: &World, world: &World, identity: &str) -> crate::tests::world::Response {
    let key = world.get(&format!("/keys/{identity}")).await;
    let seen = json!({ "fence": key["fence"], "revision": key["revision"] });
    as_user
        .post(&format!("/keys/{identity}/release"), &json!({ "seen": seen, "reason": "a test" }))
        .await
}

#[tokio::test]
async fn an_operator_of_cards_sees_and_releases_no_key_of_payroll() {
    let world = World::start().await;
    let (cards, payroll) = (hold(&world, "cards", "a").await, hold(&world, "payroll", "a").await);
    let carla = world.for_user("carla", only("cards", Role::Operator)).await;
    let numbers = async |user: &World| -> Value {
        let (statistics, report) =
            (user.get("/statistics").await, user.get("/report?client=acme").await);
        let conflicts = user.get("/conflicts").await["keys"].as_array().unwrap().len();
        let wholes = statistics["wholes"].as_array().unwrap().iter();
        let requests: u64 = wholes.map(|it| it["requests"].as_u64().unwrap()).sum();
        let reported = report["markdown"].as_str().unwrap().matches("request-of-a").count();
        json!([
            user.get("/keys").await["total"],
            statistics["open"]["stuck"],
            requests,
            conflicts,
            reported
        ])
    };
    assert_eq!(
        (numbers(&carla).await, numbers(&world).await),
        (json!([1, 1, 2, 1, 1]), json!([2, 2, 4, 2, 2]))
    );

    let refused = release(&carla, &world, &payroll).await.json();
    assert_eq!((&refused["outcome"], &refused["key"]), (&json!("not_found"), &Value::Null));
    assert_eq!(release(&carla, &world, &cards).await.json()["outcome"], "released");
    assert_eq!(release(&world, &world, &payroll).await.json()["outcome"], "released");
    let log = carla.get("/audit").await;
    assert!(log["entries"].as_array().unwrap().iter().all(|it| it["actor"] == "carla"), "{log}");
    assert_eq!(carla.get("/me").await["namespaces"], json!(["cards"]));
    for path in ["/tokens", "/sessions"] {
        carla.send(carla.request("GET", path, None)).await.check(403, "forbidden");
    }
}

#[test]
fn the_role_of_one_group_does_not_reach_the_namespace_of_another() {
    let rights = vec![only("cards", Role::Operator), Rights::everywhere(Role::Viewer, false)];
    let actor = Actor::new("otto".to_owned(), rights, true);
    let may =
        |namespace| [actor.sees(), actor.changes(), actor.opens()].map(|it| it.has(namespace));
    assert_eq!([may("cards"), may("payroll")], [[true, true, false], [true, false, false]]);
}

#[tokio::test]
async fn only_a_token_with_namespaces_is_stored_with_a_prefix() {
    let world = World::start().await;
    world.for_user("carla", only("cards", Role::Operator)).await;
    for (_, text) in crate::token_texts(&world.driver).await.unwrap() {
        assert_eq!(text.starts_with("limited "), text.contains("carla"), "{text}");
    }
}
