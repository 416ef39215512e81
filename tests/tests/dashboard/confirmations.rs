//! A confirmation is bound to what its dialog has shown, whatever another operator does meanwhile.

use anyhow::ensure;
use latchkey_tests::client::Client;
use latchkey_tests::scenario::{Act, OUTCOME_UNKNOWN, check_problem, check_status, pay};
use latchkey_tests::stage::{Options, Setup, StoreKind};
use serde_json::json;

use super::looks::is_readable;
use super::stand::{Seat, Visit, held_once, prove_with, route_by_header};

fn second_person(setup: &mut Setup) -> anyhow::Result<()> {
    setup.rule("payments")["second_person"] = true.into();
    Ok(())
}

/// Proposes an `action`, whose button is `button`, for the key `name`.
async fn propose(
    (act, visit): (&Act<'_>, &Visit),
    seat: &Seat,
    name: &str,
    (action, button): (&str, &str),
) -> anyhow::Result<()> {
    seat.opens(act, visit, name, action).await?;
    seat.submit("looked it up", button).await?;
    seat.sees("[data-outcome=needs_approval]").await?;
    seat.close().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_late_approval_neither_revives_a_withdrawn_proposal_nor_replaces_a_corrected_one() {
    prove_with(Options::on(StoreKind::Redis), second_person, async |act, visit| {
        let name = "four-eyes";
        visit.hold(act, Client::Acme, "payments", name).await?;
        let anna = visit.sign_in(act, "operator", "/").await?;
        let ben = visit.sign_in_as_operator(act, "ben", "/in-flight").await?;
        ben.click("#keys a.key-link").await?;

        for (is_corrected, news) in [(false, "No proposal waits"), (true, "record the status 200")]
        {
            propose((act, visit), &anna, name, ("release", "Release")).await?;
            ben.reload().await?;
            ben.click("#approve").await?;
            ben.sees_text("dialog[open]", "let the next retry run").await?;

            anna.click_named("#proposal button", "Withdraw").await?;
            anna.submit("it was charged", "Withdraw").await?;
            anna.until("no proposal waits", "!document.querySelector('#proposal')").await?;
            if is_corrected {
                propose((act, visit), &anna, name, ("resolve", "Resolve")).await?;
            }

            ben.submit("agreed", "Release").await?;
            ben.sees_text("dialog[open] [data-outcome=changed]", news).await?;
            let waiting = visit.api(act, &anna.token, "/keys?needs_approval=true", None).await?;
            ensure!(waiting["total"] == u64::from(is_corrected), "{waiting}");
            ensure!(waiting["keys"][0]["proposed_by"] != "ben", "{waiting}");
        }
        check_problem(&act.send(&held_once("payments", name)).await?, 409, OUTCOME_UNKNOWN)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_selection_leaves_alone_the_key_whose_proposal_another_operator_has_corrected() {
    prove_with(Options::on(StoreKind::Redis), second_person, async |act, visit| {
        let anna = visit.sign_in(act, "operator", "/").await?;
        for name in ["agreed", "corrected"] {
            visit.hold(act, Client::Acme, "payments", name).await?;
            propose((act, visit), &anna, name, ("release", "Release")).await?;
        }
        let ben = visit.sign_in_as_operator(act, "ben", "/in-flight").await?;
        ben.lists(2).await?;
        ben.click("#keys thead input[type=checkbox]").await?;
        ben.click_named(".selection-bar button", "Release\u{2026}").await?;
        ben.sees_text("dialog[open]", "2 keys: operator has proposed to let the next retry run")
            .await?;
        ben.sees("dialog[open] .preview").await?;

        anna.click_named("#proposal button", "Withdraw").await?;
        anna.submit("it was charged", "Withdraw").await?;
        anna.until("no proposal waits", "!document.querySelector('#proposal')").await?;
        propose((act, visit), &anna, "corrected", ("resolve", "Resolve")).await?;

        ben.submit("agreed", "Release up to 2 keys").await?;
        ben.sees_text("#result [data-outcome=changed]", "record the status 200").await?;
        check_status(&act.send(&held_once("payments", "agreed")).await?, 201)?;
        let identity = visit.identity(act, &anna.token, "corrected").await?;
        let key = visit.api(act, &anna.token, &format!("/keys/{identity}"), None).await?;
        ensure!(key["state"] == "held" && key["proposal"]["status"] == 200, "{key}");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_guessed_id_hides_no_host_or_path_in_a_preview_and_no_key_from_a_filter() {
    let api = |setup: &mut Setup| {
        setup.rule("payments")["match"]["path_prefix"] = json!("/v1/");
        route_by_header(setup, "flaky")
    };
    prove_with(Options::on(StoreKind::Redis), api, async |act, visit| {
        // A dialog names each key only if it has up to 20.
        let mut places = vec![("eu.shop.example", "b2c"); 21];
        places.extend([("eu.shop.example", "b2b"), ("us.shop.example", "b2c")]);
        places.push(("eu.shop.example", "anna"));
        for (number, (host, account)) in places.into_iter().enumerate() {
            let path = format!("/v1/{account}/send?status=500&times=1");
            let request = pay(&path, &format!("key-{number}")).header("x-behaviour", "flaky");
            check_status(&act.send(&request.without("host").header("host", host)).await?, 500)?;
        }

        let anna = visit.sign_in(act, "operator", "/in-flight?path=/v1/%7Bid%7D/send").await?;
        anna.sees_text("#group-0", "POST /v1/{id}/send on eu.shop.example, 500").await?;
        anna.sees_text("#group-1", "POST /v1/b2c/send on us.shop.example, 500").await?;
        anna.sees_text("#left-out", "/v1/anna/send").await?;

        anna.click("#stuck-groups li:first-child button").await?;
        anna.sees_text("dialog[open] .requests", "/v1/b2c/send on eu.shop.example: 21 keys")
            .await?;
        let requests = anna.text("dialog[open] .requests").await?;
        ensure!(requests.contains("/v1/b2b/send on eu.shop.example: 1 key"), "{requests}");
        ensure!(!requests.contains("us.shop.example"), "{requests}");
        is_readable(&anna, "dialog-requests").await
    })
    .await;
}
