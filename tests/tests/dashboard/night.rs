//! On-call tasks: finding an order by its number, following an outage, and reporting to a client.

use std::time::{Duration, Instant, UNIX_EPOCH};

use anyhow::{Context as _, ensure};
use latchkey_tests::client::Client;
use latchkey_tests::scenario::{Act, check_status, pay, pay_without_key};
use latchkey_tests::stage::{Options, Setup, StoreKind};
use latchkey_tests::wait::until;
use serde_json::json;

use super::looks::is_readable;
use super::stand::{Visit, prove, prove_with};

/// How long the service is down, in s. Try 600.
const OUTAGE_VARIABLE: &str = "LATCHKEY_OUTAGE_S";

#[tokio::test(flavor = "multi_thread")]
async fn a_completed_order_is_found_by_its_own_number_with_the_keyboard() {
    let labelled = |setup: &mut Setup| {
        setup.rule("payments")["label"] = "reference".into();
        Ok(())
    };
    prove_with(Options::on(StoreKind::Redis), labelled, async |act, visit| {
        let request =
            pay_without_key("/payments", "Büro-7012").key("5d3c1b0e-7f4a-4c8e-9a21-0b6f2e8d4c17");
        for _ in 0..3 {
            check_status(&act.send(&request).await?, 201)?;
        }
        let anna = visit.sign_in(act, "operator", "/traffic").await?;
        anna.sees_named("#clients [data-label='Duplicates stopped']", "2").await?;
        // The server writes the search index apart from the statistics.
        let upstream_key = act.executed("Büro-7012", 1).await?.remove(0).key.context("no key")?;
        for text in [upstream_key.as_str(), "büro-7012"] {
            let search = json!({ "text": text });
            until("the search finds the order", async || {
                let found = visit.api(act, &anna.token, "/keys/find", Some(&search)).await?;
                ensure!(found["keys"][0]["label"] == "Büro-7012", "{found}");
                Ok(Some(()))
            })
            .await?;
        }
        anna.press("/").await?;
        anna.sees("dialog[open] input[name=find]").await?;
        anna.write("büro-7012").await?;
        anna.press("Enter").await?;
        anna.sees_named("#heading", "Büro-7012").await?;
        anna.until("the tab has the label", "document.title.startsWith('Büro-7012')").await?;
        Ok(())
    })
    .await;
}

/// Sends ten new orders a second, each with a retry, until `time` is over. Returns how many retries the
/// budget rejected.
async fn fail_orders(act: &Act<'_>, time: Duration) -> anyhow::Result<u64> {
    let (began, mut rejected) = (Instant::now(), 0);
    let mut due = tokio::time::interval(Duration::from_millis(100));
    for nth in 0.. {
        let request = pay("/orders/flaky?status=503&times=2", &format!("order-{nth}"));
        check_status(&request.send(act.gateway()).await?, 503)?;
        let retry = request.send(act.gateway()).await?;
        rejected += u64::from(retry.problem().is_some_and(|it| it.ends_with("over-budget")));
        if began.elapsed() > time && rejected > 0 {
            break;
        }
        due.tick().await;
    }
    Ok(rejected)
}

