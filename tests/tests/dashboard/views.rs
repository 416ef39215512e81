//! Navigation: filters, the keyboard, and addresses.

use anyhow::ensure;
use latchkey_tests::client::Client;
use latchkey_tests::wait::until;
use serde_json::json;

use super::stand::{Seat, prove};

/// The identities of the rows, in their order.
const ROWS: &str =
    "[...document.querySelectorAll('#keys tbody tr')].map(it => it.dataset.identity)";

/// The field of a filter.
fn field(label: &str) -> String {
    format!("form.filters select[aria-label='{label}']")
}

#[tokio::test(flavor = "multi_thread")]
async fn filters_are_in_the_address_and_survive_a_reload() {
    prove(&[], async |act, visit| {
        visit.hold(act, Client::Acme, "payments", "of-acme").await?;
        visit.hold(act, Client::Globex, "direct", "of-globex").await?;
        let anna = visit.sign_in(act, "operator", "/in-flight").await?;
        anna.lists(2).await?;
        anna.choose(&field("Rule"), "direct").await?;
        anna.lists(1).await?;
        anna.choose(&field("State"), "held").await?;
        anna.until("the address has both", "location.search === '?state=held&rule=direct'").await?;
        anna.reload().await?;
        anna.lists(1).await?;
        anna.until(
            "the filters are filled in",
            &format!("document.querySelector(\"{}\")?.value === 'direct'", field("Rule")),
        )
        .await?;

        let shared = anna.address().await?;
        let path = shared.strip_prefix(&visit.url).unwrap_or_default();
        let ben = visit.sign_in(act, "viewer", path).await?;
        ben.lists(1).await?;
        ensure!(ben.evaluate(ROWS).await? == anna.evaluate(ROWS).await?);

        anna.choose(&field("State"), "lost").await?;
        anna.sees_named(".empty-title", "No keys match these filters").await?;
        anna.choose(&field("State"), "held").await?;
        anna.lists(1).await?;
        anna.evaluate("history.back()").await?;
        anna.sees_named(".empty-title", "No keys match these filters").await?;
        anna.click_named("form.filters button", "Clear filters").await?;
        anna.lists(2).await?;
        ensure!(anna.address().await? == format!("{}/in-flight", visit.url));
        Ok(())
    })
    .await;
}

