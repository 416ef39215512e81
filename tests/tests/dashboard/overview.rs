//! The overview's first screen answers "do I have to do something?".

use anyhow::{Context as _, ensure};
use latchkey_tests::bench::Filler;
use latchkey_tests::client::Client;
use latchkey_tests::scenario::check_status;
use latchkey_tests::stage::{Options, Setup, StoreKind};

use super::looks::is_readable;
use super::settlements::tab_to;
use super::stand::{held_once, prove, prove_with, with_labels};
use super::traffic::fill_past_outages;

/// A laptop and a phone, in CSS pixels.
const SCREENS: [(u32, u32); 2] = [(1_440, 900), (390, 844)];

const WORST_FIRST: [&str; 3] =
    ["5 requests may have run twice", "58 stuck keys need a decision", "1 proposal needs approval"];

/// The lines that you can read without scrolling.
const ON_FIRST_SCREEN: &str = "[...document.querySelectorAll('.verdict a')]
    .filter(it => scrollY + it.getBoundingClientRect().bottom <= innerHeight).map(it => it.innerText)";

#[tokio::test(flavor = "multi_thread")]
async fn all_that_needs_a_person_is_on_the_first_screen_after_two_outages() {
    let rule = |setup: &mut Setup| {
        setup.rule("payments")["second_person"] = true.into();
        Ok(())
    };
    prove_with(Options::on(StoreKind::Redis), rule, async |act, visit| {
        let store = act.stage.store().context("no Redis")?.address();
        fill_past_outages(store, &["refunds", "invoices"]).await?;
        // These failures are also an ongoing outage, which is one more line.
        Filler::new(act.stage.server.address()).leave_stuck(57).await?;
        visit.hold(act, Client::Acme, "payments", "four-eyes").await?;
        // `orders` runs a request again after an unknown outcome.
        for nth in 0..5 {
            let request = held_once("orders", &format!("twice-{nth}"));
            let first = act.send(&request).await?;
            check_status(&act.retry(&request, &first).await?, 201)?;
        }
        let anna = visit.sign_in(act, "operator", "/").await?;
        anna.opens(act, visit, "four-eyes", "release").await?;
        anna.submit("not at the bank", "Release").await?;
        anna.sees("[data-outcome=needs_approval]").await?;

        let ben = visit.sign_in_as_operator(act, "ben", "/").await?;
        for line in WORST_FIRST {
            ben.sees_named(".verdict a", line).await?;
        }
        for (width, height) in SCREENS {
            ben.size(width, height).await?;
            let mut lines: Vec<String> =
                serde_json::from_value(ben.evaluate(ON_FIRST_SCREEN).await?)?;
            lines.retain(|line| WORST_FIRST.contains(&line.as_str()));
            ensure!(lines == WORST_FIRST, "at {width} px: {lines:?}");
        }
        ben.sees_text(".past-outages", "refunds was down").await?;
        ben.sees_text(".past-outages", "invoices was down").await?;
        let parts = [ben.count("a.figure").await?, ben.count("figure.chart").await?];
        ensure!(parts == [3, 1], "figures and charts: {parts:?}");
        is_readable(&ben, "overview-busy").await?;

        ben.evaluate("document.querySelector('.past-outages a').focus()").await?;
        ben.press("Enter").await?;
        ben.sees(".outage").await?;
        is_readable(&ben, "outages-several").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_figure_in_flight_leads_to_its_keys_and_leaves_out_those_that_wait_for_a_retry() {
    prove(&[], async |act, visit| {
        Filler::new(act.stage.server.address()).leave_open(2).await?;
        visit.hold(act, Client::Acme, "payments", "held-one").await?;
        check_status(&act.send(&held_once("orders", "waits-for-retry")).await?, 500)?;
        let anna = visit.sign_in(act, "viewer", "/").await?;
        anna.sees_named("[data-figure=in_flight] .figure-value", "3").await?;
        anna.sees_text("[data-figure=in_flight]", "1 waiting for retry").await?;
        anna.click("[data-figure=in_flight]").await?;
        anna.lists(3).await?;
        anna.click_named("form.filters button", "Clear filters").await?;
        anna.lists(4).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_possible_duplicate_is_checked_by_keyboard_and_is_in_both_files() {
    // A download leaves the page, where the test cannot follow it. So the page fetches the link that has the focus.
    const FOCUSED_FILE: &str = "fetch(document.activeElement.href).then(it => it.text())";

    prove_with(Options::on(StoreKind::Redis), with_labels, async |act, visit| {
        let request = held_once("orders", "order-7012");
        let first = act.send(&request).await?;
        check_status(&act.retry(&request, &first).await?, 201)?;
        let anna = visit.sign_in(act, "operator", "/").await?;
        anna.click_named(".verdict a", "1 request may have run twice").await?;

        tab_to(&anna, "#duplicates button").await?;
        anna.press("Enter").await?;
        anna.sees_named("dialog[open] h2", "Mark checked: order-7012").await?;
        anna.type_keys("refunded").await?;
        anna.press("Enter").await?;
        anna.has_no_dialog().await?;
        // The overview's link shows only the entries that nobody has checked.
        anna.until("the entry has left the list", "!document.querySelector('#duplicates')").await?;

        for (path, action) in [("/duplicates", "May have run twice"), ("/audit", "check_duplicate")]
        {
            anna.goto(&format!("{}{path}", visit.url)).await?;
            anna.sees("main tbody tr").await?;
            tab_to(&anna, "a[download$='.csv']").await?;
            let file = anna.evaluate(FOCUSED_FILE).await?;
            let file = file.as_str().context("no file")?;
            let lines: Vec<_> = file.lines().filter(|line| line.contains("refunded")).collect();
            ensure!(lines.len() == 1 && lines[0].contains(action), "{file}");
            ensure!(lines[0].contains(",order-7012,acme,orders,"), "{file}");
        }
        Ok(())
    })
    .await;
}
