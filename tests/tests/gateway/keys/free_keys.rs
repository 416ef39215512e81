//! Clients that keep their key when they follow a redirect, pay a challenge or correct a form.

use anyhow::ensure;
use latchkey_tests::client::Request;
use latchkey_tests::scenario::{
    Act, EVERY_MODE, any_mode, check_number, check_problem, check_status, number_responses,
    play_scripted,
};
use latchkey_tests::scripted::{path, response};
use latchkey_tests::stage::Setup;
use serde_json::json;

use crate::programs::client_libraries::tools;

fn post(book: &str, name: &str) -> Request {
    Request::post(&path(book, name)).key(name).bytes("a card")
}

/// Payments get one attempt and no retries. Orders can be corrected.
#[expect(clippy::unnecessary_wraps, reason = "a change may fail")]
fn rules(setup: &mut Setup) -> anyhow::Result<()> {
    let budget = json!({ "ratio": 0.001, "min_per_s": 0, "window_s": 3600 });
    setup.rule("payments")["retry"] = json!({ "attempts_max": 1, "budget": budget });
    setup.rule("orders")["outcomes"] = json!({ "retryable": [400] });
    Ok(())
}

async fn check_reused(act: &Act<'_>, request: &Request) -> anyhow::Result<()> {
    check_problem(&act.send(request).await?, 422, "idempotency-key-reused")
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_and_httpx_follow_redirects_and_pay_once() {
    let stripe = |setup: &mut Setup| {
        setup.rule("orders")["profile"] = json!("stripe");
        rules(setup)
    };
    play_scripted(any_mode(), stripe, async |act, upstream, _| {
        let cases = [
            ("payments", "requests-307", 307),
            ("payments", "httpx-308", 308),
            ("orders", "requests-308", 308),
            ("orders", "httpx-307", 307),
        ];
        let urls = cases.map(|(book, name, status)| {
            let url = format!("http://{}{}", act.gateway(), path(book, name));
            let moved = response(status, &[&format!("location: {url}/"), "retry-after: 99"], "");
            upstream.respond_with(name, &[moved]);
            url
        });
        // All paths with a final slash have the empty name.
        number_responses(upstream, "");
        let program = include_str!("free_keys/follow.py");
        let run = move || tools::output(tools::python()?.args(["-c", program]).args(urls));
        let printed = tokio::task::spawn_blocking(run).await??;
        ensure!(
            printed == [1, 2, 3, 4].map(|it| format!("201 {it}\n").repeat(2)).concat(),
            "{printed}"
        );
        for ((_, name, _), paid) in cases.into_iter().zip(upstream.received("", 4)?) {
            let first = upstream.received(name, 1)?.remove(0);
            ensure!(first.header("idempotency-key") == paid.header("idempotency-key"));
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redirect_lets_only_the_same_request_run_at_its_location() {
    play_scripted(&EVERY_MODE, rules, async |act, upstream, _| {
        let receipt = path("orders", "receipt");
        number_responses(upstream, "receipt");
        for status in [301, 302, 303, 307] {
            let name = &format!("paid-{status}");
            upstream
                .respond_with(name, &[response(status, &[&format!("location: {receipt}")], "")]);
            let first = post("payments", name);
            let next = first.clone().path(&receipt);
            check_status(&act.send(&first).await?, status)?;
            check_reused(act, &first.clone().bytes("another card")).await?;
            check_reused(act, &next.clone().bytes("another card")).await?;
            if status == 307 {
                check_number(act, &next, 1, false).await?;
            } else {
                check_reused(act, &next).await?;
            }
            check_status(&act.send(&first).await?, status)?;
            upstream.received(name, 1)?;
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_challenge_can_be_paid_but_a_declined_payment_is_final() {
    play_scripted(&EVERY_MODE, rules, async |act, upstream, _| {
        let x402 = response(402, &["payment-required: e30=", "retry-after: 99"], "{}");
        for (name, first, runs) in [
            ("x402", x402.clone(), 2),
            ("x402-v1", response(402, &[], r#"{"accepts":[{}],"x402Version":1}"#), 2),
            ("l402", response(402, &[r#"www-authenticate: L402 invoice="a""#], ""), 2),
            ("declined", response(402, &[], r#"{"error":"card_declined"}"#), 1),
            ("unsettled", x402, 1),
        ] {
            upstream.respond_with(name, &[first, response(200, &[], "paid")]);
            let unpaid = post("payments", name);
            let paid = unpaid.clone().header("payment-signature", "e30=");
            check_status(&act.send(if name == "unsettled" { &paid } else { &unpaid }).await?, 402)?;
            for _ in 0..2 {
                check_status(&act.send(&paid).await?, if runs == 2 { 200 } else { 402 })?;
            }
            upstream.received(name, runs)?;
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_form_can_be_corrected_only_if_no_attempt_did_anything() {
    play_scripted(any_mode(), rules, async |act, upstream, _| {
        let (invalid, paid) = (response(400, &[], ""), response(201, &[], "2"));
        let said = response(409, &["idempotency-outcome: retryable"], "");
        for (name, first) in [("listed", &invalid), ("said", &said)] {
            upstream.respond_with(name, &[first, &paid]);
            act.send(&post("orders", name)).await?;
            let [one, other] = ["one card", "another"].map(|it| post("orders", name).bytes(it));
            let raced = tokio::try_join!(act.send(&one), act.send(&other))?;
            let statuses = (raced.0.status, raced.1.status);
            ensure!(matches!(statuses, (201, 422) | (422, 201)), "{statuses:?}");
            check_number(act, if statuses.0 == 201 { &one } else { &other }, 2, true).await?;
            check_reused(act, &post("orders", name)).await?;
            upstream.received(name, 2)?;
        }
        for (book, status) in [("payments", 400), ("orders", 500), ("orders", 503)] {
            let name = &format!("bound-{status}");
            upstream.respond_with(name, &[&response(status, &[], ""), &invalid]);
            for status in [status, 400] {
                check_status(&act.send(&post(book, name)).await?, status)?;
                check_reused(act, &post(book, name).bytes("another card")).await?;
            }
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn another_body_still_needs_a_budget_and_waits_for_any_form_of_retry_after() {
    play_scripted(any_mode(), rules, async |act, upstream, _| {
        for (book, name, time, problem) in [
            ("payments", "budget", "0", Some("idempotency-over-budget")),
            ("orders", "date", "Fri, 01 Jan 2100 00:00:00 GMT", Some("idempotency-retry-later")),
            ("orders", "future", "4102444800", Some("idempotency-retry-later")),
            ("orders", "past", "1700000000", None),
        ] {
            let later = response(429, &[&format!("retry-after: {time}")], "");
            upstream.respond_with(name, &[later, response(201, &[], "")]);
            check_status(&act.send(&post(book, name)).await?, 429)?;
            let other = act.send(&post(book, name).bytes("another card")).await?;
            ensure!(other.problem().as_deref() == problem, "{name}: {other}");
        }
        Ok(())
    })
    .await;
}

/// A 400 can follow the work, as when a refund is partly made. Only the rule's author knows that it cannot.
#[tokio::test(flavor = "multi_thread")]
async fn under_the_stripe_profile_a_corrected_request_runs_only_if_the_rule_frees_a_400() {
    let stripe = |setup: &mut Setup| {
        setup.rule("orders")["profile"] = json!("stripe");
        setup.rule("payments")["profile"] = json!("stripe");
        rules(setup)
    };
    play_scripted(any_mode(), stripe, async |act, upstream, _| {
        for (book, status, runs) in [("orders", 201, 2), ("payments", 400, 1)] {
            let name = &format!("invalid-{book}");
            upstream
                .respond_with(name, &[response(400, &[], "no amount"), response(201, &[], "paid")]);
            act.send(&post(book, name)).await?;
            let corrected = post(book, name).path(&format!("{}?amount=1", path(book, name)));
            ensure!(act.send(&corrected).await?.status == status, "{book}");
            upstream.received(name, runs)?;
        }
        Ok(())
    })
    .await;
}
