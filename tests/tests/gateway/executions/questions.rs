//! The server asks the service about unknown outcomes, and clients get their results without an operator.

use std::time::Duration;

use anyhow::ensure;
use futures_util::future::try_join_all;
use latchkey_harness::sizes::size;
use latchkey_tests::questions::{
    ASK_PAYMENTS, add_rule, count_held_keys, crash_in_mid_payment, follow_the_guide,
    stage_with_broken_link,
};
use latchkey_tests::scenario::{
    Act, Narrator, OUTCOME_UNKNOWN, check_problem, check_status, pay, play,
};
use latchkey_tests::stage::{Options, Setup, Stage, StoreKind};
use latchkey_tests::wait::until;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep_until};

const ASKING: Options = Options { flags: &[ASK_PAYMENTS], ..Options::on(StoreKind::Sqlite) };

#[expect(clippy::unnecessary_wraps, reason = "a change may fail")]
fn with_rule(setup: &mut Setup) -> anyhow::Result<()> {
    add_rule(setup);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_decides_itself_after_the_service_has_crashed() {
    Stage::prove_with(ASKING, with_rule, async |stage| crash_in_mid_payment(stage).await.map(drop))
        .await;
}

/// A script that releases on "not found" charges each of these orders twice.
#[tokio::test(flavor = "multi_thread")]
async fn payments_that_commit_after_the_timeout_and_a_dead_gateway_are_charged_once() {
    const ORDERS: usize = 20;
    let impatient = |setup: &mut Setup| {
        add_rule(setup)["execute"]["timeout_ms"] = json!(2_000);
        Ok(())
    };
    Stage::prove_with(ASKING, impatient, async |stage| {
        let gateway = stage.gateway();
        let orders: Vec<_> = (0..ORDERS).map(|number| format!("late-{number}")).collect();
        let requests: Vec<_> = orders.iter().map(|it| pay("/transfers/commit-late", it)).collect();
        for response in try_join_all(requests.iter().map(|it| it.send(gateway))).await? {
            check_status(&response, 504)?;
        }
        let commit_at = Instant::now() + Duration::from_secs(size(1, 6));
        until("the service has all payments", async || {
            Ok((stage.all_executions().await?.len() == ORDERS).then_some(()))
        })
        .await?;
        stage.gateway_process().kill();
        stage.gateway_process().start_again().await?;

        // The first attempts commit only after the retries have paid, however slow this machine is.
        let clients = requests.iter().map(|request| follow_the_guide(request, gateway));
        let receipts = try_join_all(clients).await?;
        sleep_until(commit_at).await;
        for (order, receipt) in orders.iter().zip(receipts) {
            check_status(&receipt, 201)?;
            stage.approve(order).await?;
            let executions = until("the first attempt has tried to commit", async || {
                let executions = stage.executions(order).await?;
                Ok((executions[0].paid || executions[0].refused).then_some(executions))
            })
            .await?;
            let charges: Vec<_> = executions.iter().filter(|it| it.paid).collect();
            ensure!(charges.len() == 1, "{order}: {executions:#?}");
            ensure!(receipt.json()["id"] == charges[0].id, "{order} got another receipt");
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_waiting_retry_gets_the_response_after_done_and_runs_after_not_done() -> anyhow::Result<()>
{
    let wait = |rule: &mut Value| rule["on_conflict"] = json!({ "wait": { "timeout_ms": 50_000 } });
    let (mut stage, link) = stage_with_broken_link(StoreKind::Sqlite, Vec::new(), wait).await?;
    let token = stage.token("operator")?;
    let act = Act::new(&mut stage, &Narrator);
    let checks = async {
        let done = pay("/transfers/answer?status=500", "done");
        let not_done = pay("/transfers/flaky?status=500", "not-done");
        for request in [&done, &not_done] {
            check_status(&act.send(request).await?, 500)?;
        }
        ensure!(count_held_keys(act.stage, &token, 10).await? == 2, "both keys must be held");
        let (replayed, executed) = (act.send_for_later(&done), act.send_for_later(&not_done));
        until("both retries wait", async || {
            let waiting = act.stage.first_gateway().statistic("wasmcustom.latchkey_waits").await?;
            Ok((waiting == 2).then_some(()))
        })
        .await?;

        link.pass();
        let (replayed, executed) = (act.get(replayed).await?, act.get(executed).await?);
        ensure!(replayed.status == 201 && replayed.is_replayed(), "after done: {replayed}");
        ensure!(replayed.json()["id"] == act.executed("done", 1).await?[0].id);
        ensure!(executed.status == 201 && !executed.is_replayed(), "after not done: {executed}");
        act.check_one_key(&act.executed("not-done", 2).await?, "not-done")
    };
    checks.await.map_err(|error| act.stage.explain(error))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_without_an_address_holds_the_key() {
    play(with_rule, async |act| {
        let request = pay("/transfers/flaky?status=500", "held");
        check_status(&act.send(&request).await?, 500)?;
        let retry = act.send(&request).await?;
        check_problem(&retry, 409, OUTCOME_UNKNOWN)?;
        ensure!(retry.header("x-should-retry") == Some("false"), "{:?}", retry.headers);
        ensure!(act.stage.questions_us().await?.is_empty(), "the service was asked");
        act.executed("held", 1).await.map(drop)
    })
    .await;
}
