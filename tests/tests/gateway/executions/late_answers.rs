//! The service answers after `execute.timeout_ms`, while the gateway still listens.
//!
//! A payment `on-approval` hangs until the test approves it, so no test depends on the service's speed.

use anyhow::{Context as _, bail, ensure};
use latchkey_tests::client::Request;
use latchkey_tests::scenario::{
    Act, EVERY_MODE, OUTCOME_UNKNOWN, Variant, check_problem, check_status, is_in_progress, pay,
    play_scripted,
};
use latchkey_tests::stage::Setup;
use latchkey_tests::wait::until;
use serde_json::json;

use crate::operators::decisions::{Operator, run};

const DETACHED_MODES: [Variant; 2] = [EVERY_MODE[0], EVERY_MODE[1]];

/// The most payments that [`hang_up_on_the_service`] sends.
const PAYMENTS_MAX: usize = 50;

#[expect(clippy::unnecessary_wraps, reason = "a change may fail")]
fn impatient(setup: &mut Setup) -> anyhow::Result<()> {
    for rule in ["payments", "orders"] {
        setup.rule(rule)["execute"]["timeout_ms"] = json!(300);
    }
    Ok(())
}

/// Sends a payment that hangs at the service, and sees it time out. The gateway must go on listening.
async fn time_out(act: &Act<'_>, path: &str, name: &str) -> anyhow::Result<Request> {
    let request = pay(path, name);
    let timeout = act.send(&request).await?;
    check_problem(&timeout, 504, OUTCOME_UNKNOWN)?;
    ensure!(timeout.header("x-should-retry") == Some("true"), "{timeout}");
    act.begun(name, 1).await?;
    Ok(request)
}

/// Sends a payment `attempts` times under a rule that hangs up, and returns its name and its request.
///
/// On a busy machine, the gateway can hang up before the service has read the request. That is another situation
/// than a service that hangs, so a new payment takes its place. The client must get 504 in both situations.
pub(crate) async fn hang_up_on_the_service(
    act: &Act<'_>,
    rule: &str,
    attempts: usize,
) -> anyhow::Result<(String, Request)> {
    for number in 0..PAYMENTS_MAX {
        let name = format!("{rule}-{number}");
        let request = pay(&format!("/{rule}/on-approval"), &name);
        for _ in 0..attempts {
            check_problem(&act.send(&request).await?, 504, OUTCOME_UNKNOWN)?;
            all_answered(act).await?;
        }
        if act.stage.executions(&name).await?.len() >= attempts {
            act.executed(&name, attempts).await?;
            return Ok((name, request));
        }
    }
    bail!("none of {PAYMENTS_MAX} payments has reached the service {attempts} times")
}

async fn statistic(act: &Act<'_>, name: &str) -> anyhow::Result<u64> {
    act.stage.first_gateway().statistic(&format!("wasmcustom.latchkey_{name}")).await
}

