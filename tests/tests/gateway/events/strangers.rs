//! Events that anyone can forge: a forgery neither keeps the real event out nor fills the store.

use anyhow::ensure;
use latchkey_tests::bench::{StrangersPlan, strangers};
use latchkey_tests::client::Request;
use latchkey_tests::scenario::{
    Act, EVERY_MODE, Narrator, check_replay, check_status, pay, play, play_scripted,
};
use latchkey_tests::scripted::{path, response};
use latchkey_tests::stage::{Options, Setup, Stage, StoreKind};
use latchkey_tests::wait::until;
use serde_json::json;

use crate::rules::profiles::orders;

fn open_webhook(setup: &mut Setup) -> anyhow::Result<()> {
    setup.rule("orders").as_object_mut().map(|rule| rule.remove("on_conflict"));
    orders(json!({ "source": "github-events", "client": { "fixed": "github" } }))(setup)
}

fn with_id(request: Request, id: &str) -> Request {
    request.header("x-github-hook-id", "1").header("x-github-delivery", id)
}

async fn waits(act: &Act<'_>) -> anyhow::Result<u64> {
    let mut all = 0;
    for gateway in act.stage.gateways() {
        all += gateway.statistic("wasmcustom.latchkey_waits").await?;
    }
    Ok(all)
}

/// The forgery is running while the real event arrives at both gateways. Then the forgery gets `status`.
async fn race(act: &Act<'_>, status: u16, content_type: &str) -> anyhow::Result<()> {
    let name = format!("forged-{status}-{}", content_type.replace('/', "-"));
    let real = with_id(pay(&format!("/orders/on-approval?status={status}"), &name), &name);
    let forged = real.clone().without("content-type").header("content-type", content_type);
    let forgery = act.send_for_later(&forged);
    act.begun(&name, 1).await?;
    let waits_before = waits(act).await?;
    let mut deliveries = Vec::new();
    for gateway in act.stage.gateways().iter().cycle().take(6) {
        let (real, to) = (real.clone(), gateway.address());
        deliveries.push(tokio::spawn(async move { real.send(to).await }));
    }
    let all_wait = async || Ok((waits(act).await? >= waits_before + 6).then_some(()));
    until("the real deliveries wait", all_wait).await?;
    act.stage.approve(&name).await?;
    check_status(&act.get(forgery).await?, status)?;
    for delivery in deliveries {
        check_status(&delivery.await??, 201)?;
    }
    act.executed(&name, 2).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_real_event_runs_once_after_the_forgery_that_it_waited_for() {
    for (mode, store) in EVERY_MODE {
        let change = |setup: &mut Setup| {
            mode.set(setup);
            open_webhook(setup)
        };
        let options = Options { gateways: 2, ..Options::on(store) };
        Stage::prove_with(options, change, async |stage| {
            let act = Act::new(stage, &Narrator);
            for status in [400, 401, 429, 500, 503] {
                for content_type in ["application/json", "text/plain"] {
                    race(&act, status, content_type).await?;
                }
            }
            Ok(())
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_waiting_event_runs_after_the_stored_refusal_of_another_body() {
    let change = |setup: &mut Setup| {
        open_webhook(setup)?;
        orders(json!({ "outcomes": { "final": [410] } }))(setup)
    };
    play(change, async |act| {
        let real = with_id(pay("/orders/on-approval?status=410", "gone"), "gone");
        let forgery = act.send_for_later(
            &real.clone().json(&json!({ "amount": 1, "currency": "EUR", "reference": "gone" })),
        );
        act.begun("gone", 1).await?;
        let (waits_before, waiting) = (waits(act).await?, act.send_for_later(&real));
        until("the event waits", async || Ok((waits(act).await? > waits_before).then_some(())))
            .await?;
        act.stage.approve("gone").await?;
        check_status(&act.get(forgery).await?, 410)?;
        let got = act.get(waiting).await?;
        ensure!(got.status != 503 && !got.is_replayed(), "the real event got {got}");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_refusal_of_a_forgery_neither_delays_nor_replaces_the_real_event() {
    let change = |setup: &mut Setup| {
        open_webhook(setup)?;
        // So few events pay for no retry.
        setup.rule("orders")["retry"]["budget"] = json!({ "ratio": 0.001, "min_per_s": 0 });
        Ok(())
    };
    play_scripted(&EVERY_MODE, change, async |act, upstream, _| {
        for (status, header) in [(429, "retry-after: 600"), (400, "idempotency-outcome: final")] {
            let name = format!("after-{status}");
            upstream
                .respond_with(&name, &[response(status, &[header], ""), response(200, &[], "")]);
            let event = with_id(Request::post(&path("orders", &name)), &name);
            check_status(&act.send(&event).await?, status)?;
            let real = act.send(&event).await?;
            ensure!(real.status == 200 && !real.is_replayed(), "the real event got {real}");
            check_replay(&real, &act.send(&event).await?)?;
            upstream.received(&name, 2)?;
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_forgeries_leave_a_bounded_store_while_payments_and_real_events_pass() {
    let store = vec![StoreKind::Sqlite, StoreKind::Redis];
    let plan = StrangersPlan { events: 400, keys_max: 20, status: vec![400], store };
    strangers(&plan, |row| println!("{row}")).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_forgeries_leave_a_bounded_store_while_payments_and_real_events_pass() {
    let store = vec![StoreKind::Sqlite, StoreKind::Postgres];
    let plan = StrangersPlan { events: 400, keys_max: 20, status: vec![500], store };
    strangers(&plan, |row| println!("{row}")).await.unwrap();
}
