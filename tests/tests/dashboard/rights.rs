//! Roles, sessions, proposals and links, and how each of them ends.

use std::cell::Cell;

use anyhow::{Context as _, ensure};
use hyper::Method;
use latchkey_tests::client::{Client, Request};
use latchkey_tests::scenario::{Act, check_status, pay, pay_without_key};
use latchkey_tests::stage::{Options, Setup, StoreKind};
use latchkey_tests::wait::until;
use serde_json::Value;

use super::looks::is_readable;
use super::stand::{Seat, Visit, held_once, prove, prove_with};

/// Checks that nothing can be done with a held key, and that each button says why.
async fn can_do_nothing(
    act: &Act<'_>,
    visit: &Visit,
    seat: &Seat,
    because: &str,
) -> anyhow::Result<()> {
    seat.lists(1).await?;
    seat.click("#keys tbody input[type=checkbox]").await?;
    seat.sees(".selection-bar").await?;
    ensure!(seat.text(".selection-bar").await?.contains(because), "the selection says not why");
    let off = "document.querySelector('.selection-bar button[aria-describedby]').disabled";
    ensure!(seat.evaluate(off).await? == true, "a selection can be released");
    seat.press("r").await?;
    seat.press("Escape").await?;
    seat.until("nothing is selected", "!document.querySelector('.selection-bar')").await?;
    seat.click("#keys a.key-link").await?;
    seat.sees("button[data-act=resolve]").await?;
    let buttons = "[...document.querySelectorAll('button[data-act]')].map(it => [it.dataset.act, \
                   it.disabled, document.getElementById(it.getAttribute('aria-describedby'))?.innerText])";
    let buttons = seat.evaluate(buttons).await?;
    let buttons = buttons.as_array().context("no buttons")?;
    ensure!(buttons.len() == 2, "{buttons:?}");
    for button in buttons {
        ensure!(button[1] == true, "{button} can be pressed");
        let why = button[2].as_str().unwrap_or_default();
        ensure!(why.contains(because), "{button}");
    }
    seat.press("r").await?;
    seat.evaluate("new Promise(done => requestAnimationFrame(() => requestAnimationFrame(done)))")
        .await?;
    seat.has_no_dialog().await?;
    let audit = visit.api(act, &seat.token, "/audit?action=release", None).await?;
    ensure!(audit["entries"].as_array().is_none_or(Vec::is_empty), "{audit}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_viewer_sees_disabled_actions_with_a_reason() {
    prove(&[], async |act, visit| {
        visit.hold(act, Client::Acme, "payments", "seen").await?;
        let ben = visit.sign_in(act, "viewer", "/in-flight").await?;
        can_do_nothing(act, visit, &ben, "You have view-only access").await?;
        ensure!(ben.count(".banner").await? == 0, "the server is not read-only");
        Ok(())
    })
    .await;
}

const READ_ONLY: [&str; 3] = ["--admin-read-only", "--admin-environment", "production"];

#[tokio::test(flavor = "multi_thread")]
async fn a_read_only_server_disables_all_actions() {
    prove(&READ_ONLY, async |act, visit| {
        visit.hold(act, Client::Acme, "payments", "read-only").await?;
        let anna = visit.sign_in(act, "operator", "/in-flight").await?;
        anna.sees(".banner").await?;
        ensure!(anna.text(".environment").await?.contains("production"));
        anna.until("the title has it", "document.title.endsWith(' · production')").await?;
        can_do_nothing(act, visit, &anna, "Read-only mode").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn signing_in_again_returns_to_the_same_page() {
    prove(&[], async |act, visit| {
        visit.hold(act, Client::Acme, "payments", "kept-open").await?;
        let anna = visit.sign_in(act, "operator", "/in-flight?state=held").await?;
        anna.lists(1).await?;

        let listed: Value =
            serde_json::from_str(&act.stage.latchkey(&["token", "list", "--json"])?)?;
        let tokens = listed["tokens"].as_array().or_else(|| listed.as_array());
        let id = tokens.and_then(|all| all.first()).and_then(|it| it["id"].as_str());
        let id = id.with_context(|| listed.to_string())?;
        act.stage.latchkey(&["token", "revoke", id])?;
        anna.sees("form input[name=token]").await?;
        ensure!(anna.count("#keys").await? == 0, "what was shown is still there");
        anna.sign_in_with(&anna.token).await?;
        anna.sees_text("[role=alert]", "revoked").await?;

        let token = visit.token(act, "viewer")?;
        anna.sign_in_with(&token).await?;
        anna.lists(1).await?;
        ensure!(anna.address().await? == format!("{}/in-flight?state=held", visit.url));

        anna.click_named("button", "Sign out").await?;
        anna.sees("form input[name=token]").await?;
        anna.reload().await?;
        anna.sees("form input[name=token]").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_operator_approves_a_result_and_ends_the_first_ones_access() {
    let rule = |setup: &mut Setup| {
        setup.rule("payments")["second_person"] = true.into();
        Ok(())
    };
    prove_with(Options::on(StoreKind::Redis), rule, async |act, visit| {
        visit.hold(act, Client::Acme, "payments", "four-eyes").await?;
        let anna = visit.sign_in(act, "operator", "/in-flight").await?;
        anna.click("#keys a.key-link").await?;
        anna.click("button[data-act=resolve]").await?;
        anna.click("input[name=replays][value=true]").await?;
        anna.click("dialog[open] textarea").await?;
        anna.type_keys("4711").await?;
        anna.submit("charged", "Resolve").await?;
        anna.sees("[data-outcome=needs_approval]").await?;
        anna.close().await?;
        anna.sees("#approve[disabled]").await?;
        check_status(&act.send(&held_once("payments", "four-eyes")).await?, 409)?;

        let ben = visit.sign_in_as_operator(act, "ben", "/in-flight").await?;
        ben.click("#keys a.key-link").await?;
        ben.click("#approve").await?;
        ben.sees_text("dialog[open] pre", "4711").await?;
        ben.submit("checked", "Resolve").await?;
        ben.sees("[data-outcome=resolved]").await?;
        ben.close().await?;
        ensure!(*act.send(&held_once("payments", "four-eyes")).await?.body == *b"4711");

        ben.follow("Access").await?;
        for (table, button, rows) in [("sessions", "End session", 1), ("tokens", "Revoke token", 2)]
        {
            ben.click(&format!("#{table} button:not([aria-label$=ben])")).await?;
            ben.submit("has left", button).await?;
            ben.until(
                "it is gone",
                &format!("document.querySelectorAll('#{table} tbody tr').length == {rows}"),
            )
            .await?;
            anna.sees("form input[name=token]").await?;
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_overview_leads_a_second_operator_to_the_keys_that_wait_for_them() {
    let rule = |setup: &mut Setup| {
        setup.rule("payments")["second_person"] = true.into();
        Ok(())
    };
    prove_with(Options::on(StoreKind::Redis), rule, async |act, visit| {
        for name in ["four-eyes", "nobody-looked"] {
            visit.hold(act, Client::Acme, "payments", name).await?;
        }
        let anna = visit.sign_in(act, "operator", "/").await?;
        anna.opens(act, visit, "four-eyes", "release").await?;
        anna.submit("not at the bank", "Release").await?;
        anna.sees("[data-outcome=needs_approval]").await?;

        let ben = visit.sign_in_as_operator(act, "ben", "/").await?;
        ben.click_named(".verdict a", "1 proposal needs approval").await?;
        ben.lists(1).await?;
        ben.sees_named("#keys a.key-link", "four-eyes").await?;
        ben.sees_named("#keys .second-line", "Needs approval").await?;
        ben.choose("select[aria-label=State]", "stuck").await?;
        ben.lists(2).await?;
        ensure!(ben.count("#keys .proposed").await? == 1);
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proposal_is_withdrawn_by_its_author_and_declined_by_another_operator() {
    let rule = |setup: &mut Setup| {
        setup.rule("payments")["second_person"] = true.into();
        Ok(())
    };
    prove_with(Options::on(StoreKind::Redis), rule, async |act, visit| {
        visit.hold(act, Client::Acme, "payments", "four-eyes").await?;
        let anna = visit.sign_in(act, "operator", "/").await?;
        let ben = visit.sign_in_as_operator(act, "ben", "/in-flight").await?;
        ben.click("#keys a.key-link").await?;
        for (seat, button) in [(&anna, "Withdraw"), (&ben, "Decline")] {
            anna.opens(act, visit, "four-eyes", "release").await?;
            anna.submit("not at the bank", "Release").await?;
            anna.sees("[data-outcome=needs_approval]").await?;
            seat.reload().await?;
            seat.click_named("#proposal button", button).await?;
            seat.sees("dialog[open] input[list=reasons]").await?;
            seat.submit("the bank has found it", button).await?;
            seat.until("the proposal is gone", "!document.querySelector('#proposal')").await?;
            check_status(&act.send(&held_once("payments", "four-eyes")).await?, 409)?;
        }
        ben.follow("Audit log").await?;
        ben.sees_named("#audit td", "Withdraw proposal").await?;
        ben.sees_named("#audit td", "Decline proposal").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reports_link_shows_one_namespace_until_it_is_revoked() {
    let namespaces = Cell::new(["europe", "asia"]);
    let own_namespace = |setup: &mut Setup| {
        let [own, next] = namespaces.get();
        namespaces.set([next, own]);
        setup.filter["namespace"] = own.into();
        Ok(())
    };
    let options = Options { gateways: 2, ..Options::on(StoreKind::Redis) };
    prove_with(options, own_namespace, async |act, visit| {
        for gateway in act.stage.gateways() {
            check_status(&pay("/payments", "reused").send(gateway.address()).await?, 201)?;
            let other_order = pay_without_key("/payments", "other").key("reused");
            check_status(&other_order.send(gateway.address()).await?, 422)?;
        }
        let anna = visit.sign_in(act, "operator", "/clients?client=acme").await?;
        anna.sees_named(".report h3", "Key reused: 2 requests").await?;
        anna.choose("select[aria-label=Namespace]", "asia").await?;
        anna.sees_named(".report h3", "Key reused: 1 request").await?;
        anna.fill("input[list=link-reasons]", "ticket 4711").await?;
        anna.press("Enter").await?;
        anna.sees_named("#report-links td", "asia").await?;
        is_readable(&anna, "client-links").await?;
        // Not with the browser, whose pages must not meet errors.
        let (link, admin) = (anna.text("#link code").await?, act.stage.admin());
        let path = link.strip_prefix(&visit.url).context("the link leads elsewhere")?;
        let open = Request::new(Method::GET, path).header("host", admin.to_string());
        let page = open.send(admin).await?;
        ensure!(String::from_utf8_lossy(&page.body).contains("Key reused: 1 request"));

        anna.click("#report-links button").await?;
        anna.sees("dialog[open] input[list=reasons]").await?;
        anna.submit("sent to the wrong address", "Revoke link").await?;
        anna.until("the link is gone", "!document.querySelector('#report-links, #link')").await?;
        check_status(&open.send(admin).await?, 404)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expired_token_says_so_in_the_list_and_at_the_sign_in() {
    prove(&[], async |act, visit| {
        let create = ["token", "create", "--name", "intern", "--role", "viewer", "--expires", "1s"];
        let token = act.stage.latchkey(&create)?;
        let anna = visit.arrive(act, "operator", "/access").await?;
        until("the token has expired", async || {
            let me = visit.api(act, token.trim(), "/me", None).await?;
            Ok((me["status"] == 401).then_some(()))
        })
        .await?;
        anna.sign_in_with(token.trim()).await?;
        anna.sees("[role=alert]").await?;
        let refusal = anna.text("[role=alert]").await?;
        ensure!(refusal.contains("expired"), "{refusal}");

        anna.sign_in().await?;
        anna.sees_named("#tokens .badge", "Expired").await?;
        ensure!(anna.text("#tokens tr:has(.badge.bad) th").await?.trim() == "intern");
        is_readable(&anna, "access-expired").await
    })
    .await;
}