/// Waits until every late answer has come and is stored.
async fn all_answered(act: &Act<'_>) -> anyhow::Result<()> {
    until("no call is open", async || {
        let listening = statistic(act, "executions_listening").await?;
        Ok((listening + statistic(act, "executions_in_flight").await? == 0).then_some(()))
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_late_answer_decides_a_held_key_as_if_it_had_come_in_time() {
    play_scripted(&DETACHED_MODES, impatient, async |act, _, _| {
        // A success and a decline are replayed, and after a 429 the retry runs.
        for (name, query, status, executions) in [
            ("paid", "", 201, 1),
            ("declined", "?status=402", 402, 1),
            ("refused", "?status=429", 201, 2),
        ] {
            let request = time_out(act, &format!("/payments/on-approval{query}"), name).await?;
            check_problem(&act.send(&request).await?, 409, "idempotency-request-in-progress")?;
            act.stage.approve(name).await?;
            act.retry_until(&request, |it| it.status == status, is_in_progress)
                .await
                .context(name)?;
            act.executed(name, executions).await?;
        }
        ensure!(statistic(act, "late_answers").await? >= 3);

        let request = time_out(act, "/payments/on-approval?status=500", "failed").await?;
        act.stage.approve("failed").await?;
        let operator = Operator::new(act)?;
        let key = until("the key shows the late status", async || {
            Ok(Some(operator.find(act, "failed").await?).filter(|key| key["last_status"] == 500))
        })
        .await?;
        ensure!(key["state"] == "held" && key["listening_until_us"].is_null(), "{key}");
        check_problem(&act.send(&request).await?, 409, OUTCOME_UNKNOWN)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_is_warned_of_the_open_call_and_its_success_stops_the_released_retry() {
    play_scripted(&DETACHED_MODES, impatient, async |act, _, _| {
        let operator = Operator::new(act)?;
        let request = time_out(act, "/payments/on-approval", "released").await?;
        let key = operator.find(act, "released").await?;
        let time = |field: &str| key[field].as_u64().with_context(|| format!("no {field}: {key}"));
        let listens_us = time("listening_until_us")? - time("changed_at_us")?;
        ensure!((200_000_000..=300_000_000).contains(&listens_us), "{key}");

        let identity = key["identity"].as_str().context("no identity")?;
        let release = ["keys", "release", identity, "--reason", "not in the ledger", "--yes"];
        let (code, output) = run(act, &operator.token, &release)?;
        ensure!(code == Some(1) && output.contains("may still be working"), "{output}");
        let release = [&release[..], &["--despite", "still_working"]].concat();
        let (code, output) = run(act, &operator.token, &release)?;
        ensure!(code == Some(0) && output.contains("  still_working: "), "{output}");
        ensure!(output.contains("Warning, timed out (1)"), "{output}");
        ensure!(output.contains("If its late response comes before that retry"), "{output}");

        act.stage.approve("released").await?;
        all_answered(act).await?;
        let retry = act.send(&request).await?;
        ensure!(retry.status == 201 && retry.is_replayed(), "{retry}");
        act.executed("released", 1).await.map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn under_reexecute_a_retry_is_a_duplicate_while_the_gateway_listens() {
    let listening = |setup: &mut Setup| {
        setup.rule("orders")["execute"]["listen_ms"] = json!(300_000);
        impatient(setup)
    };
    play_scripted(&DETACHED_MODES, listening, async |act, _, _| {
        let request = time_out(act, "/orders/on-approval", "once").await?;
        let duplicate = act.send(&request).await?;
        check_problem(&duplicate, 409, "idempotency-request-in-progress")?;
        ensure!(duplicate.header("idempotency-key-standing") == Some("unknown"), "{duplicate}");
        act.stage.approve("once").await?;
        all_answered(act).await?;

        let retry = act.send(&request).await?;
        ensure!(retry.status == 201 && retry.is_replayed(), "{retry}");
        act.executed("once", 1).await.map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn under_reexecute_the_gateway_hangs_up_at_the_timeout_unless_the_rule_asks_it_to_listen() {
    play_scripted(&DETACHED_MODES, impatient, async |act, _, _| {
        hang_up_on_the_service(act, "orders", 2).await.map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn all_workers_share_the_limit_for_listening_and_new_payments_still_pass() {
    let narrow = |setup: &mut Setup| {
        setup.filter["limits"] = json!({ "executions_max": 2, "listening_max": 4 });
        impatient(setup)
    };
    play_scripted(&DETACHED_MODES, narrow, async |act, _, _| {
        for number in 0..12 {
            let request = pay("/payments/on-approval", &format!("hangs-{number}"));
            check_problem(&act.send(&request).await?, 504, OUTCOME_UNKNOWN)?;
        }
        // Only a call that stays open is sure to reach the service.
        for number in 0..4 {
            act.begun(&format!("hangs-{number}"), 1).await?;
        }
        let listening = statistic(act, "executions_listening").await?;
        // A worker can learn of the other's last call a moment too late.
        ensure!((4..=5).contains(&listening), "{listening} calls listen");
        check_status(&act.send(&pay("/direct", "new")).await?, 201)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_gateway_hangs_up_when_listening_ends_or_is_turned_off() {
    let brief = |setup: &mut Setup| {
        setup.rule("payments")["execute"]["listen_ms"] = json!(300);
        setup.rule("direct")["execute"] =
            json!({ "direct": true, "timeout_ms": 300, "listen_ms": 0 });
        impatient(setup)
    };
    play_scripted(&DETACHED_MODES, brief, async |act, _, _| {
        let operator = Operator::new(act)?;
        for rule in ["payments", "direct"] {
            let (name, request) = hang_up_on_the_service(act, rule, 1).await?;
            act.stage.approve(&name).await?;
            let key = operator.find(act, &name).await?;
            ensure!(key["state"] == "held" && key["listening_until_us"].is_null(), "{key}");
            check_problem(&act.send(&request).await?, 409, OUTCOME_UNKNOWN)?;
        }
        Ok(())
    })
    .await;
}
