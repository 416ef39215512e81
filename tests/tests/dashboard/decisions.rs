//! From a customer's order number to a recorded result, and decisions about many keys.

use anyhow::ensure;
use latchkey_harness::sizes::size;
use latchkey_tests::client::Client;
use latchkey_tests::scenario::{Act, check_problem, check_status, pay, pay_without_key};
use latchkey_tests::stage::{Options, StoreKind};
use serde_json::json;

use super::looks::is_readable;
use super::stand::{Seat, Visit, held_once, prove, prove_with, shown, with_labels};

const STUCK: [&str; 4] =
    ["order-7011-left-stuck", "order-7012-left-stuck", "order-7013-left-stuck", "order-7021"];

async fn four_stuck_keys(act: &Act<'_>, visit: &Visit) -> anyhow::Result<()> {
    for name in STUCK {
        visit.hold(act, Client::Acme, "payments", name).await?;
    }
    Ok(())
}

/// Checks that the page of the key tells what happened.
async fn reads_what_happened(seat: &Seat) -> anyhow::Result<()> {
    seat.sees_named("#heading", STUCK[1]).await?;
    let text = seat.text(".decision").await?;
    for part in ["The service returned 500", "POST /payments/flaky", "acme", "Did it go through?"] {
        ensure!(text.contains(part), "{part}: {text}");
    }
    Ok(())
}

/// Checks that retries get the recorded result.
async fn is_recorded(act: &Act<'_>) -> anyhow::Result<()> {
    let retry = act.send(&held_once("payments", STUCK[1])).await?;
    check_problem(&retry, 409, "idempotency-replay-unavailable")
}