/// Orders succeed until the outage has ended.
async fn recover(act: &Act<'_>, visit: &Visit, token: &str) -> anyhow::Result<serde_json::Value> {
    let mut nth = 0;
    until("the outage has ended", async || {
        let list = visit.api(act, token, "/outages", None).await?;
        // Outages are found in steps of ten seconds. Successes in the failures' own step could outnumber them.
        let now_s = UNIX_EPOCH.elapsed()?.as_secs();
        if list["outages"][0]["to_s"].as_u64().is_some_and(|to_s| to_s <= now_s) {
            nth += 1;
            check_status(&pay("/orders", &format!("later-{nth}")).send(act.gateway()).await?, 201)?;
        }
        Ok((list["outages"][0]["ongoing"] == false).then_some(list))
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn an_outage_is_one_card_with_the_numbers_of_the_services_log() {
    let budgeted = |setup: &mut Setup| {
        let budget = json!({ "ratio": 0.1, "min_per_s": 1, "window_s": 10 });
        setup.rule("orders")["retry"] = json!({ "budget": budget });
        Ok(())
    };
    prove_with(Options::on(StoreKind::Redis), budgeted, async |act, visit| {
        let seconds = std::env::var(OUTAGE_VARIABLE).map_or(Ok(3), |it| it.parse())?;
        let rejected = fail_orders(act, Duration::from_secs(seconds)).await?;
        let log = act.stage.all_executions().await?;
        let retries = log.iter().filter(|it| it.attempt > Some(1)).count();
        let anna = visit.sign_in(act, "operator", "/").await?;
        let list = recover(act, visit, &anna.token).await?;
        let names = ["upstream_errors", "re_executions", "over_budget", "waiting"];
        let numbers = names.map(|name| &list["outages"][0][name]);
        ensure!(
            json!(numbers) == json!([log.len(), retries, rejected, log.len() - retries]),
            "{list}"
        );
        println!("{list}");
        act.stage.server.kill();
        act.stage.server.start_again().await?;
        anna.reload().await?;
        anna.click(".past-outages a").await?;
        anna.until(
            "the card is there",
            "document.querySelector('.outage')?.innerText.includes('orders was down from')",
        )
        .await?;
        ensure!(
            anna.count(".outage").await? == 1 && anna.text(".outage").await?.contains("still wait")
        );
        is_readable(&anna, "outages-one").await?;
        let period = format!(
            "from_us={}&until_us={}",
            list["outages"][0]["keys_from_us"], list["outages"][0]["keys_until_us"]
        );
        anna.sees(&format!(".outage .buttons a[href$='?rule=orders&{period}']")).await?;
        anna.sees(&format!(".outage th a[href$='&client=acme&{period}']")).await?;
        anna.goto(&visit.url).await?;
        anna.sees(&format!(".past-outages a[href$='?rule=orders&{period}']")).await?;
        is_readable(&anna, "overview-outage").await?;
        anna.click(".past-outages a").await?;
        anna.click_named(".outage button", "Raise budget of orders\u{2026}").await?;
        anna.sees("dialog[open] input[list=raise-reasons]").await?;
        anna.write("The service has recovered").await?;
        is_readable(&anna, "dialog-raise").await?;
        anna.press("Enter").await?;
        anna.has_no_dialog().await?;
        anna.follow("Retry budgets").await?;
        anna.until(
            "it is raised",
            "document.querySelector('#budgets')?.innerText.includes('raised by 20/s')",
        )
        .await?;
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_broken_client_gets_a_link_that_tells_its_own_mistake() {
    prove(&[], async |act, visit| {
        for (order, status) in [("a", 201), ("b", 422), ("c", 422)] {
            check_status(
                &act.send(&pay_without_key("/payments", order).key("customer-7")).await?,
                status,
            )?;
        }
        visit.hold(act, Client::Globex, "payments", "held-one").await?;
        let anna = visit.sign_in(act, "operator", "/conflicts").await?;
        anna.sees_named("#errors th a", "globex").await?;
        anna.sees_named("#errors th a", "acme").await?;
        anna.click("#errors a[href*='clients?client=acme']").await?;
        anna.sees_named(".report h3", "Key reused: 2 requests").await?;
        anna.fill("input[list=link-reasons]", "ticket 4711").await?;
        anna.press("Enter").await?;
        anna.sees("#link code").await?;
        is_readable(&anna, "client-report").await?;
        let link = anna.text("#link code").await?;
        let developer = visit
            .arrive(act, "viewer", link.strip_prefix(&visit.url).context("elsewhere")?)
            .await?;
        let text = developer.text("main").await?;
        ensure!(
            text.contains("begins with customer- was rejected 2 times")
                && !text.contains("Unknown result"),
            "{text}"
        );
        is_readable(&developer, "client-link").await?;
        until("the other client's rejection is counted", async || {
            let other = visit.api(act, &anna.token, "/report?client=globex", None).await?;
            ensure!(
                other["rejected"]
                    == json!([{ "reason": "idempotency-outcome-unknown", "requests": 1 }]),
                "{other}"
            );
            Ok(Some(()))
        })
        .await
    })
    .await;
}
