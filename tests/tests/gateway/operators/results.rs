//! What clients got, from Envoy to the admin API, the command line, the gauge and both logs.

use std::collections::BTreeMap;

use anyhow::ensure;
use hyper::Method;
use latchkey_tests::client::Request;
use latchkey_tests::scenario::{Act, Narrator, check_status, pay};
use latchkey_tests::stage::{Options, Stage, StoreKind};
use latchkey_tests::wait::until;
use serde_json::json;

use super::decisions::{Operator, run};

/// The `log` has a line with its duration for each of the `steps` of one request.
fn check_steps(log: &str, request_id: &str, steps: &[&str]) -> anyhow::Result<()> {
    for step in steps {
        let start = format!(": {step} request_id=\"{request_id}\"");
        let has_line = log.lines().any(|line| line.contains(&start) && line.contains(" took_us="));
        ensure!(has_line, "no line for the {step} in {log}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_that_the_filter_decides_alone_are_counted_logged_and_need_a_person() {
    let flags = &["--log", "info,latchkey_state=debug"];
    Stage::prove(Options { flags, ..Options::on(StoreKind::Sqlite) }, async |stage| {
        let act = Act::new(stage, &Narrator);
        let operator = Operator::new(&act)?;
        let gateway = act.stage.first_gateway();
        let set_level = async |level: &str| {
            let request = Request::new(Method::POST, &format!("/logging?wasm={level}"));
            check_status(&request.send(gateway.admin()).await?, 200)
        };
        set_level("debug").await?;
        let mut payments = 0;
        let has_verdict = |log: String, part: &str| {
            log.lines().any(|line| line.contains("verdict") && line.contains(part))
        };
        let request_id = until("the filter logs a verdict", async || {
            payments += 1;
            check_status(
                &act.send(&pay("/payments", &format!("secret-key-{payments}"))).await?,
                201,
            )?;
            let log = gateway.process().log()?;
            // The filter reads the new level between two steps, so take a request with all of them.
            let line = log.lines().rfind(|line| line.contains("result=executed took_us"));
            Ok(line.and_then(|line| line.split('"').nth(1)).map(str::to_owned))
        })
        .await?;
        set_level("info").await?;
        ensure!(request_id.len() == 36, "the request's id is {request_id}");
        until("the server logs it too", async || {
            Ok(has_verdict(act.stage.server.log()?, &request_id).then_some(()))
        })
        .await?;
        check_steps(
            &gateway.process().log()?,
            &request_id,
            &["claim", "call", "report", "verdict"],
        )?;
        until("the server logs each step", async || {
            Ok(check_steps(&act.stage.server.log()?, &request_id, &["claim", "report"]).ok())
        })
        .await?;
        ensure!(
            !(gateway.process().log()? + &act.stage.server.log()?).contains("secret-key"),
            "a log has a key"
        );

        let rejected = 20 + 2 * payments;
        for _ in 0..rejected {
            check_status(&act.send(&pay("/payments", "undefined")).await?, 400)?;
        }
        let expected =
            json!(BTreeMap::from([("executed", payments), ("idempotency-key-invalid", rejected)]));
        until("the counts equal what clients got", async || {
            let statistics = operator.get(&act, "/statistics?by=total").await?;
            Ok((statistics["wholes"][0]["results"] == expected).then_some(()))
        })
        .await?;
        let (code, status) = run(&act, &operator.token, &["status"])?;
        ensure!(code == Some(1) && status.contains("mostly idempotency-key-invalid"), "{status}");
        let (_, errors) = run(&act, &operator.token, &["conflicts"])?;
        ensure!(
            errors
                .lines()
                .any(|line| line.ends_with(&format!("idempotency-key-invalid  {rejected}"))),
            "{errors}"
        );
        until("the gauge is 1", async || {
            let metrics = Request::new(Method::GET, "/metrics").send(act.stage.metrics()).await?;
            let text = String::from_utf8_lossy(&metrics.body);
            Ok(text.contains("\nlatchkey_must_act 1\n").then_some(()))
        })
        .await?;
        until("the gateway's rule is listed", async || {
            let rules = operator.get(&act, "/gateways").await?["rules"].take();
            let mut listed = rules.as_array().into_iter().flatten();
            ensure!(listed.any(|rule| rule["rule"] == "payments"), "{rules}");
            Ok(Some(()))
        })
        .await
    })
    .await;
}
