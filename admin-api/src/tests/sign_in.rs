//! Sessions, the sign-in link, and tokens.

use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::Extension;
use axum::body::Body;
use axum::http::Request;
use futures_util::StreamExt as _;
use latchkey_api::IDLE_HEADER;
use latchkey_api::access::Role;
use serde_json::json;
use sha2::{Digest as _, Sha256};
use tower::ServiceExt as _;

use super::world::{Response, SECOND_US, World, defaults};
use crate::auth::tokens::create;
use crate::{AdminPlane, AdminSettings, Peer, Signer, remove_token, token_texts};
use latchkey_state::faulty::{Fault, Faulty};
use latchkey_state::tables::Sweep;
use latchkey_state::{Change, Collection, Kept, Name, Store as _, Value, Write};

fn plain(method: &str, path: &str) -> axum::http::request::Builder {
    Request::builder().method(method).uri(path).header("host", "127.0.0.1:7072")
}

/// The cookie that an answer sets, as a browser would send it.
fn cookie(response: &Response) -> String {
    let set = response.headers["set-cookie"].to_str().unwrap();
    for wanted in ["HttpOnly", "SameSite=Strict", "Path=/", "Max-Age="] {
        assert!(set.contains(wanted), "{set}");
    }
    set.split(';').next().unwrap().to_owned()
}

async fn me(world: &World, cookie: &str) -> Response {
    let request = plain("GET", "/api/v1/me").header("cookie", cookie);
    world.send(request.body(Body::empty()).unwrap()).await
}

async fn sign_in(world: &World, token: &str) -> Response {
    sign_in_from(world, "127.0.0.1", token).await
}

async fn sign_in_from(world: &World, address: &str, token: &str) -> Response {
    let request = plain("POST", "/api/v1/session").header("content-type", "application/json");
    let request = request.body(Body::from(json!({ "token": token }).to_string())).unwrap();
    world.send_from(address, request).await
}

#[tokio::test]
async fn an_operator_lists_sessions_and_ends_one_on_all_servers() {
    let world = World::start().await;
    let kept = cookie(&sign_in(&world, &world.viewer).await);
    world.clock.advance(SECOND_US);
    world.driver.ping().await.unwrap();
    let ended = cookie(&sign_in_from(&world, "127.0.0.9", &world.viewer).await);
    let other = world.restarted().await;
    assert_eq!(me(&other, &ended).await.status, 200);
    let listed = world.get("/sessions").await["sessions"].take();
    assert_eq!(
        json!([listed[0]["actor"], listed[0]["address"], listed[1]["address"]]),
        json!(["vic", "127.0.0.9", "127.0.0.1"])
    );
    let path = format!("/sessions/{}/end", listed[0]["id"].as_str().unwrap());
    assert_eq!(world.post(&path, &json!({ "reason": "a lost laptop" })).await.status, 200);
    me(&other, &ended).await.check(401, "unauthenticated");
    assert_eq!(me(&other, &kept).await.status, 200);
    assert_eq!(world.audit().await.pop().unwrap().reason, "a lost laptop");

    world.clock.advance(3_600 * SECOND_US);
    world.driver.ping().await.unwrap();
    sign_in(&world, &world.viewer).await;
    Sweep::new(world.driver.side_data()).run().await.unwrap();
    let stored = world
        .driver
        .side_data()
        .texts(latchkey_state::Collection::Sessions, None, 9)
        .await
        .unwrap();
    assert_eq!(stored.len(), 1, "the idle one is deleted");
}

#[tokio::test]
async fn a_session_of_a_newer_server_is_not_deleted() {
    let world = World::start().await;
    let change = Change::Put(Value::new(b"\x02{}".to_vec()), Kept::Listed);
    let newer = Write { change, ..Write::check(Name([7; 32]), None) };
    world.store.swap(Collection::Sessions, vec![newer]).await;
    assert_eq!(sign_in(&world, &world.viewer).await.status, 200);
    assert_eq!(world.get("/sessions").await["sessions"].as_array().unwrap().len(), 1);
    Sweep::new(world.driver.side_data()).run().await.unwrap();
    assert_eq!(world.store.list(Collection::Sessions, None, 9).await.unwrap().len(), 2);
}

