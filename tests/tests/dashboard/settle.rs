//! Settling stuck keys from a file.

use std::time::Instant;

use anyhow::{Context as _, ensure};
use latchkey_tests::client::{Client, Request};
use latchkey_tests::scenario::{Act, check_status};
use latchkey_tests::stage::{Options, Setup, StoreKind};
use latchkey_tests::wait::until;
use serde_json::json;
use tokio::task::JoinSet;

use super::looks::is_readable;
use super::stand::{Seat, held_once, prove, prove_with};

const KEYS: usize = 3_000;
const PAID: usize = 2_351;
const CLIENTS: [&str; 3] = ["acme", "globex", "initech"];

/// How many payments are sent at once.
const AT_ONCE: usize = 30;

/// A label for each payment, a third client, and patience for a busy machine.
fn set_up(setup: &mut Setup) -> anyhow::Result<()> {
    setup.filter["state"]["timeout_ms"] = 3_000.into();
    for rule in setup.filter["rules"].as_array_mut().context("no rules")? {
        (rule["lease_ms"], rule["label"]) = (18_000.into(), "reference".into());
    }
    setup.ingress.insert_before("- { key: acme-", "- { key: initech-demo-key, client: initech }")
}

fn payment(number: usize) -> Request {
    let request = held_once("payments", &format!("order-{number}"));
    let request = request.without("x-api-key").without_key().key(&format!("secret-{number}"));
    request.header("x-api-key", format!("{}-demo-key", CLIENTS[number % 3]))
}

async fn hold_all(act: &Act<'_>) -> anyhow::Result<()> {
    let (mut senders, gateway) = (JoinSet::new(), act.stage.gateway());
    for first in 0..AT_ONCE {
        senders.spawn(async move {
            for number in (first..KEYS).step_by(AT_ONCE) {
                check_status(&payment(number).send(gateway).await?, 500)?;
            }
            Ok(())
        });
    }
    senders.join_all().await.into_iter().collect()
}

/// Gives the field a file. The dialog for it is outside of the page, where no event reaches it.
async fn choose_file(seat: &Seat, text: &str) -> anyhow::Result<()> {
    seat.sees("#settle-file").await?;
    let choose = format!(
        "{{ const files = new DataTransfer(), field = document.querySelector('#settle-file');
            files.items.add(new File([{}], 'provider.csv'));
            field.files = files.files;
            field.dispatchEvent(new Event('change', {{ bubbles: true }})) }}",
        json!(text)
    );
    seat.evaluate(&choose).await.map(drop)
}

/// Presses Tab until `selector` has the focus.
async fn tab_to(seat: &Seat, selector: &str) -> anyhow::Result<()> {
    seat.sees(selector).await?;
    let has_focus = format!("document.activeElement.matches({})", json!(selector));
    for _ in 0..40 {
        if seat.evaluate(&has_focus).await? == true {
            return Ok(());
        }
        seat.press("Tab").await?;
    }
    anyhow::bail!("Tab does not reach {selector}")
}

