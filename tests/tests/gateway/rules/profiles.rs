//! Profiles and sources: what clients of known APIs expect, and what senders of events do.

use anyhow::ensure;
use hyper::Method;
use latchkey_tests::client::{Client, Request, Response};
use latchkey_tests::scenario::{
    Mode, check_number, check_status, check_unguarded, number_responses, pay, play_scripted,
};
use latchkey_tests::scripted::{path, response};
use latchkey_tests::stage::{Setup, StoreKind};
use serde_json::{Value, json};

use crate::keys::rotation::push;

const GATEWAYS: [(Mode, StoreKind); 2] =
    [(Mode::Detached, StoreKind::Sqlite), (Mode::Attached, StoreKind::Sqlite)];

/// Gives the rule for orders, which runs requests again, these fields too.
pub(crate) fn orders(fields: Value) -> impl Fn(&mut Setup) -> anyhow::Result<()> {
    move |setup| {
        let fields = fields.as_object().into_iter().flatten();
        let rule = setup.rule("orders");
        fields.for_each(|(name, value)| rule[name] = value.clone());
        Ok(())
    }
}

fn post(name: &str, key: &str, body: &Value) -> Request {
    Request::post(&path("orders", name)).key(key).json(body)
}

fn check_error(response: &Response, status: u16, error: &Value) -> anyhow::Result<()> {
    check_status(response, status)?;
    let body = response.json();
    for (name, value) in error.as_object().into_iter().flatten() {
        ensure!(body[name] == *value, "{name}: {body}");
    }
    ensure!(response.header("content-type") == Some("application/json"), "{:?}", response.headers);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn acp_keys_belong_to_one_client_and_endpoint() {
    play_scripted(&GATEWAYS, orders(json!({ "profile": "acp" })), async |act, upstream, _| {
        let body = json!({ "amount": 1 });
        for (number, name) in (1..).zip(["create", "complete"]) {
            upstream.respond_with(name, &[response(201, &[], &number.to_string())]);
            check_number(act, &post(name, "one-key", &body), number, false).await?;
            check_number(act, &post(name, "one-key", &body), number, true).await?;
        }
        number_responses(upstream, "clients");
        check_number(act, &post("clients", "one-key", &body), 1, false).await?;
        let other = post("clients", "one-key", &body).client(Client::Globex);
        check_number(act, &other, 2, false).await?;
        // Any printable ASCII is a key.
        let long = "k".repeat(255);
        for key in ["a b", "key,with,commas", "k\"q", "{\"o\":1}", "~!@#$%^&*()", &long] {
            let name = "opaque";
            number_responses(upstream, name);
            check_number(act, &post(name, key, &body), 1, false).await?;
            check_number(act, &post(name, key, &body), 1, true).await?;
        }
        let get = Request::new(Method::GET, &path("orders", "clients"));
        check_unguarded(act, &get, 3).await.map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn acp_compares_json_by_its_values() {
    play_scripted(&GATEWAYS, orders(json!({ "profile": "acp" })), async |act, upstream, _| {
        let name = "values";
        number_responses(upstream, name);
        let of = |content_type: &str, body: &str| {
            let request = Request::post(&path("orders", name)).key(name).bytes(body.to_owned());
            request.header("content-type", content_type)
        };
        let json = "application/json";
        let first = of(json, r#"{"a": 1, "b": [1, 2]}"#).header("signature", "1");
        check_number(act, &first, 1, false).await?;
        let same = [
            of(json, r#"{"b":[1,2],"a":1}"#).header("signature", "2").header("timestamp", "3"),
            of(json, r#"{"a": 1.0, "b": [1, 2e0]}"#),
            of("application/json; charset=utf-8", r#"{"a": 1, "b": [1, 2]}"#),
        ];
        for request in same {
            check_number(act, &request, 1, true).await?;
        }
        let different = [r#"{"a":1,"b":[2,1]}"#, r#"{"a":1,"b":[1,2],"c":null}"#, r#"{"a":2}"#];
        for body in different {
            let conflict = json!({ "type": "invalid_request", "code": "idempotency_conflict" });
            check_error(&act.send(&of(json, body)).await?, 422, &conflict)?;
        }
        upstream.received(name, 1).map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn acp_errors_have_their_codes_and_repeat_the_requests_headers() {
    play_scripted(&GATEWAYS, orders(json!({ "profile": "acp" })), async |act, upstream, mode| {
        let error = |code: &str| json!({ "type": "invalid_request", "code": code });
        let request = pay("/orders/on-approval", "running");
        let keyless = act.send(&request.clone().without_key()).await?;
        check_error(&keyless, 400, &error("idempotency_key_required"))?;
        let first = act.send_for_later(&request);
        act.begun("running", 1).await?;
        let duplicate = act.send(&request.clone().header("request-id", "r2")).await?;
        check_error(&duplicate, 409, &error("idempotency_in_flight"))?;
        ensure!(duplicate.retry_after().is_some(), "{:?}", duplicate.headers);
        check_echo(&duplicate, "running", "r2")?;
        act.stage.approve("running").await?;
        check_status(&act.get(first).await?, 201)?;
        // The service repeats the headers of a first request, or the gateway does.
        let name = "echo";
        let lines = ["idempotency-key: echo", "request-id: r1"];
        let lines = if mode == Mode::Attached { &lines[..] } else { &[] };
        upstream.respond_with(name, &[response(201, lines, "1")]);
        for (id, replayed) in [("r1", false), ("r2", true)] {
            let request = post(name, name, &json!({})).header("request-id", id);
            check_echo(&check_number(act, &request, 1, replayed).await?, name, id)?;
        }
        Ok(())
    })
    .await;
}

fn check_echo(response: &Response, key: &str, id: &str) -> anyhow::Result<()> {
    let found = ["idempotency-key", "request-id"].map(|name| response.header(name));
    ensure!(found == [Some(key), Some(id)], "{found:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn acp_runs_a_request_again_after_any_5xx() {
    play_scripted(&GATEWAYS, orders(json!({ "profile": "acp" })), async |act, upstream, _| {
        let name = "failures";
        let failures = [500, 501, 502, 503, 504, 505, 507, 599];
        let mut responses = failures.map(|status| response(status, &[], "")).to_vec();
        responses.push(response(201, &[], "9"));
        upstream.respond_with(name, &responses);
        let request = post(name, name, &json!({}));
        for status in failures {
            check_status(&act.send(&request).await?, status)?;
        }
        check_number(act, &request, 9, false).await.map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ucp_rejects_a_changed_request_with_409_and_its_own_error() {
    let rule = json!({ "profile": "ucp", "match": { "path_prefix": "/orders" } });
    play_scripted(&GATEWAYS, orders(rule), async |act, upstream, _| {
        let name = "ucp";
        number_responses(upstream, name);
        let put =
            |body: &Value| Request::new(Method::PUT, &path("orders", name)).key(name).json(body);
        check_number(act, &put(&json!(1)), 1, false).await?;
        check_number(act, &put(&json!(1)), 1, true).await?;
        let conflict = act.send(&put(&json!(2))).await?;
        check_error(&conflict, 409, &json!({ "code": "idempotency_conflict" }))?;
        ensure!(conflict.json()["content"].is_string(), "{:?}", conflict.body);
        let received = upstream.received(name, 1)?;
        ensure!(received[0].header("idempotency-key") == Some(name), "its signature would fail");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stripe_clients_get_their_errors_and_stored_failures() {
    play_scripted(&GATEWAYS, orders(json!({ "profile": "stripe" })), async |act, upstream, _| {
        let name = "stripe";
        upstream.respond_with(name, &[response(500, &[], "1"), response(201, &[], "2")]);
        let request = post(name, name, &json!(1));
        for replayed in [false, true] {
            let failure = act.send(&request).await?;
            check_status(&failure, 500)?;
            ensure!(failure.is_replayed() == replayed, "{:?}", failure.headers);
            ensure!(failure.header("stripe-should-retry") == Some("false"), "{failure:?}");
        }
        let conflict = act.send(&post(name, name, &json!(2))).await?;
        check_status(&conflict, 400)?;
        ensure!(conflict.json()["error"]["type"] == "idempotency_error", "{:?}", conflict.body);
        upstream.received(name, 1).map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stripe_account_never_gets_the_response_of_another() {
    play_scripted(&GATEWAYS, orders(json!({ "profile": "stripe" })), async |act, upstream, _| {
        for header in ["stripe-account", "stripe-context"] {
            let pairs = [(Some("a"), Some("b")), (Some("a"), None), (None, Some("b"))];
            for (at, (first, second)) in pairs.into_iter().enumerate() {
                let name = format!("{header}-{at}");
                let of = |account: Option<&str>| {
                    let request = post(&name, &name, &json!(1));
                    account.into_iter().fold(request, |request, it| request.header(header, it))
                };
                number_responses(upstream, &name);
                check_number(act, &of(first), 1, false).await?;
                check_status(&act.send(&of(second)).await?, 400)?;
                check_number(act, &of(first), 1, true).await?;
                upstream.received(&name, 1)?;
            }
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_was_stored_without_its_stripe_account_is_replayed() {
    // Without the profile, a rule has the fingerprint that the profile had in 0.3.0.
    let change = |setup: &mut Setup| {
        setup.dynamic_listeners = true;
        Ok(())
    };
    play_scripted(&GATEWAYS[..1], change, async |act, upstream, _| {
        let name = "older";
        number_responses(upstream, name);
        let request = post(name, name, &json!(1)).header("stripe-account", "a");
        check_number(act, &request, 1, false).await?;
        push(act, "the profile", |setup| setup.rule("orders")["profile"] = json!("stripe")).await?;
        check_number(act, &request, 1, true).await?;
        check_status(&act.send(&post(name, name, &json!(2))).await?, 400)?;
        upstream.received(name, 1).map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_in_the_body_can_be_optional() {
    let key = json!({ "key": { "body": "idempotency_key", "required": false } });
    play_scripted(&GATEWAYS, orders(key), async |act, upstream, _| {
        let name = "square";
        number_responses(upstream, name);
        let request = |body: &Value| Request::post(&path("orders", name)).json(body);
        let keyed = request(&json!({ "idempotency_key": "k 1", "amount": 1 }));
        check_number(act, &keyed, 1, false).await?;
        check_number(act, &keyed, 1, true).await?;
        check_unguarded(act, &request(&json!({ "amount": 1 })), 2).await?;
        check_unguarded(act, &request(&json!({ "amount": 1 })), 3).await?;
        let form = Request::post(&path("orders", name)).bytes("idempotency_key=k+2");
        let form = form.header("content-type", "application/x-www-form-urlencoded");
        check_number(act, &form, 4, false).await?;
        check_number(act, &form, 4, true).await?;
        upstream.received(name, 4).map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forged_event_does_not_replace_the_real_one() {
    let rule = orders(json!({ "source": "cloud-events" }));
    play_scripted(&GATEWAYS, rule, async |act, upstream, _| {
        let [one, other] = ["billing", "shipping"];
        upstream.respond_with(one, &[response(400, &[], ""), response(201, &[], "1")]);
        number_responses(upstream, other);
        let event = |name: &str| Request::post(&path("orders", name)).header("ce-id", "1");
        check_status(&act.send(&event(one).bytes("forged")).await?, 400)?;
        check_number(act, &event(one), 1, false).await?;
        check_number(act, &event(one), 1, true).await?;
        // One event can go to several services.
        check_number(act, &event(other), 1, false).await?;
        check_status(&act.send(&event(one).header("ce-id", "2")).await?, 503).map(drop)
    })
    .await;
}
