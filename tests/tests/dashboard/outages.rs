//! What a page shows while it gets no updates.

use anyhow::ensure;
use latchkey_tests::client::Client;
use latchkey_tests::scenario::Act;

use super::stand::{Seat, Visit, prove};

/// Waits until the page says that it is out of date, and greys its last data.
async fn is_stale(seat: &Seat, says: &str) -> anyhow::Result<()> {
    seat.sees(".status .live.stale").await?;
    seat.sees(".greyed #keys tbody tr").await?;
    seat.until("it says since when", "document.querySelector('.live').innerText.includes('as of')")
        .await?;
    seat.sees_text(".status .live", says).await
}

/// Waits until the page is live again, and shows new data.
async fn is_well(act: &Act<'_>, visit: &Visit, seat: &Seat, name: &str) -> anyhow::Result<()> {
    seat.is_live().await?;
    ensure!(seat.count(".greyed").await? == 0, "it is still greyed");
    let rows = seat.count("#keys tbody tr").await?;
    visit.hold(act, Client::Acme, "payments", name).await?;
    seat.lists(usize::try_from(rows)? + 1).await
}

#[tokio::test(flavor = "multi_thread")]
async fn data_is_greyed_while_the_store_is_down_and_recovers_automatically() {
    prove(&[], async |act, visit| {
        visit.hold(act, Client::Acme, "payments", "before").await?;
        let anna = visit.sign_in(act, "operator", "/in-flight").await?;
        anna.lists(1).await?;
        act.does("kills the store");
        act.stage.store_process().kill();
        is_stale(&anna, "Store unavailable").await?;
        act.stage.store_process().start_again().await?;
        is_well(act, visit, &anna, "after").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_page_reports_a_frozen_server_and_recovers() {
    prove(&[], async |act, visit| {
        visit.hold(act, Client::Acme, "payments", "before").await?;
        let anna = visit.sign_in(act, "operator", "/in-flight").await?;
        anna.lists(1).await?;
        act.does("freezes the server");
        act.stage.server.freeze()?;
        is_stale(&anna, "Can't reach").await?;
        act.stage.server.thaw()?;
        is_well(act, visit, &anna, "after").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_of_the_server_keeps_the_session_and_the_page() {
    prove(&[], async |act, visit| {
        visit.hold(act, Client::Acme, "payments", "before").await?;
        let anna = visit.sign_in(act, "operator", "/in-flight?stuck=true").await?;
        anna.lists(1).await?;
        act.does("kills the server");
        act.stage.server.kill();
        is_stale(&anna, "Can't reach the Latchkey server").await?;
        let why = anna.text("[role=alert]").await?;
        ensure!(why.contains("gateways may be rejecting requests too"), "{why}");
        act.stage.server.start_again().await?;
        anna.lists(1).await?;
        ensure!(anna.address().await? == format!("{}/in-flight?stuck=true", visit.url));
        is_well(act, visit, &anna, "after").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_release_whose_answer_is_lost_has_an_unknown_result() {
    prove(&[], async |act, visit| {
        visit.hold(act, Client::Acme, "payments", "lost-answer").await?;
        let anna = visit.sign_in(act, "operator", "/in-flight").await?;
        anna.opens(act, visit, "lost-answer", "release").await?;
        act.stage.server.freeze()?;
        anna.submit("it is not in the ledger", "Release").await?;
        anna.sees_named("dialog[open] button[type=submit]", "Working\u{2026}").await?;
        act.stage.server.kill();
        anna.sees("dialog[open] [role=alert]").await?;
        let why = anna.text("dialog[open] [role=alert]").await?;
        ensure!(why.contains("Result unknown") && why.contains("before you try again"), "{why}");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_data_is_on_every_page_until_an_operator_acknowledges_it() {
    prove(&[], async |act, visit| {
        let store = format!("redis://{}", act.stage.store_process().address());
        redis::cmd("FLUSHALL").exec(&mut redis::Client::open(store)?)?;
        let says = "document.body.innerText.includes('The store has lost keys from 20')";
        let viewer = visit.sign_in(act, "viewer", "/gateways").await?;
        viewer.until("it names the time", says).await?;
        ensure!(viewer.count(".acknowledge").await? == 0, "a viewer can acknowledge it");

        let anna = visit.sign_in(act, "operator", "/").await?;
        anna.fill(".acknowledge input", "the team knows").await?;
        anna.is_live().await?;
        ensure!(anna.count(".verdict.good").await? == 0, "it says that all is clear");
        super::looks::is_readable(&anna, "lost-data").await?;
        anna.click(".acknowledge button").await?;
        anna.until("the notice is gone", "!document.querySelector('.acknowledge')").await?;
        ensure!(
            visit.api(act, &anna.token, "/store", None).await?
                == serde_json::json!({ "loss": null })
        );
        anna.follow("Audit log").await?;
        anna.sees_named("#audit .reason", "the team knows").await
    })
    .await;
}

/// Chromium opens six connections to a server. All these tabs are visible, like windows next to each other.
#[tokio::test(flavor = "multi_thread")]
async fn twenty_tabs_are_no_outage() {
    prove(&[], async |act, visit| {
        visit.hold(act, Client::Acme, "payments", "one-of-many").await?;
        let first = visit.sign_in(act, "operator", "/in-flight").await?;
        for _ in 1..20 {
            visit.tab(&first, "/gateways").await?.is_live().await?;
        }
        is_well(act, visit, &first, "another").await?;
        first.opens(act, visit, "one-of-many", "release").await?;
        first.submit("the provider has no charge", "Release").await?;
        let outcomes = first.outcomes().await?;
        ensure!(outcomes.to_string().contains("released"), "{outcomes}");
        Ok(())
    })
    .await;
}
