//! In whose name a settlement changes keys, and whose settlements it may delete.

use axum::body::{Body, to_bytes};
use axum::http::Request;
use latchkey_api::access::Role;
use latchkey_api::keys::operations::OperationOutcome;
use latchkey_state::tables::Text;
use latchkey_state::{Collection, Kept, Name};
use serde_json::{Value, json};
use tower::ServiceExt as _;

use super::super::world::{SECOND_US, World};
use super::{choices, finish, held, preview, start, start_of, state, work_until};
use crate::auth::tokens::create;
use crate::tests::auth::namespaces;
use crate::tests::auth::namespaces::only;
use crate::{Rights, Signer};

/// A file in which each of these orders is paid.
fn paid(orders: u32) -> String {
    let mut file = "order,status\n".to_owned();
    for order in 0..orders {
        file += &format!("{order},paid\n");
    }
    file
}

async fn settle(user: &World, orders: u32) -> String {
    let file = paid(orders);
    start(user, &file, &preview(user, &file, &choices("{}")).await).await
}

async fn resolved_by(world: &World, name: &str) -> usize {
    let mut entries = world.audit().await;
    entries.retain(|it| it.actor == name && it.outcome == Some(OperationOutcome::Resolved.into()));
    entries.len()
}

/// Writes each settlement's progress as 0.3.0 does, which drops the fields that it does not know.
async fn drop_new_fields(world: &World) {
    for (name, text) in
        world.driver.side_data().texts(Collection::Settlements, None, 9).await.unwrap()
    {
        let mut progress: Value = serde_json::from_str(&text).unwrap();
        for field in ["proof", "namespace"] {
            progress.as_object_mut().unwrap().remove(field).unwrap();
        }
        let put = |_: Option<&str>, _| (Some(Text::Put(progress.to_string(), Kept::Listed)), ());
        world.driver.side_data().update(Collection::Settlements, name, put).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_settlement_stops_with_its_token_and_goes_on_in_the_name_of_whoever_continues_it() {
    for (is_revoked, is_stored_without_proof) in [(true, false), (false, false), (true, true)] {
        let anna = held(0..250).await;
        let path = settle(&anna.for_visitor("lea", 60).await, 250).await;
        if is_stored_without_proof {
            drop_new_fields(&anna).await;
        }
        work_until(&anna, |it| it["done"] == 200).await;
        if is_revoked {
            anna.revoke("lea").await;
        }
        anna.clock.advance(if is_revoked { 6 } else { 60 } * SECOND_US);
        anna.driver.ping().await.unwrap();
        // A new token with the name does not take over.
        anna.for_visitor("lea", 60).await;
        let stopped = finish(&anna).await;
        assert_eq!((&stopped["state"], &stopped["done"]), (&json!("stopped"), &json!(200)));
        assert!(stopped["summary"].as_str().unwrap().contains("lea have ended"), "{stopped}");

        anna.post(&format!("{path}/continue"), &Value::Null).await;
        anna.clock.advance(6 * SECOND_US);
        let done = finish(&anna).await;
        assert_eq!((&done["state"], &done["actor"]), (&json!("done"), &json!("anna")));
        assert_eq!((resolved_by(&anna, "lea").await, resolved_by(&anna, "anna").await), (200, 50));
    }
}

#[tokio::test(start_paused = true)]
async fn to_continue_a_colleagues_settlement_does_not_approve_your_own_proposals() {
    let anna = World::start().await;
    let ben = crate::tests::keys::approvals::hold(&anna, "order-0").await;
    let path = settle(&ben, 1).await;
    ben.post(&format!("{path}/stop"), &Value::Null).await;
    anna.clock.advance(SECOND_US);
    settle(&anna, 1).await;
    finish(&anna).await;
    anna.post(&format!("{path}/continue"), &Value::Null).await;
    let worker = anna.plane.clone().run_settlements();
    let _never = tokio::time::timeout(std::time::Duration::from_secs(10), worker).await;
    assert_eq!(anna.get("/settlements").await["settlements"][1]["state"], "done");
    assert_eq!(state(&anna, "order-0").await, "held");
}

#[tokio::test(start_paused = true)]
async fn a_token_without_the_secret_cannot_record_responses_by_continuing() {
    let anna = held(0..1).await;
    let path = settle(&anna, 1).await;
    anna.post(&format!("{path}/stop"), &Value::Null).await;
    let rights = Rights::everywhere(Role::Operator, false);
    let (_, operator) =
        create(&anna.driver, &Signer::default(), "eve", rights, None).await.unwrap();
    World { operator, ..anna.clone() }.post(&format!("{path}/continue"), &Value::Null).await;
    let stopped = finish(&anna).await;
    assert!(stopped["summary"].as_str().unwrap().contains("without the gateways' secret"));
    assert_eq!(state(&anna, "order-0").await, "held");
}

#[tokio::test(start_paused = true)]
async fn an_open_download_of_a_result_ends_with_its_token() {
    let anna = held(0..1).await;
    let lea = anna.for_visitor("lea", 3_600).await;
    let path = format!("{}/result", settle(&lea, 1).await);
    let download = anna.plane.router().oneshot(lea.request("GET", &path, None)).await.unwrap();
    assert_eq!(download.status(), 200);
    anna.revoke("lea").await;
    assert!(to_bytes(download.into_body(), usize::MAX).await.is_err());
}

/// Starts a settlement of one order with a session, and signs out.
async fn settle_and_sign_out(world: &World, cookie: &str) {
    let file = paid(1);
    let body = start_of(&file, &preview(world, &file, &choices("{}")).await);
    for (method, path, body) in
        [("POST", "/settlements", Some(&body)), ("DELETE", "/session", None)]
    {
        let mut request: Request<Body> = world.request(method, path, body);
        request.headers_mut().remove("authorization");
        request.headers_mut().insert("cookie", cookie.parse().unwrap());
        assert!(world.send(request).await.status.is_success(), "{path}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_settlement_goes_on_after_its_actor_has_signed_out() {
    let anna = held(0..1).await;
    let signed_in = anna.post("/session", &json!({ "token": anna.operator })).await;
    let cookie = signed_in.headers["set-cookie"].to_str().unwrap().split(';').next().unwrap();
    settle_and_sign_out(&anna, cookie).await;
    assert_eq!(finish(&anna.restarted().await).await["summary"], "1 resolved.");
}

#[cfg(feature = "sso")]
#[tokio::test(start_paused = true)]
async fn a_settlement_of_sso_outlasts_its_session_but_not_the_rights_of_its_group() {
    use super::super::world::defaults;
    use crate::auth::Proof;
    use crate::{AdminPlane, AdminSettings, SsoSettings};

    let everywhere = |role| Rights::everywhere(role, false);
    for (rights_later, wanted) in [
        (everywhere(Role::Operator), "done"),
        (everywhere(Role::Viewer), "stopped"),
        (only("cards", Role::Operator), "stopped"),
    ] {
        let world = held(0..1).await;
        let server = |rights| {
            let sso = Some(SsoSettings {
                issuer: openidconnect::IssuerUrl::new("http://127.0.0.1:1".to_owned()).unwrap(),
                client_id: String::new(),
                authorities: <_>::default(),
                client_secret_file: "unused".into(),
                groups: vec![("sre".to_owned(), rights)],
            });
            let settings = AdminSettings { sso, ..defaults() };
            let plane = AdminPlane::new(world.driver.clone(), world.endpoint.clone(), settings);
            World { plane, ..world.clone() }
        };
        let first = server(everywhere(Role::Operator));
        let proof = Proof::Sso { name: "otto (SSO 17)".to_owned(), groups: vec!["sre".to_owned()] };
        let (signer, life) =
            (defaults().secrets.signer().await, std::time::Duration::from_secs(600));
        let session =
            first.plane.0.access.sessions.begin(&world.driver, &signer, (proof, life), "");
        let cookie = format!("latchkey_session_7072={}", session.await.unwrap());
        settle_and_sign_out(&first, &cookie).await;
        assert_eq!(finish(&server(rights_later)).await["state"], wanted);
    }
}

/// Starts and stops a settlement of the held key `order-N`.
async fn leave_stopped(user: &World, order: u32) -> String {
    // A server limits the changes per second.
    tokio::time::advance(std::time::Duration::from_secs(1)).await;
    let file = format!("order,status\n{order},paid\n");
    let path = start(user, &file, &preview(user, &file, &choices("{}")).await).await;
    assert_eq!(user.post(&format!("{path}/stop"), &Value::Null).await.status, 200);
    path
}

#[tokio::test(start_paused = true)]
async fn settlements_of_one_namespace_delete_none_of_another() {
    let anna = World::start().await;
    namespaces::hold(&anna, "cards", "order-1").await;
    namespaces::hold(&anna, "payroll", "order-2").await;
    let carla = anna.for_user("carla", only("cards", Role::Operator)).await;
    let payroll = leave_stopped(&anna, 2).await;
    for user in [&anna, &carla] {
        for _ in 0..21 {
            leave_stopped(user, 1).await;
        }
    }
    let listed = anna.get("/settlements").await["settlements"].take();
    assert_eq!(listed.as_array().unwrap().len(), 1 + 20 + 20);
    assert!(listed.to_string().contains(&payroll["/settlements/".len()..]));
}

#[tokio::test(start_paused = true)]
async fn all_namespaces_together_have_a_limit_that_deletes_nothing_of_others() {
    let anna = World::start().await;
    namespaces::hold(&anna, "cards", "order-1").await;
    namespaces::hold(&anna, "payroll", "order-2").await;
    leave_stopped(&anna, 1).await;
    // Copies are much faster than 199 uploads.
    let (_, text) =
        anna.driver.side_data().texts(Collection::Settlements, None, 1).await.unwrap().remove(0);
    let mut copy: Value = serde_json::from_str(&text).unwrap();
    for number in 1..200_u8 {
        copy["id"] = json!(format!("copy-{number}"));
        copy["namespace"] = json!(format!("team-{}", number % 10));
        let (name, text) = (Name([number; 32]), copy.to_string());
        assert!(
            anna.driver
                .side_data()
                .add(Collection::Settlements, name, text, Kept::Listed)
                .await
                .unwrap()
        );
    }
    // A namespace that has a settlement of its own can still replace that one.
    leave_stopped(&anna, 1).await;
    let file = "order,status\n2,paid\n";
    let start = start_of(file, &preview(&anna, file, &choices("{}")).await);
    anna.post("/settlements", &start).await.check(429, "too-many-requests");
    assert_eq!(anna.get("/settlements").await["settlements"].as_array().unwrap().len(), 200);
}
