//! Mutual TLS between a real Envoy and the server.

use std::time::Duration;

use anyhow::ensure;
use latchkey_tests::certificates::Authority;
use latchkey_tests::ports;
use latchkey_tests::scenario::{check_problem, check_status, pay};
use latchkey_tests::stage::{GATEWAY_NAME, Options, Setup, Stage, StoreKind};
use latchkey_tests::wait::until;

/// How often Envoy has used another certificate or authority.
const UPDATES: &str = "cluster.latchkey.client_ssl_socket_factory.ssl_context_update_by_sds";

/// How often the server has read `file` again.
fn server_updates(stage: &Stage, file: &str) -> anyhow::Result<usize> {
    let log = stage.server.log()?;
    Ok(log.lines().filter(|it| it.contains("files read") && it.contains(file)).count())
}

/// Changes `file` of the server, and waits until the server uses it.
async fn on_server(
    stage: &Stage,
    file: &str,
    change: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<()> {
    let before = server_updates(stage, file)?;
    change.await?;
    until("the server uses the file", async || {
        Ok((server_updates(stage, file)? > before).then_some(()))
    })
    .await
}

/// Changes a file of the gateway, and waits until the gateway uses it.
async fn on_gateway(
    stage: &Stage,
    change: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let before = stage.first_gateway().statistic(UPDATES).await?;
    change()?;
    until("the gateway uses the file", async || {
        Ok((stage.first_gateway().statistic(UPDATES).await? > before).then_some(()))
    })
    .await
}

/// Replaces all certificates by those of another authority.
async fn rotate(stage: &Stage, new: &Authority) -> anyhow::Result<()> {
    let tls = stage.tls();
    on_server(stage, "ca.crt", on_gateway(stage, || tls.trust(&[&tls.authority, new]))).await?;
    on_server(stage, "ca.crt", async { tls.issue_to_server(new) }).await?;
    on_gateway(stage, || tls.issue_to_gateways(new, GATEWAY_NAME)).await?;
    on_server(stage, "ca.crt", on_gateway(stage, || tls.trust(&[new]))).await
}

/// Pays until it is dropped. Every payment must succeed.
async fn pay_all_the_time(stage: &Stage) -> anyhow::Result<()> {
    for number in 0_u32.. {
        let payment = pay("/payments", &format!("during-{number}"));
        check_status(&payment.send(stage.gateway()).await?, 201)?;
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn certificates_are_replaced_while_payments_run_and_untrusted_gateways_get_nothing() {
    let options = Options { tls: true, ..Options::on(StoreKind::Sqlite) };
    Stage::prove(options, async |stage| {
        let new = Authority::new()?;
        tokio::select! {
            failed = pay_all_the_time(stage) => failed?,
            rotated = rotate(stage, &new) => rotated?,
        }
        // New connections need the new certificates.
        stage.server.kill();
        stage.server.start_again().await?;
        check_status(&pay("/payments", "after").send(stage.gateway()).await?, 201)?;

        let tls = stage.tls();
        on_gateway(stage, || tls.issue_to_gateways(&tls.authority, GATEWAY_NAME)).await?;
        stage.server.kill();
        stage.server.start_again().await?;
        let refused = pay("/payments", "untrusted").send(stage.gateway()).await?;
        check_problem(&refused, 503, "idempotency-state-unavailable")?;
        ensure!(stage.executions("untrusted").await?.is_empty(), "the upstream got the payment");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gateway_can_get_a_certificate_with_another_name_while_payments_run() {
    let options = Options { tls: true, ..Options::on(StoreKind::Sqlite) };
    Stage::prove(options, async |stage| {
        let (tls, new) = (stage.tls(), "gateway-2.internal");
        let rename = async {
            on_server(stage, "gateways", async { tls.accept(&[GATEWAY_NAME, new]) }).await?;
            on_gateway(stage, || tls.issue_to_gateways(&tls.authority, new)).await?;
            on_server(stage, "gateways", async { tls.accept(&[new]) }).await?;
            // Envoy still has connections with the old certificate, and uses them by turns.
            for number in 0..200 {
                let payment = pay("/payments", &format!("renamed-{number}"));
                check_status(&payment.send(stage.gateway()).await?, 201)?;
            }
            anyhow::Ok(())
        };
        tokio::select! {
            failed = pay_all_the_time(stage) => failed,
            renamed = rename => renamed,
        }
    })
    .await;
}

/// Adds two servers that are down. Envoy's default is to use all if most are down.
fn with_dead_servers(setup: &mut Setup) -> anyhow::Result<()> {
    const SERVERS: &str = "cluster_name: latchkey\n      endpoints:\n      - lb_endpoints:\n";
    for _ in 0..2 {
        let socket = format!("{{ address: 127.0.0.1, port_value: {} }}", ports::free()?.port());
        let dead = format!("        - endpoint: {{ address: {{ socket_address: {socket} }} }}\n");
        setup.inner.replace(SERVERS, &format!("{SERVERS}{dead}"))?;
    }
    Ok(())
}

async fn of_cluster(stage: &Stage, name: &str) -> anyhow::Result<u64> {
    stage.first_gateway().statistic(&format!("cluster.latchkey.{name}")).await
}

async fn until_healthy(stage: &Stage, servers: u64) -> anyhow::Result<()> {
    until(&format!("{servers} servers are healthy"), async || {
        Ok((of_cluster(stage, "membership_healthy").await? == servers).then_some(()))
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn gateways_skip_servers_that_are_down_unless_all_are() {
    const REFUSED: &str = "upstream_cx_connect_fail";
    let options = Options { tls: true, ..Options::on(StoreKind::Sqlite) };
    Stage::prove_with(options, with_dead_servers, async |stage| {
        until_healthy(stage, 1).await?;
        // Workers learn of it a moment later.
        let mut round = 0;
        until("no call goes to a server that is down", async || {
            round += 1;
            let before = of_cluster(stage, REFUSED).await?;
            for number in 0..20 {
                let payment = pay("/payments", &format!("skips-{round}-{number}"));
                check_status(&payment.send(stage.gateway()).await?, 201)?;
            }
            Ok((of_cluster(stage, REFUSED).await? == before).then_some(()))
        })
        .await?;

        stage.server.kill();
        until_healthy(stage, 0).await?;
        check_status(&pay("/payments", "all-down").send(stage.gateway()).await?, 503)?;
        let untried = of_cluster(stage, "upstream_cx_none_healthy").await?;
        ensure!(untried == 0, "a server that is back would have to wait for its health check");
        Ok(())
    })
    .await;
}