/// Where the keyboard's row is.
async fn is_at(seat: &Seat, row: usize) -> anyhow::Result<()> {
    let rows = "[...document.querySelectorAll('#keys tbody tr')]";
    let there = format!(
        "{rows}.map(it => it.getAttribute('aria-current') === 'true').indexOf(true) === {row}"
    );
    seat.until(&format!("the keyboard is at row {row}"), &there).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn everything_is_reached_by_the_keyboard() {
    prove(&[], async |act, visit| {
        for name in ["key-one", "key-two", "key-three"] {
            visit.hold(act, Client::Acme, "payments", name).await?;
        }
        let anna = visit.sign_in(act, "operator", "/in-flight").await?;
        anna.lists(3).await?;
        for (key, row) in [("j", 0), ("j", 1), ("k", 0), ("j", 1)] {
            anna.press(key).await?;
            is_at(&anna, row).await?;
        }
        anna.press("x").await?;
        anna.sees_named(".selection-bar p", "1 key selected").await?;
        anna.press("r").await?;
        anna.sees("dialog[open] .preview").await?;
        ensure!(anna.count("dialog[open] .preview li").await? == 1);
        anna.press("Escape").await?;
        anna.has_no_dialog().await?;
        anna.sees(".selection-bar").await?;
        anna.press("Escape").await?;
        anna.until("nothing is selected", "!document.querySelector('.selection-bar')").await?;

        anna.press("?").await?;
        anna.sees("dialog[open] dl.keys").await?;
        anna.press("j").await?;
        is_at(&anna, 1).await?;
        anna.press("Escape").await?;
        anna.has_no_dialog().await?;
        anna.press("j").await?;
        is_at(&anna, 2).await?;
        let third = anna.evaluate(&format!("{ROWS}[2]")).await?;
        anna.press("Enter").await?;
        anna.sees(".timeline li").await?;
        let address = anna.address().await?;
        ensure!(third.as_str().is_some_and(|third| address.ends_with(third)), "{address}");
        // A key press alone changed nothing.
        let audit = visit.api(act, &anna.token, "/audit?action=release", None).await?;
        ensure!(audit["entries"] == json!([]), "{audit}");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_is_found_by_what_its_client_knows() {
    prove(&[], async |act, visit| {
        visit.hold(act, Client::Globex, "payments", "asked-for").await?;
        let anna = visit.sign_in(act, "operator", "/gateways").await?;
        let identity = visit.find(act, &anna.token, "globex", "asked-for").await?;
        let identity = identity["identity"].as_str().unwrap_or_default();
        anna.press("/").await?;
        anna.sees("dialog[open] input").await?;
        // In a text field, shortcuts are normal characters.
        for key in ["/", "r", "?"] {
            anna.press(key).await?;
        }
        anna.until("it was written", "document.activeElement.value === '/r?'").await?;
        anna.fill("dialog[open] input[name=find]", "ked-fo").await?;
        anna.click_named("dialog[open] button", "Find").await?;
        anna.click_named(".found a", "asked-for").await?;
        anna.sees(".timeline li").await?;
        let address = anna.address().await?;
        ensure!(address.ends_with(&format!("/keys/{identity}")), "{address}");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_search_starts_empty_and_finds_a_key_a_client_or_a_rejected_request() {
    prove(&[], async |act, visit| {
        let anna = visit.sign_in(act, "viewer", "/").await?;
        for (client, name) in [(Client::Acme, "order1002"), (Client::Globex, "order1004")] {
            visit.hold(act, client, "payments", name).await?;
            anna.type_keys(&format!("/{name}")).await?;
            anna.press("Enter").await?;
            anna.sees_named("#heading", name).await?;
        }
        // The second search begins on the first client's report.
        for (client, name) in [("acme", "order1002"), ("globex", "order1004")] {
            until("the client has a report", async || {
                let report =
                    visit.api(act, &anna.token, &format!("/report?client={client}"), None).await?;
                Ok(report["rejected"].get(0).map(|_| ()))
            })
            .await?;
            anna.type_keys(&format!("/{client}")).await?;
            anna.press("Enter").await?;
            anna.sees_named(".found a", name).await?;
            anna.click("#found-client a").await?;
            anna.has_no_dialog().await?;
            anna.sees_text(".report h2", client).await?;
        }
        anna.sees(".report [data-label='Request ID']").await?;
        let rejected = anna.text(".report [data-label='Request ID']").await?;
        anna.press("/").await?;
        anna.write(&rejected).await?;
        anna.press("Enter").await?;
        anna.sees_text("dialog[open] [role=status]", "was rejected").await?;
        anna.sees_named(".found a", "order1004").await?;
        super::looks::is_readable(&anna, "dialog-found").await
    })
    .await;
}

const BASE: [&str; 2] = ["--admin-base-path", "/ops/latchkey"];

#[tokio::test(flavor = "multi_thread")]
async fn a_link_to_a_key_works_under_a_base_path_and_after_a_reload() {
    prove(&BASE, async |act, visit| {
        visit.hold(act, Client::Acme, "payments", "deep").await?;
        let token = visit.token(act, "viewer")?;
        let identity = visit.identity(act, &token, "deep").await?;
        let path = format!("/keys/{identity}");
        let anna = visit.sign_in(act, "operator", &path).await?;
        anna.sees(".timeline li").await?;
        anna.reload().await?;
        anna.sees(".timeline li").await?;
        ensure!(anna.address().await? == format!("{}{path}", visit.url));
        for name in ["Open keys", "Rejections", "Retry budgets", "Gateways", "Audit log", "Access"]
        {
            anna.follow(name).await?;
            anna.reload().await?;
            anna.sees_named("#heading", name).await?;
        }
        anna.evaluate("history.back()").await?;
        anna.sees_named("#heading", "Audit log").await?;
        anna.press("?").await?;
        anna.sees("dialog[open]").await?;
        Ok(())
    })
    .await;
}
