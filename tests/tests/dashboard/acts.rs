//! Releasing keys, with all that may happen meanwhile.

use anyhow::{Context as _, ensure};
use latchkey_tests::client::Client;
use latchkey_tests::scenario::{check_replay, check_status, pay};
use latchkey_tests::wait::until;
use serde_json::json;

use super::stand::{held_once, prove};

#[tokio::test(flavor = "multi_thread")]
async fn a_stuck_key_appears_and_is_released_and_its_retry_executes() {
    prove(&[], async |act, visit| {
        let anna = visit.sign_in(act, "operator", "/in-flight").await?;
        anna.sees_named(".empty-title", "No open keys").await?;
        anna.evaluate("window.sinceTheStart = true").await?;

        visit.hold(act, Client::Acme, "payments", "lost-in-the-ledger").await?;
        anna.sees("#keys tr.stuck[data-state=held]").await?;
        anna.until("the title says so", "document.title.startsWith('(1 stuck) ')").await?;
        anna.click("#keys a.key-link").await?;
        anna.click("button[data-act=release]").await?;
        anna.sees("dialog[open] .preview li[data-identity]").await?;
        anna.submit("it is not in the ledger", "Release").await?;
        let outcomes = anna.outcomes().await?;
        ensure!(outcomes.as_object().is_some_and(|all| all.values().all(|it| it == "released")));
        anna.close().await?;
        anna.sees_named("#next-step", "The client's next retry will run.").await?;

        let request = held_once("payments", "lost-in-the-ledger");
        let paid = act.send(&request).await?;
        check_status(&paid, 201)?;
        check_replay(&paid, &act.send(&request).await?)?;
        act.executed("lost-in-the-ledger", 2).await?;
        let happened = "[...document.querySelectorAll('.timeline li')].map(it => it.dataset.what)";
        let told = format!("(all => all.at(-1) === 'completed' && all)({happened})");
        let told = anna.until("the key's page tells it", &told).await?;
        ensure!(told.as_array().is_some_and(|all| all.contains(&json!("operator"))), "{told}");
        let has_fence = "document.querySelector('.timeline').innerText.includes('fence')";
        ensure!(anna.evaluate(has_fence).await? == false, "the folded timeline shows a fence");
        anna.click("#timeline-codes").await?;
        anna.until("the unfolded timeline shows fences", has_fence).await?;

        anna.follow("Audit log").await?;
        anna.sees("#audit tbody tr").await?;
        let entry = anna.text("#audit tbody tr").await?;
        for part in ["operator", "Release", "it is not in the ledger"] {
            ensure!(entry.contains(part), "{entry}");
        }
        ensure!(anna.evaluate("window.sinceTheStart").await? == true, "it was loaded anew");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dialog_reports_a_key_that_completed_while_it_was_open() {
    prove(&[], async |act, visit| {
        let anna = visit.sign_in(act, "operator", "/in-flight").await?;
        let request = pay("/orders/on-approval", "just-in-time");
        visit.keep_secret("just-in-time");
        let first = act.send_for_later(&request);
        act.begun("just-in-time", 1).await?;
        anna.click("#keys tr[data-state=in_progress] a.key-link").await?;
        anna.click("button[data-act=release]").await?;
        anna.click("dialog[open] input[name=force]").await?;

        act.stage.approve("just-in-time").await?;
        check_status(&act.get(first).await?, 201)?;
        until("the state knows", async || {
            let key = visit.find(act, &anna.token, "acme", "just-in-time").await?;
            Ok((key["state"] == "completed").then_some(()))
        })
        .await?;
        anna.submit("the gateway seemed to be gone", "Release").await?;
        let outcomes = anna.outcomes().await?;
        let outcome = outcomes.as_object().and_then(|all| all.values().next());
        ensure!(outcome.is_some_and(|it| it == "already_completed"), "{outcomes}");
        anna.close().await?;
        anna.until("it can't be released", "!document.querySelector('button[data-act=release]')")
            .await?;
        ensure!(act.send(&request).await?.is_replayed());
        act.executed("just-in-time", 1).await.map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn selected_keys_that_changed_meanwhile_are_skipped() {
    prove(&[], async |act, visit| {
        let anna = visit.sign_in(act, "operator", "/in-flight").await?;
        for name in ["bulk-one", "bulk-two", "bulk-three"] {
            let request = pay("/payments/flaky?status=500&times=2", name);
            check_status(&act.send(&request).await?, 500)?;
            visit.keep_secret(name);
        }
        anna.lists(3).await?;
        anna.click("#keys thead input[type=checkbox]").await?;
        let bar = anna.text(".selection-bar p").await?;
        ensure!(bar == "3 keys selected", "{bar}");
        anna.sees(".status .live.paused").await?;

        // Another operator is quicker, and the retry fails in the same way.
        let key = visit.find(act, &anna.token, "acme", "bulk-two").await?;
        let identity = key["identity"].as_str().context("no identity")?;
        let seen = json!({ "fence": key["fence"], "revision": key["revision"] });
        let body = json!({ "seen": seen, "reason": "quicker", "force": false });
        let path = format!("/keys/{identity}/release");
        let told = visit.api(act, &anna.token, &path, Some(&body)).await?;
        ensure!(told["outcome"] == "released", "{told}");
        let again = pay("/payments/flaky?status=500&times=2", "bulk-two");
        check_status(&act.send(&again).await?, 500)?;

        anna.click_named(".selection-bar button", "Release\u{2026}").await?;
        anna.sees("dialog[open] .preview li[data-identity]").await?;
        ensure!(anna.count("dialog[open] .preview li[data-identity]").await? == 3);
        anna.submit("none is in the ledger", "Release up to 3 keys").await?;
        let outcomes = anna.outcomes().await?;
        for (name, outcome) in
            [("bulk-one", "released"), ("bulk-two", "changed"), ("bulk-three", "released")]
        {
            let identity = visit.identity(act, &anna.token, name).await?;
            ensure!(outcomes[&identity] == outcome, "{name}: {outcomes}");
        }
        anna.has_no_dialog().await?;
        anna.is_live().await?;
        let changed = visit.find(act, &anna.token, "acme", "bulk-two").await?;
        ensure!(changed["state"] == "held", "{changed}");
        anna.sees(&format!("#keys tr.stuck[data-identity='{identity}']")).await?;
        anna.until("the others wait for their retry", "document.title.startsWith('(1 stuck)')")
            .await
            .map(drop)
    })
    .await;
}
