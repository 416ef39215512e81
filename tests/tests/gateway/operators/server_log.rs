//! What logs and metrics say about a request that went wrong.

use anyhow::{Context as _, ensure};
use hyper::Method;
use latchkey_tests::client::Request;
use latchkey_tests::scenario::{Act, Mode, Narrator, check_status, pay, play_scripted};
use latchkey_tests::scripted::{path, response};
use latchkey_tests::stage::{Options, Stage, StoreKind};
use latchkey_tests::wait::until;

use super::decisions::{Operator, run};

async fn has_metric(act: &Act<'_>, wanted: impl Fn(&str) -> bool) -> anyhow::Result<bool> {
    let metrics = Request::new(Method::GET, "/metrics").send(act.stage.metrics()).await?;
    Ok(String::from_utf8_lossy(&metrics.body).lines().any(wanted))
}

#[tokio::test(flavor = "multi_thread")]
async fn the_server_logs_the_request_id_of_an_unknown_outcome_and_who_released_its_key() {
    play_scripted(
        &[(Mode::Direct, StoreKind::Sqlite)],
        |_| Ok(()),
        async |act, upstream, _| {
            check_status(&act.send(&pay("/payments", "usual")).await?, 201)?;
            let at_zero = r#"latchkey_unknown_results_total{rule="payments"} 0"#;
            ensure!(has_metric(act, |it| it == at_zero).await?, "the rule has no series yet");

            upstream.respond_with("lost", &[response(500, &[], "")]);
            check_status(&act.send(&pay(&path("payments", "lost"), "order-7012")).await?, 500)?;
            let received = upstream.received("lost", 1)?;
            let id = received[0].header("x-request-id").context("no request id")?;
            let release =
                ["keys", "release", "order-7012", "--reason", "order-7012 is not paid", "--yes"];
            let token = Operator::new(act)?.token;
            until("the key is released", async || {
                Ok((run(act, &token, &release)?.0 == Some(0)).then_some(()))
            })
            .await?;
            for parts in [["unknown outcome", id], [r#"actor="operator""#, r#"action="release""#]] {
                let has_line =
                    |log: String| log.lines().any(|line| parts.iter().all(|it| line.contains(it)));
                until(parts[0], async || Ok(has_line(act.stage.server.log()?).then_some(())))
                    .await?;
            }
            ensure!(
                !act.stage.server.log()?.contains("order-7012"),
                "the log has the client's key"
            );
            Ok(())
        },
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn envoy_logs_why_the_server_cannot_answer() {
    Stage::prove(Options::on(StoreKind::Redis), async |stage| {
        let act = Act::new(stage, &Narrator);
        act.stage.store_process().kill();
        until("Envoy's log has the server's reason", async || {
            act.send(&pay("/payments", "no-store")).await?;
            let log = act.stage.first_gateway().process().log()?;
            let has_reason =
                |line: &str| line.contains("status 503: ") && line.contains(": the store is");
            Ok(log.lines().any(has_reason).then_some(()))
        })
        .await
    })
    .await;
}
