//! The headers in which a service gets its key.

use anyhow::{Context as _, ensure};
use latchkey_tests::client::Request;
use latchkey_tests::http1::Message;
use latchkey_tests::scenario::{
    Act, EVERY_MODE, check_number, check_status, number_responses, play_scripted,
};
use latchkey_tests::scripted::{Scripted, path, response};
use latchkey_tests::stage::Setup;
use serde_json::{Value, json};

/// Gives the rule for orders these `fields`.
fn orders(fields: Value) -> impl Fn(&mut Setup) -> anyhow::Result<()> {
    move |setup| {
        for (name, value) in fields.as_object().context("no fields")? {
            setup.rule("orders")[name] = value.clone();
        }
        Ok(())
    }
}

/// Sends a request without a body, and returns it as the service got it.
async fn received(
    act: &Act<'_>,
    upstream: &Scripted,
    name: &str,
    headers: &[(&str, &str)],
) -> anyhow::Result<Message> {
    number_responses(upstream, name);
    let mut request = Request::post(&path("orders", name));
    for (header, value) in headers {
        request = request.header(header, value);
    }
    check_number(act, &request, 1, false).await?;
    Ok(upstream.received(name, 1)?.remove(0))
}

/// Checks that exactly the headers `wanted` have the upstream key, each once. Returns that key.
fn check_derived<'a>(request: &'a Message, wanted: &[&str]) -> anyhow::Result<&'a str> {
    let key = request.header(wanted[0]).filter(|it| it.len() == 36).context("no derived key")?;
    let with_key = request.headers.iter().filter(|(_, value)| value == key);
    let mut names: Vec<_> = with_key.map(|(name, _)| name.as_str()).collect();
    names.sort_unstable();
    let is_once = wanted.iter().all(|name| request.lines(name).count() == 1);
    ensure!(names == wanted && is_once, "{request:?}");
    Ok(key)
}

#[tokio::test(flavor = "multi_thread")]
async fn every_attempt_has_the_upstream_key_in_the_rules_header() {
    let rule = orders(json!({ "key": { "header": "X-Idempotency-Key", "also": ["x-other"] } }));
    play_scripted(&EVERY_MODE, rule, async |act, upstream, _| {
        upstream.respond_with("twice", &[response(504, &[], ""), response(201, &[], "2")]);
        let request = Request::post(&path("orders", "twice")).bytes("an order");
        check_status(&act.send(&request.clone().header("x-idempotency-key", "k1")).await?, 504)?;
        check_number(act, &request.header("x-other", "k1"), 2, false).await?;
        let both = upstream.received("twice", 2)?;
        let first = check_derived(&both[0], &["idempotency-key", "x-idempotency-key"])?;
        let second = check_derived(&both[1], &["idempotency-key", "x-idempotency-key", "x-other"])?;
        ensure!(first == second, "the attempts have different keys");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_previous_header_still_has_the_upstream_key() {
    let rule = orders(json!({ "previous": [{ "key": { "header": "x-old" } }] }));
    play_scripted(&EVERY_MODE, rule, async |act, upstream, _| {
        let request = received(act, upstream, "old", &[("x-old", "k1")]).await?;
        check_derived(&request, &["idempotency-key", "x-old"]).map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_events_id_and_a_keys_parts_pass_unchanged() {
    for rule in [
        json!({ "profile": "events", "key": { "header": "x-id", "upstream": "derived" } }),
        json!({ "key": { "parts": ["x-id"] } }),
    ] {
        play_scripted(&EVERY_MODE, orders(rule), async |act, upstream, _| {
            let request = received(act, upstream, "event", &[("x-id", "e1")]).await?;
            ensure!(request.lines("x-id").eq(["e1"]), "{request:?}");
            check_derived(&request, &["idempotency-key"]).map(drop)
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rule_can_withhold_the_headers_that_make_go_proxies_repeat_a_request() {
    let key = json!({ "also": ["paypal-request-id"], "upstream": "operation" });
    play_scripted(&EVERY_MODE, orders(json!({ "key": key })), async |act, upstream, _| {
        for (header, wanted) in [
            ("idempotency-key", &["idempotency-operation"][..]),
            ("paypal-request-id", &["idempotency-operation", "paypal-request-id"]),
        ] {
            let headers = [(header, header), ("x-idempotency-key", "not the rule's")];
            let request = received(act, upstream, header, &headers).await?;
            check_derived(&request, wanted)?;
            for name in ["idempotency-key", "x-idempotency-key"] {
                ensure!(request.header(name).is_none(), "{request:?}");
            }
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rule_accepts_the_headers_that_it_sends_upstream() {
    let rule = orders(json!({ "key": { "also": ["x-other"] } }));
    play_scripted(&EVERY_MODE, rule, async |act, upstream, _| {
        let first = received(act, upstream, "first", &[("x-other", "k1")]).await?;
        let mut sent = Vec::new();
        for name in ["idempotency-key", "x-other", "idempotency-fence"] {
            sent.push((name, first.header(name).context(name)?));
        }
        received(act, upstream, "second", &sent).await.map(drop)
    })
    .await;
}
