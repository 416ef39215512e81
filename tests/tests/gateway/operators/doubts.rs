//! Safety warnings when an operator releases a key on the command line.

use anyhow::{Context as _, ensure};
use latchkey_tests::client::Request;
use latchkey_tests::scenario::{
    Act, EVERY_MODE, OUTCOME_UNKNOWN, any_mode, check_problem, check_status, play_scripted,
};
use latchkey_tests::scripted::{path, response};
use latchkey_tests::stage::Setup;
use serde_json::json;

use super::decisions::{Operator, run};
use crate::executions::late_answers::hang_up_on_the_service;

#[expect(clippy::unnecessary_wraps, reason = "a change may fail")]
fn labelled(setup: &mut Setup) -> anyhow::Result<()> {
    setup.rule("payments")["label"] = json!("x-order");
    Ok(())
}

#[expect(clippy::unnecessary_wraps, reason = "a change may fail")]
fn hangs_up_early(setup: &mut Setup) -> anyhow::Result<()> {
    let execute = &mut setup.rule("payments")["execute"];
    (execute["timeout_ms"], execute["listen_ms"]) = (json!(300), json!(0));
    Ok(())
}

/// Runs `keys release` with `arguments`, and checks its exit code and a part of its output.
fn release(
    act: &Act<'_>,
    operator: &Operator,
    arguments: &[&str],
    (code, text): (i32, &str),
) -> anyhow::Result<()> {
    let command = [&["keys", "release", "--reason", "not in the ledger", "--yes"], arguments];
    let (found, output) = run(act, &operator.token, &command.concat())?;
    ensure!(found == Some(code) && output.contains(text), "{arguments:?}: {found:?}: {output}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_order_that_was_paid_with_another_key_is_released_only_on_purpose() {
    play_scripted(any_mode(), labelled, async |act, upstream, _| {
        upstream.respond_with("order", &[response(500, &[], ""), response(201, &[], "paid")]);
        let order = |key| {
            Request::post(&path("payments", "order"))
                .key(key)
                .header("x-order", "1001")
                .bytes("5 €")
        };
        check_status(&act.send(&order("first")).await?, 500)?;
        check_status(&act.send(&order("second")).await?, 201)?;

        let operator = Operator::new(act)?;
        let key = operator.find(act, "first").await?;
        let identity = key["identity"].as_str().context("no identity")?;
        let fact = "The label 1001 has succeeded with another key at";
        let (_, page) = run(act, &operator.token, &["keys", "show", identity])?;
        ensure!(page.contains(fact), "{page}");
        release(act, &operator, &[identity], (1, fact))?;
        release(act, &operator, &[identity, "--force"], (1, "--despite other_key_succeeded"))?;
        release(act, &operator, &["--state", "held"], (1, fact))?;
        let selection = ["--state", "held", "--despite", "other_key_succeeded"];
        release(act, &operator, &selection, (2, "one key"))?;
        check_problem(&act.send(&order("first")).await?, 409, OUTCOME_UNKNOWN)?;

        release(act, &operator, &[identity, "--despite", "other_key_succeeded"], (0, "released"))?;
        let (_, log) = run(act, &operator.token, &["audit"])?;
        ensure!(log.contains("other_key_succeeded"), "{log}");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_has_just_timed_out_is_not_released_while_its_service_may_work() {
    play_scripted(&EVERY_MODE[..2], hangs_up_early, async |act, _, _| {
        let (name, request) = hang_up_on_the_service(act, "payments", 1).await?;
        let operator = Operator::new(act)?;
        release(act, &operator, &[&name, "--client", "acme"], (1, "may still be working"))?;
        check_problem(&act.send(&request).await?, 409, OUTCOME_UNKNOWN)?;
        act.stage.approve(&name).await?;
        act.executed(&name, 1).await.map(drop)
    })
    .await;
}
