//! A page has one filter and one clock, and says where its data is coarser.

use anyhow::{Context as _, ensure};
use latchkey_tests::client::Client;
use latchkey_tests::scenario::{check_status, pay, pay_without_key};
use latchkey_tests::stage::{Options, Setup, StoreKind};
use latchkey_tests::wait::until;
use serde_json::json;

use super::headlines::KEEP_FILE;
use super::looks::is_readable;
use super::questions::command_line;
use super::stand::{Seat, held_once, prove, prove_with, with_labels};

/// Waits until the matches of `selector` have these texts, in any order.
async fn has_texts(seat: &Seat, selector: &str, texts: &[&str]) -> anyhow::Result<()> {
    let shown =
        format!("[...document.querySelectorAll({})].map(it => it.innerText)", json!(selector));
    let same = format!("{shown}.sort().join() === {}.sort().join()", json!(texts));
    seat.until(&format!("{selector} has {texts:?}"), &same).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn ages_do_not_shrink_when_a_page_connects_to_a_quiet_server() {
    prove(&[], async |act, visit| {
        let anna = visit.sign_in(act, "viewer", "/audit").await?;
        let age = "parseInt(document.querySelector('#audit time')?.innerText)";
        let before =
            anna.until("nothing has happened for a while", &format!("{age} >= 6 && {age}")).await?;

        // A tab that is shown again connects again, and gets the server's last event.
        let watch = format!(
            "window.least = Infinity; setInterval(() => least = Math.min(least, {age}), 50)"
        );
        anna.evaluate(&watch).await?;
        anna.evaluate("dispatchEvent(new Event('visibilitychange'))").await?;
        anna.until("time has passed", &format!("{age} >= {before} + 2")).await?;

        let least = anna.evaluate("least").await?;
        ensure!(least.as_u64() >= Some(3), "an age of {before} s became {least} s");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_search_opens_a_key_only_for_its_whole_name() {
    prove_with(Options::on(StoreKind::Sqlite), with_labels, async |act, visit| {
        let body = json!({ "amount": 1, "currency": "EUR", "reference": "Büro-1001" }).to_string();
        check_status(&act.send(&held_once("payments", "order-10012").bytes(body)).await?, 500)?;
        let anna = visit.sign_in(act, "viewer", "/gateways").await?;
        visit.identity(act, &anna.token, "order-10012").await?;

        anna.press("/").await?;
        for part in ["order-1001", "BÜRO"] {
            anna.fill("dialog[open] input[name=find]", part).await?;
            anna.press("Enter").await?;
            anna.sees_text("dialog[open] [role=status]", &format!("No exact match for \"{part}\""))
                .await?;
            anna.sees_named(".found a", "Büro-1001").await?;
        }

        anna.fill("dialog[open] input[name=find]", "order-10012").await?;
        anna.press("Enter").await?;
        anna.sees_named("#heading", "Büro-1001").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_names_an_invalid_filter_and_obeys_the_others() {
    prove(&[], async |act, visit| {
        visit.hold(act, Client::Acme, "payments", "of-acme").await?;
        visit.hold(act, Client::Globex, "direct", "of-globex").await?;
        let anna = visit.sign_in(act, "viewer", "/in-flight?stuck=maybe&rule=direct").await?;
        anna.sees_named("#ignored-filters .notice-title", "Invalid filter: stuck=maybe").await?;
        anna.lists(1).await?;
        is_readable(&anna, "invalid-filter").await?;
        anna.click("#ignored-filters a").await?;
        let is_gone =
            "location.search === '?rule=direct' && !document.querySelector('#ignored-filters')";
        anna.until("only the valid filter is left", is_gone).await?;

        for (page, invalid) in [
            ("/?", "client=acme"),
            ("/conflicts?from=20&", "to=10"),
            ("/audit?", "action=pay"),
            ("/outages?", "rule=payments"),
        ] {
            anna.goto(&format!("{}{page}{invalid}", visit.url)).await?;
            anna.sees_named(
                "#ignored-filters .notice-title",
                &format!("Invalid filter: {invalid}"),
            )
            .await?;
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_audit_log_finds_a_key_by_each_name_and_a_decision_leads_to_only_its_keys() {
    prove_with(Options::on(StoreKind::Sqlite), with_labels, async |act, visit| {
        for number in 1..=4 {
            let body =
                json!({ "amount": 1, "currency": "EUR", "reference": format!("invoice{number}") })
                    .to_string();
            let request = held_once("payments", &format!("key-{number}")).bytes(body);
            check_status(&act.send(&request).await?, 500)?;
        }
        let anna = visit.sign_in(act, "operator", "/access").await?;
        let second = visit.find(act, &anna.token, "acme", "key-2").await?;
        let upstream_key = second["upstream_key"].as_str().context("no upstream key")?;
        visit
            .release(act, &anna.token, &[("acme", "key-1"), ("acme", "key-2")], "not paid")
            .await?;
        visit
            .release(act, &anna.token, &[("acme", "key-3"), ("acme", "key-4")], "cancelled")
            .await?;

        let keys = "#audit tbody td:nth-child(4)";
        anna.goto(&format!("{}/audit?action=release", visit.url)).await?;
        has_texts(&anna, keys, &["2 keys", "2 keys"]).await?;
        anna.click("#audit tbody tr:first-child a").await?;
        has_texts(&anna, keys, &["invoice3", "invoice4"]).await?;
        anna.sees_named("#shown strong", "the keys of one decision").await?;
        let file = "fetch(document.querySelector('a[download$=csv]').href).then(it => it.text())";
        let file = anna.evaluate(file).await?.to_string();
        ensure!(file.contains("invoice3") && !file.contains("invoice1"), "{file}");

        // What you type may be a client's key, so it is in no address, not even in that of a file.
        visit.keep_secret("key-1");
        anna.goto(&format!("{}/audit", visit.url)).await?;
        for (name, label) in [(upstream_key, "invoice2"), ("key-1", "invoice1")] {
            anna.fill(".filters label:nth-of-type(4) input", name).await?;
            anna.press("Tab").await?;
            has_texts(&anna, keys, &[label]).await?;
        }
        anna.choose("select[aria-label=Action]", "release").await?;
        anna.until("the address has the action", "location.search === '?action=release'").await?;
        has_texts(&anna, keys, &["invoice1"]).await?;

        anna.evaluate(KEEP_FILE).await?;
        anna.click_named(".lead a", "Export as CSV").await?;
        let file = anna.until("the file is saved", "window.file?.text()").await?.to_string();
        ensure!(file.contains("invoice1") && !file.contains("invoice2"), "{file}");

        let listed = command_line(&visit.url, &anna.token, &["audit", "--subject", "key-1"])?;
        ensure!(listed.contains("invoice1") && !listed.contains("invoice2"), "{listed}");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_week_has_the_requests_of_its_last_day_after_a_server_was_killed() {
    prove_with(
        Options::on(StoreKind::Sqlite),
        |_| Ok(()),
        async |act, visit| {
            for name in ["one", "two", "three"] {
                check_status(&act.send(&pay("/payments", name)).await?, 201)?;
            }
            let token = visit.token(act, "viewer")?;
            until("the server has written its minute", async || {
                let statistics = visit.api(act, &token, "/statistics?by=total", None).await?;
                Ok((statistics["wholes"][0]["results"]["executed"] == 3).then_some(()))
            })
            .await?;
            act.stage.server.kill();
            act.stage.server.start_again().await?;

            let anna = visit.sign_in(act, "operator", "/traffic?minutes=1440").await?;
            anna.sees_named("#clients [data-label=Succeeded]", "3").await?;
            anna.goto(&format!("{}/traffic?minutes=10080", visit.url)).await?;
            anna.sees_named("#clients [data-label=Succeeded]", "3").await?;
            anna.sees_text("#precision", "a server that crashed").await?;

            // A week has hours, so it cannot show one minute.
            let day_ago = anna.evaluate("Math.floor(Date.now() / 3600000 - 24) * 3600").await?;
            let from = day_ago.as_u64().context("no time")? + 60;
            anna.goto(&format!("{}/traffic?minutes=10080&from={from}&to={}", visit.url, from + 60))
                .await?;
            anna.sees_text("#precision", "so the time is rounded").await
        },
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cards_with_their_own_time_obey_the_pages_rule_and_client() {
    let change = |setup: &mut Setup| {
        setup.rule("orders")["source"] = json!("standard-webhooks");
        setup.rule("orders")["request_body_max_bytes"] = json!(200);
        setup.rule("direct")["mode"] = "observe".into();
        Ok(())
    };
    prove_with(Options::on(StoreKind::Sqlite), change, async |act, visit| {
        let large = pay_without_key("/orders", "large").header("webhook-id", "msg_large");
        check_status(&act.send(&large.bytes("a".repeat(201))).await?, 503)?;
        for client in [Client::Acme, Client::Acme, Client::Globex, Client::Globex] {
            check_status(&act.send(&pay("/direct", "twice").client(client)).await?, 201)?;
        }

        let anna = visit.sign_in(act, "viewer", "/traffic").await?;
        has_texts(&anna, "#observed-clients tbody th", &["direct, acme", "direct, globex"]).await?;
        anna.goto(&format!("{}/traffic?client=globex", visit.url)).await?;
        has_texts(&anna, "#observed-clients tbody th", &["direct, globex"]).await?;
        anna.sees_named("#observed h2", "Observe mode in the last 24 hours").await?;

        anna.goto(&format!("{}/conflicts?rule=orders", visit.url)).await?;
        anna.sees_named("#refusals h2", "Refused events in the last 7 days").await?;
        anna.goto(&format!("{}/conflicts?rule=payments", visit.url)).await?;
        anna.sees_named("#shown strong", "payments").await?;
        ensure!(anna.count("#refusals").await? == 0, "it shows the events of another rule");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rejections_name_a_reused_key_by_its_label_and_break_no_word() {
    let change = |setup: &mut Setup| {
        setup.rule("payments")["client"] = json!({ "header": "x-customer", "missing": "reject" });
        setup.rule("payments")["name"] = "subscriptions".into();
        with_labels(setup)
    };
    prove_with(Options::on(StoreKind::Sqlite), change, async |act, visit| {
        check_status(
            &act.send(&pay("/payments", "invoice1").header("x-customer", "carol")).await?,
            201,
        )?;
        let other =
            pay_without_key("/payments", "invoice2").key("invoice1").header("x-customer", "carol");
        check_status(&act.send(&other).await?, 422)?;
        // A long name leaves the other columns of its table little room.
        let long =
            pay_without_key("/payments", "keyless").header("x-customer", "billing-".repeat(7));
        check_status(&act.send(&long).await?, 400)?;

        let anna = visit.sign_in(act, "viewer", "/conflicts").await?;
        anna.size(1_280, 800).await?;
        anna.sees_named("#conflicts-by-key th a", "invoice2").await?;
        anna.sees_named("#errors td a", "Key missing").await?;

        let broken = "[...document.querySelectorAll('td[data-label=Rule]')].filter(cell => {
            const range = document.createRange();
            range.selectNodeContents(cell);
            return range.getClientRects().length > 1;
        }).length";
        ensure!(anna.evaluate(broken).await? == 0, "the rule's name takes two lines");
        is_readable(&anna, "rejected-keys").await
    })
    .await;
}