#[tokio::test]
async fn a_browser_signs_in_with_a_token_and_out_again() {
    let world = World::start().await;
    let response = sign_in(&world, &world.viewer).await;
    assert_eq!(response.json()["actor"], "vic");
    assert!(!response.text.contains("lk_"), "{}", response.text);
    let cookie = cookie(&response);
    assert_eq!(me(&world, &format!("a=b; {cookie}")).await.json()["role"], "viewer");
    let out = plain("DELETE", "/api/v1/session").header("cookie", &cookie);
    assert_eq!(world.send(out.body(Body::empty()).unwrap()).await.status, 204);
    me(&world, &cookie).await.check(401, "unauthenticated");
}

#[tokio::test(start_paused = true)]
async fn failed_sign_ins_block_their_own_address_and_no_other() {
    let world = World::start().await;
    for _ in 0..10 {
        sign_in(&world, "lk_guess").await.check(401, "unauthenticated");
    }
    sign_in(&world, &world.viewer).await.check(429, "too-many-requests");
    let elsewhere = sign_in_from(&world, "192.0.2.1", &world.viewer).await;
    assert_eq!(elsewhere.status, 200, "{}", elsewhere.text);
}

#[tokio::test(start_paused = true)]
async fn one_user_cannot_fill_the_store_with_sign_ins_or_keep_others_out() {
    let world = World::start().await;
    for nth in 0..200 {
        assert_eq!(sign_in(&world, &world.viewer).await.status, if nth < 60 { 200 } else { 429 });
    }
    assert_eq!(world.audit().await.len(), 60);
    assert_eq!(sign_in(&world, &world.operator).await.status, 200);
}

#[tokio::test]
async fn a_page_that_is_only_open_does_not_keep_its_session() {
    let world = World::start().await;
    let cookie = cookie(&sign_in(&world, &world.viewer).await);
    for status in [200, 401] {
        world.clock.advance(20 * 60 * SECOND_US);
        let poll = plain("GET", "/api/v1/me").header("cookie", &cookie).header(IDLE_HEADER, "1");
        assert_eq!(world.send(poll.body(Body::empty()).unwrap()).await.status, status);
    }
}

