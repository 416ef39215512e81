//! Routes that follow an upstream's redirects within Envoy (`internal_redirect_policy`).
//!
//! Envoy runs the request again as a new stream, from the first filter. In attached mode, the
//! filter then sees a key that it has already claimed.

use anyhow::ensure;
use latchkey_tests::client::{Request, Response};
use latchkey_tests::http1::Message;
use latchkey_tests::scenario::{
    Act, EVERY_MODE, Mode, OUTCOME_UNKNOWN, Variant, check_nothing_in_flight, check_number,
    check_problem, check_status, is_in_progress, number_responses, pay, play_scripted,
};
use latchkey_tests::scripted::{Scripted, path, response};
use latchkey_tests::stage::{Setup, StoreKind};

const ATTACHED: [Variant; 1] = [(Mode::Attached, StoreKind::Sqlite)];
const DETACHED: [Variant; 1] = [(Mode::Detached, StoreKind::Sqlite)];

/// The scripted upstream's route, and the same with up to three hops.
const ROUTE: &str = "route: { cluster: scripted, timeout: 0s }";
const FOLLOWS: &str = "route: { cluster: scripted, timeout: 0s, internal_redirect_policy: \
                       { max_internal_redirects: 3, redirect_response_codes: [ 302, 307 ] } }";

/// Makes the clients' routes follow redirects. Authentication runs for each hop, so it must keep
/// the credential.
fn follows(setup: &mut Setup) -> anyhow::Result<()> {
    setup.ingress.replace(ROUTE, FOLLOWS)?;
    setup.ingress.replace("hide_credentials: true", "hide_credentials: false")
}

fn post(name: &str) -> Request {
    Request::post(&path("payments", name)).key(name).bytes("an order")
}

/// A redirect to a path of the same gateway.
fn redirect(status: u16, to: &str) -> String {
    response(status, &[&format!("location: http://payments.example{to}")], "elsewhere")
}

/// Redirects `name` to the next of `hops`, and that to the one after it.
fn chain(upstream: &Scripted, name: &str, hops: &[&str]) {
    let mut name = name;
    for hop in hops {
        let next = hop.rsplit('/').next().unwrap_or_default();
        upstream.respond_with(name, &[redirect(302, hop)]);
        name = next;
    }
}

/// Checks that all requests belong to one execution, and have the client's body.
fn check_one_execution(received: &[Message], attempt: &str) -> anyhow::Result<()> {
    let ours = ["idempotency-key", "idempotency-attempt", "idempotency-fence"];
    let of = |it: &Message| ours.map(|name| it.lines(name).collect::<Vec<_>>().join(","));
    for it in received {
        ensure!(of(it) == of(&received[0]), "{it:?} belongs to another than {:?}", received[0]);
        ensure!(it.header("idempotency-attempt") == Some(attempt), "{it:?}");
        ensure!(it.header("idempotency-key").map(str::len) == Some(36), "{it:?}");
        ensure!(it.body == b"an order", "the body became {:?}", it.body);
    }
    Ok(())
}

/// The service may have paid before it redirected, whatever the next hop says of itself.
async fn check_rejected_hop_is_held(act: &Act<'_>, upstream: &Scripted) -> anyhow::Result<()> {
    chain(upstream, "paid", &["/orders/scripted/receipt"]);
    upstream.respond_with("receipt", &[response(403, &[], "no access")]);
    check_status(&act.send(&post("paid")).await?, 403)?;
    check_problem(&act.send(&post("paid")).await?, 409, OUTCOME_UNKNOWN)?;
    upstream.received("paid", 1).map(drop)
}

