//! A key's page answers "Did it go through?", and then offers the safe action.

use anyhow::{Context as _, ensure};
use latchkey_tests::client::Client;
use latchkey_tests::scenario::{check_problem, check_status, pay, pay_without_key};
use latchkey_tests::stage::{Options, Setup, StoreKind};

use super::looks::is_readable;
use super::stand::{Seat, prove, prove_with};

const HEADLINE: &str = ".state-line .badge";

/// A download leaves the page, where the test cannot follow it. So the page keeps the file instead.
pub(super) const KEEP_FILE: &str =
    "URL.createObjectURL = file => { window.file = file; return '' };
    HTMLElement.prototype.click = () => {}; true";

async fn has_no_release_button(seat: &Seat) -> anyhow::Result<()> {
    seat.until("it offers no release", "!document.querySelector('[data-act=release], #doubts')")
        .await
        .map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stuck_key_is_released_in_four_clicks_from_the_overview() {
    prove(&[], async |act, visit| {
        visit.hold(act, Client::Acme, "payments", "four-clicks").await?;
        let anna = visit.sign_in(act, "operator", "/").await?;
        let menu = anna.evaluate("[...document.querySelectorAll('.side nav a > span:first-of-type')].map(it => it.innerText)").await?;
        ensure!(menu == serde_json::json!(["Overview", "Keys", "Traffic", "Admin"]), "{menu}");
        ensure!(anna.count("a[href*='/docs/']").await? == 0, "it links to a manual that this build lacks");

        anna.click_named(".verdict a", "1 stuck key needs a decision").await?;
        anna.click("#keys a.key-link").await?;
        anna.sees_named(HEADLINE, "Unknown").await?;
        anna.click("button[data-act=release]").await?;
        anna.type_keys("not at the bank").await?;
        anna.click_named("dialog[open] button", "Release").await?;
        anna.sees("[data-outcome=released]").await?;
        ensure!(anna.text("dialog[open]").await?.matches("Released").count() == 1);

        anna.close().await?;
        anna.sees_named(HEADLINE, "Not done").await?;
        has_no_release_button(&anna).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stuck_keys_in_doubt_fit_a_phone_say_how_long_to_wait_and_are_exported() {
    prove(&[], async |act, visit| {
        for name in ["hung-up-one", "hung-up-two"] {
            act.send(&pay("/payments/commit-then-close", name)).await?;
        }
        let upstream_key = act.executed("hung-up-one", 1).await?.remove(0).key.context("no key")?;
        let anna = visit.sign_in(act, "operator", "/in-flight?stuck=true&limit=1").await?;
        anna.sees_named(".pages p", "Page 1 of 2, 2 keys").await?;
        anna.evaluate(KEEP_FILE).await?;
        anna.click_named("button", "Export as CSV").await?;
        anna.sees_named("#exported", "Exported 2 keys.").await?;
        let file = anna.evaluate("window.file.text()").await?.to_string();
        ensure!(file.contains(&format!(",{upstream_key},unknown,held,")), "{file}");

        anna.click("#keys thead input[type=checkbox]").await?;
        anna.click_named(".selection-bar button", "Select all 2 that match").await?;
        anna.sees_named(".selection-bar p", "2 keys selected").await?;
        anna.click_named(".selection-bar button", "Release\u{2026}").await?;
        anna.sees_text("#still-working", "2 of 2 keys must still wait").await?;
        anna.type_keys("not at the bank").await?;
        anna.sees_named("dialog[open] button[type=submit]:disabled", "Release").await?;
        anna.press("Escape").await?;
        anna.has_no_dialog().await?;

        // The same doubt speaks against recording a failure.
        anna.click_named(".selection-bar button", "Resolve\u{2026}").await?;
        anna.fill("dialog[open] input[name=status]", "422").await?;
        anna.submit("not at the bank", "Resolve up to 2 keys").await?;
        anna.outcomes().await?;
        let line = anna.text("#result .outcome").await?;
        ensure!(line.contains("2 keys") && line.contains("more minutes"), "{line}");
        ensure!(anna.count("#result .outcome").await? == 1);

        // Berlin in winter.
        anna.evaluate("Date.prototype.getTimezoneOffset = () => -60; true").await?;
        anna.click("#keys a.key-link").await?;
        anna.sees("#doubts").await?;
        let doubt = anna.text("#doubts").await?;
        ensure!(doubt.contains("more minutes") && !doubt.contains("UTC"), "{doubt}");
        anna.sees("time[title$='UTC+1']").await?;
        // A phone of 390 by 844 px, less the bar of its browser.
        anna.size(390, 750).await?;
        let fits = "scrollY + document.querySelector('#doubts').getBoundingClientRect().bottom <= innerHeight";
        anna.until("what to look up, and how long to wait, are on the first screen", fits).await?;
        is_readable(&anna, "key-still-working").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pending_order_shows_its_stopped_tab_and_is_only_reopened_if_it_cannot_succeed() {
    let once_per_order = |setup: &mut Setup| {
        setup.rule("payments")["once_per"] = "body:reference".into();
        Ok(())
    };
    prove_with(Options::on(StoreKind::Redis), once_per_order, async |act, visit| {
        let pay_with = |key, path| pay_without_key(path, "1001").key(key);
        check_status(
            &act.send(&pay_with("card-a", "/payments/flaky?status=202&times=1")).await?,
            202,
        )?;
        check_problem(
            &act.send(&pay_with("tab-2", "/payments")).await?,
            409,
            "idempotency-order-completed",
        )?;
        let anna = visit.sign_in(act, "operator", "/").await?;
        let identity = visit.identity(act, &anna.token, "card-a").await?;
        anna.goto(&format!("{}/keys/{identity}", visit.url)).await?;
        anna.sees_named(HEADLINE, "Pending").await?;
        let meaning = anna.text(".state-line p").await?;
        ensure!(meaning.contains("may be paid by now, and your provider knows"), "{meaning}");
        anna.sees("#stopped").await?;
        ensure!(anna.text("#stopped").await?.contains("stopped 1 other request"));
        ensure!(anna.count("#tries, .decision button.primary").await? == 0);

        anna.click("#reopen button.quiet").await?;
        anna.fill("dialog[open] input[list=reasons]", "3-D Secure failed").await?;
        anna.sees("dialog[open] button[type=submit]:disabled").await?;
        anna.click("dialog[open] input[name=can-succeed][value=true]").await?;
        anna.sees("dialog[open] .remedy").await?;
        ensure!(anna.text("dialog[open] .remedy").await?.contains("Cancel the payment"));
        anna.sees("dialog[open] button[type=submit]:disabled").await?;
        is_readable(&anna, "dialog-reopen").await?;
        anna.click("dialog[open] input[name=can-succeed][value=false]").await?;
        anna.click("dialog[open] button[type=submit]").await?;
        anna.sees_named(HEADLINE, "Declined").await?;
        ensure!(
            anna.count(".decision .good, .timeline .good").await? == 0,
            "a decline looks like a payment"
        );

        check_status(&act.send(&pay_with("card-b", "/payments")).await?, 201)?;
        anna.sees_named(HEADLINE, "Succeeded").await?;
        ensure!(anna.count("#tries tbody tr").await? == 2);
        Ok(())
    })
    .await;
}
