//! What clients got, and which rules protect them.

use anyhow::ensure;
use latchkey_tests::scenario::{check_problem, check_status, pay, pay_without_key};
use latchkey_tests::stage::{Options, Setup, StoreKind};

use super::looks::is_readable;
use super::stand::prove_with;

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
        anna.sees("[data-mode='Only observing']").await?;
        let observing = anna.text("[data-mode='Only observing']").await?;
        ensure!(observing.ends_with("direct"), "{observing}");
        anna.sees("#observed").await?;
        is_readable(&anna, "overview-idle").await?;
        anna.follow("Gateways").await?;
        anna.sees("[data-mode=Enforcing]").await?;
        ensure!(anna.text("[data-mode=Enforcing]").await?.contains("payments"));

        for order in ["one", "two", "three"] {
            check_problem(&act.send(&pay_without_key("/payments", order)).await?, 400, MISSING)?;
        }
        check_status(&act.send(&pay("/direct", "observed-one")).await?, 201)?;
        anna.follow("Rejections").await?;
        anna.sees_named("#errors td[data-label=Requests]", "3").await?;
        anna.click_named("#errors td a", MISSING).await?;
        anna.sees(".causes > :target").await?;
        ensure!(anna.text(".causes > :target").await?.contains("sends no key"));

        anna.click_named(".ranges a", "30 days").await?;
        let has_point = format!(
            "[...document.querySelectorAll('#refused .point')].some(it => /^[A-Z][a-z]+ \\d+ .*{MISSING}: 3/s.test(it.textContent))"
        );
        anna.until("the chart has the errors and their day", &has_point).await?;
        anna.follow("Requests").await?;
        anna.click_named(".ranges a", "7 days").await?;
        anna.sees_named("#observed-rules td[data-label=Observed]", "1").await?;
        is_readable(&anna, "traffic-week").await
    })
    .await;
}
