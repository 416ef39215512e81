//! The dashboard warns about unsafe decisions, and only a checkbox on a single key overrides a warning.

use anyhow::ensure;
use latchkey_tests::client::Client;
use latchkey_tests::scenario::{
    Act, OUTCOME_UNKNOWN, check_problem, check_status, pay, pay_without_key,
};
use latchkey_tests::stage::{Options, Setup, StoreKind};
use latchkey_tests::wait::until;
use serde_json::{Value, json};

use super::looks::is_readable;
use super::stand::{Seat, Visit, held_once, prove_with, with_labels};

const TICK_BOX: &str = "dialog[open] input[name=despite]";
const NEW_DOUBT: &str = "Nothing was changed, because there is a new warning.";

/// The customer gives up on the held key of `order`, and pays with the key `other_key`.
async fn pay_again(
    act: &Act<'_>,
    visit: &Visit,
    order: &str,
    other_key: &str,
) -> anyhow::Result<()> {
    check_status(&act.send(&pay_without_key("/payments", order).key(other_key)).await?, 201)?;
    let token = visit.token(act, "viewer")?;
    let path = format!("/keys/{}", visit.identity(act, &token, order).await?);
    let other_identity = visit.identity(act, &token, other_key).await?;
    until("the held key knows of the payment", async || {
        let doubts = &visit.api(act, &token, &path, None).await?["doubts"]["release"];
        let is_it = |doubt: &Value| {
            doubt["kind"] == "other_key_succeeded" && doubt["other_key"] == other_identity
        };
        Ok(doubts.as_array().is_some_and(|all| all.iter().any(is_it)).then_some(()))
    })
    .await
}

async fn is_still_held(act: &Act<'_>, order: &str) -> anyhow::Result<()> {
    check_problem(&act.send(&held_once("payments", order)).await?, 409, OUTCOME_UNKNOWN)
}

async fn cannot_be_sent(seat: &Seat) -> anyhow::Result<()> {
    seat.sees(&format!("{TICK_BOX}:not(:checked)")).await?;
    seat.sees("dialog[open] button[type=submit]:disabled").await
}

async fn give_reason(seat: &Seat) -> anyhow::Result<()> {
    seat.fill("dialog[open] input[list=reasons]", "the customer ordered twice").await
}

async fn send(seat: &Seat) -> anyhow::Result<()> {
    seat.click("dialog[open] button[type=submit]:enabled").await
}

