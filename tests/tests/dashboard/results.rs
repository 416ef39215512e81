//! What clients got, and which rules protect them.

use anyhow::ensure;
use latchkey_tests::client::Request;
use latchkey_tests::scenario::{check_problem, check_status, pay, pay_without_key};
use latchkey_tests::stage::{Options, Setup, StoreKind};

use super::looks::is_readable;
use super::stand::{held_once, prove, prove_with};

const MISSING: &str = "idempotency-key-missing";

#[tokio::test(flavor = "multi_thread")]
async fn modes_and_errors_that_no_server_has_seen_are_shown_for_up_to_30_days() {
    let one_rule_observes = |setup: &mut Setup| {
        setup.rule("direct")["mode"] = "observe".into();
        Ok(())
    };
    prove_with(Options::on(StoreKind::Redis), one_rule_observes, async |act, visit| {
        let anna = visit.sign_in(act, "viewer", "/").await?;
        anna.sees(".verdict.good #idle").await?;
        anna.sees_named("#rules tr:first-child [data-label=Mode]", "Only observing (0 requests)").await?;
        anna.sees("#observed").await?;
        is_readable(&anna, "overview-idle").await?;
        anna.follow("Gateways").await?;
        anna.sees("[data-mode=Enforcing]").await?;
        ensure!(anna.text("[data-mode=Enforcing]").await?.contains("payments"));
        ensure!(anna.count("#gateways tbody tr").await? == 1, "a gateway has several rows");

        for order in ["one", "two", "three"] {
            check_problem(&act.send(&pay_without_key("/payments", order)).await?, 400, MISSING)?;
        }
        check_status(&act.send(&pay("/direct", "observed-one")).await?, 201)?;
        anna.follow("Rejections").await?;
        anna.sees_named("#errors td[data-label=Requests]", "3").await?;
        anna.click_named("#errors td a", "Key missing").await?;
        anna.sees(".causes > :target").await?;
        ensure!(anna.text(".causes > :target").await?.contains("sends no key"));

        anna.click_named(".ranges a", "30 days").await?;
        let has_point =
            "[...document.querySelectorAll('#refused .point')].some(it => /^[A-Z][a-z]+ \\d+ .*Key missing: 3/s.test(it.textContent))";
        anna.until("the chart has the errors and their day", has_point).await?;
        anna.follow("Requests").await?;
        anna.click_named(".ranges a", "7 days").await?;
        anna.sees_named("#observed-rules td[data-label=Observed]", "1").await?;
        is_readable(&anna, "traffic-week").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rules_row_has_what_clients_got_and_leads_to_the_clients_and_the_reasons() {
    prove_with(
        Options::on(StoreKind::Redis),
        |_| Ok(()),
        async |act, visit| {
            for (path, key) in [
                ("", "paid"),
                ("", "paid"),
                ("/answer?status=402", "declined"),
                ("/answer?status=429", "failed"),
            ] {
                act.send(&pay(&format!("/payments{path}"), key)).await?;
            }
            act.send(&Request::new(hyper::Method::PUT, "/payments/7?card=4242")).await?;
            let anna = visit.sign_in(act, "viewer", "/").await?;
            let figure = |label: &str| format!("#rules tr:last-child [data-label='{label}']");
            for label in ["Succeeded", "Declined", "Not done", "Duplicates stopped", "Missed"] {
                anna.sees_named(&figure(label), "1").await?;
            }
            let metrics =
                Request::new(hyper::Method::GET, "/metrics").send(act.stage.metrics()).await?;
            let metrics = String::from_utf8_lossy(&metrics.body);
            for label in [
                "outcome=\"succeeded",
                "outcome=\"declined",
                "outcome=\"failed",
                "outcome=\"duplicates_stopped",
                "reason=\"method",
            ] {
                ensure!(
                    metrics.contains(&format!("requests_total{{rule=\"payments\",{label}\"}} 1\n")),
                    "{label}: {metrics}"
                );
            }
            is_readable(&anna, "overview-rules").await?;
            ensure!(anna.count("#rules td a").await? == 1, "only the miss is a link");
            anna.click_named("#rules th a", "payments").await?;
            anna.sees_named("#clients [data-label='Not done']", "1").await?;
            anna.goto(&visit.url).await?;
            anna.click("#rules td a").await?;
            anna.sees_named("#missed th", "PUT /payments/{id}").await?;
            anna.sees_named("#missed td", "another method").await?;
            is_readable(&anna, "missed-method").await
        },
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_outcome_has_the_word_of_its_key_and_each_figure_has_a_period() {
    // A budget needs a minute to recover, so the test writes that longest value into each tile.
    const TILES_HOLD_LONGEST_VALUE: &str =
        "[...document.querySelectorAll('.figure')].every(tile => {
        const value = tile.querySelector('.figure-value'), shown = [...value.childNodes];
        value.replaceChildren('Recovered');
        const fits = tile.scrollWidth <= tile.clientWidth;
        value.replaceChildren(...shown);
        return fits })";

    prove(&[], async |act, visit| {
        check_status(&act.send(&pay("/payments/answer?status=400", "invalid")).await?, 400)?;
        for status in [500, 409, 409] {
            check_status(&act.send(&held_once("payments", "stuck")).await?, status)?;
        }
        let placeholder = pay_without_key("/orders", "placeholder").key("undefined");
        check_status(&act.send(&placeholder).await?, 400)?;

        let anna = visit.sign_in(act, "viewer", "/").await?;
        for (word, requests) in
            [("Duplicates stopped", "2"), ("Declined", "1"), ("Unknown", "1"), ("Not done", "0")]
        {
            anna.sees_named(&format!("#rules tr:last-child [data-label='{word}']"), requests)
                .await?;
        }

        anna.sees_text("[data-figure=in_flight]", "Now: 0 running, 1 stuck").await?;
        anna.sees_text("[data-figure=conflict_rate]", "Last 15 min: 0 of 5 requests").await?;
        anna.click_named(".ranges a", "24 h").await?;
        anna.sees_text("[data-figure=budgets]", "Last 24 h:").await?;
        for width in [390, 500, 710, 900] {
            anna.size(width, 844).await?;
            ensure!(anna.evaluate(TILES_HOLD_LONGEST_VALUE).await? == true, "at {width} px");
        }

        anna.goto(&format!("{}/conflicts", visit.url)).await?;
        anna.sees_named(".causes dd code", "undefined").await?;
        ensure!(!anna.text(".causes").await?.contains('`'));

        let again = held_once("orders", "runs-again");
        let first = act.send(&again).await?;
        check_status(&act.retry(&again, &first).await?, 201)?;
        anna.goto(&format!("{}/budgets", visit.url)).await?;
        anna.sees_named("h2", "Retries in the last minute").await?;
        anna.sees_named("#budgets [data-label=Allowed]", "1").await?;
        is_readable(&anna, "budgets-allowed").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_keys_page_names_what_the_service_got_and_a_session_says_when_it_frees_itself() {
    let change = |setup: &mut Setup| {
        setup.rule("payments")["key"]["upstream"] = "client".into();
        *setup.rule("orders") = serde_json::json!({ "name": "orders", "paths": ["/orders"], "one_at_a_time": "cookie:sid", "lease_ms": 60_000 });
        Ok(())
    };
    prove_with(Options::on(StoreKind::Redis), change, async |act, visit| {
        act.send(&pay("/payments/commit-then-close", "my-own-key")).await?;
        act.send(
            &pay_without_key("/orders/commit-then-close", "cart")
                .header("cookie", "sid=0123456789abcdef01"),
        )
        .await?;
        let anna = visit.sign_in(act, "operator", "/").await?;
        anna.goto(&format!("{}/in-flight#find=my-own-key", visit.url)).await?;
        anna.sees_named("#lookup > div:last-child dt", "Key that your service got").await?;
        let sent = anna.text("#lookup > div:last-child dd").await?;
        ensure!(
            sent.starts_with("Idempotency-Key")
                && sent.contains("my-own-key")
                && sent.contains("Idempotency-Operation"),
            "{sent}"
        );
        anna.goto(&format!("{}/in-flight?rule=orders", visit.url)).await?;
        anna.click(".key-link").await?;
        anna.sees_named(".state-line .badge", "Unknown").await?;
        ensure!(anna.text("#frees-itself").await?.starts_with("Frees itself in "));
        ensure!(anna.text("#lookup > div:last-child").await?.starts_with("Request ID"));
        is_readable(&anna, "key-session").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_budget_that_has_earned_no_retry_is_not_nearly_used_up() {
    let no_minimum = |setup: &mut Setup| {
        let budget = serde_json::json!({ "ratio": 0.1, "min_per_s": 0, "window_s": 60 });
        setup.rule("orders")["retry"] = serde_json::json!({ "budget": budget });
        Ok(())
    };
    prove_with(Options::on(StoreKind::Redis), no_minimum, async |act, visit| {
        check_status(&act.send(&pay("/orders", "the-first")).await?, 201)?;
        let anna = visit.sign_in(act, "viewer", "/budgets").await?;
        anna.sees_named("#budgets .badge", "OK").await?;
        ensure!(anna.count("#budgets .badge:not(.good)").await? == 0);
        Ok(())
    })
    .await;
}
