//! Rotation of secrets and fingerprints while keys are in use: accept the new one, use it, then
//! remove the old one.

use anyhow::{Context as _, ensure};
use latchkey_tests::client::Request;
use latchkey_tests::scenario::{
    Act, EVERY_MODE, any_mode, check_number, check_problem, number_responses, play_scripted,
};
use latchkey_tests::scripted::{path, response};
use latchkey_tests::stage::Setup;
use latchkey_tests::wait::until;
use serde_json::{Value, json};

const REUSED: &str = "idempotency-key-reused";
const CHANGED: &str = "idempotency-rule-changed";

/// Gives the gateway a second secret, which the first configuration does not use.
fn with_two_secrets(setup: &mut Setup) -> anyhow::Result<()> {
    setup.dynamic_listeners = true;
    let variables = "environment_variables: {";
    let second = "key_values: { LATCHKEY_SECRET_2: fedcba98765432100123456789abcdef },";
    setup.ingress.replace(variables, &format!("{variables} {second}"))
}

/// Gives the gateway another configuration, and waits until both workers use it.
pub(crate) async fn push(
    act: &Act<'_>,
    what: &str,
    change: impl FnOnce(&mut Setup),
) -> anyhow::Result<()> {
    act.does(format_args!("pushes {what}"));
    let marker = format!("/marker/{}", what.replace(' ', "-"));
    act.stage.first_gateway().push_with(|setup| {
        change(setup);
        let mut rule = setup.rule("direct").clone();
        rule["name"] = json!("marker");
        rule["match"] = json!({ "path_exact": marker });
        setup.filter["rules"].as_array_mut().context("no rules")?.push(rule);
        Ok(())
    })?;
    let mut in_a_row = 0;
    until(&format!("{what} are used"), async || {
        let response = Request::post(&marker).send(act.gateway()).await?;
        let used = response.problem().as_deref() == Some("idempotency-key-missing");
        in_a_row = if used { in_a_row + 1 } else { 0 };
        Ok((in_a_row > 8).then_some(()))
    })
    .await
}

fn post(name: &str) -> Request {
    Request::post(&path("payments", name)).key(name).bytes("an order")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_secret_can_be_rotated_without_false_mismatches() {
    let first = json!({ "id": "1", "env": "LATCHKEY_SECRET" });
    let second = json!({ "id": "2", "env": "LATCHKEY_SECRET_2" });
    let secrets = |them: &[&Value]| {
        let them = json!(them);
        move |setup: &mut Setup| setup.filter["secrets"] = them
    };
    play_scripted(&EVERY_MODE, with_two_secrets, async |act, upstream, _| {
        let done = ["made-with-1", "made-with-1-and-2", "made-with-2-and-1"];
        for name in done {
            number_responses(upstream, name);
        }
        upstream.respond_with("under-way", &[response(429, &[], ""), response(201, &[], "2")]);
        check_number(act, &post(done[0]), 1, false).await?;
        ensure!(act.send(&post("under-way")).await?.status == 429);
        push(act, "the second secret behind the first", secrets(&[&first, &second])).await?;
        check_number(act, &post(done[0]), 1, true).await?;
        check_number(act, &post(done[1]), 1, false).await?;
        push(act, "the second secret before the first", secrets(&[&second, &first])).await?;
        check_number(act, &post(done[2]), 1, false).await?;
        for name in done {
            check_number(act, &post(name), 1, true).await?;
            let other = post(name).bytes("another order");
            check_problem(&act.send(&other).await?, 422, REUSED)?;
        }
        // It keeps its first upstream key.
        check_number(act, &post("under-way"), 2, false).await?;
        let received = upstream.received("under-way", 2)?;
        let keys = [&received[0], &received[1]].map(|request| request.header("idempotency-key"));
        ensure!(keys[0].is_some() && keys[0] == keys[1], "the upstream got {keys:?}");
        // Gateways that switch later can read the keys of those that switched earlier.
        push(act, "the swap undone", secrets(&[&first, &second])).await?;
        for name in done {
            check_number(act, &post(name), 1, true).await?;
        }
        push(act, "the second secret alone", secrets(&[&second])).await?;
        check_number(act, &post(done[2]), 1, true).await?;
        for name in [done[0], done[1], "under-way"] {
            check_problem(&act.send(&post(name)).await?, 503, CHANGED)?;
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fingerprint_can_be_rotated_without_false_mismatches() {
    let fingerprint =
        |it: Value| move |setup: &mut Setup| setup.rule("payments")["fingerprint"] = it;
    play_scripted(any_mode(), with_two_secrets, async |act, upstream, _| {
        let (raw, value) = ("made-of-bytes", "made-of-values");
        let request = |name, body| {
            post(name).header("content-type", "application/json").header("x-a", "1").bytes(body)
        };
        let (one, same) = (r#"{"a":1,"b":2}"#, r#"{"b":2,"a":1}"#);
        number_responses(upstream, raw);
        number_responses(upstream, value);
        check_number(act, &request(raw, one), 1, false).await?;
        let header_first = json!({ "headers": ["x-a"], "previous": [{}] });
        push(act, "one more header", fingerprint(header_first)).await?;
        check_number(act, &request(raw, one), 1, true).await?;
        let values = json!({ "body": "json", "headers": ["x-a"] });
        let values_first = json!({ "body": "json", "headers": ["x-a"], "previous": [{}] });
        push(act, "values before bytes", fingerprint(values_first)).await?;
        check_number(act, &request(raw, one), 1, true).await?;
        // A key keeps the kind of fingerprint that it was created with.
        check_problem(&act.send(&request(raw, same)).await?, 422, REUSED)?;
        check_number(act, &request(value, one), 1, false).await?;
        check_number(act, &request(value, same), 1, true).await?;
        let other = request(value, same).header("x-a", "2");
        check_problem(&act.send(&other).await?, 422, REUSED)?;
        push(act, "bytes before values", fingerprint(json!({ "previous": [values] }))).await?;
        check_number(act, &request(raw, one), 1, true).await?;
        check_number(act, &request(value, same), 1, true).await?;
        push(act, "values alone", fingerprint(values)).await?;
        check_number(act, &request(value, same), 1, true).await?;
        check_problem(&act.send(&request(raw, one)).await?, 503, CHANGED)?;
        upstream.received(raw, 1)?;
        upstream.received(value, 1).map(drop)
    })
    .await;
}
