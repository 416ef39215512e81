//! Settling stuck keys from a file.

use std::time::Instant;

use anyhow::{Context as _, ensure};
use latchkey_harness::sizes::size;
use latchkey_tests::client::{Client, Request};
use latchkey_tests::scenario::{Act, OUTCOME_UNKNOWN, check_problem, check_status};
use latchkey_tests::stage::{Options, Setup, StoreKind};
use latchkey_tests::wait::until;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::looks::is_readable;
use super::stand::{Seat, held_once, prove, prove_with, shown, with_labels};

const CLIENTS: [&str; 3] = ["acme", "globex", "initech"];

/// How many payments are sent at once.
const AT_ONCE: usize = 30;

/// A label for each payment, and a third client.
fn set_up(setup: &mut Setup) -> anyhow::Result<()> {
    with_labels(setup)?;
    setup.ingress.insert_before("- { key: acme-", "- { key: initech-demo-key, client: initech }")
}

fn payment(number: usize) -> Request {
    let request = held_once("payments", &format!("order-{number}"));
    let request = request.without("x-api-key").without_key().key(&format!("secret-{number}"));
    request.header("x-api-key", format!("{}-demo-key", CLIENTS[number % 3]))
}

async fn hold_all(act: &Act<'_>, keys: usize) -> anyhow::Result<()> {
    let (mut senders, gateway) = (JoinSet::new(), act.stage.gateway());
    for first in 0..AT_ONCE {
        senders.spawn(async move {
            for number in (first..keys).step_by(AT_ONCE) {
                check_status(&payment(number).send(gateway).await?, 500)?;
            }
            Ok(())
        });
    }
    senders.join_all().await.into_iter().collect()
}

/// Gives the field a file. The dialog for it is outside of the page, where no event reaches it.
async fn choose_file(seat: &Seat, content: impl AsRef<[u8]>) -> anyhow::Result<()> {
    seat.sees("#settle-file").await?;
    let choose = format!(
        "{{ const files = new DataTransfer(), field = document.querySelector('#settle-file');
            files.items.add(new File([new Uint8Array({})], 'provider.csv'));
            field.files = files.files;
            field.dispatchEvent(new Event('change', {{ bubbles: true }})) }}",
        json!(content.as_ref())
    );
    seat.evaluate(&choose).await.map(drop)
}

/// Says that the file was exported when it was saved, which is when the test chose it.
async fn state_export_time(seat: &Seat) -> anyhow::Result<()> {
    seat.click("#use-saved-time").await
}

/// Goes to the table, and waits until it is the table of all choices.
async fn show_table(seat: &Seat, button: &str) -> anyhow::Result<()> {
    seat.click_named("#settle-choices button:enabled", "Show the table").await?;
    seat.sees_named("form[aria-busy=false] button", button).await
}

/// The actions that the table has for each order, without `no_change`.
async fn actions(seat: &Seat) -> anyhow::Result<Value> {
    let rows =
        "[...document.querySelectorAll('#settle-table tbody tr:not([data-action=no_change])')]";
    let grouped = format!("Object.entries(Object.groupBy({rows}, row => row.dataset.order))");
    let each =
        "([order, rows]) => [order, [...new Set(rows.map(row => row.dataset.action))].join()]";
    seat.evaluate(&format!("Object.fromEntries({grouped}.map({each}))")).await
}

async fn confirm(seat: &Seat, button: &str) -> anyhow::Result<()> {
    seat.fill("input[list=settle-reasons]", "the export of 24 December").await?;
    seat.click_named("form[aria-busy=false] button:enabled", button).await
}

/// Waits until all of the first match of `selector` is in the window.
pub(super) async fn is_in_window(seat: &Seat, selector: &str) -> anyhow::Result<()> {
    let bounds = format!("document.querySelector({})?.getBoundingClientRect()", json!(selector));
    let is_inside = format!("(it => it?.top >= 0 && it.bottom <= innerHeight)({bounds})");
    seat.until(&format!("`{selector}` is in the window"), &is_inside).await.map(drop)
}

