//! Events that were refused, and events that are to run again.

use anyhow::ensure;
use latchkey_core::time::micros;
use latchkey_tests::scenario::{check_replay, check_status, pay_without_key};
use latchkey_tests::stage::{Options, Setup, StoreKind};
use latchkey_tests::wait::until;
use serde_json::json;

use super::stand::prove_with;

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_sees_a_refused_event_and_lets_a_completed_one_run_again() {
    let change = |setup: &mut Setup| {
        setup.rule("orders")["source"] = json!("standard-webhooks");
        setup.rule("orders")["request_body_max_bytes"] = json!(200);
        Ok(())
    };
    prove_with(Options::on(StoreKind::Sqlite), change, async |act, visit| {
        let event = |id: &str| pay_without_key("/orders", id).header("webhook-id", id);
        let first = act.send(&event("msg_small")).await?;
        check_replay(&first, &act.send(&event("msg_small")).await?)?;
        check_status(&act.send(&event("msg_large").bytes("a".repeat(201))).await?, 503)?;
        visit.keep_secret("msg_small");

        let anna = visit.sign_in(act, "operator", "/").await?;
        let line = "Events did not reach your service: 1 request refused";
        anna.sees_named(".verdict a", line).await?;
        ensure!(anna.count(".verdict.good").await? == 0, "it says that all is clear");
        anna.click_named(".verdict a", line).await?;
        anna.click("#refusals summary").await?;
        anna.sees_named("#refused-events tbody th", "msg_large").await?;
        let card = anna.text("#refusals").await?;
        ensure!(
            card.contains("orders: payload too large, 1 request") && card.contains("Raise the"),
            "{card}"
        );

        until("the key is old enough to delete", async || {
            let body = json!({ "text": "msg_small" });
            let found = visit.api(act, &anna.token, "/keys/find", Some(&body)).await?;
            let age = found["now_us"].as_u64().zip(found["keys"][0]["changed_at_us"].as_u64());
            Ok(age.filter(|(now, then)| {
                now.saturating_sub(*then) > micros(latchkey_core::record::REST)
            }))
        })
        .await?;
        anna.click_named("button span", "Search").await?;
        anna.fill("dialog[open] input[name=find]", "msg_small").await?;
        anna.click_named("dialog[open] button", "Find").await?;
        anna.click("#details summary").await?;
        anna.click("button[data-act=forget]").await?;
        anna.sees("dialog[open] .preview").await?;
        anna.submit("lost in a restore", "Delete").await?;
        let outcomes = anna.outcomes().await?;
        ensure!(
            outcomes.as_object().is_some_and(|all| all.values().all(|it| it == "forgotten")),
            "{outcomes}"
        );
        let again = act.send(&event("msg_small")).await?;
        check_replay(&again, &act.send(&event("msg_small")).await?)?;
        act.executed("msg_small", 2).await.map(drop)
    })
    .await;
}
