//! Scripts of other origins, behind Envoy's own CORS filter.

use anyhow::ensure;
use hyper::Method;
use latchkey_tests::client::{Request, Response};
use latchkey_tests::scenario::{EVERY_MODE, any_mode, check_problem, check_status, play_scripted};
use latchkey_tests::scripted::{path, response};
use latchkey_tests::stage::Setup;

const EXPOSED: &str = "access-control-expose-headers";
const ALLOWED: &str = "access-control-allow-origin";

/// Our fields that scripts may read.
const OURS: [&str; 2] = ["idempotent-replayed", "idempotency-status"];

/// The CORS filter before all others: a preflight has no credentials.
pub(crate) fn with_cors(setup: &mut Setup) -> anyhow::Result<()> {
    let filter = include_str!("cors/filter.yaml");
    setup.ingress.insert_before("- name: envoy.filters.http.api_key_auth", filter)?;
    setup.ingress.insert_before("routes:", include_str!("cors/policy.yaml"))
}

/// The names that a script may read, of all lines.
fn exposed(response: &Response) -> Vec<String> {
    let lines = response.headers.get_all(EXPOSED).iter().filter_map(|line| line.to_str().ok());
    let names = lines.flat_map(|line| line.split(','));
    names.map(|name| name.trim().to_ascii_lowercase()).collect()
}

fn check_exposed(response: &Response, names: &[&str]) -> anyhow::Result<()> {
    let exposed = exposed(response);
    let all = names.iter().all(|name| exposed.iter().any(|it| it == name));
    ensure!(all, "{response} lets scripts read {exposed:?} and not {names:?}");
    Ok(())
}

fn check_origin(response: &Response, origin: &str) -> anyhow::Result<()> {
    let lines: Vec<_> = response.headers.get_all(ALLOWED).iter().collect();
    ensure!(lines == [origin], "{response} is for {lines:?} and not for {origin}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_has_the_cors_headers_of_the_requesting_origin() {
    play_scripted(&EVERY_MODE, with_cors, async |act, upstream, _| {
        let name = "origins";
        let headers = ["x-payment-id: 7", "access-control-expose-headers: X-Payment-Id"];
        upstream.respond_with(name, &[response(201, &headers, "made")]);
        let request = Request::post(&path("payments", name)).key(name);
        let from_origin = |origin| request.clone().header("origin", origin);
        let first = act.send(&from_origin("https://a.example")).await?;
        check_status(&first, 201)?;
        check_origin(&first, "https://a.example")?;
        check_exposed(&first, &OURS)?;
        check_exposed(&first, &["x-payment-id"])?;
        for origin in ["https://b.example", "https://a.example"] {
            let again = act.send(&from_origin(origin)).await?;
            ensure!(again.is_replayed(), "{:?}", again.headers);
            check_origin(&again, origin)?;
            check_exposed(&again, &OURS)?;
        }
        let foreign = act.send(&from_origin("https://elsewhere.test")).await?;
        ensure!(
            foreign.is_replayed() && foreign.header(ALLOWED).is_none(),
            "{:?}",
            foreign.headers
        );
        let no_script = act.send(&request).await?;
        ensure!(no_script.is_replayed(), "{:?}", no_script.headers);
        ensure!(no_script.header(EXPOSED).is_none(), "{:?}", no_script.headers);
        upstream.received(name, 1)?;
        let other = from_origin("https://b.example").bytes("another order");
        let problem = act.send(&other).await?;
        check_problem(&problem, 422, "idempotency-key-reused")?;
        check_origin(&problem, "https://b.example")?;
        check_exposed(&problem, &["retry-after"])?;
        let problem = act.send(&from_origin("https://b.example").without_key()).await?;
        check_problem(&problem, 400, "idempotency-key-missing")?;
        check_origin(&problem, "https://b.example")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_preflight_needs_no_key() {
    play_scripted(any_mode(), with_cors, async |act, upstream, _| {
        let name = "preflight";
        upstream.respond_with(name, &[response(201, &[], "made")]);
        let preflight = Request::new(Method::OPTIONS, &path("payments", name))
            .header("origin", "https://a.example")
            .header("access-control-request-method", "POST")
            .header("access-control-request-headers", "idempotency-key");
        for _ in 0..2 {
            let response = act.send(&preflight).await?;
            check_status(&response, 200)?;
            check_origin(&response, "https://a.example")?;
            let allowed = response.header("access-control-allow-headers").unwrap_or_default();
            ensure!(allowed.contains("idempotency-key"), "{:?}", response.headers);
            ensure!(response.header("idempotent-replayed").is_none(), "{:?}", response.headers);
        }
        upstream.received(name, 0).map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cors_policy_with_exposed_headers_replaces_latchkeys() {
    let with_fields = |setup: &mut Setup| {
        with_cors(setup)?;
        let fields = "expose_headers: \"location, idempotent-replayed\"";
        setup.ingress.insert_before("allow_methods:", fields)
    };
    play_scripted(&EVERY_MODE, with_fields, async |act, upstream, _| {
        let name = "policy";
        upstream.respond_with(name, &[response(201, &["location: /payments/7"], "made")]);
        let request = Request::post(&path("payments", name)).key(name);
        let request = request.header("origin", "https://a.example");
        for replayed in [false, true] {
            let response = act.send(&request).await?;
            ensure!(response.is_replayed() == replayed, "{:?}", response.headers);
            // Envoy's filter replaces all other lines with its policy.
            ensure!(exposed(&response) == ["location", OURS[0]], "{:?}", response.headers);
        }
        Ok(())
    })
    .await;
}
