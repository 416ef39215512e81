//! What retries have got from a key, and the stored errors that no retry has got yet.

use anyhow::{Context as _, ensure};
use latchkey_tests::client::{Client, Request};
use latchkey_tests::scenario::{Act, check_status, pay};
use latchkey_tests::tools::{Tools, program};
use latchkey_tests::wait::until;
use serde_json::{Value, json};

use super::looks::is_readable;
use super::stand::{Seat, Visit, held_once, prove};

async fn replay(act: &Act<'_>, request: &Request, times: usize) -> anyhow::Result<()> {
    for _ in 0..times {
        let response = act.known(request).await?;
        ensure!(response.is_replayed(), "not a replay: {response}");
    }
    Ok(())
}

/// Opens the page of the key `name`, and returns the key's identity.
async fn open(act: &Act<'_>, visit: &Visit, seat: &Seat, name: &str) -> anyhow::Result<String> {
    let identity = visit.identity(act, &seat.token, name).await?;
    seat.goto(&format!("{}/keys/{identity}", visit.url)).await?;
    Ok(identity)
}

/// What `latchkey keys` prints with these `arguments`, with one space between words.
fn keys_command(visit: &Visit, seat: &Seat, arguments: &[&str]) -> anyhow::Result<String> {
    let mut command = program(&Tools::find()?.latchkey);
    command.arg("keys").args(arguments);
    command.env("LATCHKEY_SERVER", &visit.url).env("LATCHKEY_ADMIN_TOKEN", &seat.token);
    let output = command.output()?;
    ensure!(output.status.success(), "{arguments:?}: {output:?}");
    Ok(String::from_utf8(output.stdout)?.split_whitespace().collect::<Vec<_>>().join(" "))
}

/// Sends `body` to the key's `path` in the API until that has this `outcome`. A key cannot be
/// changed in its first moments.
async fn change(
    act: &Act<'_>,
    visit: &Visit,
    seat: &Seat,
    path: &str,
    mut body: Value,
    outcome: &str,
) -> anyhow::Result<()> {
    let (key_path, _) = path.rsplit_once('/').context("no action")?;
    let key = visit.api(act, &seat.token, key_path, None).await?;
    body["seen"] = json!({ "fence": key["fence"], "revision": key["revision"] });
    until(&format!("the key is {outcome}"), async || {
        let result = visit.api(act, &seat.token, path, Some(&body)).await?;
        ensure!(result["outcome"] == outcome, "{result}");
        Ok(Some(()))
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_keys_page_counts_its_replays_and_a_new_key_of_that_name_begins_at_zero() {
    prove(&[], async |act, visit| {
        let payment = pay("/payments", "order-7011");
        check_status(&act.send(&payment).await?, 201)?;
        replay(act, &payment, 3).await?;

        let anna = visit.sign_in(act, "operator", "/").await?;
        let identity = open(act, visit, &anna, "order-7011").await?;
        anna.sees_text("#replays", "Replayed 3 times, last ").await?;
        anna.sees_text("#replays", "ago. The count is approximate").await?;
        let shown = keys_command(visit, &anna, &["show", &identity])?;
        for part in ["retries get the stored response", "replays 3, the last at 2"] {
            ensure!(shown.contains(part), "{part}: {shown}");
        }

        let path = format!("/keys/{identity}/forget");
        change(act, visit, &anna, &path, json!({ "reason": "a refund" }), "forgotten").await?;
        check_status(&act.send(&payment).await?, 201)?;
        anna.reload().await?;
        anna.sees_text("#replays", "No replay counted.").await?;
        replay(act, &payment, 1).await?;
        anna.sees_text("#replays", "Replayed 1 time, last ").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_with_only_a_status_does_not_promise_its_retries_a_response() {
    prove(&[], async |act, visit| {
        visit.hold(act, Client::Acme, "payments", "order-7012").await?;
        let anna = visit.sign_in(act, "operator", "/").await?;
        let identity = open(act, visit, &anna, "order-7012").await?;
        let path = format!("/keys/{identity}/resolve");
        let without_response = json!({ "reason": "in the ledger", "status": 201 });
        change(act, visit, &anna, &path, without_response, "resolved").await?;
        check_status(&act.send(&held_once("payments", "order-7012")).await?, 409)?;

        anna.sees_text("#status-only", "There is no response to replay.").await?;
        anna.sees_text("#replays", "Its status was returned 1 time, last ").await?;
        let shown = keys_command(visit, &anna, &["show", &identity])?;
        ensure!(shown.contains("retries get only the status"), "{shown}");
        ensure!(!shown.contains("stored result") && !shown.contains("encrypted"), "{shown}");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stored_errors_are_found_and_run_again_before_any_retry() {
    prove(&[], async |act, visit| {
        let failing = |status: u16, order: &str| {
            pay(&format!("/payments/flaky?status={status}&times=1"), order)
        };
        let stored = [(404, "order-7021"), (404, "order-7022"), (402, "order-7023")];
        for (status, order) in stored {
            check_status(&act.send(&failing(status, order)).await?, status)?;
        }
        check_status(&act.send(&pay("/payments", "order-7024")).await?, 201)?;

        let anna = visit.sign_in(act, "operator", "/stored-errors").await?;
        let rows = "[...document.querySelectorAll('#stored-errors tbody tr')].map(row => \
                    ['Status', 'Stored', 'Replays'].map(label => \
                    row.querySelector(`[data-label=${label}]`)?.textContent).join(' ')).join(', ')";
        let is_listed = format!("{rows} === '402 1 0, 404 2 0'");
        anna.until("each status has a row with its count", &is_listed).await?;
        anna.sees_text("#stored-errors [data-label='Stored from']", " to ").await?;
        is_readable(&anna, "stored-errors-before-retries").await?;
        let listed = keys_command(visit, &anna, &["errors"])?;
        ensure!(listed.contains("payments 404 0 "), "{listed}");

        anna.click("button[aria-label='Run again: status 404 of payments']").await?;
        anna.click_named("dialog[open] button", "Preview").await?;
        anna.sees_text("dialog[open] [role=status]", "2 keys can run again").await?;
        anna.fill("dialog[open] input[list=rerun-reasons]", "bad deploy").await?;
        anna.press("Enter").await?;
        anna.sees_text("dialog[open] [role=status]", "Deleted 2 keys").await?;
        anna.close().await?;
        anna.sees_text("#stored-errors", "Allowed to run again").await?;

        for ((status, order), now_gets) in stored.into_iter().zip([201, 201, 402]) {
            check_status(&act.send(&failing(status, order)).await?, now_gets)?;
        }
        Ok(())
    })
    .await;
}
