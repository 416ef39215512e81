//! A gateway has more requests than places, in a surge or in an outage.

use anyhow::ensure;
use latchkey_tests::client::Response;
use latchkey_tests::scenario::{Act, Narrator, check_problem, check_replay, check_status, pay};
use latchkey_tests::stage::{Options, Setup, Stage, StoreKind};
use latchkey_tests::wait::until;
use serde_json::json;
use tokio::task::JoinSet;

const PLACES: usize = 4;

fn with_few_places(setup: &mut Setup) {
    setup.workers = 1;
    setup.filter["limits"] = json!({ "executions_max": PLACES, "client_percent": 100 });
    setup.rule("direct")["on_state_failure"] = "pass".into();
    setup.rule("direct")["key"] = json!({ "required": false });
}

/// Sends ten times as many payments as there are places, all at once.
async fn crowd(act: &Act<'_>, path: &str, name: &str) -> anyhow::Result<Vec<Response>> {
    let to = act.gateway();
    let requests = (0..10 * PLACES).map(|number| pay(path, &format!("{name}-{number}")));
    let sending: JoinSet<_> = requests.map(|it| async move { it.send(to).await }).collect();
    sending.join_all().await.into_iter().collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_surge_waits_for_places_and_each_request_runs_once() {
    let change = |setup: &mut Setup| {
        with_few_places(setup);
        setup.be_patient()
    };
    Stage::prove_with(Options::on(StoreKind::Sqlite), change, async |stage| {
        let act = Act::new(stage, &Narrator);
        for response in crowd(&act, "/direct", "surge").await? {
            check_status(&response, 201)?;
        }

        let executions = act.stage.all_executions().await?;
        ensure!(executions.len() == 10 * PLACES, "{executions:?}");
        ensure!(executions.iter().all(|it| it.attempt == Some(1)), "unguarded: {executions:?}");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_outage_is_no_overload_and_guarding_resumes_after_it() {
    let change = |setup: &mut Setup| {
        with_few_places(setup);
        Ok(())
    };
    Stage::prove_with(Options::on(StoreKind::Sqlite), change, async |stage| {
        let act = Act::new(stage, &Narrator);
        check_status(&act.send(&pay("/payments", "first")).await?, 201)?;

        act.stage.server.freeze()?;
        for response in crowd(&act, "/direct", "passes").await? {
            check_status(&response, 201)?;
        }
        for response in crowd(&act, "/payments", "rejected").await? {
            check_problem(&response, 503, "idempotency-state-unavailable")?;
        }
        act.stage.server.thaw()?;

        let request = pay("/payments", "rejected-0");
        let first = until("a request is guarded again", async || {
            let response = act.send(&request).await?;
            Ok((response.status == 201).then_some(response))
        })
        .await?;
        check_replay(&first, &act.send(&request).await?)?;
        until("all claims are withdrawn", async || {
            let name = "wasmcustom.latchkey_executions_in_flight";
            Ok((act.stage.first_gateway().statistic(name).await? == 0).then_some(()))
        })
        .await
    })
    .await;
}
