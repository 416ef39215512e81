//! Calls to the server over `state.stream`. All other tests use it too, unless `LATCHKEY_HTTP` is set.

use std::cell::Cell;

use anyhow::ensure;
use latchkey_core::wire::stream::SERVICE;
use latchkey_tests::scenario::{check_replay, check_status, pay};
use latchkey_tests::stage::{Options, Setup, Stage, StoreKind};
use latchkey_tests::wait::until;

/// Envoy counts a stream as one request.
const REQUESTS: &str = "cluster.latchkey.upstream_rq_total";

const NOT_FOUND: &str = "cluster.latchkey.upstream_rq_404";

const PAYMENTS: u64 = 20;

#[expect(clippy::unnecessary_wraps, reason = "a change may fail")]
fn streamed(setup: &mut Setup) -> anyhow::Result<()> {
    (setup.filter["state"]["stream"], setup.workers) = (true.into(), 1);
    Ok(())
}

async fn pay_and_retry(stage: &Stage, key: &str) -> anyhow::Result<()> {
    let request = pay("/direct", key);
    let first = request.send(stage.gateway()).await?;
    check_status(&first, 201)?;
    check_replay(&first, &request.send(stage.gateway()).await?)
}

/// How often Envoy's log gives this reason for HTTP.
fn logged(stage: &Stage, reason: &str) -> anyhow::Result<usize> {
    Ok(stage.first_gateway().process().log()?.matches(reason).count())
}

/// Pays and retries until `is_done`. Every payment must succeed.
async fn pay_until(
    stage: &Stage,
    what: &str,
    is_done: impl AsyncFn() -> anyhow::Result<bool>,
) -> anyhow::Result<()> {
    until(what, async || {
        let paid = pay_and_retry(stage, &format!("order-{}", fastrand::u64(..))).await;
        // `until` would try again after an error.
        Ok(if paid.is_err() || is_done().await? { Some(paid) } else { None })
    })
    .await?
}

async fn failed_calls(stage: &Stage) -> anyhow::Result<u64> {
    stage.first_gateway().statistic("wasmcustom.latchkey_state_calls_failed").await
}

/// Waits for a few heartbeats. Returns how many calls have failed while the proxy was starting.
async fn proxy_has_started(stage: &Stage) -> anyhow::Result<u64> {
    until("heartbeats", async || Ok((stage.counted("batches").await? > 3).then_some(()))).await?;
    failed_calls(stage).await
}

async fn check_no_call_failed(stage: &Stage, failed_before: u64) -> anyhow::Result<()> {
    let failed = failed_calls(stage).await? - failed_before;
    ensure!(failed == 0, "{failed} calls have failed, and their payments had to wait");
    Ok(())
}

