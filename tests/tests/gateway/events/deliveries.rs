//! Deliveries of one event that differ: what each of them gets, and what operators see of that.

use anyhow::ensure;
use latchkey_tests::client::Request;
use latchkey_tests::scenario::{EVERY_MODE, check_problem, check_status, play_scripted};
use latchkey_tests::scripted::{path, response};
use latchkey_tests::stage::Setup;
use latchkey_tests::wait::until;
use serde_json::{Value, json};

use crate::operators::decisions::{Operator, check_counted};
use crate::rules::profiles::orders;

/// A rule for a sender with the id `body:id`, and these other fields.
fn bot(fields: Value) -> impl Fn(&mut Setup) -> anyhow::Result<()> {
    move |setup| {
        let key = json!({ "parts": ["body:id"] });
        orders(json!({ "profile": "events", "client": { "fixed": "bot" }, "key": key }))(setup)?;
        orders(fields.clone())(setup)
    }
}

fn delivery(name: &str, body: &Value) -> Request {
    Request::post(&path("orders", name)).json(body)
}

#[tokio::test(flavor = "multi_thread")]
async fn an_id_alone_earns_a_confirmation_and_another_body_is_counted() {
    play_scripted(&EVERY_MODE, bot(json!({})), async |act, upstream, _| {
        upstream.respond_with("code", &[response(200, &["x-chat: 7"], "code 551203")]);
        let without_secret = delivery("code", &json!({ "id": 1, "text": "/code" }));
        let real = without_secret.clone().header("x-bot-secret-token", "s3");
        act.send(&real).await?;
        let again = act.send(&real).await?;
        ensure!(again.body == "code 551203" && again.header("x-chat") == Some("7"), "{again}");
        for stranger in [without_secret, delivery("code", &json!({ "id": 1 }))] {
            let got = act.send(&stranger).await?;
            ensure!(got.status == 200 && got.is_replayed() && got.body.is_empty(), "{got}");
            ensure!(got.header("x-chat").is_none(), "{:?}", got.headers);
            ensure!(again.header("x-latchkey-made-for").is_none(), "{:?}", again.headers);
        }
        check_counted(act, &[("replays", 3), ("differing_events", 1)]).await?;
        upstream.received("code", 1).map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_excluded_parameter_does_not_make_another_event() {
    let rule = json!({ "fingerprint": { "query_exclude": ["nonce"] } });
    play_scripted(&EVERY_MODE[..1], bot(rule), async |act, upstream, _| {
        upstream.respond_with("chat", &[response(200, &[], "success")]);
        for (query, runs) in [("shop=1&nonce=1", 1), ("nonce=2&shop=1", 1), ("shop=2&nonce=1", 2)] {
            let got = act.send(&delivery(&format!("chat?{query}"), &json!({ "id": 1 }))).await?;
            ensure!(got.body == "success", "{got}");
            upstream.received("chat", runs)?;
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refusal_that_the_rule_calls_final_is_replayed_only_to_the_same_body() {
    let rule = json!({ "outcomes": { "final": [307, 410] }, "on_ambiguous": "hold" });
    play_scripted(&EVERY_MODE[..2], bot(rule), async |act, upstream, _| {
        for (id, status) in [307, 410].into_iter().enumerate() {
            let name = format!("gone-{status}");
            let refusal = response(status, &["location: /sign-in"], "");
            upstream.respond_with(&name, &[refusal, response(200, &[], "")]);
            let event = |order: u8| json!({ "id": id, "note": "n".repeat(20_000), "order": order });
            let (forged, real) = (delivery(&name, &event(6)), delivery(&name, &event(7)));
            for _ in 0..2 {
                check_status(&act.send(&forged).await?, status)?;
                upstream.received(&name, 1)?;
            }
            for request in [&real, &real, &forged] {
                check_status(&act.send(request).await?, 200)?;
                upstream.received(&name, 2)?;
            }
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rule_that_is_full_of_held_events_refuses_new_ones_and_forgets_none() {
    let rule = json!({ "on_ambiguous": "hold", "stranger_keys_max": 2 });
    play_scripted(&EVERY_MODE[..1], bot(rule), async |act, upstream, _| {
        upstream.respond_with("held", &[response(500, &[], "")]);
        upstream.respond_with("new", &[response(400, &[], "")]);
        for id in 0..2 {
            check_status(&act.send(&delivery("held", &json!({ "id": id }))).await?, 500)?;
        }
        let mut ids = 2..;
        let refused = until("a new event is refused", async || {
            let got = act.send(&delivery("new", &json!({ "id": ids.next() }))).await?;
            Ok(Some(got).filter(|it| it.status != 400))
        })
        .await?;
        check_problem(&refused, 503, "idempotency-too-many-held")?;
        let operator = Operator::new(act)?;
        until("operators see it", async || {
            let listed = operator.get(act, "/refused-events").await?;
            Ok(listed.to_string().contains("too_many_held").then_some(()))
        })
        .await?;
        let first = act.send(&delivery("held", &json!({ "id": 0 }))).await?;
        check_problem(&first, 503, "idempotency-outcome-unknown")?;
        upstream.received("held", 2).map(drop)
    })
    .await;
}