/// Nothing hangs, and no request conflicts with its own claim.
async fn check_counts(act: &Act<'_>, executions: u64) -> anyhow::Result<()> {
    let gateway = act.stage.first_gateway();
    let count = async |name| gateway.statistic(&format!("wasmcustom.latchkey_{name}")).await;
    ensure!(count("first_executions").await? == executions);
    for none in ["conflicts", "mismatches", "ambiguous", "unstored", "fenced"] {
        let count = count(none).await?;
        ensure!(count == 0, "{count} {none}");
    }
    check_nothing_in_flight(act).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_followed_redirect_is_one_execution_and_its_final_response_is_replayed() {
    play_scripted(&ATTACHED, follows, async |act, upstream, _| {
        for (name, hops) in [
            ("one-hop", &["/payments/scripted/one-hop-end"][..]),
            ("other-rule", &["/orders/scripted/other-rule-end"]),
            ("no-rule", &["/unguarded/scripted/no-rule-end"]),
            (
                "hops",
                &["/orders/scripted/hop-1", "/none/scripted/hop-2", "/payments/scripted/hop-end"],
            ),
        ] {
            chain(upstream, name, hops);
            let names: Vec<_> = hops.iter().filter_map(|hop| hop.rsplit('/').next()).collect();
            let end = names.last().copied().unwrap_or_default();
            upstream
                .respond_with(end, &[response(201, &["location: /made", "etag: \"1\""], "made")]);
            let first = act.send(&post(name)).await?;
            check_status(&first, 201)?;
            ensure!(first.body == "made", "{:?}", first.body);
            ensure!(first.header("idempotent-replayed").is_none(), "{:?}", first.headers);
            for _ in 0..2 {
                let again = act.send(&post(name)).await?;
                ensure!(again.is_replayed() && again.body == "made", "{again}: {:?}", again.body);
                ensure!(again.header("location") == Some("/made"), "{:?}", again.headers);
            }
            let mut received = upstream.received(name, 1)?;
            for name in names {
                received.extend(upstream.received(name, 1)?);
            }
            check_one_execution(&received, "1")?;
        }
        check_counts(act, 4).await?;
        let other = post("hops").bytes("another order");
        check_problem(&act.send(&other).await?, 422, "idempotency-key-reused")
    })
    .await;
}

/// Envoy has chosen a route without a cluster when this script changes the path.
const REOPEN: &str = r#"- name: reopen
  typed_config:
    "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
    default_source_code:
      inline_string: |
        function envoy_on_request(request)
          request:headers():replace(":path", (request:headers():get(":path"):gsub("/closed/", "/scripted/")))
        end"#;

#[tokio::test(flavor = "multi_thread")]
async fn a_direct_rule_that_has_left_its_request_to_the_router_follows_its_redirect() {
    let change = |setup: &mut Setup| {
        follows(setup)?;
        let closed = "- match: { prefix: /payments/closed/ }\n  direct_response: { status: 403 }";
        setup.ingress.insert_before("- match: { safe_regex:", closed)?;
        setup.ingress.insert_before("- name: latchkey", REOPEN)
    };
    play_scripted(&[(Mode::Direct, StoreKind::Sqlite)], change, async |act, upstream, _| {
        chain(upstream, "reopened", &["/orders/scripted/reopened-end"]);
        number_responses(upstream, "reopened-end");
        let request = Request::post("/payments/closed/reopened").key("reopened").bytes("an order");
        check_number(act, &request, 1, false).await?;
        check_number(act, &request, 1, true).await?;
        let mut received = upstream.received("reopened", 1)?;
        received.extend(upstream.received("reopened-end", 1)?);
        check_one_execution(&received, "1")?;
        check_counts(act, 1).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_final_response_after_a_redirect_decides_the_outcome() {
    play_scripted(&ATTACHED, follows, async |act, upstream, _| {
        chain(upstream, "locked", &["/orders/scripted/locked-end"]);
        let made = response(201, &[], "made");
        upstream.respond_with("locked-end", &[response(429, &[], "later"), made]);
        let order = post("locked").path(&path("orders", "locked"));
        check_status(&act.send(&order).await?, 429)?;
        let second = act.send(&order).await?;
        check_status(&second, 201)?;
        ensure!(!second.is_replayed(), "{:?}", second.headers);
        for (at, attempt) in ["1", "2"].into_iter().enumerate() {
            let first = upstream.received("locked", 2)?.remove(at);
            let last = upstream.received("locked-end", 2)?.remove(at);
            check_one_execution(&[first, last], attempt)?;
        }
        check_rejected_hop_is_held(act, upstream).await?;
        chain(upstream, "broken", &["/orders/scripted/broken-end"]);
        upstream.respond_with("broken-end", &[response(500, &[], "broken")]);
        check_status(&act.send(&post("broken")).await?, 500)?;
        // The rule of the claim holds the key. The rule of the redirect's target would not.
        check_problem(&act.send(&post("broken")).await?, 409, OUTCOME_UNKNOWN)?;
        upstream.received("broken-end", 1).map(drop)
    })
    .await;
}

/// A refused connection proves that nothing was sent, but only on the first hop.
#[tokio::test(flavor = "multi_thread")]
async fn a_redirect_to_an_unreachable_upstream_has_an_unknown_outcome() {
    play_scripted(&ATTACHED, follows, async |act, upstream, _| {
        act.stage.let_payments_accept(false).await?;
        for (book, retryable) in [("payments", false), ("orders", true)] {
            let name = &format!("nowhere-{book}");
            upstream.respond_with(name, &[redirect(302, "/payments")]);
            let request = pay(&path(book, name), name);
            let first = act.send(&request).await?;
            check_problem(&first, 502, OUTCOME_UNKNOWN)?;
            ensure!(first.json()["retryable"] == retryable, "{:?}", first.body);
        }
        act.stage.let_payments_accept(true).await?;
        let held = pay(&path("payments", "nowhere-payments"), "nowhere-payments");
        check_problem(&act.send(&held).await?, 409, OUTCOME_UNKNOWN)?;
        upstream.received("nowhere-payments", 1)?;
        act.executed("nowhere-payments", 0).await?;
        let again = pay(&path("orders", "nowhere-orders"), "nowhere-orders");
        check_status(&act.send(&again).await?, 201)?;
        upstream.received("nowhere-orders", 2)?;
        act.executed("nowhere-orders", 1).await.map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redirect_that_is_not_followed_is_returned() {
    play_scripted(&ATTACHED, follows, async |act, upstream, _| {
        let elsewhere = response(302, &["location: https://elsewhere.test/"], "elsewhere");
        upstream.respond_with("elsewhere", &[elsewhere]);
        upstream.respond_with("moved", &[redirect(301, &path("payments", "never"))]);
        upstream.respond_with("round", &[redirect(302, &path("payments", "round"))]);
        for (name, status, times) in [("elsewhere", 302, 1), ("moved", 301, 1), ("round", 302, 4)] {
            let first = act.send(&post(name)).await?;
            check_status(&first, status)?;
            let again = act.send(&post(name)).await?;
            check_status(&again, status)?;
            ensure!(again.is_replayed() && again.body == "elsewhere", "{again}");
            ensure!(again.header("location") == first.header("location"), "{again}");
            check_one_execution(&upstream.received(name, times)?, "1")?;
        }
        upstream.received("never", 0)?;
        check_counts(act, 3).await
    })
    .await;
}

/// The retry of a request whose redirect was lost.
async fn is_unknown_in_the_end(act: &Act<'_>, request: &Request) -> anyhow::Result<()> {
    let is_unknown = |response: &Response| response.problem().as_deref() == Some(OUTCOME_UNKNOWN);
    act.retry_until(request, is_unknown, is_in_progress).await?;
    // A retry can see the outcome before the server's reply reaches the worker that stored it.
    check_nothing_in_flight(act).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redirected_request_that_a_filter_rejects_has_an_unknown_outcome() {
    let hides = |setup: &mut Setup| setup.ingress.replace(ROUTE, FOLLOWS);
    play_scripted(&ATTACHED, hides, async |act, upstream, _| {
        chain(upstream, "no-credential", &["/payments/scripted/out-of-reach"]);
        check_status(&act.send(&post("no-credential")).await?, 401)?;
        is_unknown_in_the_end(act, &post("no-credential")).await?;
        upstream.received("out-of-reach", 0)?;
        upstream.received("no-credential", 1).map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_hangs_up_after_a_redirect_leaves_an_unknown_outcome() {
    play_scripted(&ATTACHED, follows, async |act, upstream, _| {
        let name = "hangs-up";
        upstream.respond_with(name, &[redirect(302, "/payments/on-approval")]);
        let request = pay(&path("payments", name), name);
        let first = act.send_for_later(&request);
        act.begun(name, 1).await?;
        // The execution is its own only in the state: the claim holds on.
        ensure!(is_in_progress(&act.send(&request).await?), "the key is free");
        drop(first);
        is_unknown_in_the_end(act, &request).await?;
        act.stage.approve(name).await?;
        act.executed(name, 1).await?;
        upstream.received(name, 1).map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn detached_requests_ignore_the_redirect_policy_of_the_clients_route() {
    play_scripted(&EVERY_MODE[..2], follows, async |act, upstream, _| {
        chain(upstream, "detached", &["/payments/scripted/not-reached"]);
        let first = act.send(&post("detached")).await?;
        check_status(&first, 302)?;
        ensure!(first.header("idempotent-replayed").is_none(), "{:?}", first.headers);
        let again = act.send(&post("detached")).await?;
        ensure!(again.is_replayed() && again.status == 302, "{again}");
        ensure!(again.header("location") == first.header("location"), "{:?}", again.headers);
        upstream.received("detached", 1)?;
        upstream.received("not-reached", 0)?;
        check_counts(act, 1).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn redirects_followed_by_the_internal_listener_are_part_of_the_execution() {
    let inside = |setup: &mut Setup| setup.inner.replace(ROUTE, FOLLOWS);
    play_scripted(&DETACHED, inside, async |act, upstream, _| {
        chain(upstream, "inside", &["/orders/scripted/inside-end"]);
        number_responses(upstream, "inside-end");
        check_number(act, &post("inside"), 1, false).await?;
        check_number(act, &post("inside"), 1, true).await?;
        let mut received = upstream.received("inside", 1)?;
        received.extend(upstream.received("inside-end", 1)?);
        check_one_execution(&received, "1")?;
        check_counts(act, 1).await?;
        act.stage.let_payments_accept(false).await?;
        upstream.respond_with("nowhere", &[redirect(302, "/payments")]);
        for status in [502, 409] {
            check_problem(&act.send(&post("nowhere")).await?, status, OUTCOME_UNKNOWN)?;
        }
        upstream.received("nowhere", 1)?;
        check_rejected_hop_is_held(act, upstream).await
    })
    .await;
}
