//! After a bad deploy: groups of stuck keys, their filters, and what a key's page says to look up.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use latchkey_tests::client::Request;
use latchkey_tests::scenario::{Act, OUTCOME_UNKNOWN, check_problem, check_status, pay};
use latchkey_tests::stage::{Options, Setup, StoreKind};
use serde_json::{Value, json};

use super::looks::is_readable;
use super::stand::{Seat, Visit, held_once, prove_with, route_by_header, with_labels};

/// Longer than the shortest pause that ends a group.
const PAUSE: Duration = Duration::from_secs(35);

const GROUPS: &str = "#stuck-groups li";

/// One rule guards a whole API.
fn api(setup: &mut Setup) -> anyhow::Result<()> {
    setup.rule("payments")["match"]["path_prefix"] = json!("/v1/");
    route_by_header(setup, "flaky")?;
    route_by_header(setup, "commit-then-close")
}

/// A request whose first attempt gets `status`.
fn failing(path: &str, status: u16, key: &str) -> Request {
    pay(&format!("{path}?status={status}&times=1"), key).header("x-behaviour", "flaky")
}

/// Leaves `count` stuck keys, each with another id in place of `{id}`. Returns their requests.
async fn incident(
    act: &Act<'_>,
    name: &str,
    endpoint: &str,
    status: u16,
    count: usize,
) -> anyhow::Result<Vec<Request>> {
    let mut requests = Vec::new();
    for number in 0..count {
        let path = endpoint.replace("{id}", &(7_000 + number).to_string());
        let request = failing(&path, status, &format!("{name}-{number}"));
        check_status(&act.send(&request).await?, status)?;
        requests.push(request);
    }
    Ok(requests)
}

/// The state and the revision of each stuck key, by the client's key.
async fn stuck_keys(
    act: &Act<'_>,
    visit: &Visit,
    seat: &Seat,
) -> anyhow::Result<BTreeMap<String, Value>> {
    let list = visit.api(act, &seat.token, "/keys?stuck=true", None).await?;

    let mut keys = BTreeMap::new();
    for key in list["keys"].as_array().context("no keys")? {
        let name = key["key"].as_str().context("no name")?.to_owned();
        keys.insert(name, json!([key["state"], key["revision"]]));
    }
    Ok(keys)
}