#[tokio::test(flavor = "multi_thread")]
async fn three_thousand_keys_of_three_clients_are_settled_from_one_file_across_a_restart() {
    prove_with(Options::on(StoreKind::Redis), set_up, async |act, visit| {
        hold_all(act).await?;
        let line = |it| {
            if it < PAID { format!("{it};captured;{it},50\n") } else { format!("{it};unknown;\n") }
        };
        let file =
            format!("Payments\n\norder;status;amount\n{}", (0..KEYS).map(line).collect::<String>());
        let anna = visit.sign_in(act, "operator", "/").await?;
        let began = Instant::now();
        anna.follow("Settle from file").await?;
        choose_file(&anna, &file).await?;
        anna.sees_named("#settle-summary li", "3,000 without your decision: no change.").await?;
        anna.choose("select[data-value=captured]", "Paid: resolve").await?;
        anna.choose("select[data-value=unknown]", "Not paid: release").await?;
        anna.click("input[name=replays][value=true]").await?;
        anna.fill("textarea", r#"{"order": "{order}", "amount": {amount}}"#).await?;
        anna.fill("input[list=settle-reasons]", "the export of 24 December").await?;
        anna.sees_named("#settle-summary li", "2,351 paid: record 201 with this response.").await?;
        anna.sees_named("#settle-summary li", "649 not paid: release.").await?;
        anna.click_named("form[aria-busy=false] button", "Settle 3,000 keys").await?;

        let done = until("it has begun", async || {
            let all = visit.api(act, &anna.token, "/settlements", None).await?;
            Ok(all["settlements"][0]["done"].as_u64().filter(|done| *done > 0))
        })
        .await?;
        act.stage.server.kill();
        ensure!(done < KEYS as u64, "it was done before the restart");
        act.stage.server.start_again().await?;
        anna.sees_named(".settled", "2,351 resolved. 649 released.").await?;
        act.does(format!(
            "settles {KEYS} keys in {:?}, with a restart after {done}",
            began.elapsed()
        ));

        let download = "fetch(document.querySelector('.settlement a').href).then(it => it.text())";
        let result = anna.evaluate(download).await?;
        let lines = |word| result.as_str().map_or(0, |it| it.matches(word).count());
        ensure!((lines(";resolved;"), lines(";released;")) == (PAID, KEYS - PAID));
        for number in (0..PAID).step_by(100).chain([PAID - 1, PAID, PAID + 1, KEYS - 1]) {
            let retry = act.send(&payment(number)).await?;
            check_status(&retry, 201)?;
            let recorded = format!(r#"{{"order": "{number}", "amount": {number}.50}}"#);
            ensure!((retry.body == recorded) == (number < PAID), "{number}: {:?}", retry.body);
            act.executed(&format!("order-{number}"), if number < PAID { 1 } else { 2 }).await?;
        }

        anna.follow("Audit log").await?;
        anna.sees_named("#audit a", "2,351 keys").await?;
        anna.sees_named("#audit a", "649 keys").await?;
        ensure!(anna.count("#audit tbody tr").await? < 10);
        for width in [1_024, 390] {
            anna.size(width, 800).await?;
            let fits =
                "(it => it.scrollWidth <= it.clientWidth)(document.querySelector('.table-scroll'))";
            anna.until("no column is cut off", fits).await?;
        }
        is_readable(&anna, "audit-grouped").await?;
        anna.goto(&format!("{}/audit?subject=17", visit.url)).await?;
        anna.sees_named("#audit a", "order-17").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_during_a_slow_preview_cause_only_one_more() {
    prove(&[], async |act, visit| {
        for name in ["order-1", "order-2"] {
            visit.hold(act, Client::Acme, "payments", name).await?;
        }
        let anna = visit.sign_in(act, "operator", "/settle").await?;
        choose_file(&anna, "order,status\n1,captured\n2,unknown\n").await?;
        anna.sees_named("form[aria-busy=false] button", "Settle 0 keys").await?;
        let count = || anna.requests().iter().filter(|it| it.ends_with("/preview")).count();
        let before = count();

        act.stage.server.freeze()?;
        anna.choose("select[data-value=captured]", "Not paid: release").await?;
        anna.choose("select[data-value=captured]", "Paid: resolve").await?;
        anna.choose("select[data-value=unknown]", "Not paid: release").await?;
        act.stage.server.thaw()?;
        anna.sees_named("form[aria-busy=false] button", "Settle 2 keys").await?;
        anna.sees_named("#settle-summary li", "1 not paid: release.").await?;
        let previews = count() - before;
        ensure!(previews == 2, "{previews} previews");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_is_settled_with_the_keyboard_on_a_phone_and_each_step_is_accessible() {
    prove(&[], async |act, visit| {
        for name in ["order-1", "order-2", "order-3"] {
            visit.hold(act, Client::Acme, "payments", name).await?;
        }
        let anna = visit.sign_in(act, "operator", "/settle").await?;
        tab_to(&anna, "#settle-file").await?;
        choose_file(&anna, "%PDF-1.7").await?;
        anna.sees("[role=alert]").await?;
        is_readable(&anna, "settle-invalid").await?;
        anna.size(390, 800).await?;
        choose_file(&anna, "order,status\n1,captured\n2,unknown\n3,captured\n3,unknown\n").await?;
        // The first letter of an option selects it.
        for (value, letter) in [("captured", "p"), ("unknown", "n")] {
            tab_to(&anna, &format!("select[data-value={value}]")).await?;
            anna.press(letter).await?;
        }
        anna.sees_named("form[aria-busy=false] button", "Settle 2 keys").await?;
        is_readable(&anna, "settle-preview").await?;
        anna.size(390, 800).await?;
        tab_to(&anna, "input[list=settle-reasons]").await?;
        anna.type_keys("the export").await?;
        anna.press("Enter").await?;
        anna.sees_named(
            ".settled",
            "1 resolved. 1 released. 2 contradict another line: no change.",
        )
        .await?;
        tab_to(&anna, ".settlement a[download]").await?;
        is_readable(&anna, "settle-done").await
    })
    .await;
}
