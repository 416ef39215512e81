//! Retries in several layers multiply. One claim must be one execution, even if the route or the
//! client asks Envoy to retry.

use anyhow::{Context as _, ensure};
use latchkey_tests::client::Request;
use latchkey_tests::scenario::{Act, EVERY_MODE, Mode, any_mode, check_status, play_scripted};
use latchkey_tests::scripted::{Scripted, path, response};
use latchkey_tests::stage::Setup;
use latchkey_tests::tools::{envoy_is_before, skip};
use serde_json::json;

/// The scripted upstream's route, and the same with retries.
const ROUTE: &str = "route: { cluster: scripted, timeout: 0s }";
const RETRIES: &str = "route: { cluster: scripted, timeout: 0s, retry_policy: { \
                       retry_on: \"5xx,reset\", num_retries: 3, \
                       retry_back_off: { base_interval: 0.001s } } }";

/// Every route retries, also in the internal listener. Orders need no key.
fn routes_try_again(setup: &mut Setup) -> anyhow::Result<()> {
    setup.rule("orders")["key"] = json!({ "required": false });
    setup.ingress.replace(ROUTE, RETRIES)?;
    setup.inner.replace(ROUTE, RETRIES)
}

/// The cluster retries if the route has no policy (Envoy 1.37 and later).
fn clusters_try_again(setup: &mut Setup) -> anyhow::Result<()> {
    let options = "explicit_http_config: { http_protocol_options: { enable_trailers: true } }";
    let policy = "retry_policy: { retry_on: \"5xx,reset\", num_retries: 3, \
                  retry_back_off: { base_interval: 0.001s } }";
    setup.inner.replace(options, &format!("{options}\n        {policy}"))
}

/// Fails twice before it succeeds.
fn fails_twice(upstream: &Scripted, name: &str) {
    upstream.respond_with(
        name,
        &[response(503, &[], ""), response(503, &[], ""), response(201, &[], "done")],
    );
}

fn post(book: &str, name: &str) -> Request {
    Request::post(&path(book, name)).bytes("an order")
}

/// The route does retry if nothing prevents it.
async fn check_route_tries_again(act: &Act<'_>, upstream: &Scripted) -> anyhow::Result<()> {
    fails_twice(upstream, "unguarded");
    check_status(&act.send(&post("none", "unguarded")).await?, 201)?;
    upstream.received("unguarded", 3).map(drop)
}

async fn one_claim_is_one_execution(
    act: &mut Act<'_>,
    upstream: &Scripted,
    _: Mode,
) -> anyhow::Result<()> {
    check_route_tries_again(act, upstream).await?;
    let retry_headers = [("x-envoy-retry-on", "5xx"), ("x-envoy-max-retries", "3")];
    for (name, with_retry_headers) in [("quiet", false), ("asks", true)] {
        fails_twice(upstream, name);
        let retry_headers = retry_headers.iter().filter(|_| with_retry_headers);
        let request = post("orders", name).key(name);
        let request =
            retry_headers.fold(request, |request, (name, value)| request.header(name, value));
        for (times, status) in [(1, 503), (2, 503), (3, 201), (3, 201)] {
            check_status(&act.send(&request).await?, status)?;
            let received = upstream.received(name, times)?;
            let attempt = received.last().and_then(|it| it.header("idempotency-attempt"));
            ensure!(attempt == Some(&times.to_string()), "{attempt:?} of {times}");
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn one_claim_is_one_execution_on_a_route_with_retries() {
    play_scripted(&EVERY_MODE, routes_try_again, one_claim_is_one_execution).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_claim_is_one_execution_on_a_cluster_with_retries() {
    if envoy_is_before(37).unwrap() {
        return skip("a cluster with retries", "it needs Envoy 1.37");
    }
    play_scripted(&EVERY_MODE, clusters_try_again, one_claim_is_one_execution).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_without_a_key_is_sent_once_unless_its_rule_keeps_the_routes_retries() {
    for (unkeyed_retries, times, status) in [("strip", 1, 503), ("keep", 3, 201)] {
        let change = |setup: &mut Setup| {
            setup.rule("orders")["unkeyed_retries"] = json!(unkeyed_retries);
            routes_try_again(setup)
        };
        play_scripted(any_mode(), change, async |act, upstream, _| {
            check_route_tries_again(act, upstream).await?;
            fails_twice(upstream, "keyless");
            check_status(&act.send(&post("orders", "keyless")).await?, status)?;
            upstream.received("keyless", times).map(drop)
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_that_pass_without_the_state_are_sent_once() {
    let passes = |setup: &mut Setup| {
        setup.rule("orders")["on_state_failure"] = json!("pass");
        routes_try_again(setup)
    };
    play_scripted(&EVERY_MODE, passes, async |act, upstream, _| {
        act.stage.server.kill();
        fails_twice(upstream, "bypassed");
        let response = act.send(&post("orders", "bypassed").key("bypassed")).await?;
        check_status(&response, 503)?;
        let status = response.header("idempotency-status").context("not bypassed")?;
        ensure!(status == "bypassed", "{status}");
        upstream.received("bypassed", 1).map(drop)
    })
    .await;
}