#[tokio::test(flavor = "multi_thread")]
async fn an_order_that_was_paid_with_another_key_is_only_released_with_a_tick() {
    prove_with(Options::on(StoreKind::Redis), with_labels, async |act, visit| {
        visit.hold(act, Client::Acme, "payments", "order-1001").await?;
        pay_again(act, visit, "order-1001", "second-try").await?;
        let anna = visit.sign_in(act, "operator", "/in-flight").await?;
        anna.click("#keys a.key-link").await?;
        anna.sees("#doubts").await?;
        let fact = anna.text("#doubts [data-doubt=other_key_succeeded]").await?;
        ensure!(fact.contains("order-1001 has succeeded with another key"), "{fact}");
        is_readable(&anna, "key-doubt").await?;
        anna.click("#doubts a").await?;
        anna.sees_named(".state-line .badge", "Succeeded").await?;

        anna.opens(act, visit, "order-1001", "release").await?;
        give_reason(&anna).await?;
        cannot_be_sent(&anna).await?;
        is_readable(&anna, "dialog-doubt").await?;
        anna.press("Enter").await?;
        is_still_held(act, "order-1001").await?;
        anna.click(TICK_BOX).await?;
        send(&anna).await?;
        anna.sees("[data-outcome=released]").await?;
        anna.close().await?;
        check_status(&act.send(&held_once("payments", "order-1001")).await?, 201)?;

        anna.follow("Audit log").await?;
        anna.sees_named("#audit .badge", "despite a warning").await?;
        ensure!(anna.text("#audit .doubts").await?.contains("has succeeded with another key"));
        is_readable(&anna, "audit-doubt").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_of_a_paid_order_can_be_kept_from_running_with_one_button() {
    const NEVER: &str = "No, and never run it\u{2026}";

    prove_with(Options::on(StoreKind::Redis), with_labels, async |act, visit| {
        for order in ["order-1001", "order-1002"] {
            visit.hold(act, Client::Acme, "payments", order).await?;
            pay_again(act, visit, order, &format!("second-{order}")).await?;
        }
        let anna = visit.sign_in(act, "operator", "/in-flight").await?;
        anna.click_named("#keys a.key-link", "order-1001").await?;
        anna.click_named("#doubts button", NEVER).await?;
        anna.submit("paid with another key", "Resolve").await?;
        anna.sees("[data-outcome=resolved]").await?;
        anna.close().await?;

        // Whoever has answered "No" gets the same button next to the doubt.
        anna.opens(act, visit, "order-1002", "release").await?;
        anna.click_named("#overrides button", NEVER).await?;
        anna.sees("dialog[open] input[name=status]").await?;
        anna.submit("paid with another key", "Resolve").await?;
        anna.sees("[data-outcome=resolved]").await?;
        anna.close().await?;
        for order in ["order-1001", "order-1002"] {
            let retry = act.send(&held_once("payments", order)).await?;
            check_status(&retry, 409)?;
            ensure!(retry.header("x-should-retry") == Some("false"), "{retry}");
        }

        anna.follow("Audit log").await?;
        anna.choose("select[aria-label=Show]", "people").await?;
        anna.until(
            "only the two decisions and the three new tokens are left",
            "document.querySelectorAll('#audit tbody tr').length == 5 \
             && !document.querySelector('#audit tbody').textContent.includes('Sign in')",
        )
        .await?;
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_doubt_that_arises_while_the_dialog_is_open_needs_its_own_tick() {
    prove_with(Options::on(StoreKind::Redis), with_labels, async |act, visit| {
        visit.hold(act, Client::Acme, "payments", "order-1001").await?;
        let anna = visit.sign_in(act, "operator", "/").await?;
        anna.opens(act, visit, "order-1001", "release").await?;
        give_reason(&anna).await?;
        ensure!(anna.count(TICK_BOX).await? == 0);

        // The second payment is a doubt of the same kind as the first, which is ticked by then.
        for (payments, other_key) in [(1, "second-try"), (2, "third-try")] {
            pay_again(act, visit, "order-1001", other_key).await?;
            send(&anna).await?;
            cannot_be_sent(&anna).await?;
            anna.sees_named("#overrides [role=alert]", NEW_DOUBT).await?;
            ensure!(anna.count(TICK_BOX).await? == payments);
            is_still_held(act, "order-1001").await?;
            anna.click(&format!("{TICK_BOX}:not(:checked)")).await?;
        }
        send(&anna).await?;
        anna.sees("[data-outcome=released]").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_doubts_against_a_result_follow_its_status() {
    prove_with(Options::on(StoreKind::Redis), with_labels, async |act, visit| {
        visit.hold(act, Client::Acme, "payments", "order-1001").await?;
        pay_again(act, visit, "order-1001", "second-try").await?;
        let anna = visit.sign_in(act, "operator", "/in-flight").await?;
        // A list has no doubts, so the dialog has to load them.
        anna.click("#keys tbody input[type=checkbox]").await?;
        anna.click_named(".selection-bar button", "Resolve\u{2026}").await?;
        anna.sees(TICK_BOX).await?;
        give_reason(&anna).await?;
        cannot_be_sent(&anna).await?;

        anna.fill("dialog[open] input[name=status]", "402").await?;
        anna.until("a failure has no doubt", "!document.querySelector('#overrides')").await?;
        send(&anna).await?;
        anna.sees("[data-outcome=resolved]").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_selection_leaves_the_keys_in_doubt_and_lists_them_first() {
    prove_with(Options::on(StoreKind::Redis), with_labels, async |act, visit| {
        for order in ["order-1001", "order-1002", "order-1003"] {
            visit.hold(act, Client::Acme, "payments", order).await?;
        }
        pay_again(act, visit, "order-1002", "second-try").await?;
        let anna = visit.sign_in(act, "operator", "/in-flight").await?;
        anna.lists(3).await?;
        anna.click("#keys thead input[type=checkbox]").await?;
        anna.click_named(".selection-bar button", "Release\u{2026}").await?;
        anna.sees("dialog[open] .preview").await?;
        ensure!(anna.count(TICK_BOX).await? == 0);
        anna.submit("none is in the ledger", "Release up to 3 keys").await?;
        anna.sees_named("#result [role=status]", "2 released, 1 skipped: has a warning.").await?;
        let first = anna.text("#result .outcome").await?;
        ensure!(first.contains("order-1002 has succeeded with another key"), "{first}");
        is_readable(&anna, "in-flight-doubt-results").await?;
        is_still_held(act, "order-1002").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_that_timed_out_may_still_be_working() {
    let impatient = |setup: &mut Setup| {
        setup.rule("payments")["execute"]["timeout_ms"] = 1_000.into();
        Ok(())
    };
    prove_with(Options::on(StoreKind::Redis), impatient, async |act, visit| {
        let request = pay("/payments/on-approval", "slow-one");
        check_problem(&act.send(&request).await?, 504, OUTCOME_UNKNOWN)?;
        let anna = visit.sign_in(act, "operator", "/in-flight").await?;
        anna.click("#keys tr[data-state=held] a.key-link").await?;
        anna.sees("#doubts [data-doubt=still_working]").await?;
        anna.click("button[data-act=release]").await?;
        give_reason(&anna).await?;
        cannot_be_sent(&anna).await?;
        anna.click(&format!("{TICK_BOX}[value=still_working]")).await?;
        send(&anna).await?;
        anna.sees("[data-outcome=released]").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_operator_has_to_tick_the_doubt_too() {
    let rule = |setup: &mut Setup| {
        setup.rule("payments")["second_person"] = true.into();
        with_labels(setup)
    };
    prove_with(Options::on(StoreKind::Redis), rule, async |act, visit| {
        visit.hold(act, Client::Acme, "payments", "order-1001").await?;
        pay_again(act, visit, "order-1001", "second-try").await?;
        let anna = visit.sign_in(act, "operator", "/").await?;
        anna.opens(act, visit, "order-1001", "release").await?;
        anna.click(TICK_BOX).await?;
        anna.submit("the customer ordered twice", "Release").await?;
        anna.sees("[data-outcome=needs_approval]").await?;

        let ben = visit.sign_in_as_operator(act, "ben", "/in-flight").await?;
        ben.click("#keys a.key-link").await?;
        ben.sees("#doubts").await?;
        ben.sees("#proposal").await?;
        is_readable(&ben, "key-proposal").await?;
        ben.click("#approve").await?;
        give_reason(&ben).await?;
        cannot_be_sent(&ben).await?;
        ben.click(TICK_BOX).await?;
        send(&ben).await?;
        ben.sees("[data-outcome=released]").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_order_shows_its_tries_and_is_only_deleted_with_a_tick_once_it_is_paid() {
    let once_per_order = |setup: &mut Setup| {
        let rule = setup.rule("payments");
        (rule["once_per"], rule["second_person"]) = ("body:reference".into(), true.into());
        Ok(())
    };
    prove_with(Options::on(StoreKind::Redis), once_per_order, async |act, visit| {
        let pay_with = |key, path| pay_without_key(path, "1001").key(key);
        let declined = pay_with("card-a", "/payments/flaky?status=402&times=1");
        check_status(&act.send(&declined).await?, 402)?;
        check_status(&act.send(&pay_with("card-b", "/payments")).await?, 201)?;
        let anna = visit.sign_in(act, "operator", "/").await?;
        let paid = until("the order is paid", async || {
            let found = visit.find(act, &anna.token, "acme", "card-b").await.ok();
            Ok(found.filter(|order| order["state"] == "completed"))
        })
        .await?;
        anna.opens(act, visit, "card-a", "forget").await?;
        give_reason(&anna).await?;
        cannot_be_sent(&anna).await?;
        anna.sees(&format!("{TICK_BOX}[value=order_paid]")).await?;
        anna.click_named("dialog[open] button", "Cancel").await?;
        anna.click_named("#response button", "Show response").await?;
        anna.sees("#response pre").await?;
        ensure!(anna.count("#tries tbody tr").await? == 2);

        let service = ["token", "create", "--name", "billing", "--role", "operator"];
        let reopen = json!({ "upstream_key": paid["upstream_key"], "reason": "3-D Secure failed" });
        visit
            .api(act, act.stage.latchkey(&service)?.trim(), "/orders/reopen", Some(&reopen))
            .await?;
        anna.sees("#proposal").await?;
        is_readable(&anna, "order").await?;
        anna.click_named("#proposal button", "Approve").await?;
        give_reason(&anna).await?;
        anna.click("dialog[open] input[name=can-succeed][value=false]").await?;
        send(&anna).await?;
        anna.sees_named("#tries .second-line", "Reopened").await?;
        check_status(&act.send(&pay_with("card-c", "/payments")).await?, 201)
    })
    .await;
}
