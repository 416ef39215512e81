//! Typing into dialogs and forms, with real key presses.

use anyhow::ensure;
use latchkey_tests::bench::Filler;
use latchkey_tests::client::Client;
use latchkey_tests::scenario::{check_problem, check_status};
use latchkey_tests::wait::until;
use serde_json::json;

use super::looks::is_readable;
use super::stand::{Seat, held_once, prove};

/// A reason that has spaces, and letters that are shortcuts outside of text fields.
const REASON: &str = "provider has no next record";

const FOCUSED: &str = "[document.activeElement.tagName, document.activeElement.value]";

/// Types a reason for two keys, and checks that all of it arrived.
async fn types_reason(seat: &Seat) -> anyhow::Result<()> {
    seat.type_keys(REASON).await?;
    let focused = seat.evaluate(FOCUSED).await?;
    ensure!(focused == json!(["INPUT", REASON]), "{focused}");
    ensure!(seat.count("dialog[open] .preview li").await? == 2);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_typed_reason_arrives_in_its_field_and_triggers_no_shortcut() {
    prove(&[], async |act, visit| {
        for name in ["typed-one", "typed-two", "typed-three"] {
            visit.hold(act, Client::Acme, "payments", name).await?;
        }
        let anna = visit.sign_in(act, "operator", "/in-flight").await?;
        anna.lists(3).await?;
        // Without pauses: operators do not wait for dialogs to open and close.
        anna.type_keys("jxjxr").await?;
        types_reason(&anna).await?;
        anna.press("Escape").await?;
        anna.type_keys("r").await?;
        anna.press("Enter").await?;
        types_reason(&anna).await?;
        anna.press("Escape").await?;
        anna.has_no_dialog().await?;
        let row = "document.activeElement.closest('tr')?.getAttribute('aria-current') === 'true'";
        anna.until("the focus is back on the row", row).await?;
        ensure!(anna.text(".selection-bar p").await? == "2 keys selected");

        anna.type_keys("r").await?;
        anna.type_keys(REASON).await?;
        anna.press("Enter").await?;
        let outcomes = anna.outcomes().await?;
        let released = outcomes
            .as_object()
            .map_or(0, |all| all.values().filter(|outcome| **outcome == "released").count());
        ensure!(released == 2, "{outcomes}");
        anna.has_no_dialog().await?;
        anna.until("the focus is on the result", "document.activeElement.id === 'result'").await?;

        // The list's next update moves the last stuck key to the top.
        anna.sees(
            "#keys tr[data-state=held] ~ tr[data-state=retryable] ~ tr[data-state=retryable]",
        )
        .await?;
        anna.type_keys("kkr").await?;
        anna.type_keys(REASON).await?;
        anna.press("Enter").await?;
        anna.click("#result .outcome a").await?;
        anna.sees(".timeline li").await?;
        anna.has_no_dialog().await?;
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn forms_have_the_focus_when_they_open() {
    prove(&[], async |act, visit| {
        let anna = visit.arrive(act, "operator", "/in-flight").await?;
        anna.sees("form input[name=token]").await?;
        anna.type_keys("lk x r").await?;
        let focused = anna.evaluate(FOCUSED).await?;
        ensure!(focused == json!(["INPUT", "lk x r"]), "{focused}");
        anna.sign_in().await?;
        anna.is_live().await?;
        anna.type_keys("/order x r").await?;
        let focused = anna.evaluate(FOCUSED).await?;
        ensure!(focused == json!(["INPUT", "order x r"]), "{focused}");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn resolving_never_replays_an_empty_body_that_claims_to_be_json() {
    prove(&[], async |act, visit| {
        for name in ["resolved-bare", "resolved-with-body"] {
            visit.hold(act, Client::Acme, "payments", name).await?;
        }
        let anna = visit.sign_in(act, "operator", "/in-flight").await?;
        anna.opens(act, visit, "resolved-bare", "resolve").await?;
        anna.type_keys(REASON).await?;
        anna.press("Enter").await?;
        anna.outcomes().await?;
        let retry = act.send(&held_once("payments", "resolved-bare")).await?;
        check_problem(&retry, 409, "idempotency-replay-unavailable")?;

        anna.opens(act, visit, "resolved-with-body", "resolve").await?;
        anna.type_keys(REASON).await?;
        anna.click("dialog[open] input[name=replays][value=true]").await?;
        let off = "document.querySelector('dialog[open] button[type=submit]').disabled";
        anna.until("a body is required", off).await?;
        anna.fill("dialog[open] textarea", r#"{"paid":true}"#).await?;
        anna.click_named("dialog[open] button", "Resolve").await?;
        anna.outcomes().await?;
        let retry = act.send(&held_once("payments", "resolved-with-body")).await?;
        check_status(&retry, 200)?;
        ensure!(retry.json() == json!({ "paid": true }), "{}", retry.json());
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_long_key_fits_into_the_dialog_and_its_reason_outlasts_the_session() {
    prove(&[], async |act, visit| {
        let name = "k".repeat(255);
        let request = held_once("payments", "long").without_key().key(&name);
        check_status(&act.send(&request).await?, 500)?;
        let anna = visit.sign_in(act, "operator", "/in-flight").await?;
        anna.opens(act, visit, &name, "release").await?;
        anna.size(390, 800).await?;
        let fits =
            "(it => it.scrollWidth <= it.clientWidth)(document.querySelector('dialog[open]'))";
        ensure!(anna.evaluate(fits).await? == true);
        let kept =
            format!("document.querySelector('dialog[open] [list=reasons]')?.value === '{REASON}'");
        anna.type_keys(REASON).await?;
        // The second time, the page loads again, as it does with single sign-on.
        for reloads in [false, true] {
            anna.evaluate("fetch('/api/v1/session', { method: 'DELETE' }).then(() => 1)").await?;
            anna.press("Enter").await?;
            anna.sees("form input[name=token]").await?;
            if reloads {
                anna.reload().await?;
            }
            anna.sign_in().await?;
            if reloads {
                anna.click("button[data-act=release]").await?;
            }
            anna.until("the reason is back", &kept).await?;
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_selection_is_changed_on_the_server_and_outlasts_its_page() {
    prove(&[], async |act, visit| {
        Filler::new(act.stage.server.address()).leave_stuck(450).await?;
        let anna = visit.sign_in(act, "operator", "/in-flight").await?;
        anna.click("#keys thead input[type=checkbox]").await?;
        anna.click_named(".selection-bar button", "Select all 450 that match").await?;
        anna.sees_named(".selection-bar p", "450 keys selected").await?;
        anna.click_named(".selection-bar button", "Release\u{2026}").await?;
        anna.submit("not in the ledger", "Release up to 450 keys").await?;
        anna.sees("#bulk-changes progress").await?;
        anna.has_no_dialog().await?;
        is_readable(&anna, "in-flight-started").await?;
        anna.follow("Settle from file").await?;
        anna.sees_named(".settle > p", "None in the last 7 days.").await?;
        anna.reload().await?;
        until("the server has released all keys", async || {
            let list = visit.api(act, &anna.token, "/settlements", None).await?;
            Ok((list["settlements"][0]["state"] == "done").then_some(()))
        })
        .await?;
        anna.follow("Open keys").await?;
        // The list arrives above the summary, and would move it away from under the click.
        anna.sees("#keys tbody input[type=checkbox]").await?;
        anna.click("#earlier-changes summary").await?;
        is_readable(&anna, "in-flight-earlier-changes").await?;
        anna.sees_named(".settlement .settled", "450 released.").await?;
        let saved =
            "fetch(document.querySelector('.settlement a[download]').href).then(it => it.text())";
        let saved = anna.evaluate(saved).await?.to_string();
        ensure!(
            saved.contains(&format!("{:036},", 449)) && saved.matches(",released,").count() == 450
        );

        anna.click("#keys thead input[type=checkbox]").await?;
        anna.click_named(".selection-bar button", "Resolve\u{2026}").await?;
        anna.sees("dialog[open] button.danger").await?;
        ensure!(anna.text("dialog[open] .risky").await?.contains("may never have run"));
        is_readable(&anna, "dialog-unpaid").await
    })
    .await;
}
