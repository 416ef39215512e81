//! A service rejects a request, and asks its client to send the request again.

use anyhow::{Context as _, ensure};
use latchkey_tests::client::Request;
use latchkey_tests::scenario::{
    Act, EVERY_MODE, OUTCOME_UNKNOWN, any_mode, check_number, check_problem, check_status,
    play_scripted,
};
use latchkey_tests::scripted::{Scripted, path, response};
use latchkey_tests::stage::Setup;
use serde_json::json;

const AGAIN: &str = "x-should-retry: true";

/// Payments get one attempt, so a retry runs only if the rejection has used none.
#[expect(clippy::unnecessary_wraps, reason = "a change may fail")]
fn rules(setup: &mut Setup) -> anyhow::Result<()> {
    setup.rule("payments")["retry"]["attempts_max"] = json!(1);
    setup.rule("orders")["outcomes"] = json!({ "final": [409, 423], "retryable": [419] });
    Ok(())
}

/// Sends a request that gets `status` and `headers` at first, and 201 if it runs again. Returns the
/// request, and the first response's header lines.
async fn rejected(
    act: &Act<'_>,
    upstream: &Scripted,
    book: &str,
    (status, headers): (u16, &[&str]),
) -> anyhow::Result<(Request, Vec<String>)> {
    let name = format!("{book}-{status}-{}", headers.concat().replace([':', ' '], ""));
    upstream.respond_with(&name, &[response(status, headers, "no"), response(201, &[], "2")]);
    let request = Request::post(&path(book, &name)).key(&name).bytes("an order");
    let first = act.send(&request).await?;
    check_status(&first, status)?;
    let mut lines = Vec::new();
    for (name, value) in &first.headers {
        lines.push(format!("{name}: {}", value.to_str()?));
    }
    Ok((request, lines))
}

async fn check_bound(act: &Act<'_>, request: &Request) -> anyhow::Result<()> {
    let other = request.clone().bytes("another order");
    check_problem(&act.send(&other).await?, 422, "idempotency-key-reused")
}

async fn check_final(act: &Act<'_>, request: &Request, status: u16) -> anyhow::Result<()> {
    let retry = act.send(request).await?;
    ensure!(retry.status == status && retry.is_replayed(), "{retry} is no replay of {status}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_same_request_runs_again_if_the_service_asks_for_it() {
    let by_header: [(u16, &[&str]); 7] = [
        (409, &[AGAIN]),
        (409, &["stripe-should-retry: true"]),
        (409, &["transient-error: true"]),
        (400, &["stripe-should-retry: true"]),
        (422, &["transient-error: true"]),
        (409, &["retry-after: 1"]),
        (413, &["retry-after: 1"]),
    ];
    let by_status = [411, 417, 419, 423, 426, 428, 431, 440, 449, 494, 498].map(|it| (it, &[][..]));
    play_scripted(&EVERY_MODE, rules, async |act, upstream, _| {
        for first in by_header.into_iter().chain(by_status) {
            let case = || format!("{first:?}");
            let (request, lines) = rejected(act, upstream, "payments", first).await?;
            let has_advice = first.1.iter().all(|sent| lines.iter().any(|line| line == sent));
            let is_denied = lines.iter().any(|line| line.ends_with("should-retry: false"));
            ensure!(has_advice && !is_denied, "{first:?} became {lines:?}");
            check_bound(act, &request).await.with_context(case)?;
            let retry = request.header("x-csrf-token", "fresh");
            check_number(act, &retry, 2, false).await.with_context(case)?;
            check_number(act, &retry, 2, true).await.with_context(case)?;
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_later_attempt_that_did_nothing_does_not_free_the_key() {
    play_scripted(any_mode(), rules, async |act, upstream, _| {
        upstream.respond_with("locked", &[response(423, &[], ""), response(401, &[], "")]);
        let request = Request::post(&path("payments", "locked")).key("locked").bytes("an order");
        for status in [423, 401] {
            check_status(&act.send(&request).await?, status)?;
            check_bound(act, &request).await?;
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn advice_changes_nothing_for_other_statuses() {
    play_scripted(any_mode(), rules, async |act, upstream, _| {
        let advice: &[&str] = &[AGAIN, "transient-error: true"];
        for status in [201, 303, 501] {
            let (request, _) = rejected(act, upstream, "payments", (status, advice)).await?;
            check_final(act, &request, status).await?;
        }
        for status in [408, 500, 503] {
            let (request, _) = rejected(act, upstream, "payments", (status, advice)).await?;
            check_problem(&act.send(&request).await?, 409, OUTCOME_UNKNOWN)?;
        }
        // A 429 still frees its key.
        for advice in [advice, &["x-should-retry: false"]] {
            let (request, _) = rejected(act, upstream, "payments", (429, advice)).await?;
            check_number(act, &request.bytes("another order"), 2, false).await?;
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_service_and_the_rule_can_keep_a_rejection_final() {
    let cases: [(&str, u16, &[&str]); 7] = [
        ("payments", 402, &["retry-after: 1"]),
        ("payments", 423, &["x-should-retry: false"]),
        ("payments", 409, &["retry-after: 1", "transient-error: false"]),
        ("payments", 409, &[AGAIN, "stripe-should-retry: false"]),
        ("payments", 409, &[AGAIN, "idempotency-outcome: final"]),
        ("orders", 409, &[AGAIN]),
        ("orders", 423, &[]),
    ];
    play_scripted(any_mode(), rules, async |act, upstream, _| {
        for (book, status, headers) in cases {
            let (request, _) = rejected(act, upstream, book, (status, headers)).await?;
            check_final(act, &request, status).await.with_context(|| format!("{headers:?}"))?;
        }
        // The rule says that nothing was done, so the key is free.
        let (request, _) = rejected(act, upstream, "orders", (419, &[])).await?;
        check_number(act, &request.bytes("another order"), 2, false).await.map(drop)
    })
    .await;
}
