//! Responses that are no result, because they only ask for credentials, a payment or another transport.

use anyhow::ensure;
use hyper::Method;
use latchkey_tests::client::Request;
use latchkey_tests::scenario::{
    EVERY_MODE, Mode, any_mode, check_problem, check_replay, check_status, play_scripted,
};
use latchkey_tests::scripted::{path, response};
use latchkey_tests::stage::{Setup, StoreKind};
use latchkey_tests::wait::until;
use serde_json::json;

/// A name, and the status, header and body of its challenge.
const CHALLENGES: [(&str, u16, &str, &str); 7] = [
    ("digest", 402, "www-authenticate: Digest realm=\"a\"", ""),
    ("proxy", 402, "proxy-authenticate: basic", ""),
    ("cashu", 402, "x-cashu: creqA", ""),
    ("x402", 402, "etag: 1", "\u{feff}{\"x402Version\":1,\"accepts\":[{}]}"),
    ("hidden", 404, "www-authenticate: Bearer", ""),
    ("nonce", 400, "dpop-nonce: 1", r#"{"error":"use_dpop_nonce"}"#),
    ("firewall", 202, "x-amzn-waf-action: challenge", ""),
];

fn post(name: &str) -> Request {
    Request::post(&path("payments", name)).key(name).bytes("a card").header("host", "127.0.0.1")
}

fn redirect(status: u16, origin: &str, name: &str) -> String {
    response(status, &[&format!("location: {origin}{}", path("payments", name))], "")
}

fn paid() -> String {
    response(201, &["location: /receipts/1", "etag: 1", "content-type: text/plain"], "paid")
}

#[expect(clippy::unnecessary_wraps, reason = "a change may fail")]
fn unchanged(_: &mut Setup) -> anyhow::Result<()> {
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_request_after_any_challenge_runs_once() {
    play_scripted(&EVERY_MODE, unchanged, async |act, upstream, _| {
        for (name, status, header, body) in CHALLENGES {
            upstream.respond_with(name, &[response(status, &[header], body), paid()]);
            check_status(&act.send(&post(name)).await?, status)?;
            let second = act.send(&post(name)).await?;
            check_status(&second, 201)?;
            check_replay(&second, &act.send(&post(name)).await?)?;
            upstream.received(name, 2)?;
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_result_that_only_looks_like_a_challenge_or_a_move_is_replayed() {
    play_scripted(any_mode(), unchanged, async |act, upstream, _| {
        let refuses = ["www-authenticate: Bearer", "x-should-retry: false"];
        for (name, first) in [
            ("success", response(200, &["www-authenticate: Bearer"], "paid")),
            ("declined", response(402, &["www-authenticate: Negotiate oRQw"], "declined")),
            ("refused", response(400, &refuses, "never")),
            ("form", redirect(302, "https://127.0.0.1", "form")),
            ("receipt", redirect(303, "https://127.0.0.1", "receipt")),
            ("itself", redirect(308, "http://127.0.0.1:80", "itself")),
        ] {
            upstream.respond_with(name, &[first, paid()]);
            act.send(&post(name)).await?;
            ensure!(act.send(&post(name)).await?.is_replayed(), "{name}");
            upstream.received(name, 1)?;
        }
        upstream.respond_with("bound", &[response(404, &["www-authenticate: Bearer"], "")]);
        check_status(&act.send(&post("bound")).await?, 404)?;
        let other = act.send(&post("bound").bytes("another card")).await?;
        check_problem(&other, 422, "idempotency-key-reused")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_request_at_another_scheme_or_port_runs_once() {
    play_scripted(&EVERY_MODE, unchanged, async |act, upstream, _| {
        for (status, origin, host) in [
            (301, "https://127.0.0.1", "127.0.0.1"),
            (302, "http://127.0.0.1:81", "127.0.0.1:81"),
            (307, "//127.0.0.1:81", "127.0.0.1:81"),
            (308, "HTTPS://127.0.0.1:8443", "127.0.0.1:8443"),
        ] {
            let name = &format!("moved-{status}");
            upstream.respond_with(name, &[redirect(status, origin, name), paid()]);
            check_status(&act.send(&post(name)).await?, status)?;
            let moved = post(name).without("host").header("host", host);
            let second = act.send(&moved).await?;
            check_status(&second, 201)?;
            check_replay(&second, &act.send(&moved).await?)?;
            upstream.received(name, 2)?;
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn observe_mode_finds_nothing_in_challenges_and_followed_redirects() {
    let observe = |setup: &mut Setup| {
        setup.filter["mode"] = json!("observe");
        setup.be_patient()
    };
    play_scripted(&[(Mode::Attached, StoreKind::Sqlite)], observe, async |act, upstream, _| {
        let mut first_responses = vec![
            ("secure", redirect(308, "https://127.0.0.1", "secure")),
            ("said", response(409, &["idempotency-outcome: retryable"], "")),
        ];
        for (name, status, header, body) in CHALLENGES {
            first_responses.push((name, response(status, &[header], body)));
        }
        let mut requests = Vec::new();
        for (name, first) in first_responses {
            upstream.respond_with(name, &[first, paid()]);
            requests.extend([post(name), post(name)]);
        }
        upstream.respond_with("old", &[redirect(307, "", "newer")]);
        upstream.respond_with("newer", &[redirect(308, "", "new")]);
        upstream.respond_with("new", &[paid()]);
        // Only the last request is a duplicate.
        let hops = ["old", "newer", "new", "new"];
        requests.extend(hops.map(|name| post("old").path(&path("payments", name))));
        for request in &requests {
            act.send(request).await?;
        }
        let admin = act.stage.admin();
        let list = Request::new(Method::GET, "/api/v1/observations")
            .header("host", format!("127.0.0.1:{}", admin.port()))
            .header("authorization", format!("Bearer {}", act.stage.token("viewer")?));
        let found = until("the duplicate is found", async || {
            let found = list.send(admin).await?.json();
            let is_listed = found["requests"].as_array().is_some_and(|it| !it.is_empty());
            let has_all = found["day"]["requests"] == requests.len();
            Ok((is_listed && has_all && found["day"]["prevented"] != 0).then_some(found))
        })
        .await?;
        ensure!(found["day"]["prevented"] == 1, "{found:#}");
        ensure!(found["requests"].as_array().map(Vec::len) == Some(1), "{found:#}");
        Ok(())
    })
    .await;
}