/// Presses Tab until `selector` has the focus.
pub(super) async fn tab_to(seat: &Seat, selector: &str) -> anyhow::Result<()> {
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
async fn many_keys_of_three_clients_are_settled_from_one_file_across_a_restart() {
    // The table shows 500 rows, and the server changes 200 keys at a time.
    let (keys, paid) = size((800, 627), (3_000, 2_351));
    let [all, resolved, released, left_out] = [keys, paid, keys - paid, keys - 500].map(shown);
    prove_with(Options::on(StoreKind::Redis), set_up, async |act, visit| {
        hold_all(act, keys).await?;
        let line = |it| {
            if it < paid { format!("{it};captured;{it},50\n") } else { format!("{it};unknown;\n") }
        };
        let file =
            format!("Payments\n\norder;status;amount\n{}", (0..keys).map(line).collect::<String>());
        let anna = visit.sign_in(act, "operator", "/").await?;
        let began = Instant::now();
        anna.follow("Settle from file").await?;
        choose_file(&anna, &file).await?;
        anna.choose("select[data-value=captured]", "Paid").await?;
        anna.choose("select[data-value=unknown]", "Not paid").await?;
        state_export_time(&anna).await?;
        anna.click("#settle-advanced summary").await?;
        anna.click("input[name=replays][value=true]").await?;
        anna.fill("textarea", r#"{"order": "{order}", "amount": {amount}}"#).await?;
        anna.press("Tab").await?;
        anna.sees("#settle-choices[aria-busy=false]").await?;
        show_table(&anna, &format!("Settle {all} keys")).await?;
        anna.sees_named("form [data-action=resolve] strong", &resolved).await?;
        anna.sees_named("form [data-action=release] strong", &released).await?;
        ensure!(anna.text("#settle-left-out").await?.starts_with(&format!("{left_out} more rows")));
        confirm(&anna, &format!("Settle {all} keys")).await?;

        let done = until("it has begun", async || {
            let all = visit.api(act, &anna.token, "/settlements", None).await?;
            Ok(all["settlements"][0]["done"].as_u64().filter(|done| *done > 0))
        })
        .await?;
        act.stage.server.kill();
        ensure!(done < keys as u64, "it was done before the restart");
        act.stage.server.start_again().await?;
        anna.sees_named(".settled", &format!("{resolved} resolved. {released} released.")).await?;
        act.does(format!(
            "settles {keys} keys in {:?}, with a restart after {done}",
            began.elapsed()
        ));

        let download = "fetch(document.querySelector('.settlement a').href).then(it => it.text())";
        let result = anna.evaluate(download).await?;
        let lines = |word| result.as_str().map_or(0, |it| it.matches(word).count());
        ensure!((lines(";resolved;"), lines(";released;")) == (paid, keys - paid));
        for number in (0..paid).step_by(100).chain([paid - 1, paid, paid + 1, keys - 1]) {
            let retry = act.send(&payment(number)).await?;
            check_status(&retry, 201)?;
            let recorded = format!(r#"{{"order": "{number}", "amount": {number}.50}}"#);
            ensure!((retry.body == recorded) == (number < paid), "{number}: {:?}", retry.body);
            act.executed(&format!("order-{number}"), if number < paid { 1 } else { 2 }).await?;
        }

        anna.follow("Audit log").await?;
        anna.sees_named("#audit a", &format!("{resolved} keys")).await?;
        anna.sees_named("#audit a", &format!("{released} keys")).await?;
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
async fn an_unreadable_cell_leads_to_the_choice_of_an_encoding() {
    prove(&[], async |act, visit| {
        visit.hold(act, Client::Acme, "payments", "order-1").await?;
        let anna = visit.sign_in(act, "operator", "/settle").await?;
        choose_file(&anna, b"order,status\n1,best\xe4tigt\n").await?;
        anna.sees("select[aria-label=Encoding]").await?;
        let error = anna.text("[role=alert]").await?;
        ensure!(error.contains("Line 2 "), "{error}");
        is_readable(&anna, "settle-encoding").await?;

        anna.choose("select[aria-label=Encoding]", "windows-1252").await?;
        anna.choose("select[data-value='bestätigt']", "Paid").await?;
        anna.sees("#settle-choices[aria-busy=false]").await?;
        show_table(&anna, "Settle 1 key").await?;
        confirm(&anna, "Settle 1 key").await?;
        anna.sees_named(".settled", "1 resolved.").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_preview_tells_a_proposal_from_its_approval_and_the_result_comes_into_view() {
    let rule = |setup: &mut Setup| {
        setup.rule("payments")["second_person"] = true.into();
        Ok(())
    };
    prove_with(Options::on(StoreKind::Redis), rule, async |act, visit| {
        visit.hold(act, Client::Acme, "payments", "order-1").await?;
        for (name, action, button, result) in [
            ("anna", "Propose resolve", "Propose 1 change", "1 waiting for a second operator"),
            ("ben", "Approves the proposal of anna.", "Settle 1 key", "1 resolved."),
        ] {
            let seat = visit.sign_in_as_operator(act, name, "/settle").await?;
            seat.size(1_024, 500).await?;
            choose_file(&seat, "order,status\n1,captured\n").await?;
            seat.choose("select[data-value=captured]", "Paid").await?;
            seat.sees("#settle-choices[aria-busy=false]").await?;
            seat.click_named("#settle-choices button:enabled", "Show the table").await?;
            seat.sees("form[aria-busy=false] #settle-table").await?;
            let shown = seat.text("#settle-table .row-action").await?;
            ensure!(shown.contains(action), "{name} reads: {shown}");

            confirm(&seat, button).await?;
            seat.sees_text(".settled", result).await?;
            is_in_window(&seat, ".settled").await?;
        }
        Ok(())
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
        state_export_time(&anna).await?;
        anna.sees("#settle-choices[aria-busy=false]").await?;
        let count = || anna.requests().iter().filter(|it| it.ends_with("/preview")).count();
        let before = count();

        act.stage.server.freeze()?;
        anna.choose("select[data-value=captured]", "Not paid").await?;
        anna.choose("select[data-value=captured]", "Paid").await?;
        anna.choose("select[data-value=unknown]", "Not paid").await?;
        act.stage.server.thaw()?;
        anna.sees("#settle-choices[aria-busy=false]").await?;
        show_table(&anna, "Settle 2 keys").await?;
        anna.sees_named("form [data-action=release] strong", "1").await?;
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
        choose_file(&anna, "order,status\n1,captured\n2,unknown\n3,pending\n").await?;
        // The first letter of an option selects it.
        for (value, letter) in [("captured", "p"), ("unknown", "n")] {
            tab_to(&anna, &format!("select[data-value={value}]")).await?;
            anna.press(letter).await?;
        }
        for button in ["#use-saved-time", "#settle-choices button.primary"] {
            tab_to(&anna, button).await?;
            anna.press("Enter").await?;
        }
        anna.sees_named("form[aria-busy=false] button", "Settle 2 keys").await?;
        is_readable(&anna, "settle-preview").await?;
        anna.size(390, 800).await?;
        tab_to(&anna, "input[list=settle-reasons]").await?;
        anna.type_keys("the export").await?;
        anna.press("Enter").await?;
        anna.sees_named(".settlement .badge", "Done").await?;
        let summary = anna.text(".settled").await?;
        ensure!(summary.starts_with("1 resolved. 1 released."), "{summary}");
        tab_to(&anna, ".settlement a[download]").await?;
        is_readable(&anna, "settle-done").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_report_with_histories_and_refunds_becomes_a_table_of_lines_next_to_their_keys() {
    prove_with(Options::on(StoreKind::Redis), with_labels, async |act, visit| {
        for order in ["ORD-paid", "ORD-failed", "ORD-twice", "ORD-old", "ORD-absent"] {
            visit.hold(act, Client::Acme, "payments", order).await?;
        }
        let anna = visit.sign_in(act, "operator", "/settle").await?;
        anna.sees("#settle-file").await?;
        is_readable(&anna, "settle-file").await?;
        // The file has whole seconds, which must not be before the requests.
        let held_at_ms = anna.evaluate("Date.now()").await?;
        let in_tokyo = "new Date().toLocaleString('sv-SE', { timeZone: 'Asia/Tokyo' })";
        let later = format!("Date.now() > {held_at_ms} + 1000 && {in_tokyo}");
        let now = anna.until("a second has passed", &later).await?;
        let now = now.as_str().context("no time")?;
        let file = format!(
            "Reference,Payment ID,Type,Status,Created,Amount
ORD-paid,p1,sale,received,{now},12.00
ORD-paid,p1,sale,settled,{now},12.00
ORD-paid,r1,credit,refused,{now},12.00
ORD-failed,p2,sale,received,{now},12.00
ORD-failed,p2,sale,refused,{now},12.00
ORD-twice,p3,sale,settled,{now},12.00
ORD-twice,p4,sale,settled,{now},12.00
ORD-old,p5,sale,refused,2020-01-01 10:00:00,12.00
"
        );
        choose_file(&anna, &file).await?;
        anna.choose("select[data-value=settled]", "Paid").await?;
        anna.choose("select[data-value=refused]", "Not paid").await?;
        anna.choose("select[data-value=received]", "Ignore these lines").await?;
        anna.sees("#settle-choices[aria-busy=false] #settle-times .missing").await?;
        let text = anna.text("#settle-choices").await?;
        ensure!(text.contains("choose the upstream key: it is exact"), "{text}");
        ensure!(!text.contains("201") && !text.contains("409"), "it needs a developer: {text}");
        is_readable(&anna, "settle-meaning").await?;
        anna.click("input[name=only][value=sale]").await?;
        anna.sees("#settle-choices[aria-busy=false]").await?;
        show_table(&anna, "Settle 1 key").await?;
        ensure!(actions(&anna).await?["ORD-failed"] == "check", "it is released in no known zone");

        anna.click_named("#settle-confirm button", "Back").await?;
        anna.fill("input[name=zone]", "Asia/Tokyo").await?;
        anna.press("Tab").await?;
        anna.sees("#settle-choices[aria-busy=false]").await?;
        show_table(&anna, "Settle 2 keys").await?;
        let expected = json!({
            "ORD-paid": "resolve",
            "ORD-failed": "release",
            "ORD-twice": "paid_twice",
            "ORD-old": "check",
            "ORD-absent": "not_in_file",
        });
        let found = actions(&anna).await?;
        ensure!(found == expected, "{found}");
        anna.sees("#paid-twice").await?;
        anna.sees("#settle-table tbody tr:first-child[data-action=paid_twice]").await?;
        let old = anna.text("#settle-table tr[data-order=ORD-old]").await?;
        for part in ["refused", "2020-01-01 10:00:00", "acme", "payments", "UTC", "earlier attempt"] {
            ensure!(old.contains(part), "{part}: {old}");
        }
        ensure!(!anna.text(".notes").await?.contains("earlier attempt"), "a note repeats a row");
        is_readable(&anna, "settle-table").await?;

        // The download itself leaves the page, where the test cannot follow it.
        let catch = "HTMLAnchorElement.prototype.click = () => {};
            URL.createObjectURL = file => (file.text().then(text => window.saved = text), 'blob:'); 1";
        anna.evaluate(catch).await?;
        anna.click_named("#settle-confirm button", "Download table").await?;
        let saved = anna.until("the table is saved", "window.saved").await?.to_string();
        ensure!(saved.contains("ORD-absent") && saved.contains("ORD-paid"), "{saved}");

        confirm(&anna, "Settle 2 keys").await?;
        anna.sees_named(".settlement .badge", "Done").await?;
        let retry = async |order| act.send(&held_once("payments", order)).await;
        check_problem(&retry("ORD-paid").await?, 409, "idempotency-replay-unavailable")?;
        check_status(&retry("ORD-failed").await?, 201)?;
        for order in ["ORD-twice", "ORD-old", "ORD-absent"] {
            check_problem(&retry(order).await?, 409, OUTCOME_UNKNOWN)?;
        }

        anna.click_named(".settlement button", "Delete").await?;
        anna.click_named("dialog[open] button", "Delete").await?;
        anna.until("it is deleted", "!document.querySelector('.settlement')").await?;
        let list = visit.api(act, &anna.token, "/settlements", None).await?;
        ensure!(list["settlements"] == json!([]), "{list}");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_without_times_releases_only_if_its_export_is_later_than_the_request() {
    prove_with(Options::on(StoreKind::Redis), with_labels, async |act, visit| {
        visit.hold(act, Client::Acme, "payments", "ORD-1").await?;
        let upstream_key = act.executed("ORD-1", 1).await?.remove(0).key.context("no key")?;
        let anna = visit.sign_in(act, "operator", "/settle").await?;
        choose_file(&anna, &format!("order,request,status\nORD-1,{upstream_key},failed\n")).await?;
        anna.choose("select[aria-label='Order column']", "{request}").await?;
        anna.choose("select[aria-label='That column has']", "The upstream key (best)").await?;
        anna.choose("select[data-value=failed]", "Not paid").await?;
        anna.sees("#settle-choices[aria-busy=false] #settle-times .missing").await?;

        // A field for times opens outside of the page.
        let enter = "(field => { field.value = '2020-01-01T10:00';
            field.dispatchEvent(new Event('change', { bubbles: true })) })(document.querySelector('[name=exported]'))";
        anna.evaluate(enter).await?;
        anna.sees("#settle-choices[aria-busy=false]").await?;
        show_table(&anna, "Settle 0 keys").await?;
        let row = anna.text("#settle-table tr[data-action=check]").await?;
        ensure!(row.contains("earlier attempt") && row.contains("is from 20"), "{row}");

        anna.click_named("#settle-confirm button", "Back").await?;
        state_export_time(&anna).await?;
        anna.sees("#settle-choices[aria-busy=false]").await?;
        show_table(&anna, "Settle 1 key").await?;
        ensure!(actions(&anna).await? == json!({ "ORD-1": "release" }));
        Ok(())
    })
    .await;
}