/// Pays and retries until a round makes no HTTP call.
async fn uses_a_stream(stage: &Stage, name: &str) -> anyhow::Result<()> {
    let number = Cell::new(0);
    until("payments use the stream", async || {
        let before = stage.first_gateway().statistic(REQUESTS).await?;
        for _ in 0..PAYMENTS {
            let key = format!("{name}-{}", number.replace(number.get() + 1));
            pay_and_retry(stage, &key).await?;
        }
        Ok((stage.first_gateway().statistic(REQUESTS).await? == before).then_some(()))
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_lets_its_server_stop_and_comes_back_after_a_restart_or_a_crash() {
    Stage::prove_with(Options::on(StoreKind::Sqlite), streamed, async |stage| {
        uses_a_stream(stage, "first").await?;
        stage.server.end().await?;
        ensure!(!stage.server.log()?.contains("were not answered"), "the stream held the server");
        stage.server.start_again().await?;
        uses_a_stream(stage, "restarted").await?;
        stage.server.kill();
        stage.server.start_again().await?;
        uses_a_stream(stage, "killed").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mute_stream_is_replaced() {
    let options = Options { chaos: true, ..Options::on(StoreKind::Sqlite) };
    Stage::prove_with(options, streamed, async |stage| {
        uses_a_stream(stage, "before").await?;
        stage.chaos().hold();
        until("the filter resets the stream", async || {
            let active =
                stage.first_gateway().statistic("cluster.latchkey.upstream_rq_active").await?;
            Ok((active == 0).then_some(()))
        })
        .await?;
        stage.chaos().pass();
        uses_a_stream(stage, "after").await
    })
    .await;
}

/// The listener of a proxy, as of a sidecar next to the server.
const PROXY: &str = r#"- name: proxy
  address: { pipe: { path: SOCKET } }
  filter_chains:
  - filters:
    - name: http
      typed_config:
        "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
        stat_prefix: proxy
        http_filters:
        - name: proxy_router
          typed_config: { "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router }
        route_config:
          virtual_hosts:
          - name: server
            domains: [ "*" ]
            routes:
            - match: { prefix: /state/ }
              route: { cluster: latchkey }
            - match: { prefix: /SERVICE }
              route: { cluster: latchkey, prefix_rewrite: /REWRITTEN }"#;

const PROXY_CLUSTER: &str = r#"- name: proxy
  typed_extension_protocol_options:
    envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
      "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
      explicit_http_config: { http_protocol_options: { } } # to the proxy
  load_assignment:
    cluster_name: proxy
    endpoints: [ { lb_endpoints: [ { endpoint: { address: { pipe: { path: SOCKET } } } } ] } ]"#;

/// Calls go through a proxy, which sends streams to `path`.
fn behind_a_proxy(setup: &mut Setup, path: &str) -> anyhow::Result<()> {
    let socket = setup.folder.join("proxy.sock").display().to_string();
    let listener =
        PROXY.replace("SERVICE", SERVICE).replace("REWRITTEN", path).replace("SOCKET", &socket);
    let cluster = PROXY_CLUSTER.replace("SOCKET", &socket).replace('\n', "\n  ");
    setup.inner.replace("\n  clusters:\n", &format!("\n  clusters:\n  {cluster}\n"))?;
    setup.inner.insert_before("- name: latchkey_execute", &listener)?;
    setup.filter["state"]["cluster"] = "proxy".into();
    // For busy machines. The stage's leases allow no more.
    setup.filter["state"]["timeout_ms"] = 800.into();
    streamed(setup)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_passes_a_proxy() {
    let change = |setup: &mut Setup| behind_a_proxy(setup, SERVICE);
    Stage::prove_with(Options::on(StoreKind::Sqlite), change, async |stage| {
        uses_a_stream(stage, "proxied").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_passes_a_proxy_that_speaks_http2() {
    let change = |setup: &mut Setup| {
        behind_a_proxy(setup, SERVICE)?;
        let protocol = "_protocol_options: { } } # to the proxy";
        setup.inner.replace(protocol, &format!("2{protocol}"))
    };
    Stage::prove_with(Options::on(StoreKind::Sqlite), change, async |stage| {
        uses_a_stream(stage, "http2").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proxy_without_a_route_for_streams_gets_http_calls_and_the_log_says_so_once() {
    const REASON: &str = "a proxy has no route for streams";
    let change = |setup: &mut Setup| {
        behind_a_proxy(setup, "unknown")?;
        setup.workers = 2;
        Ok(())
    };
    Stage::prove_with(Options::on(StoreKind::Sqlite), change, async |stage| {
        let rejected = async || stage.first_gateway().statistic(NOT_FOUND).await;
        let failed_before = proxy_has_started(stage).await?;
        ensure!(rejected().await? == 0, "an idle gateway has opened a stream");
        pay_until(stage, "a worker tries again", async || Ok(rejected().await? > 2)).await?;
        let lines = logged(stage, REASON)?;
        ensure!(lines == 1, "the log says it {lines} times");
        check_no_call_failed(stage, failed_before).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_payment_waits_for_a_stream_that_a_proxy_buffers() {
    const BUFFER: &str = "- name: buffer\n  typed_config:\n    \
        \"@type\": type.googleapis.com/envoy.extensions.filters.http.buffer.v3.Buffer\n    \
        max_request_bytes: 1048576";
    let change = |setup: &mut Setup| {
        behind_a_proxy(setup, SERVICE)?;
        setup.inner.insert_before("- name: proxy_router", BUFFER)
    };
    Stage::prove_with(Options::on(StoreKind::Sqlite), change, async |stage| {
        let failed_before = proxy_has_started(stage).await?;
        let has_logged = async || Ok(logged(stage, "a proxy that buffers")? > 0);
        pay_until(stage, "the filter gives up the stream", has_logged).await?;
        check_no_call_failed(stage, failed_before).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_workers_stream_makes_room_for_the_calls_of_another() {
    let change = |setup: &mut Setup| {
        let breaker = "circuit_breakers: { thresholds: [ { max_requests: 1 } ] }";
        setup.inner.insert_before("health_checks:", breaker)?;
        streamed(setup)?;
        setup.workers = 2;
        Ok(())
    };
    Stage::prove_with(Options::on(StoreKind::Sqlite), change, async |stage| {
        let has_logged = async || Ok(logged(stage, "low circuit breakers")? > 0);
        pay_until(stage, "the filter gives up its streams", has_logged).await
    })
    .await;
}

/// One worker has a stream. The other has had no payment, so its heartbeats use HTTP.
#[tokio::test(flavor = "multi_thread")]
async fn an_error_of_one_workers_call_leaves_the_stream_of_another_open() {
    const ERRORS: &str = r#"- name: errors
  typed_config:
    "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
    default_source_code:
      inline_string: |
        function envoy_on_request(request)
          if request:headers():get(":path"):find("^/state/") and io.open("SWITCH") then
            request:respond({ [":status"] = "500" }, "")
          end
        end"#;
    const REASON: &str = "low circuit breakers";
    let folder = tempfile::tempdir().unwrap();
    let switch = folder.path().join("switch");
    let change = |setup: &mut Setup| {
        behind_a_proxy(setup, SERVICE)?;
        setup.workers = 2;
        let errors = ERRORS.replace("SWITCH", &switch.display().to_string());
        setup.inner.insert_before("- name: proxy_router", &errors)
    };
    Stage::prove_with(Options::on(StoreKind::Sqlite), change, async |stage| {
        let statistic = async |name| stage.first_gateway().statistic(name).await;
        let grows = async |name| {
            let before = statistic(name).await?;
            until(name, async || Ok((statistic(name).await? > before).then_some(()))).await
        };
        proxy_has_started(stage).await?;
        check_status(&pay("/direct", "only").send(stage.gateway()).await?, 201)?;
        let logged_before = logged(stage, REASON)?;
        std::fs::write(&switch, "")?;
        grows("http.proxy.downstream_rq_5xx").await?;
        // A worker decides about its streams in a tick, and sends its pings in a tick too.
        for _ in 0..2 {
            grows("cluster.proxy.upstream_cx_tx_bytes_total").await?;
        }
        ensure!(logged(stage, REASON)? == logged_before, "the other worker has ended its stream");
        Ok(())
    })
    .await;
}
