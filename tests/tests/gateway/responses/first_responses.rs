//! What the gateway changes in a service's response: `mark_first_responses`, and a repeated key.

use anyhow::{Context as _, ensure};
use latchkey_tests::client::Request;
use latchkey_tests::scenario::{EVERY_MODE, play_scripted};
use latchkey_tests::scripted::{path, response};
use latchkey_tests::stage::Setup;

#[tokio::test(flavor = "multi_thread")]
async fn a_first_response_can_say_that_it_is_no_replay() {
    let marks = |setup: &mut Setup| {
        setup.filter["mark_first_responses"] = true.into();
        Ok(())
    };
    play_scripted(&EVERY_MODE, marks, async |act, upstream, _| {
        upstream.respond_with("paid", &[response(201, &[], "made")]);
        let request = Request::post(&path("payments", "paid")).key("paid").bytes("an order");
        for expected in ["false", "true"] {
            let reply = act.send(&request).await?;
            let mark = reply.header("idempotent-replayed");
            ensure!(mark == Some(expected), "{mark:?} and not {expected}");
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_service_that_repeats_the_key_shows_the_client_its_own() {
    let own_header = |setup: &mut Setup| {
        setup.rule("payments")["key"] = serde_json::json!({ "header": "paypal-request-id" });
        Ok(())
    };
    play_scripted(&EVERY_MODE, own_header, async |act, upstream, _| {
        let names = ["idempotency-key", "paypal-request-id", "x-idempotent-token"];
        let request = Request::post(&path("payments", "echo")).header(names[1], "\"order-1\"");
        let request = request.bytes("an order");
        upstream.respond_with("echo", &[response(429, &[], "")]);
        act.send(&request).await?;
        let received = upstream.received("echo", 1)?.remove(0);
        let derived = received.header("idempotency-key").context("no derived key")?;
        let lines = [names[0], names[1], names[2], "x-payment-id"];
        let lines = lines.map(|name| format!("{name}: {derived}"));
        let lines = lines.each_ref().map(String::as_str);
        upstream.respond_with("echo", &[response(429, &lines, ""), response(201, &lines, "made")]);
        // A failure, the result, and its replay.
        for status in [429, 201, 201] {
            let reply = act.send(&request).await?;
            ensure!(reply.status == status, "{reply}");
            for name in names {
                ensure!(reply.header(name) == Some("\"order-1\""), "{:?}", reply.headers);
            }
            ensure!(reply.header("x-payment-id") == Some(derived), "{:?}", reply.headers);
        }
        Ok(())
    })
    .await;
}
