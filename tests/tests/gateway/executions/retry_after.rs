//! `Retry-After`: the gateway enforces the upstream's, and spreads its own.

use std::collections::BTreeMap;

use anyhow::{Context as _, ensure};
use latchkey_tests::client::{Request, Response};
use latchkey_tests::scenario::{
    Act, EVERY_MODE, any_mode, check_problem, check_status, pay, play, play_scripted,
};
use latchkey_tests::scripted::{path, response};
use latchkey_tests::stage::Setup;
use serde_json::json;

const RETRY_LATER: &str = "idempotency-retry-later";

/// How many clients are rejected, and how many of them at a time.
const CLIENTS: usize = 1_000;
const AT_A_TIME: usize = 50;

/// The gateway enforces up to an hour for orders, and nothing for payments.
fn for_an_hour(setup: &mut Setup) -> anyhow::Result<()> {
    setup.rule("orders")["retry"]["retry_after_max_s"] = json!(3600);
    setup.rule("payments")["retry"]["retry_after_max_s"] = json!(0);
    Ok(())
}

fn retry_after_s(response: &Response) -> anyhow::Result<u64> {
    Ok(response.retry_after().with_context(|| format!("{response} has no Retry-After"))?.as_secs())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_before_the_upstreams_retry_after_is_rejected_by_the_gateway() {
    play_scripted(&EVERY_MODE, for_an_hour, async |act, upstream, _| {
        let date = ["date: Tue, 01 Dec 2026 10:00:00 GMT"];
        for (name, status, lines) in [
            ("seconds-503", 503, vec!["retry-after: 3000"]),
            ("seconds-429", 429, vec!["retry-after: 3000"]),
            ("date", 503, [&date[..], &["retry-after: Tue, 01 Dec 2026 10:50:00 GMT"]].concat()),
            ("beyond-all-bounds", 503, vec!["retry-after: 99999999999999999999"]),
        ] {
            upstream
                .respond_with(name, &[response(status, &lines, "busy"), response(201, &[], "")]);
            let request = Request::post(&path("orders", name)).key(name).bytes("an order");
            let first = act.send(&request).await?;
            check_status(&first, status)?;
            ensure!(first.body == "busy", "{:?}", first.body);
            for _ in 0..2 {
                let early = act.send(&request).await?;
                check_problem(&early, 503, RETRY_LATER)?;
                let seconds = retry_after_s(&early)?;
                // A default would have been a few seconds.
                ensure!((1_000..=3_660).contains(&seconds), "{name}: Retry-After is {seconds} s");
            }
            upstream.received(name, 1)?;
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_after_that_time_is_executed() {
    play_scripted(any_mode(), for_an_hour, async |act, upstream, _| {
        for (book, name, after) in [("orders", "a-second", "1"), ("payments", "at-once", "3000")] {
            let line = format!("retry-after: {after}");
            upstream.respond_with(name, &[response(429, &[&line], ""), response(201, &[], "paid")]);
            let request = Request::post(&path(book, name)).key(name).bytes("an order");
            check_status(&act.send(&request).await?, 429)?;
            let is_early = |it: &Response| it.problem().as_deref() == Some(RETRY_LATER);
            let may_be_early = |it: &Response| book == "orders" && is_early(it);
            let paid = act.retry_until(&request, |it| it.status == 201, may_be_early).await?;
            ensure!(!paid.is_replayed() && paid.body == "paid", "{paid}");
            upstream.received(name, 2)?;
        }
        Ok(())
    })
    .await;
}

/// Rules that reject duplicates of running requests, and nearly all retries.
fn refuses(setup: &mut Setup) -> anyhow::Result<()> {
    setup.rule("payments")["on_conflict"] = json!({ "reject": { "retry_after_s": 5 } });
    let hardly_any = json!({ "ratio": 0.001, "min_per_s": 0, "window_s": 10 });
    setup.rule("orders")["retry"] = json!({ "budget": hardly_any });
    setup.be_patient()
}

/// Gets all clients rejected, and checks when they will retry. No second may have more than 1.5
/// times its share.
async fn check_spread(
    act: &Act<'_>,
    what: &str,
    request: impl Fn(usize) -> Request,
) -> anyhow::Result<()> {
    act.does(format_args!("has {CLIENTS} clients refused: {what}"));
    let mut seconds = BTreeMap::<u64, usize>::new();
    let gateway = act.gateway();
    for from in (0..CLIENTS).step_by(AT_A_TIME) {
        let crowd: Vec<_> = (from..from + AT_A_TIME)
            .map(|at| {
                let request = request(at);
                tokio::spawn(async move { request.send(gateway).await })
            })
            .collect();
        for refused in crowd {
            let refused = refused.await??;
            ensure!(refused.problem().as_deref() == Some(what), "{refused}: {:?}", refused.body);
            *seconds.entry(retry_after_s(&refused)?).or_default() += 1;
        }
    }
    act.does(format_args!("counts who comes back when: {seconds:?}"));
    let (least, most) = (seconds.keys().next(), seconds.keys().next_back());
    let (least, most) = least.zip(most).context("no client was rejected")?;
    ensure!(*least >= 1, "at once: {seconds:?}");
    ensure!(most - least >= 4, "hardly spread: {seconds:?}");
    let share = CLIENTS as u64 / (most - least + 1);
    let crowded = seconds.values().find(|count| **count as u64 * 2 > share * 3);
    ensure!(crowded.is_none(), "{crowded:?} in one second, {share} are its share: {seconds:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_thousand_rejected_clients_get_different_retry_times() {
    play(refuses, async |act| {
        let running = pay("/payments/on-approval", "running");
        let later = act.send_for_later(&running);
        act.begun("running", 1).await?;
        check_spread(act, "idempotency-request-in-progress", |_| running.clone()).await?;
        act.stage.approve("running").await?;
        check_status(&act.get(later).await?, 201)?;

        let failed = pay("/orders/flaky?status=503&times=1", "failed");
        check_status(&act.send(&failed).await?, 503)?;
        check_spread(act, "idempotency-over-budget", |_| failed.clone()).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_thousand_clients_get_different_retry_times_while_the_server_is_down() {
    let gives_up_soon = |setup: &mut Setup| {
        setup.filter["state"]["timeout_ms"] = json!(100);
        Ok(())
    };
    play(gives_up_soon, async |act| {
        act.stage.server.kill();
        let each = |at| pay("/payments", &format!("new-{at}"));
        check_spread(act, "idempotency-state-unavailable", each).await
    })
    .await;
}
