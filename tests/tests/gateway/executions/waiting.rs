//! Duplicates that wait for the outcome of a running request (`on_conflict: wait`).

use anyhow::{Context as _, ensure};
use latchkey_tests::scenario::{
    Act, IN_PROGRESS, Narrator, check_problem, check_replay, check_status, pay,
};
use latchkey_tests::stage::{Options, Setup, Stage, StoreKind};
use latchkey_tests::wait::until;
use serde_json::json;

use crate::operators::decisions::check_counted;

/// How many duplicates come at once.
const CROWD: usize = 200;

/// Duplicates of payments wait until the end. Duplicates of orders wait only briefly.
#[expect(clippy::unnecessary_wraps, reason = "a change may fail")]
fn waits(setup: &mut Setup) -> anyhow::Result<()> {
    setup.rule("payments")["on_conflict"] = json!({ "wait": { "timeout_ms": 60_000 } });
    let orders = json!({ "wait": { "timeout_ms": 100, "retry_after_s": 7 } });
    setup.rule("orders")["on_conflict"] = orders;
    Ok(())
}

async fn on_each_store(attached: bool, step: impl AsyncFn(&mut Act<'_>) -> anyhow::Result<()>) {
    let change = |setup: &mut Setup| {
        if attached {
            for book in ["payments", "orders"] {
                setup.rule(book)["execute"] = json!({ "mode": "attached" });
            }
        }
        waits(setup)
    };
    for store in [StoreKind::Sqlite, StoreKind::Redis] {
        let options = Options { gateways: 2, ..Options::on(store) };
        let act = async |stage: &mut Stage| step(&mut Act::new(stage, &Narrator)).await;
        Stage::prove_with(options, change, act).await;
    }
}

/// How many duplicates wait at all gateways.
async fn waiting(act: &Act<'_>) -> anyhow::Result<u64> {
    let mut all = 0;
    for gateway in act.stage.gateways() {
        all += gateway.statistic("wasmcustom.latchkey_waits").await?;
    }
    Ok(all)
}

async fn a_crowd_waits(act: &mut Act<'_>) -> anyhow::Result<()> {
    let name = "crowd";
    let request = pay("/payments/on-approval", name);
    let first = act.send_for_later(&request);
    act.begun(name, 1).await?;
    act.does(format_args!("sends {CROWD} duplicates over two gateways"));
    let gateways: Vec<_> = act.stage.gateways().iter().map(|it| it.address()).collect();
    let crowd: Vec<_> = (0..CROWD)
        .map(|at| {
            let (request, to) = (request.clone(), gateways[at % gateways.len()]);
            tokio::spawn(async move { request.send(to).await })
        })
        .collect();
    until("all of them wait", async || Ok((waiting(act).await? >= CROWD as u64).then_some(())))
        .await?;
    act.stage.approve(name).await?;
    let first = act.get(first).await?;
    check_status(&first, 201)?;
    for duplicate in crowd {
        check_replay(&first, &duplicate.await??)?;
    }
    act.executed(name, 1).await.map(drop)
}

/// The record keeps no failed response: on other workers, and behind Envoy's router, duplicates
/// that wait only learn that it failed.
async fn a_failure_goes_to_all(act: &mut Act<'_>) -> anyhow::Result<()> {
    let name = "one-for-all";
    let request = pay("/payments/on-approval?status=429", name);
    let first = act.send_for_later(&request);
    act.begun(name, 1).await?;
    let crowd: Vec<_> = (0..20).map(|_| act.send_for_later(&request)).collect();
    until("all of them wait", async || Ok((waiting(act).await? >= 20).then_some(()))).await?;
    act.stage.approve(name).await?;
    check_status(&act.get(first).await?, 429)?;
    for duplicate in crowd {
        let response = act.get(duplicate).await?;
        let is_retry_later = response.problem().as_deref() == Some("idempotency-retry-later");
        ensure!(response.status == 429 || is_retry_later, "got {response}");
    }
    act.executed(name, 1).await?;
    check_status(&act.send(&request).await?, 201)?;
    act.executed(name, 2).await.map(drop)
}

/// Harmless refusals cost the key nothing, however many there are.
async fn refusals_cost_no_attempt(act: &mut Act<'_>) -> anyhow::Result<()> {
    for status in [401, 403, 425, 429] {
        let name = &format!("refused-{status}");
        let request = pay(&format!("/payments/flaky?status={status}&times=8"), name);
        for _ in 0..8 {
            check_status(&act.send(&request).await?, status)?;
        }
        check_status(&act.send(&request).await?, 201)?;
    }
    Ok(())
}

async fn patience_has_an_end(act: &mut Act<'_>) -> anyhow::Result<()> {
    let name = "impatient";
    let request = pay("/orders/on-approval", name);
    let first = act.send_for_later(&request);
    act.begun(name, 1).await?;
    let again = act.send(&request).await?;
    check_problem(&again, 409, IN_PROGRESS)?;
    // Up to twice that, so that duplicates do not come back all at once.
    let seconds = again.retry_after().context("no Retry-After")?.as_secs();
    ensure!((7..=14).contains(&seconds), "Retry-After is {seconds} s");
    act.stage.approve(name).await?;
    check_status(&act.get(first).await?, 201)?;
    act.executed(name, 1).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn many_duplicates_over_two_gateways_execute_once_and_all_get_the_response() {
    on_each_store(false, a_crowd_waits).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn many_duplicates_in_attached_mode_execute_once() {
    on_each_store(true, a_crowd_waits).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn duplicates_that_wait_get_the_failure_and_do_not_run() {
    on_each_store(false, a_failure_goes_to_all).await;
    on_each_store(true, a_failure_goes_to_all).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_was_rejected_without_effect_can_always_be_retried() {
    on_each_store(false, refusals_cost_no_attempt).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_duplicate_that_waited_too_long_gets_409() {
    on_each_store(false, patience_has_an_end).await;
    on_each_store(true, patience_has_an_end).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_duplicate_counts_once_by_what_it_got() {
    let options = Options { gateways: 2, ..Options::on(StoreKind::Sqlite) };
    Stage::prove_with(options, waits, async |stage| {
        let act = &mut Act::new(stage, &Narrator);
        a_crowd_waits(act).await?;
        let impatient = pay("/orders/on-approval", "impatient");
        let _first = act.send_for_later(&impatient);
        act.begun("impatient", 1).await?;
        check_problem(&act.send(&impatient).await?, 409, IN_PROGRESS)?;
        let crowd = CROWD as u64;
        check_counted(
            act,
            &[
                ("requests", crowd + 3),
                ("replays", crowd),
                ("conflicts", 1),
                ("found_running", crowd + 1),
            ],
        )
        .await
    })
    .await;
}
