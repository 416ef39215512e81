//! Hosts of the service refuse connections, and the control plane has not noticed yet.

use std::net::SocketAddr;

use anyhow::{Context as _, ensure};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use latchkey_tests::client::Request;
use latchkey_tests::ports;
use latchkey_tests::scenario::{check_problem, pay};
use latchkey_tests::stage::Stage;
use latchkey_tests::tools::Tools;
use latchkey_tests::wait::until;
use serde_json::{Value, json};

use super::resources::{socket, token};
use super::{Surroundings, recorded, with_tokens};

const UNSENT: &str = "idempotency-upstream-unavailable";

/// The payments in one sample.
const SAMPLE: usize = 400;

/// The recorded load balancers draw at random, so an unlucky sample is joined with further ones. If 96.9 % of first
/// tries succeed, fewer than one run in a billion stays below 95 % for so many samples.
const SAMPLES_MAX: usize = 12;

#[tokio::test(flavor = "multi_thread")]
async fn a_gateway_pays_with_one_of_two_hosts_and_frees_the_key_with_none() {
    for form in ["envoy-gateway", "istio-gateway", "istio-gateway-api"] {
        with_gone_host(form, &Value::Null, async |stage, to| {
            key_is_free_without_hosts(stage, to).await?;
            most_first_tries_succeed(stage, to, 1).await?;
            // Least request prefers the gone host while the other is busy, so up to a quarter of these fail.
            failed_first_tries(stage, to, 1, 8).await.map(drop)
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn with_outlier_detection_a_busy_gateway_avoids_the_gone_host() {
    for form in ["envoy-gateway", "istio-gateway"] {
        let outlier_detection = json!({ "max_ejection_percent": 50 });
        with_gone_host(form, &outlier_detection, async |stage, to| {
            most_first_tries_succeed(stage, to, 8).await
        })
        .await;
    }
}

/// A sidecar has only one host: its own pod.
#[tokio::test(flavor = "multi_thread")]
async fn a_sidecar_frees_the_key_while_its_service_is_gone() {
    with_gone_host("istio-sidecar", &Value::Null, key_is_free_without_hosts).await;
}

/// Runs a recording in which each cluster that lists the service has a second host, at which nothing listens.
async fn with_gone_host(
    form: &str,
    outlier_detection: &Value,
    test: impl AsyncFnOnce(&Stage, SocketAddr) -> anyhow::Result<()>,
) {
    with_tokens(true, async |stage| {
        let listen = ports::free()?;
        let admin = ports::free()?;
        let upstream = stage.payments.address();
        let surroundings = Surroundings { upstream, state: stage.server.address(), listen };
        let mut resources = recorded::resources(form, &surroundings)?;
        for cluster in &mut resources.clusters {
            if let Some(hosts) = cluster.pointer_mut("/load_assignment/endpoints/0/lb_endpoints")
                && hosts[0]["endpoint"]["address"] == socket(upstream)
            {
                *hosts = json!([hosts[0], { "endpoint": { "address": socket(ports::free()?) } }]);
                cluster["outlier_detection"] = outlier_detection.clone();
            }
        }
        let bootstrap = resources.write(stage.folder(), admin)?;
        let envoy =
            stage.start_envoy(&Tools::find()?.envoy, form, &bootstrap, listen, admin).await?;
        test(stage, listen).await.with_context(|| format!("{form}: {}", envoy.log_end()))
    })
    .await;
}

async fn key_is_free_without_hosts(stage: &Stage, to: SocketAddr) -> anyhow::Result<()> {
    stage.let_payments_accept(false).await?;
    check_problem(&payment("all-gone").send(to).await?, 503, UNSENT)?;
    stage.let_payments_accept(true).await?;
    retry_pays_once(stage, to, "all-gone").await
}

async fn most_first_tries_succeed(
    stage: &Stage,
    to: SocketAddr,
    at_once: usize,
) -> anyhow::Result<()> {
    let mut failed = 0;
    for sample in 1..=SAMPLES_MAX {
        failed += failed_first_tries(stage, to, sample, at_once).await?;
        if 20 * failed <= sample * SAMPLE {
            return Ok(());
        }
    }
    anyhow::bail!("{failed} of {} first tries failed, {at_once} at once", SAMPLES_MAX * SAMPLE)
}

/// Sends one sample, and checks that each payment runs once in the end.
async fn failed_first_tries(
    stage: &Stage,
    to: SocketAddr,
    sample: usize,
    at_once: usize,
) -> anyhow::Result<usize> {
    let before = stage.all_executions().await?.len();
    let first_tries = stream::iter(0..SAMPLE).map(|number| async move {
        let name = format!("{at_once}-at-once-{sample}-{number}");
        let response = payment(&name).send(to).await?;
        anyhow::Ok((name, response))
    });
    let mut failed: Vec<_> = first_tries.buffer_unordered(at_once).try_collect().await?;
    failed.retain(|(_, response)| response.status != 201);
    let mut unsent = 0;
    for (name, response) in &failed {
        // On a busy machine, a claim can time out. That says nothing about the hosts.
        if response.problem().as_deref() != Some("idempotency-state-unavailable") {
            check_problem(response, 503, UNSENT)?;
            unsent += 1;
        }
        retry_pays_once(stage, to, name).await?;
    }
    ensure!(stage.all_executions().await?.len() == before + SAMPLE, "a payment did not run once");
    Ok(unsent)
}

async fn retry_pays_once(stage: &Stage, to: SocketAddr, name: &str) -> anyhow::Result<()> {
    until("the retry succeeds", async || {
        Ok((payment(name).send(to).await?.status == 201).then_some(()))
    })
    .await?;
    ensure!(stage.executions(name).await?.len() == 1, "{name} did not run once");
    Ok(())
}

fn payment(name: &str) -> Request {
    pay("/payments", name).header("authorization", token())
}