#[tokio::test(flavor = "multi_thread")]
async fn an_order_number_leads_to_a_recorded_result_in_five_clicks() {
    prove(&[], async |act, visit| {
        four_stuck_keys(act, visit).await?;
        let anna = visit.sign_in(act, "operator", "/").await?;
        anna.click_named("button span", "Search").await?;
        anna.sees("dialog[open] input[name=find]").await?;
        anna.write(STUCK[1]).await?;
        anna.click_named("dialog[open] button", "Find").await?;
        reads_what_happened(&anna).await?;
        anna.click("button[data-act=resolve]").await?;
        anna.type_keys("the provider has charged it").await?;
        anna.click_named("dialog[open] button", "Resolve").await?;
        let outcomes = anna.outcomes().await?;
        ensure!(outcomes.as_object().is_some_and(|all| all.values().all(|it| it == "resolved")));
        is_recorded(act).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_order_number_leads_to_a_recorded_result_without_a_mouse() {
    prove(&[], async |act, visit| {
        four_stuck_keys(act, visit).await?;
        let anna = visit.sign_in(act, "operator", "/").await?;
        anna.is_live().await?;
        anna.press("/").await?;
        anna.sees("dialog[open] input[name=find]").await?;
        anna.write(STUCK[1]).await?;
        anna.press("Enter").await?;
        reads_what_happened(&anna).await?;
        // The heading has the focus. The button is a few steps behind it.
        let on_button = "document.activeElement.dataset.act === 'resolve'";
        for _ in 0..10 {
            if anna.evaluate(on_button).await? == true {
                break;
            }
            anna.press("Tab").await?;
        }
        anna.press("Enter").await?;
        anna.sees("dialog[open] .preview").await?;
        anna.type_keys("the provider has charged it").await?;
        anna.press("Enter").await?;
        anna.outcomes().await?;
        is_recorded(act).await
    })
    .await;
}

/// Presses Tab until the element with this `selector` has the focus.
async fn tab_to(seat: &Seat, selector: &str) -> anyhow::Result<()> {
    let has_focus = format!("document.activeElement.matches({})", json!(selector));
    for _ in 0..60 {
        if seat.evaluate(&has_focus).await? == true {
            return Ok(());
        }
        seat.press("Tab").await?;
    }
    anyhow::bail!("Tab does not lead to {selector}")
}

#[tokio::test(flavor = "multi_thread")]
async fn stored_errors_run_again_after_a_preview_without_a_mouse() {
    prove_with(Options::on(StoreKind::Redis), with_labels, async |act, visit| {
        let payment = |order: &str| pay("/payments/flaky?status=404&times=1", order);
        for order in ["order-7011", "order-7011", "order-7012"] {
            check_status(&act.send(&payment(order)).await?, 404)?;
        }
        let with_new_key = pay_without_key("/payments", "order-7012").key("second-try");
        check_status(&act.send(&with_new_key).await?, 201)?;

        let anna = visit.sign_in(act, "operator", "/stored-errors").await?;
        anna.sees("#stored-errors button").await?;
        is_readable(&anna, "stored-errors-listed").await?;
        tab_to(&anna, "#stored-errors button").await?;
        anna.press("Enter").await?;
        anna.sees_named("dialog[open] button", "Preview").await?;
        tab_to(&anna, "dialog[open] button[type=submit]").await?;
        anna.press("Enter").await?;
        anna.sees_named("dialog[open] button", "Run again").await?;
        let preview = anna.text("dialog[open] [role=status]").await?;
        for part in ["1 key can run again", "order-7011", "1 key left out: another key"] {
            ensure!(preview.contains(part), "{part}: {preview}");
        }
        is_readable(&anna, "dialog-rerun").await?;
        // Another Enter on the same button would count as a repeat.
        anna.press("Tab").await?;

        // Without a reason, the button only leads to the reason's field.
        tab_to(&anna, "dialog[open] button[type=submit]").await?;
        anna.press("Enter").await?;
        let in_field = "document.activeElement.matches('input[list=rerun-reasons]')";
        anna.until("the reason's field has the focus", in_field).await?;
        check_status(&act.send(&payment("order-7011")).await?, 404)?;
        anna.type_keys("bad deploy").await?;
        anna.press("Enter").await?;
        anna.sees_named("dialog[open] p", "Deleted 1 key. The next retry of each runs.").await?;
        anna.press("Escape").await?;
        anna.has_no_dialog().await?;
        check_status(&act.send(&payment("order-7011")).await?, 201)?;
        check_status(&act.send(&payment("order-7012")).await?, 404)?;

        anna.follow("Audit log").await?;
        anna.sees("#audit tbody tr").await?;
        let entry = anna.text("#audit tbody tr").await?;
        for part in ["order-7011", "bad deploy (stored status 404 of rule payments)"] {
            ensure!(entry.contains(part), "{part}: {entry}");
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_stuck_keys_of_a_bad_night_are_released_by_client_and_cause() {
    prove(&[], async |act, visit| {
        // Each of the 50 clients has more keys than fit on a page.
        let (keys, page) = size((600, 10), (3_000, 50));
        let (all, of_client) = (shown(keys), keys / 50);
        let mut filler = latchkey_tests::bench::Filler::new(act.stage.server.address());
        filler.leave_stuck(keys.try_into()?).await?;
        let anna = visit.sign_in(act, "operator", &format!("/in-flight?limit={page}")).await?;
        anna.lists(page).await?;
        let started = std::time::Instant::now();
        anna.choose("form.filters select[aria-label='Cause']", "error_status").await?;
        anna.choose("form.filters select[aria-label='Client']", "client-7").await?;
        anna.until(
            "the client's keys are listed",
            &format!("document.querySelector('.pages p').innerText.includes('{of_client} keys')"),
        )
        .await?;
        anna.click("#keys thead input[type=checkbox]").await?;
        anna.click_named(".selection-bar button", &format!("Select all {of_client} that match"))
            .await?;
        anna.sees_named(".selection-bar p", &format!("{of_client} keys selected")).await?;
        anna.click_named("form.filters button", "Clear filters").await?;
        anna.until(
            "all keys are listed",
            &format!("document.querySelector('.pages p')?.innerText.includes('{all} keys')"),
        )
        .await?;
        ensure!(anna.count(".selection-bar").await? == 0, "other keys are listed now");
        anna.click("#keys thead input[type=checkbox]").await?;
        anna.click_named(".selection-bar button", &format!("Select all {all} that match")).await?;
        anna.sees_named(".selection-bar p", &format!("{all} keys selected")).await?;
        anna.click_named(".selection-bar button", "Release\u{2026}").await?;
        anna.submit("the provider has none of them", &format!("Release up to {all} keys")).await?;
        // The server changes so many keys in the background. Each wait is for one of its parts.
        let done = "document.querySelector('#bulk-changes progress')?.value";
        for least in (200..=keys).step_by(200) {
            anna.until("the list shows progress", &format!("{done} >= {least}")).await?;
        }
        anna.sees_named("#bulk-changes .settled", &format!("{all} released.")).await?;
        let stuck = visit.api(act, &anna.token, "/keys?stuck=true", None).await?;
        ensure!(stuck["total"] == json!(0), "{} keys are still stuck", stuck["total"]);
        act.does(format_args!("released {keys} keys in {:?}", started.elapsed()));
        Ok(())
    })
    .await;
}
