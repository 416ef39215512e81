//! The filter's VM fails while it has a stream to the server.
//!
//! Before 1.34, Envoy kept a pointer to a stream that ended after that, and crashed when it reloaded the VM.

use std::ops::Range;

use anyhow::{Context as _, ensure};
use futures_util::future::try_join_all;
use latchkey_tests::client::{Client, raw};
use latchkey_tests::scenario::{check_status, pay};
use latchkey_tests::stage::{Options, Setup, Side, Stage, StoreKind};
use latchkey_tests::tools::{Tools, envoy};
use latchkey_tests::wait::until;

use super::versions;

/// Where a module names the function that it exports as `name`. The index is a LEB128 number.
fn exported_index(module: &[u8], name: &str) -> anyhow::Result<Range<usize>> {
    let entry = [&[u8::try_from(name.len())?][..], name.as_bytes(), &[0]].concat();
    let found = module.windows(entry.len()).position(|it| it == entry);
    let start = found.with_context(|| format!("the filter does not export {name}"))? + entry.len();
    let last = module[start..].iter().position(|byte| *byte < 0x80).context("no index")?;
    Ok(start..start + last + 1)
}

/// A copy of the filter that traps on a request's trailers. It takes them for the start of an unknown root.
fn filter_that_traps() -> anyhow::Result<Vec<u8>> {
    let mut module = std::fs::read(Tools::find()?.filter)?;
    let trailers = exported_index(&module, "proxy_on_request_trailers")?;
    let start = exported_index(&module, "proxy_on_vm_start")?;
    ensure!(trailers.len() == start.len(), "the two indexes differ in length");
    module.copy_within(start, trailers.start);
    Ok(module)
}

async fn until_payments_use_a_stream(side: &mut Side) -> anyhow::Result<()> {
    const REQUESTS: &str = "cluster.latchkey.upstream_rq_total";
    let gateway = side.gateway().address();
    until("payments use a stream", async || {
        let before = side.statistic(REQUESTS).await?;
        let payment = pay("/direct", &format!("order-{}", fastrand::u64(..)));
        check_status(&payment.send(gateway).await?, 201)?;
        Ok((side.statistic(REQUESTS).await? == before).then_some(()))
    })
    .await
}

async fn trap(side: &mut Side) -> anyhow::Result<()> {
    let request = format!(
        "POST /direct HTTP/1.1\r\nhost: a\r\nx-api-key: {}\r\nidempotency-key: trap\r\n\
         transfer-encoding: chunked\r\n\r\n1\r\na\r\n0\r\nx-trailer: a\r\n\r\n",
        Client::Acme.api_key()
    );
    let response = raw::exchange(side.gateway().address(), request.as_bytes()).await?;
    ensure!(raw::status(&response) == Some(503), "the VM has not failed");
    let open = side.statistic("cluster.latchkey.upstream_rq_active").await?;
    ensure!(open > 0, "no stream was open");
    Ok(())
}

async fn fails_twice(side: &mut Side) -> anyhow::Result<()> {
    until_payments_use_a_stream(side).await?;
    trap(side).await?;
    // A server that stops writes a message to each stream, and then closes it.
    side.server.end().await?;
    side.server.start_again().await?;
    until_payments_use_a_stream(side).await?;
    // This time, the stream is still open when Envoy reloads the VM.
    trap(side).await?;
    until_payments_use_a_stream(side).await?;
    let reloads = side.statistic("wasm.latchkey.vm_reload_success").await?;
    ensure!(reloads == 2, "Envoy has reloaded the VM {reloads} times");
    side.gateway().check_alive()
}

async fn play(stage: &Stage, version: &str) -> anyhow::Result<()> {
    let store = format!("redis://{}", stage.store().context("no Redis")?.address());
    let change = |setup: &mut Setup| {
        (setup.filter["state"]["stream"], setup.workers) = (true.into(), 1);
        let trailers = "http_protocol_options: { enable_trailers: true }";
        setup.ingress.insert_before("http_filters:", trailers)
    };
    let mut side = Side::start(stage, version, &store, change).await?;
    let survived = fails_twice(&mut side).await;
    survived.with_context(|| format!("with Envoy {version}: {}", side.gateway().log_end()))
}

#[tokio::test(flavor = "multi_thread")]
async fn every_envoy_survives_a_vm_that_fails_while_its_stream_is_open() {
    let options = Options { gateways: 0, durable: false, ..Options::on(StoreKind::Redis) };
    Stage::prove(options, async |stage| {
        let filter = filter_that_traps()?;
        for version in versions() {
            let folder = stage.folder().join(version);
            std::fs::create_dir(&folder)?;
            std::fs::write(folder.join("latchkey_plugin.wasm"), &filter)?;
            std::os::unix::fs::symlink(envoy(version)?.canonicalize()?, folder.join("envoy"))?;
        }
        let stage = &*stage;
        try_join_all(versions().into_iter().map(|version| play(stage, version))).await.map(drop)
    })
    .await;
}
