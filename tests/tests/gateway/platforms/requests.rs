//! What clients send.

use std::net::SocketAddr;

use anyhow::{Context as _, ensure};
use latchkey_tests::client::Request;
use latchkey_tests::scenario::{check_replay, check_status, is_in_progress, pay};
use latchkey_tests::stage::{Service, Stage};
use latchkey_tests::wait::until;
use serde_json::Value;

use crate::platforms::resources::{DENIED, token};

/// Checks that the access log has what the alerts look for.
pub(crate) async fn are_logged(envoy: &Service, rule: &str) -> anyhow::Result<()> {
    let entry = until("an execution is logged", async || {
        let log = envoy.log()?;
        let mut entries = log.lines().filter_map(|it| serde_json::from_str::<Value>(it).ok());
        Ok(entries.find(|it| it["latchkey_outcome"] == "executed"))
    })
    .await?;
    ensure!(entry["latchkey_rule"] == rule && entry["latchkey_attempt"] == "1", "{entry}");
    ensure!(entry["request_id"].as_str().is_some_and(|it| it.len() == 36), "{entry}");
    ensure!(entry["path"].as_str().is_some_and(|it| !it.contains('?')), "{entry}");
    Ok(())
}

/// Checks that payments to this address are guarded. Their references begin with `name`.
pub(crate) async fn is_guarded(stage: &Stage, to: SocketAddr, name: &str) -> anyhow::Result<()> {
    let as_client = |it: Request| it.header("authorization", token());
    let request = as_client(pay("/payments", name));
    let first = request.send(to).await?;
    check_status(&first, 201)?;
    check_replay(&first, &request.send(to).await?)?;
    // The same client without access gets no replay.
    let denied = request.clone().header(DENIED, "true").send(to).await?;
    check_status(&denied, 403)?;
    ensure!(stage.executions(name).await?.len() == 1, "the payment was executed again");

    let large = format!("{name}-large");
    let path = format!("/payments/document?reference={large}");
    let request = as_client(Request::post(&path).key(&large).bytes(vec![b'a'; 300_000]));
    let received = request.send(to).await?;
    check_status(&received, 201)?;
    ensure!(received.json()["bytes"] == 300_000, "the upstream received {:?}", received.body);

    let slow = format!("{name}-slow");
    let request = as_client(pay("/payments/on-approval", &slow));
    request.send_and_hang_up_after(to, stage.wait_for_executions(&slow, 1)).await?;
    stage.approve(&slow).await?;
    let again = until("the retry gets the response", async || {
        let response = request.send(to).await?;
        Ok(Some(response).filter(|it| !is_in_progress(it)))
    })
    .await?;
    check_status(&again, 201)?;
    ensure!(again.is_replayed(), "the retry was not a replay: {again}");
    ensure!(stage.executions(&slow).await?.len() == 1, "the payment was executed again");
    Ok(())
}

/// Checks that the service gets the headers that a gateway's route sets, and not the client's own.
pub(crate) async fn have_verified_headers(
    stage: &Stage,
    to: SocketAddr,
    name: &str,
) -> anyhow::Result<()> {
    let reference = format!("{name}-forged");
    let mut request = pay("/payments", &reference).header("authorization", token());
    for forged in ["x-user", "x-roles", "x-address", "latchkey-context", "latchkey-context-address"]
    {
        request = request.header(forged, "127.0.0.9");
    }
    check_status(&request.send(to).await?, 201)?;
    let execution = stage.executions(&reference).await?.pop().context("no execution")?;
    let values = |wanted: &str| -> Vec<&str> {
        let lines = execution.headers.iter().filter(|(name, _)| name.starts_with(wanted));
        lines.map(|(_, value)| value.as_str()).collect()
    };
    let is_verified = values("x-user") == ["acme"]
        && values("x-roles") == [r#"["pay, 100%}"]"#]
        && values("x-address") == ["127.0.0.1"]
        && values("latchkey-context").is_empty();
    ensure!(is_verified, "the service got {:?}", execution.headers);
    Ok(())
}
