//! Retry budgets: how many re-executions they allow for the fleet and for each client, and what
//! other retries get.

use anyhow::{Context as _, ensure};
use hyper::StatusCode;
use latchkey_tests::client::{Client, Request, Response};
use latchkey_tests::scenario::{
    Act, Narrator, any_mode, check_problem, check_status, pay, play_scripted,
};
use latchkey_tests::scripted::{path, response};
use latchkey_tests::stage::{Options, Setup, Stage, StoreKind};
use serde_json::{Value, json};

const OVER_BUDGET: &str = "idempotency-over-budget";

/// One re-execution for two first executions, in a window that outlasts the test.
fn half() -> Value {
    json!({ "ratio": 0.5, "min_per_s": 0, "window_s": 3600 })
}

fn is_over_budget(response: &Response) -> bool {
    response.problem().as_deref() == Some(OVER_BUDGET)
}

/// The rejection says when to retry, and how much of the budget is left.
fn check_denied(response: &Response, status: StatusCode) -> anyhow::Result<()> {
    check_problem(response, status.as_u16(), OVER_BUDGET)?;
    let seconds = response.retry_after().context("no Retry-After")?.as_secs();
    ensure!((1..=7200).contains(&seconds), "Retry-After is {seconds} s");
    let policy = response.header("ratelimit-policy").context("no RateLimit-Policy")?;
    ensure!(policy.starts_with("\"retry\";q=") && policy.ends_with(";w=3600"), "{policy}");
    let left = response.header("ratelimit").context("no RateLimit")?;
    ensure!(left.starts_with("\"retry\";r=0;t="), "{left}");
    ensure!(response.json()["retryable"] == true, "{:?}", response.body);
    ensure!(!response.is_replayed(), "{:?}", response.headers);
    Ok(())
}

/// An order that fails once and would then succeed.
fn fails_once(name: &str, client: Client) -> Request {
    pay("/orders/flaky?status=503&times=1", name).client(client)
}

/// Gateways that share one state, and a rule of orders with this retry policy.
async fn on_a_fleet(retry: Value, step: impl AsyncFn(&mut Act<'_>) -> anyhow::Result<()>) {
    let change = |setup: &mut Setup| {
        setup.rule("orders")["retry"] = retry.clone();
        Ok(())
    };
    for store in [StoreKind::Sqlite, StoreKind::Redis] {
        let options = Options { gateways: 2, ..Options::on(store) };
        let act = async |stage: &mut Stage| step(&mut Act::new(stage, &Narrator)).await;
        Stage::prove_with(options, change, act).await;
    }
}

/// Sends at the other gateway.
async fn send_elsewhere(act: &Act<'_>, request: &Request) -> anyhow::Result<Response> {
    request.send(act.stage.gateways()[1].address()).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fleet_shares_one_retry_budget() {
    on_a_fleet(json!({ "budget": half() }), async |act| {
        let [first, second] = ["first", "second"].map(|name| fails_once(name, Client::Acme));
        check_status(&act.send(&first).await?, 503)?;
        check_status(&send_elsewhere(act, &second).await?, 503)?;
        // What was deposited at either gateway is counted within a moment.
        let paid = act.retry_until(&first, |it| it.status == 201, is_over_budget).await?;
        ensure!(!paid.is_replayed(), "there was nothing to replay");
        for _ in 0..3 {
            check_denied(&act.send(&second).await?, StatusCode::SERVICE_UNAVAILABLE)?;
            check_denied(&send_elsewhere(act, &second).await?, StatusCode::SERVICE_UNAVAILABLE)?;
        }
        act.executed("second", 1).await?;
        act.does("executes two more orders for the first time");
        for name in ["third", "fourth"] {
            check_status(&act.send(&pay("/orders", name)).await?, 201)?;
        }
        // Replays cost nothing, and give nothing.
        for _ in 0..3 {
            ensure!(send_elsewhere(act, &first).await?.is_replayed());
        }
        act.retry_until(&second, |it| it.status == 201, is_over_budget).await?;
        let executions = act.executed("second", 2).await?;
        act.check_one_key(&executions, "second")?;
        let mut denied = 0;
        for gateway in act.stage.gateways() {
            denied += gateway.statistic("wasmcustom.latchkey_over_budget").await?;
        }
        ensure!(denied >= 6, "{denied} counted");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_cannot_use_up_the_budget_of_others() {
    on_a_fleet(json!({ "budget": null, "client_budget": half() }), async |act| {
        let greedy = ["greedy-1", "greedy-2"].map(|name| fails_once(name, Client::Acme));
        let modest = ["modest-1", "modest-2"].map(|name| fails_once(name, Client::Globex));
        for request in greedy.iter().chain(&modest) {
            check_status(&act.send(request).await?, 503)?;
        }
        act.retry_until(&greedy[0], |it| it.status == 201, is_over_budget).await?;
        check_denied(&act.send(&greedy[1]).await?, StatusCode::TOO_MANY_REQUESTS)?;
        act.retry_until(&modest[0], |it| it.status == 201, is_over_budget).await?;
        check_denied(&act.send(&modest[1]).await?, StatusCode::TOO_MANY_REQUESTS)?;
        act.executed("greedy-2", 1).await?;
        act.executed("modest-2", 1).await.map(drop)
    })
    .await;
}

/// Orders run again once for a thousand first requests.
fn hardly_any_again(setup: &mut Setup) -> anyhow::Result<()> {
    let hardly_any = json!({ "ratio": 0.001, "min_per_s": 0, "window_s": 3600 });
    setup.rule("orders")["retry"] = json!({ "budget": hardly_any });
    Ok(())
}

#[expect(clippy::unnecessary_wraps, reason = "a change may fail")]
fn two_attempts(setup: &mut Setup) -> anyhow::Result<()> {
    setup.rule("orders")["retry"] = json!({ "budget": null, "attempts_max": 2 });
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_over_budget_does_not_change_its_record() {
    play_scripted(any_mode(), hardly_any_again, async |act, upstream, _| {
        let name = "denied";
        upstream.respond_with(name, &[response(503, &[], "first"), response(201, &[], "second")]);
        let request = Request::post(&path("orders", name)).key(name).bytes("an order");
        check_status(&act.send(&request).await?, 503)?;
        for _ in 0..3 {
            check_denied(&act.send(&request).await?, StatusCode::SERVICE_UNAVAILABLE)?;
        }
        // Still the key of that request, and of no other.
        let other = request.clone().bytes("another order");
        check_problem(&act.send(&other).await?, 422, "idempotency-key-reused")?;
        check_denied(&act.send(&request).await?, StatusCode::SERVICE_UNAVAILABLE)?;
        upstream.received(name, 1).map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_exhausted_key_reports_the_last_outcome_and_is_not_retryable() {
    play_scripted(any_mode(), two_attempts, async |act, upstream, _| {
        let name = "vain";
        upstream.respond_with(name, &[response(500, &[], "")]);
        let request = Request::post(&path("orders", name)).key(name).bytes("an order");
        for _ in 0..2 {
            check_status(&act.send(&request).await?, 500)?;
        }
        for _ in 0..2 {
            let response = act.send(&request).await?;
            check_problem(&response, 409, "idempotency-attempts-exhausted")?;
            ensure!(response.retry_after().is_none(), "{:?}", response.headers);
            let detail = response.json()["detail"].as_str().unwrap_or_default().to_owned();
            ensure!(detail.contains("500"), "{detail}");
        }
        upstream.received(name, 2).map(drop)
    })
    .await;
}
