//! The programs of `docs/clients.md` pay each order once, under faults of the network and across
//! restarts.
//!
//! The test answers each attempt itself, so events drive the steps. Timeouts are far away, unless a
//! case is about them.

mod network;
mod order;
mod programs;

use std::time::{Duration, SystemTime};

use anyhow::{Result, ensure};
use futures_util::future::{join_all, try_join_all};
use latchkey_tests::client::Request;
use latchkey_tests::manual::snippet;
use latchkey_tests::scenario::{OUTCOME_UNKNOWN, check_problem, is_in_progress, play};
use latchkey_tests::scripted::{Scripted, path, response};
use latchkey_tests::second_tab;
use latchkey_tests::stage::{LEASE_MS, Setup, Stage};
use serde_json::json;

use order::{Order, Verdict};
use programs::{Client, Limit};

const PAYS: &str = "/payments";
const WAITS: &str = "/payments/on-approval";

/// Lets the gateway wait for a busy machine.
fn patient(setup: &mut Setup) {
    for name in ["payments", "orders", "direct"] {
        let rule = setup.rule(name);
        rule["lease_ms"] = 240_000.into();
        rule["execute"]["timeout_ms"] = 240_000.into();
        rule["retry"]["backoff"] = json!({ "cap_s": 1 });
    }
}

#[test]
fn the_page_shows_only_rust_that_runs() {
    let program = include_str!("../../../../docs/examples/pay.rs");
    let code = snippet("docs/clients.md", "Rust", "rust").unwrap();
    assert!(program.contains(&code), "{code}");
}

#[tokio::test(flavor = "multi_thread")]
async fn each_client_pays_once_under_faults_and_restarts() -> Result<()> {
    let (clients, service) = (&Client::all().await?, &Scripted::start().await?);
    let change = |setup: &mut Setup| {
        patient(setup);
        setup.filter["state"]["timeout_ms"] = 3_000.into();
        setup.rule("payments")["store"]["no_store"] = "tombstone".into();
        second_tab::add_rule(setup);
        service.stand_behind(setup)
    };
    play(change, async |act| {
        let stage = &*act.stage;
        let results = join_all(clients.iter().map(async |client| {
            let order = |case| Order::new(client, case, stage.gateway());
            let results = tokio::join!(
                order("kills").check(async |it| kills(it, stage).await),
                order("silence").check(async |it| silence(it, stage).await),
                order("waits").check(async |it| waits(it, service).await),
                order("cuts").check(async |it| cuts(it, stage).await),
                order("twice").check(async |it| two_at_once(it, stage).await),
                order("reused").check(async |it| reused_key(it, stage).await),
                order("completed").check(async |it| completed_order(it, stage).await),
                join_all([("gone-201", 201), ("gone-402", 402)].map(|(case, status)| {
                    order(case).check(async move |it| no_replay(it, service, status).await)
                })),
                join_all(final_answers().map(|(case, answer, verdict)| {
                    order(case).check(async move |it| stops(it, service, &answer, verdict).await)
                })),
            );
            let (a, b, c, d, e, f, completed, gone, rest) = results;
            [a, b, c, d, e, f, completed].into_iter().chain(gone).chain(rest)
        }));
        let errors = results.await.into_iter().flatten().filter_map(Result::err);
        let errors: Vec<_> = errors.map(|error| format!("{error:#}")).collect();
        ensure!(errors.is_empty(), "{}", errors.join("\n"));
        Ok(())
    })
    .await;
    Ok(())
}

/// One order, with a kill and a new start at each step. For the form, each start is a reload.
async fn kills(order: &Order<'_>, stage: &Stage) -> Result<()> {
    if order.client.stores_orders() {
        order.launch(Limit::None).await?.kill().await?;
        order.launch(Limit::FileSize).await?.ends(Verdict::Unknown).await?;
        let mut stored = order.launch(Limit::None).await?;
        stored.logs_its_key().await?;
        stored.kill().await?;
    }
    let mut sending = order.start(Limit::None).await?;
    let _on_its_way = sending.attempt().await?;
    sending.kill().await?;

    let mut running = order.start(Limit::None).await?;
    let _in_the_service = running.begins(WAITS, stage).await?;
    running.kill().await?;

    let mut waiting = order.start(Limit::None).await?;
    waiting.gets(WAITS, is_in_progress).await?;
    waiting.kill().await?;

    stage.approve(&order.name).await?;
    let mut paid = order.start(Limit::None).await?;
    let _unanswered = paid.answer(WAITS).await?;
    paid.kill().await?;

    let mut reading = order.start(Limit::None).await?;
    let (mut attempt, answer) = reading.answer(WAITS).await?;
    attempt.send_half(&answer).await;
    reading.kill().await?;

    order.start(Limit::None).await?.pays(WAITS).await?;
    order.executed(stage, 1).await
}

