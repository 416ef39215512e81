//! Silence is no success: of a service, of a gateway, or in a client's report.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use latchkey_state::statistics::Statistic;
use latchkey_state::tables::{RowChange, Table};
use latchkey_state::{Collection, Kept, Name, StoreUrl};
use latchkey_tests::scenario::{Act, check_problem, check_status, pay};
use latchkey_tests::stage::{Options, Setup, StoreKind};
use latchkey_tests::wait::until;
use serde_json::{Value, json};

use super::looks::is_readable;
use super::stand::{prove, prove_with};
use super::traffic::{NOT_SENT, SUCCEEDED, fill};

const UNAVAILABLE: &str = "idempotency-upstream-unavailable";

#[tokio::test(flavor = "multi_thread")]
async fn an_outage_ends_with_a_success_and_its_finding_ends_with_it() {
    prove(&[], async |act, visit| {
        let store = act.stage.store().context("no Redis")?.address();
        fill(store, ["payments", "acme"], 10 * 60, &NOT_SENT, 15).await?;
        let anna = visit.sign_in(act, "viewer", "/").await?;
        anna.sees(".verdict").await?;
        let verdict = anna.text(".verdict").await?;
        ensure!(verdict.contains("No recovery seen: payments went down at"), "{verdict}");

        // The failures return, and then requests succeed.
        fill(store, ["payments", "acme"], 20, &SUCCEEDED, 10).await?;
        fill(store, ["payments", "acme"], 40, &NOT_SENT, 15).await?;
        anna.reload().await?;
        anna.sees_text(".past-outages", "payments was down from").await?;
        let verdict = anna.text(".verdict").await?;
        ensure!(verdict.contains("No problem seen"), "{verdict}");

        let outages = visit.api(act, &anna.token, "/outages", None).await?;
        ensure!(outages["total"] == 1, "a silence has split the outage: {outages}");
        anna.click(".past-outages a").await?;
        anna.sees(&format!(".outage a[href$='&to={}']", outages["outages"][0]["to_s"])).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_spent_budget_names_its_raise_and_is_not_the_state_of_an_old_outage() {
    let budgeted = |setup: &mut Setup| {
        let budget = json!({ "ratio": 0.1, "min_per_s": 1, "window_s": 10 });
        setup.rule("orders")["retry"] = json!({ "budget": budget });
        Ok(())
    };
    prove_with(Options::on(StoreKind::Redis), budgeted, async |act, visit| {
        let store = act.stage.store().context("no Redis")?.address();
        fill(store, ["orders", "acme"], 30 * 60, &NOT_SENT, 15).await?;
        fill(store, ["orders", "acme"], 29 * 60, &SUCCEEDED, 1).await?;
        check_status(&act.send(&pay("/orders", "uses-the-budget")).await?, 201)?;
        let anna = visit.sign_in(act, "operator", "/").await?;
        let raise = json!({ "rule": "orders", "per_s": 20, "minutes": 5, "reason": "it is back" });
        until("the budget is raised", async || {
            let raised = visit.api(act, &anna.token, "/budgets/raise", Some(&raise)).await?;
            Ok((raised["per_s"] == 20).then_some(()))
        })
        .await?;

        fill(store, ["orders", "acme"], 0, &[Statistic::OverBudget, Statistic::OverRuleBudget], 9)
            .await?;
        anna.reload().await?;
        anna.sees_text("main", "budget").await?;
        let text = anna.text("main").await?;
        ensure!(text.contains("raised by 20/s until") && !text.contains("raise the"), "{text}");

        anna.follow("Outages").await?;
        anna.sees_text(".outage", "orders was down from").await?;
        ensure!(anna.count(".outage button").await? == 0, "it offers a raise for the old outage");
        Ok(())
    })
    .await;
}

/// Adds to the workers that servers share: two replicas with one name, of which one stopped two
/// minutes ago, and a gateway that stopped with it.
async fn share_stopped_gateways(act: &Act<'_>) -> anyhow::Result<()> {
    let address = act.stage.store().context("no Redis")?.address();
    let url: StoreUrl = format!("redis://{address}").parse().map_err(anyhow::Error::msg)?;
    let driver = latchkey_state::open(&url.patient()).await?;
    let now = driver.moment().now;
    let now_s = now.0 / 1_000_000;

    let worker = |node: &str, last_s: u64| json!({ "node": node, "first_s": now_s - 600, "last_s": last_s, "executions": 0 });
    let workers = json!({
        // Its last call lies ahead, so that it stays live on a slow machine.
        "01": worker("shared", now_s + 50),
        "02": worker("shared", now_s - 120),
        "03": worker("own", now_s - 120),
    });
    let group = json!({ "namespace": "demo", "filter_version": "1", "workers": workers });
    let add = |groups: Option<Vec<Value>>, _| {
        let mut groups = groups.unwrap_or_default();
        groups.push(group.clone());
        (Some(RowChange::Put(groups, Kept::Until(now.plus(Duration::from_hours(1))))), ())
    };
    let fleet = Table::<Vec<Value>>::new(driver.side_data(), Collection::Accounts);
    Ok(fleet.update(Name([3; 32]), add).await?)
}

#[tokio::test(flavor = "multi_thread")]
async fn stopped_gateways_have_rows_after_a_restart_also_next_to_a_replica_with_their_name() {
    const ROWS: &str = "[...document.querySelectorAll('#gateways tbody tr')]
        .map(it => `${it.cells[0].innerText} ${it.querySelector('.badge').innerText}`)
        .filter(it => !it.startsWith('envoy'))";

    prove(&[], async |act, visit| {
        let anna = visit.sign_in(act, "viewer", "/gateways").await?;
        act.stage.server.kill();
        act.stage.server.start_again().await?;
        share_stopped_gateways(act).await?;

        anna.reload().await?;
        anna.sees("#gateways tbody tr").await?;
        let rows = anna.evaluate(ROWS).await?;
        ensure!(rows == json!(["own Silent", "shared Silent", "shared Live"]), "{rows}");
        is_readable(&anna, "gateways-silent").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_report_counts_as_run_only_what_was_sent_and_knows_each_listed_client() {
    prove(&[], async |act, visit| {
        act.stage.let_payments_accept(false).await?;
        for name in ["not-sent-1", "not-sent-2"] {
            check_problem(&act.send(&pay("/payments", name)).await?, 503, UNAVAILABLE)?;
        }
        act.stage.let_payments_accept(true).await?;
        check_status(&act.send(&pay("/payments", "sent")).await?, 201)?;

        let anna = visit.sign_in(act, "viewer", "/clients?client=acme").await?;
        anna.sees_text(".report", "you sent 3 requests").await?;
        let text = anna.text(".report").await?;
        ensure!(
            text.contains(" 1 ran,") && text.contains(" 2 did not reach our service"),
            "{text}"
        );

        // This is what a killed server leaves of a new client: statistics, and no report.
        let store = act.stage.store().context("no Redis")?.address();
        fill(store, ["payments", "globex"], 0, &SUCCEEDED, 1).await?;
        for (client, says) in [("globex", "has sent requests"), ("nobody", "is unknown")] {
            anna.goto(&format!("{}/clients?client={client}", visit.url)).await?;
            anna.sees_text(".report", says).await?;
        }
        Ok(())
    })
    .await;
}
