//! The pages of retry budgets, and the dialog that raises them.

use anyhow::ensure;
use latchkey_tests::client::Client;
use latchkey_tests::scenario::{check_status, pay};
use latchkey_tests::stage::{Options, Setup, StoreKind};
use latchkey_tests::wait::until;
use serde_json::json;

use super::stand::{Seat, prove, prove_with};

const IDLE_CLIENTS: u64 = 55;

fn with_many_clients(setup: &mut Setup) -> anyhow::Result<()> {
    setup.rule("orders")["retry"] = json!({ "client_budget": { "window_s": 1 } });
    for number in 0..IDLE_CLIENTS {
        let client = format!("- {{ key: key-of-{number}, client: client-{number} }}");
        setup.ingress.insert_before("- { key: acme-", &client)?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_pages_of_mostly_idle_budgets_have_as_many_rows_as_they_say() {
    prove_with(Options::on(StoreKind::Redis), with_many_clients, async |act, visit| {
        for number in 0..IDLE_CLIENTS {
            let order = pay("/orders", &format!("order-{number}")).without("x-api-key");
            let order = order.header("x-api-key", format!("key-of-{number}"));
            check_status(&order.send(act.stage.gateway()).await?, 201)?;
        }
        let token = visit.token(act, "viewer")?;
        until("all clients are idle", async || {
            let list = visit.api(act, &token, "/budgets", None).await?;
            let budgets = list["budgets"].as_array().into_iter().flatten();
            let idle = budgets.filter(|it| it["client"].is_string() && it["first_executions"] == 0);
            Ok((idle.count() as u64 == IDLE_CLIENTS).then_some(()))
        })
        .await?;

        // The rule's own budget has a row too.
        let vic = visit.sign_in(act, "viewer", "/budgets").await?;
        vic.sees("#budgets").await?;
        ensure!(vic.count("#budgets tbody tr").await? == 20);
        vic.sees_text("main", "Page 1 of 3, with 56 budgets in all").await?;
        vic.click_named("button", "Next").await?;
        vic.sees_named("#budgets th", "orders, client-30").await?;
        ensure!(vic.count("#budgets tbody tr").await? == 20);
        vic.click_named("button", "Next").await?;
        vic.sees_named("#budgets th", "orders, client-9").await?;
        ensure!(vic.count("#budgets tbody tr").await? == 16);

        // The page's filter narrows the table too.
        vic.click_named("#budgets a", "orders, client-9").await?;
        let names = "[...document.querySelectorAll('#budgets tbody th')].map(it => it.innerText)";
        let is_alone = format!("{names}.join() === 'orders, client-9'");
        vic.until("only that budget is listed", &is_alone).await.map(drop)
    })
    .await;
}

/// Fills in the dialog, presses `button`, and checks what screen readers hear.
async fn raise(seat: &Seat, per_s: &str, button: &str, result: &str) -> anyhow::Result<()> {
    seat.click_named("button", "Raise budget of payments\u{2026}").await?;
    seat.fill("dialog[open] input[max='10000']", per_s).await?;
    seat.fill("dialog[open] input[max='1440']", "1").await?;
    seat.fill("dialog[open] input[list=raise-reasons]", "The service has recovered").await?;
    seat.click_named("dialog[open] button", button).await?;

    let has_ended = "!document.querySelector('dialog[open]:not(:has([role=alert]))')";
    seat.until("the server has answered", has_ended).await?;
    let heard = seat.evaluate("document.querySelector('body > [aria-live]').textContent").await?;
    ensure!(heard == format!("The budgets of payments are {result}"), "{heard}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn number_fields_take_each_way_to_write_a_whole_number() {
    prove(&[], async |act, visit| {
        visit.hold(act, Client::Acme, "payments", "was-paid").await?;
        let anna = visit.sign_in(act, "operator", "/budgets").await?;
        raise(&anna, "20.0", "Raise budget", "raised by 20/s for 1 minute").await?;
        raise(&anna, "0", "End raise", "no longer raised").await?;

        anna.opens(act, visit, "was-paid", "resolve").await?;
        anna.fill("dialog[open] input[name=status]", "2.01e2").await?;
        anna.submit("the bank has it", "Resolve").await?;
        anna.sees("[data-outcome=resolved]").await
    })
    .await;
}