async fn cuts(order: &Order<'_>, stage: &Stage) -> Result<()> {
    let mut run = order.start(Limit::None).await?;
    // Twice before the request arrives, then after the payment, then in the response.
    drop(run.attempt().await?);
    drop(run.attempt().await?);
    drop(run.answer(PAYS).await?);
    let (mut attempt, answer) = run.answer(PAYS).await?;
    attempt.send_half(&answer).await;
    drop(attempt);
    run.pays(PAYS).await?;
    order.executed(stage, 1).await
}

/// The connections stay open, so only the client's timeout leads to the next attempt.
async fn silence(order: &Order<'_>, stage: &Stage) -> Result<()> {
    let mut run = order.start(Limit::Timeout).await?;
    let _no_response = run.begins(WAITS, stage).await?;
    run.gets(WAITS, is_in_progress).await?;
    stage.approve(&order.name).await?;
    let (mut half, answer) = run.answer(WAITS).await?;
    half.send_half(&answer).await;
    let (slow, answer) = run.answer(WAITS).await?;
    slow.trickle(&answer);
    run.pays(WAITS).await?;
    order.executed(stage, 1).await
}

/// `Run::next` checks that no retry is early.
async fn waits(order: &Order<'_>, service: &Scripted) -> Result<()> {
    let (run, path) = (order.start(Limit::None).await?, path("payments", &order.name));
    let date = httpdate::fmt_http_date(SystemTime::now() + Duration::from_secs(3));
    let answers = [
        response(429, &[&format!("retry-after: {date}")], ""),
        response(429, &["retry-after: 2"], ""),
        response(202, &["idempotency-outcome: retryable"], ""),
        response(503, &["retry-after: 2", "idempotency-outcome: retryable"], ""),
        response(201, &[], r#"{"status":"paid"}"#),
    ];
    service.respond_with(&order.name, &answers);
    run.pays(&path).await?;
    service.received(&order.name, answers.len()).map(drop)
}

fn final_answers() -> [(&'static str, String, Verdict); 11] {
    let answer = |status, headers: &[&str]| response(status, headers, "no");
    [
        ("declined", answer(402, &[]), Verdict::NotPaid),
        ("ambiguous-402", answer(402, &["idempotency-outcome: ambiguous"]), Verdict::Unknown),
        ("ambiguous-202", answer(202, &["idempotency-outcome: ambiguous"]), Verdict::Unknown),
        ("pending-202", answer(202, &[]), Verdict::Pending),
        ("pending-200", answer(200, &["idempotency-outcome: pending"]), Verdict::Pending),
        ("own-hint", answer(201, &["x-should-retry: false"]), Verdict::Paid),
        ("failed", answer(500, &[]), Verdict::Unknown),
        ("lost", String::new(), Verdict::Unknown),
        ("plain-503", answer(503, &["retry-after: 2"]), Verdict::Unknown),
        ("after-the-deadline", answer(429, &["retry-after: 3000"]), Verdict::Unknown),
        // The page behind a redirect is no payment.
        ("redirect", answer(303, &["location: /"]), Verdict::Unknown),
    ]
}

async fn stops(
    order: &Order<'_>,
    service: &Scripted,
    answer: &str,
    verdict: Verdict,
) -> Result<()> {
    service.respond_with(&order.name, &[answer]);
    let mut run = order.start(Limit::None).await?;
    let (attempt, answer) = run.answer(&path("payments", &order.name)).await?;
    attempt.send(&answer).await;
    run.ends(verdict).await?;
    service.received(&order.name, 1).map(drop)
}

/// The first response gets lost and has no replay, so only the key's standing tells the result.
async fn no_replay(order: &Order<'_>, service: &Scripted, status: u16) -> Result<()> {
    service.respond_with(&order.name, &[response(status, &["cache-control: no-store"], "once")]);
    let (mut run, path) = (order.start(Limit::None).await?, path("payments", &order.name));
    drop(run.answer(&path).await?);
    let (attempt, answer) = run.answer(&path).await?;
    check_problem(&answer, 409, "idempotency-replay-unavailable")?;
    attempt.send(&answer).await;
    run.ends(if status == 201 { Verdict::Paid } else { Verdict::NotPaid }).await?;
    service.received(&order.name, 1).map(drop)
}

/// The gateway's 422 is no decline: another request with this key has paid. Only the form takes that
/// for its order's payment, because its key stays the same when the customer enters another card.
async fn reused_key(order: &Order<'_>, stage: &Stage) -> Result<()> {
    let mut run = order.start(Limit::None).await?;
    let attempt = run.attempt().await?;
    let other = json!({ "amount": 1, "currency": "EUR", "reference": order.name });
    let other = Request::post(PAYS).key(&attempt.key).json(&other);
    latchkey_tests::wait::until("the other request has paid", async || {
        Ok((other.send(stage.gateway()).await?.status == 201).then_some(()))
    })
    .await?;
    drop(attempt);
    run.gets(PAYS, |it| it.status == 422).await?;
    run.ends(if order.client.name == "form" { Verdict::Paid } else { Verdict::Unknown }).await?;
    order.executed(stage, 1).await
}

/// Under a rule with `once_per`, another key has paid the order with another amount.
async fn completed_order(order: &Order<'_>, stage: &Stage) -> Result<()> {
    let other = json!({ "amount": 1, "currency": "EUR", "reference": order.name });
    let other = Request::post(second_tab::BOOK).key(&order.name).json(&other);
    latchkey_tests::wait::until("the other key has paid", async || {
        Ok((other.send(stage.gateway()).await?.status == 201).then_some(()))
    })
    .await?;
    let mut run = order.start(Limit::None).await?;
    let (attempt, answer) = run.answer(second_tab::BOOK).await?;
    check_problem(&answer, 409, second_tab::ORDER_COMPLETED)?;
    attempt.send(&answer).await;
    run.ends(Verdict::Completed).await?;
    order.executed(stage, 1).await
}

/// Two processes pay one new order. Later ones send nothing if it has changed, or its key may have expired.
async fn two_at_once(order: &Order<'_>, stage: &Stage) -> Result<()> {
    if !order.client.stores_orders() {
        return Ok(());
    }
    let (first, second) = tokio::try_join!(order.start(Limit::None), order.start(Limit::None))?;
    tokio::try_join!(first.pays(PAYS), second.pays(PAYS))?;
    let stored = std::fs::read_to_string(order.file())?;
    let created = stored.lines().nth(1).unwrap_or_default();
    let yesterday = (created.parse::<u64>()? - 24 * 3600).to_string();
    for changed in [stored.replace("EUR", "USD"), stored.replace(created, &yesterday)] {
        std::fs::write(order.file(), changed)?;
        order.start(Limit::None).await?.ends(Verdict::Unknown).await?;
    }
    order.executed(stage, 1).await
}

#[tokio::test(flavor = "multi_thread")]
async fn each_client_pays_once_while_the_service_the_server_and_envoy_fail() -> Result<()> {
    let clients = Client::all().await?;
    let change = |setup: &mut Setup| {
        patient(setup);
        // The test waits for the end of this lease.
        setup.rule("orders")["lease_ms"] = LEASE_MS.into();
        setup.rule("orders")["on_ambiguous"] = "hold".into();
        setup.filter["state"]["timeout_ms"] = (LEASE_MS / 6).into();
        Ok(())
    };
    play(change, async |act| {
        let gateway = act.gateway();
        let orders =
            |case| clients.iter().map(|it| Order::new(it, case, gateway)).collect::<Vec<_>>();
        the_service_and_the_server_are_away(&orders("away"), act.stage).await?;
        envoy_dies(&orders("envoy"), act.stage).await
    })
    .await;
    Ok(())
}

async fn the_service_and_the_server_are_away(
    orders: &[Order<'_>],
    stage: &mut Stage,
) -> Result<()> {
    stage.let_payments_accept(false).await?;
    let mut runs = try_join_all(orders.iter().map(async |order| {
        // The deadline also ends an attempt that gets no response.
        order.start(Limit::Deadline).await?.gives_up(WAITS).await?;
        order.executed(stage, 0).await?;
        let mut run = order.start(Limit::None).await?;
        run.gets(WAITS, |it| it.status == 503).await?;
        anyhow::Ok(run)
    }))
    .await?;
    stage.let_payments_accept(true).await?;

    let attempts = try_join_all(runs.iter_mut().map(|run| run.begins(WAITS, stage))).await?;
    stage.server.kill();
    drop(attempts);
    try_join_all(runs.iter_mut().map(|run| run.gets(WAITS, |it| it.status != 201))).await?;
    stage.server.start_again().await?;
    try_join_all(orders.iter().zip(runs).map(async |(order, run)| {
        stage.approve(&order.name).await?;
        run.pays(WAITS).await?;
        order.executed(stage, 1).await
    }))
    .await
    .map(drop)
}

async fn envoy_dies(orders: &[Order<'_>], stage: &mut Stage) -> Result<()> {
    let path = "/orders/on-approval";
    let mut runs = try_join_all(orders.iter().map(|order| order.start(Limit::None))).await?;
    let attempts = try_join_all(runs.iter_mut().map(|run| run.begins(path, stage))).await?;
    stage.gateway_process().kill();
    drop(attempts);
    stage.gateway_process().start_again().await?;
    try_join_all(orders.iter().zip(runs).map(async |(order, mut run)| {
        let (attempt, answer) = run.answer(path).await?;
        check_problem(&answer, 409, OUTCOME_UNKNOWN)?;
        attempt.send(&answer).await;
        run.ends(Verdict::Unknown).await?;
        order.executed(stage, 1).await
    }))
    .await
    .map(drop)
}
