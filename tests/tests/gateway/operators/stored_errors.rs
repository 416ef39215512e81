//! A bad deploy has left stored errors, and an operator lets them run again on the command line.

use std::collections::BTreeMap;

use anyhow::ensure;
use latchkey_tests::client::Request;
use latchkey_tests::scenario::{
    Act, EVERY_MODE, Narrator, check_status, is_in_progress, pay, pay_without_key, play_scripted,
};
use latchkey_tests::scripted::{path, response};
use latchkey_tests::stage::{Options, Setup, Stage, StoreKind};
use serde_json::json;

use super::decisions::{Operator, as_it_is, run};

/// The service answers a key's first request with 404, and is repaired before the second one.
const BAD_DEPLOY: &str = "/payments/flaky?status=404&times=1";

const RERUN: [&str; 6] = ["keys", "rerun", "--rule", "payments", "--status", "404"];

/// Runs `keys rerun` with more `arguments`, and checks that it prints each of `parts`.
fn rerun(act: &Act<'_>, arguments: &[&str], parts: &[&str]) -> anyhow::Result<()> {
    let command = [RERUN.as_slice(), arguments].concat();
    let (code, output) = run(act, &Operator::new(act)?.token, &command)?;
    let has_all_parts = parts.iter().all(|part| output.contains(part));
    ensure!(code == Some(0) && has_all_parts, "expected {parts:?}, got {code:?}: {output}");
    Ok(())
}

/// `count` orders get 404. The customer of the first one tries a second key, and gets 404 too.
async fn each_order_is_paid_once(act: &Act<'_>, count: usize) -> anyhow::Result<()> {
    let orders: Vec<_> = (0..count).map(|number| format!("order-{number}")).collect();
    let abandoned = pay_without_key(BAD_DEPLOY, &orders[0]).key("abandoned");
    check_status(&act.send(&abandoned).await?, 404)?;
    for order in &orders {
        check_status(&act.send(&pay(BAD_DEPLOY, order)).await?, 404)?;
    }
    check_status(&act.known(&pay(BAD_DEPLOY, &orders[0])).await?, 404)?;

    let deleted = format!("Deleted {count} keys.");
    let left_out = "1 key left out: the same label has a later key";
    rerun(act, &["--reason", "bad deploy", "--yes"], &[&deleted, left_out])?;

    check_status(&act.send(&abandoned).await?, 404)?;
    for order in &orders {
        let retry = pay(BAD_DEPLOY, order);
        let (first, second) = tokio::try_join!(act.send(&retry), act.send(&retry))?;
        for answer in [first, second] {
            ensure!(answer.status == 201 || is_in_progress(&answer), "{order}: {answer}");
        }
        let replay = act.known(&retry).await?;
        ensure!(replay.status == 201 && replay.is_replayed(), "{order}: {replay}");
    }

    let mut payments = BTreeMap::<String, usize>::new();
    for execution in act.stage.all_executions().await? {
        *payments.entry(execution.reference).or_default() += usize::from(execution.paid);
    }
    let is_each_once = payments.len() == count && payments.values().all(|paid| *paid == 1);
    ensure!(is_each_once, "payments by order: {payments:?}");
    Ok(())
}

async fn bad_deploy(store: StoreKind, count: usize) {
    let options = Options { durable: false, ..Options::on(store) };
    let labelled = |setup: &mut Setup| {
        setup.rule("payments")["label"] = json!("reference");
        Ok(())
    };
    Stage::prove_with(options, labelled, async |stage| {
        each_order_is_paid_once(&Act::new(stage, &Narrator), count).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_bad_deploy_one_command_lets_200_payments_run_once_each() {
    bad_deploy(StoreKind::Sqlite, 200).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_bad_deploy_payments_run_once_each_on_redis() {
    bad_deploy(StoreKind::Redis, 10).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_bad_deploy_payments_run_once_each_on_postgres() {
    bad_deploy(StoreKind::Postgres, 10).await;
}

/// A gRPC-Web response that ends with `NOT_FOUND` after the frames in `messages`.
fn grpc_not_found(messages: &[u8]) -> Vec<u8> {
    let body = [messages, b"\x80\0\0\0\x0fgrpc-status:5\r\n"].concat();
    let head = format!(
        "HTTP/1.1 200 OK\r\ncontent-type: application/grpc-web+proto\r\ncontent-length: {}\r\n\r\n",
        body.len()
    );
    [head.as_bytes(), &body].concat()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_error_that_may_follow_work_does_not_run_again() {
    play_scripted(&EVERY_MODE, as_it_is, async |act, upstream, _| {
        upstream.respond_with("plain", &[response(404, &[], "")]);
        upstream.respond_with("no-message", &[grpc_not_found(b"")]);
        upstream.respond_with("after-message", &[grpc_not_found(b"\0\0\0\0\x04paid")]);
        upstream.respond_with("receipt", &[response(404, &["payment-response: e30="], "")]);
        for name in ["plain", "no-message", "after-message", "receipt"] {
            let request = Request::post(&path("payments", name)).key(name).bytes("an order");
            act.send(&request).await?;
            ensure!(act.known(&request).await?.is_replayed(), "{name} is not stored");
        }
        rerun(
            act,
            &["--dry-run"],
            &["2 keys can run again", "2 keys left out: an attempt may have"],
        )
    })
    .await;
}
