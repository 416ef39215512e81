//! Zooming in on a part of a chart.

use anyhow::ensure;
use latchkey_tests::scenario::{check_status, pay};

use super::stand::{Seat, prove};

const PLOT: &str = "#outcomes .drawing > svg";

/// Waits until the first chart has the payment, or has nothing.
async fn has_payment(seat: &Seat, has: bool) -> anyhow::Result<()> {
    let points = "[...document.querySelectorAll('#outcomes .point')]";
    let payment = format!("{points}.some(it => it.textContent.includes('Succeeded: 1'))");
    let right = format!("!!document.querySelector('{PLOT}') && {payment} === {has}");
    seat.until(&format!("the chart has the payment: {has}"), &right).await.map(drop)
}

/// Waits until the address has this query.
async fn asks(seat: &Seat, query: &str) -> anyhow::Result<()> {
    seat.until(&format!("the query is {query}"), &format!("/^{query}$/.test(location.search)"))
        .await
        .map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drag_over_a_chart_shows_that_time_until_you_show_all() {
    prove(&[], async |act, visit| {
        check_status(&act.send(&pay("/payments", "seen-in-a-chart")).await?, 201)?;
        visit.keep_secret("seen-in-a-chart");
        let anna = visit.sign_in(act, "viewer", "/").await?;
        anna.size(1_280, 800).await?;
        has_payment(&anna, true).await?;

        // The payment is at the right end.
        anna.drag(PLOT, -150.0).await?;
        asks(&anna, r"\?from=\d+&to=\d+").await?;
        has_payment(&anna, false).await?;
        let shown = "(() => {
            const query = new URLSearchParams(location.search);
            const clock = name => new Date(query.get(name) * 1000).toTimeString().slice(0, 8);
            return document.querySelector('.choices strong')?.innerText
                === clock('from') + ' to ' + clock('to');
        })()";
        anna.until("the page says which time it shows", shown).await?;

        anna.evaluate("history.back()").await?;
        asks(&anna, "").await?;
        has_payment(&anna, true).await?;
        anna.evaluate("history.forward()").await?;
        has_payment(&anna, false).await?;
        anna.reload().await?;
        has_payment(&anna, false).await?;

        anna.evaluate("document.querySelector('.choices p a').focus()").await?;
        anna.press("Enter").await?;
        asks(&anna, "").await?;
        has_payment(&anna, true).await?;

        // A click is not a drag.
        anna.click(PLOT).await?;
        ensure!(anna.evaluate("location.search").await? == "");
        anna.drag(PLOT, 500.0).await?;
        asks(&anna, r"\?from=\d+&to=\d+").await?;
        has_payment(&anna, true).await?;
        anna.evaluate("document.querySelector('.choices .ranges a').focus()").await?;
        anna.press("Enter").await?;
        asks(&anna, r"\?minutes=15").await
    })
    .await;
}