#[cfg(feature = "sso")]
#[tokio::test]
async fn a_session_of_sso_has_the_rights_that_its_group_has_now() {
    use crate::auth::Proof;
    use crate::{Rights, SsoSettings};

    let mut world = World::start().await;
    let rights = |role| Rights::everywhere(role, false);
    let proof = Proof::Sso { name: "otto".to_owned(), groups: vec!["sre".to_owned()] };
    let (sessions, signer) = (&world.plane.0.access.sessions, Signer::default());
    let session = sessions
        .begin(&world.driver, &signer, (proof, Duration::from_secs(600)), "")
        .await
        .unwrap();
    let cookie = format!("latchkey_session_7072={session}");
    for (group, role) in
        [(Some("sre"), json!("viewer")), (Some("others"), json!(null)), (None, json!(null))]
    {
        let sso = group.map(|group| SsoSettings {
            issuer: openidconnect::IssuerUrl::new("http://127.0.0.1:1".to_owned()).unwrap(),
            client_id: String::new(),
            authorities: <_>::default(),
            client_secret_file: "unused".into(),
            groups: vec![(group.to_owned(), rights(Role::Viewer))],
        });
        world.plane = AdminPlane::new(
            world.driver.clone(),
            world.endpoint.clone(),
            AdminSettings { sso, ..defaults() },
        );
        assert_eq!(me(&world, &cookie).await.json()["role"], role, "{group:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_session_of_the_link_ends_with_the_first_token() {
    let world = World::start().await;
    revoke_all(&world).await;
    let link = plain("GET", &world.plane.sign_in_link()).body(Body::empty()).unwrap();
    let cookie = cookie(&world.send(link).await);
    assert_eq!(me(&world, &cookie).await.status, 200);
    create(
        &world.driver,
        &Signer::default(),
        "anna",
        crate::Rights::everywhere(Role::Viewer, false),
        None,
    )
    .await
    .unwrap();
    tokio::time::advance(Duration::from_secs(2)).await;
    me(&world, &cookie).await.check(401, "unauthenticated");
}

#[tokio::test]
async fn browsers_learn_to_use_only_tls_except_on_loopback() {
    for (secure, host, is_told) in [
        (true, "ops.example", true),
        (true, "localhost:7072", false),
        (false, "ops.example", false),
    ] {
        let hosts = vec!["ops.example".to_owned()];
        let world = World::start_with(AdminSettings { secure, hosts, ..defaults() }).await;
        let page =
            world.send(Request::get("/").header("host", host).body(Body::empty()).unwrap()).await;
        assert_eq!(page.headers.contains_key("strict-transport-security"), is_told, "{host}");
    }
}

/// The browser goes to the sign-in page, without a session.
fn check_link_is_rejected(response: &Response) {
    assert_eq!(response.status, 303);
    assert_eq!(response.headers["location"], "/?link=used");
    assert!(!response.headers.contains_key("set-cookie"));
}

async fn revoke_all(world: &World) {
    for (id, _) in token_texts(&world.driver).await.unwrap() {
        remove_token(&world.driver, &id).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn the_link_ends_after_ten_minutes_or_with_the_first_token() {
    let world = World::start().await;
    let follow =
        async |link: &str| world.send(plain("GET", link).body(Body::empty()).unwrap()).await;
    check_link_is_rejected(&follow(&world.plane.sign_in_link()).await);
    revoke_all(&world).await;
    let link = world.plane.sign_in_link();
    tokio::time::advance(Duration::from_secs(599)).await;
    assert_eq!(follow(&link).await.status, 303);
    let link = world.plane.sign_in_link();
    tokio::time::advance(Duration::from_secs(600)).await;
    check_link_is_rejected(&follow(&link).await);
}

#[tokio::test]
async fn the_link_signs_in_once() {
    let world = World::start().await;
    revoke_all(&world).await;
    let link = world.plane.sign_in_link();
    let follow = async || world.send(plain("GET", &link).body(Body::empty()).unwrap()).await;
    let response = follow().await;
    assert_eq!(response.status, 303);
    assert_eq!(response.headers["location"], "/");
    assert_eq!(me(&world, &cookie(&response)).await.json()["actor"], "local");
    let wrong = plain("GET", "/login?once=abc").body(Body::empty()).unwrap();
    for response in [follow().await, world.send(wrong).await] {
        check_link_is_rejected(&response);
    }
}

#[tokio::test]
async fn another_page_cannot_use_up_the_sign_ins_of_a_browser() {
    let world = World::start().await;
    for path in ["/login?once=x", "/sso/callback?state=x"].into_iter().cycle().take(40) {
        let request = plain("GET", path).header("sec-fetch-site", "cross-site");
        let refused = world.send(request.body(Body::empty()).unwrap()).await;
        assert!(refused.status.is_client_error() && refused.status != 429, "{refused:?}");
    }
    assert_eq!(sign_in(&world, &world.operator).await.status, 200);
}

#[tokio::test(start_paused = true)]
async fn a_revoked_token_ends_its_sessions() {
    let world = World::start().await;
    let cookie = cookie(&sign_in(&world, &world.operator).await);
    revoke_all(&world).await;
    assert_eq!(me(&world, &cookie).await.status, 200, "the copy of the tokens is 2 s old at most");
    tokio::time::advance(Duration::from_secs(2)).await;
    me(&world, &cookie).await.check(401, "unauthenticated");
}

#[tokio::test(start_paused = true)]
async fn a_new_token_works_at_once() {
    let world = World::start().await;
    for name in ["first", "second"] {
        let (_, token) = create(
            &world.driver,
            &Signer::default(),
            name,
            crate::Rights::everywhere(Role::Viewer, false),
            None,
        )
        .await
        .unwrap();
        assert_eq!(me(&world, &cookie(&sign_in(&world, &token).await)).await.json()["actor"], name);
    }
}

#[tokio::test]
async fn tokens_expire_with_their_sessions() {
    let world = World::start().await;
    let life = Some(Duration::from_secs(3600));
    let (_, token) = create(
        &world.driver,
        &Signer::default(),
        "ci",
        crate::Rights::everywhere(Role::Viewer, false),
        life,
    )
    .await
    .unwrap();
    let cookie = cookie(&sign_in(&world, &token).await);
    world.clock.advance(1_799 * SECOND_US);
    assert_eq!(me(&world, &cookie).await.status, 200);
    world.clock.advance(1_799 * SECOND_US);
    assert_eq!(me(&world, &cookie).await.status, 200);
    world.clock.advance(2 * SECOND_US);
    me(&world, &cookie).await.check(401, "unauthenticated");
    sign_in(&world, &token).await.check(401, "unauthenticated");
}

#[tokio::test]
async fn a_session_ends_after_half_an_hour_without_requests_or_after_twelve_hours() {
    let world = World::start().await;
    let idle = cookie(&sign_in(&world, &world.viewer).await);
    let busy = cookie(&sign_in(&world, &world.viewer).await);
    for minutes in (25..12 * 60).step_by(25) {
        world.clock.advance(25 * 60 * SECOND_US);
        assert_eq!(me(&world, &busy).await.status, 200, "after {minutes} minutes");
    }
    me(&world, &idle).await.check(401, "unauthenticated");
    world.clock.advance(25 * 60 * SECOND_US);
    me(&world, &busy).await.check(401, "unauthenticated");
}

#[tokio::test]
async fn servers_on_other_ports_have_other_cookies() {
    let world = World::start().await;
    let first = cookie(&sign_in(&world, &world.viewer).await);
    let other = Request::delete("/api/v1/session").header("host", "127.0.0.1:8072");
    let out = world.send(other.header("cookie", &first).body(Body::empty()).unwrap()).await;
    let (name, _) = first.split_once('=').unwrap();
    assert_eq!(name, "latchkey_session_7072");
    assert!(!out.headers["set-cookie"].to_str().unwrap().contains(name), "{out:?}");
    assert_eq!(me(&world, &first).await.status, 200);
}

#[tokio::test]
async fn with_tls_browsers_send_the_cookie_only_over_tls() {
    for (base_path, wanted) in [("", "__Host-latchkey"), ("/ops", "__Secure-latchkey")] {
        let base_path = base_path.to_owned();
        let settings = AdminSettings { secure: true, base_path: base_path.clone(), ..defaults() };
        let world = World::start_with(settings).await;
        let request = plain("POST", &format!("{base_path}/api/v1/session"));
        let request = request.header("content-type", "application/json");
        let body = Body::from(json!({ "token": world.viewer }).to_string());
        let response = world.send(request.body(body).unwrap()).await;
        let cookie = response.headers["set-cookie"].to_str().unwrap();
        assert!(cookie.starts_with(wanted) && cookie.ends_with("; Secure"), "{cookie}");
    }
}

#[tokio::test(start_paused = true)]
async fn made_up_sessions_cost_few_reads_from_the_store() {
    let world = World::start().await;
    let cookie = cookie(&sign_in(&world, &world.viewer).await);
    let (faulty, driver) =
        Faulty::start(world.store.clone(), world.clock.clone(), Fault::IsDown).await;
    let plane = AdminPlane::new(driver, world.endpoint.clone(), defaults());
    let world = World { plane, ..world };
    assert_eq!(me(&world, &cookie).await.status, 200);
    for nth in 0..1_000 {
        me(&world, &format!("latchkey_session_7072={nth}")).await.check(401, "unauthenticated");
    }
    assert_eq!(faulty.swaps.load(Ordering::SeqCst), 21);
    assert_eq!(me(&world, &cookie).await.status, 200, "a known session still works");
}

#[tokio::test(start_paused = true)]
async fn an_event_stream_ends_with_its_token() {
    let world = World::start().await;
    let request = world.request("GET", "/events", None);
    let peer = Extension(Peer(None));
    let response = world.plane.router().layer(peer).oneshot(request).await.unwrap();
    let mut events = response.into_body().into_data_stream();
    assert!(events.next().await.is_some());
    revoke_all(&world).await;
    let rest = tokio::time::timeout(Duration::from_secs(10), events.collect::<Vec<_>>()).await;
    assert!(rest.is_ok(), "the stream is still open");
}

#[tokio::test(start_paused = true)]
async fn one_user_cannot_take_all_event_streams() {
    let world = World::start().await;
    let routes = world.plane.router().layer(Extension(Peer(None)));
    let listen = async |token: &str| {
        let mut request = world.request("GET", "/events", None);
        let token = format!("Bearer {token}").parse().unwrap();
        request.headers_mut().insert("authorization", token);
        routes.clone().oneshot(request).await.unwrap()
    };
    let mut open = Vec::new();
    for _ in 0..300 {
        open.push(listen(&world.viewer).await);
    }
    assert_eq!(open.pop().unwrap().status(), 429);
    assert_eq!(listen(&world.operator).await.status(), 200);
    drop(open);
    assert_eq!(listen(&world.viewer).await.status(), 200);
}

#[tokio::test]
async fn tokens_are_listed_without_their_secrets() {
    let world = World::start().await;
    let response = world.get("/tokens").await;
    assert_eq!(response["tokens"].as_array().unwrap().len(), 2);
    let text = response.to_string();
    assert!(!text.contains("digest") && !text.contains("lk_"), "{text}");
    for (_, kept) in token_texts(&world.driver).await.unwrap() {
        assert!(!kept.contains(&world.operator) && !kept.contains(&world.viewer), "{kept}");
    }
}

#[tokio::test]
async fn everything_is_below_the_base_path_and_under_the_hosts_that_are_named() {
    let settings = AdminSettings {
        base_path: "/ops/latchkey".to_owned(),
        hosts: vec!["ops.example".to_owned()],
        ..defaults()
    };
    let world = World::start_with(settings).await;
    let ask = async |host: &str, path: &str| {
        let request = Request::get(path)
            .header("host", host)
            .header("authorization", format!("Bearer {}", world.viewer));
        world.send(request.body(Body::empty()).unwrap()).await
    };
    assert_eq!(ask("ops.example", "/ops/latchkey/api/v1/me").await.status, 200);
    assert_eq!(ask("OPS.example:443", "/ops/latchkey/api/v1/me").await.status, 200);
    ask("ops.example", "/api/v1/me").await.check(404, "not-found");
    ask("other.example", "/ops/latchkey/api/v1/me").await.check(421, "wrong-host");
    assert!(world.plane.sign_in_link().starts_with("/ops/latchkey/login?once="));
}

#[tokio::test]
async fn the_session_of_a_token_outlasts_the_upgrade_from_a_server_that_did_not_list_sessions() {
    let world = World::start().await;
    let (id, now) = ("ab".repeat(32), world.driver.moment().now);
    let name = Name(Sha256::digest(&id).into());
    let session = json!({
        "proof": { "Token": token_texts(&world.driver).await.unwrap()[0].0 },
        "ends_at_us": now.0 + 3600 * SECOND_US,
        "used_at_us": now.0,
        "name": latchkey_core::hex::encode(&name.0),
    });
    let text = defaults().secrets.signer().await.sign(session.to_string());
    let kept = Kept::Until(now.plus(Duration::from_mins(30)));
    world.driver.side_data().add(Collection::Sessions, name, text, kept).await.unwrap();
    // The sweep deletes the sessions that are damaged.
    Sweep::new(world.driver.side_data()).run().await.unwrap();
    assert_eq!(me(&world, &format!("latchkey_session_7072={id}")).await.status, 200);
}