async fn has_groups(seat: &Seat, count: usize) -> anyhow::Result<()> {
    let shown = format!("document.querySelectorAll('{GROUPS}').length === {count}");
    seat.until(&format!("{count} groups are shown"), &shown).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn one_incident_is_released_in_three_clicks_and_no_other_key_changes() {
    prove_with(Options::on(StoreKind::Redis), api, async |act, visit| {
        // Only their time tells the older keys from those of the incident.
        let messages = "/v1/chats/{id}/messages";
        let older = incident(act, "older", messages, 500, 3).await?;
        tokio::time::sleep(PAUSE).await;
        let deployed = incident(act, "deploy", messages, 500, 6).await?;
        let other = incident(act, "other", "/v1/servers/{id}/reboot", 500, 4).await?;

        let anna = visit.sign_in(act, "operator", "/").await?;
        anna.click_named(".verdict a", "13 stuck keys need a decision").await?;
        has_groups(&anna, 3).await?;
        let title = anna.text("#group-0").await?;
        ensure!(title.starts_with("POST /v1/chats/{id}/messages, 500, "), "{title}");
        ensure!(title.ends_with(", 6 keys"), "{title}");
        is_readable(&anna, "in-flight-groups").await?;

        anna.click("#stuck-groups li:first-child button").await?;
        anna.sees_text("#selected-groups", ", 6 keys").await?;
        ensure!(anna.count("#selected-groups li, #selected-groups .notice").await? == 1);
        let late = incident(act, "late", messages, 500, 1).await?;
        let mut untouched = stuck_keys(act, visit, &anna).await?;
        untouched.retain(|name, _| !name.starts_with("deploy-"));
        ensure!(untouched.len() == 8, "{untouched:?}");

        anna.type_keys("the deploy failed before any work").await?;
        is_readable(&anna, "dialog-group").await?;
        anna.click_named("dialog[open] button", "Release up to 6 keys").await?;
        anna.sees_named("#result [role=status]", "6 released.").await?;
        anna.has_no_dialog().await?;
        anna.lists(8).await?;
        is_readable(&anna, "in-flight-released").await?;

        let now = stuck_keys(act, visit, &anna).await?;
        ensure!(now == untouched, "{now:?}");
        for request in &deployed {
            check_status(&act.send(request).await?, 201)?;
        }
        for request in older.iter().chain(&other).chain(&late) {
            check_problem(&act.send(request).await?, 409, OUTCOME_UNKNOWN)?;
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_selection_shows_its_groups_and_leaves_out_the_keys_that_must_wait() {
    prove_with(Options::on(StoreKind::Redis), api, async |act, visit| {
        for name in ["chats", "files", "jobs", "teams", "users"] {
            incident(act, name, &format!("/v1/{name}"), 500, 1).await?;
        }
        for key in ["hung-up-one", "hung-up-two"] {
            act.send(&pay("/v1/servers", key).header("x-behaviour", "commit-then-close")).await?;
        }

        let anna = visit.sign_in(act, "operator", "/in-flight").await?;
        anna.sees_text(GROUPS, "2 of them must wait for up to").await?;
        has_groups(&anna, 5).await?;
        is_readable(&anna, "in-flight-folded-groups").await?;
        anna.click_named("#stuck-groups button", "Show all 6 groups").await?;
        has_groups(&anna, 6).await?;

        anna.click("#keys thead input[type=checkbox]").await?;
        anna.click_named(".selection-bar button", "Release\u{2026}").await?;
        anna.sees_text("#selected-groups .notice", "These keys are in 6 groups").await?;
        anna.sees_text("#still-working", "2 of 7 keys must still wait").await?;
        is_readable(&anna, "dialog-several-groups").await?;
        anna.submit("none is in the log", "Release up to 5 keys").await?;
        anna.sees_named("#result [role=status]", "5 released.").await?;
        has_groups(&anna, 1).await?;

        let viewer = visit.sign_in(act, "viewer", "/in-flight").await?;
        has_groups(&viewer, 1).await?;
        ensure!(viewer.count("#stuck-groups li button").await? == 0, "a viewer can release");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_filter_of_a_groups_link_is_visible_and_can_be_removed() {
    prove_with(Options::on(StoreKind::Redis), api, async |act, visit| {
        incident(act, "chat", "/v1/chats/{id}/messages", 500, 3).await?;
        incident(act, "server", "/v1/servers/{id}/reboot", 502, 2).await?;
        let anna = visit.sign_in(act, "operator", "/in-flight").await?;
        anna.lists(5).await?;

        anna.click("#group-0").await?;
        anna.lists(3).await?;
        let filters = "new URLSearchParams(location.search).size";
        ensure!(anna.evaluate(filters).await? == anna.count(".active-filters button").await?);
        let command = "document.querySelector('.shell-line code').textContent";
        let command = anna.evaluate(command).await?.to_string();
        for flag in ["--path '/v1/chats/{id}/messages'", "--status 500", "--since ", "--until "] {
            ensure!(command.contains(flag), "{command}");
        }
        is_readable(&anna, "in-flight-group").await?;

        for name in ["Path", "Status", "Until", "Earlier unknown attempt", "Namespace"] {
            let button = format!(".active-filters [aria-label^='Remove filter {name}:']");
            anna.click(&button).await?;
            let is_gone = format!("!document.querySelector({})", json!(button));
            anna.until("the filter is gone", &is_gone).await?;
        }
        anna.lists(5).await?;

        anna.fill("form.filters input[name=status]", "502").await?;
        anna.press("Enter").await?;
        anna.lists(2).await?;
        anna.fill("form.filters input[name=path]", "/v1/servers/7001/reboot").await?;
        anna.press("Enter").await?;
        anna.lists(1).await?;

        // A picker opens outside of the page, where the tests' events do not reach it.
        let pick = "(field => { field.value = '2999-01-01T00:00:05'; \
            field.dispatchEvent(new Event('change', { bubbles: true })) })\
            (document.querySelector('form.filters input[name=since]'))";
        anna.evaluate(pick).await?;
        anna.sees_named(".empty-title", "No keys match these filters").await?;
        anna.sees_text(".active-filters", "Since: 2999-01-01 00:00:05").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stored_errors_of_one_endpoint_and_client_run_again() {
    prove_with(Options::on(StoreKind::Redis), api, async |act, visit| {
        let chats = incident(act, "chat", "/v1/chats/{id}/messages", 404, 2).await?;
        let servers = incident(act, "server", "/v1/servers/{id}/reboot", 404, 1).await?;
        check_status(&act.send(&servers[0]).await?, 404)?;

        let anna = visit.sign_in(act, "operator", "/stored-errors").await?;
        anna.click("#stored-errors button").await?;
        let field = |place: usize| format!("dialog[open] .filters label:nth-child({place}) input");
        anna.fill(&field(4), "/v1/chats/{id}/messages").await?;
        for (method, client, found) in
            [("PUT", "acme", "No key"), ("POST", "globex", "No key"), ("POST", "acme", "2 keys")]
        {
            anna.fill(&field(3), method).await?;
            anna.fill(&field(6), client).await?;
            anna.click_named("dialog[open] button", "Preview").await?;
            anna.sees_text("dialog[open] [role=status]", &format!("{found} can run again")).await?;
        }
        anna.fill("dialog[open] input[list=rerun-reasons]", "bad deploy").await?;
        anna.press("Enter").await?;
        anna.sees_text("dialog[open] [role=status]", "Deleted 2 keys").await?;

        check_status(&act.send(&chats[0]).await?, 201)?;
        check_status(&act.send(&servers[0]).await?, 404)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_keys_page_leads_with_what_a_person_can_look_up() {
    let only_payments_have_labels = |setup: &mut Setup| {
        with_labels(setup)?;
        setup.rule("direct").as_object_mut().context("no rule")?.remove("label");
        Ok(())
    };
    prove_with(Options::on(StoreKind::Redis), only_payments_have_labels, async |act, visit| {
        for (book, key) in [("payments", "with-label"), ("direct", "without-label")] {
            check_status(&act.send(&held_once(book, key)).await?, 500)?;
        }
        let anna = visit.sign_in(act, "operator", "/").await?;
        let open = async |key: &str| {
            let identity = visit.identity(act, &anna.token, key).await?;
            anna.goto(&format!("{}/keys/{identity}", visit.url)).await?;
            anna.sees("#lookup").await?;
            anna.text(".decision").await
        };

        let text = open("with-label").await?;
        let mut rest = text.as_str();
        for part in [
            "POST /payments/flaky",
            "with-label",
            "acme",
            "Last attempt",
            "Request ID",
            "Key that your service got",
            "try the same search for a request that succeeded",
            "No, let the client retry",
        ] {
            (_, rest) = rest.split_once(part).with_context(|| format!("{part}: {text}"))?;
        }
        ensure!(anna.count("#label-advice").await? == 0, "it asks for a second label");
        is_readable(&anna, "key-labelled").await?;

        let text = open("without-label").await?.to_lowercase().replace("payments.example", "");
        anna.sees_named("#label-advice code", "\"label_repeats\": true").await?;
        ensure!(text.matches("unknown").count() == 1, "{text}");
        for word in ["paid", "pay", "provider", "order"] {
            ensure!(!text.contains(word), "{word}: {text}");
        }

        let slow = pay("/payments/on-approval", "too-early");
        let first = act.send_for_later(&slow);
        act.begun("too-early", 1).await?;
        check_status(&act.send(&slow).await?, 409)?;
        open("too-early").await?;
        act.stage.approve("too-early").await?;
        check_status(&act.get(first).await?, 201)?;
        anna.sees_named(".state-line .badge", "Succeeded").await?;
        anna.sees_text("#why-rejected", "the first request had not finished yet").await?;
        ensure!(anna.count("#try-a-success").await? == 0, "a finished key asks for a search");
        Ok(())
    })
    .await;
}
