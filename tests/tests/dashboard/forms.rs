//! Forms that change something: they send once, refuse what cannot work, and leave no stale view.

use anyhow::{Context as _, ensure};
use latchkey_core::time::micros;
use latchkey_tests::client::Client;
use latchkey_tests::scenario::{check_status, pay};
use latchkey_tests::stage::SECRET;
use latchkey_tests::wait::until;
use serde_json::json;

use super::looks::is_readable;
use super::stand::{Seat, held_once, prove};

const REASON_FIELD: &str = "dialog[open] input[list=reasons]";
const SUBMIT: &str = "dialog[open] button[type=submit]";

const COUNT_POSTS: &str = "window.posts = 0; window.realFetch = fetch;
    window.fetch = request => { posts += request.method === 'POST'; return realFetch(request) }; 0";

/// Adds `laterUs` to the browser's time, and to the store's time in each response, by which the page
/// sets its clock. The server's events have that time too, so the page has to poll.
const SHIFT_TIME: &str = r#"delete window.EventSource; window.laterUs = 0;
    window.realNow = Date.now;
    Date.now = () => realNow() + laterUs / 1000;
    window.realFetch = fetch;
    window.fetch = async request => {
        const response = await realFetch(request);
        const shift = (_, now) => `"now_us":${+now + laterUs}`;
        return new Response((await response.text()).replace(/"now_us":(\d+)/g, shift) || null, response);
    }; 0"#;

/// Waits until the page has drawn what the last input has caused.
async fn draws(seat: &Seat) -> anyhow::Result<()> {
    let frames = "new Promise(done => requestAnimationFrame(() => requestAnimationFrame(done)))";
    seat.evaluate(frames).await.map(drop)
}

async fn has_posted(seat: &Seat, times: u64) -> anyhow::Result<()> {
    draws(seat).await?;
    let posts = seat.evaluate("posts").await?;
    ensure!(posts == times, "{posts} requests instead of {times}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_form_is_sent_once_whether_the_repeat_comes_before_or_after_the_response() {
    prove(&[], async |act, visit| {
        visit.hold(act, Client::Acme, "payments", "pressed-twice").await?;
        let anna = visit.sign_in(act, "operator", "/clients?client=acme").await?;
        anna.sees(".report").await?;
        anna.fill("input[list=link-reasons]", "ticket 4711").await?;
        anna.evaluate(COUNT_POSTS).await?;
        anna.double_click(".acknowledge [type=submit]", "!!document.querySelector('#link')")
            .await?;
        has_posted(&anna, 1).await?;

        anna.click("#report-links button").await?;
        anna.fill(REASON_FIELD, "sent to the wrong address").await?;
        anna.sees(&format!("{SUBMIT}:enabled")).await?;
        let twice =
            "(form => [form.requestSubmit(), form.requestSubmit()])(document.activeElement.form)";
        anna.evaluate(twice).await?;
        anna.has_no_dialog().await?;
        has_posted(&anna, 2).await?;

        // The second Enter would close the result unread. The clock stands, as for quick fingers.
        anna.opens(act, visit, "pressed-twice", "release").await?;
        anna.fill(REASON_FIELD, "not at the bank").await?;
        anna.sees(&format!("{SUBMIT}:enabled")).await?;
        anna.evaluate("(now => Date.now = () => now)(Date.now())()").await?;
        anna.press("Enter").await?;
        anna.sees("#dialog-close:focus").await?;
        anna.press("Enter").await?;
        draws(&anna).await?;
        ensure!(anna.count("dialog[open] [data-outcome=released]").await? == 1);
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_decision_the_next_key_press_acts_on_no_other_record() {
    prove(&[], async |act, visit| {
        for name in ["intern-a", "intern-b", "intern-c"] {
            act.stage.latchkey(&["token", "create", "--name", name, "--role", "viewer"])?;
        }
        let anna = visit.sign_in(act, "operator", "/access").await?;
        let listed = "document.querySelector('#tokens')?.innerText.match(/intern-./g).length";
        anna.until("all tokens are listed", &format!("{listed} === 3")).await?;

        anna.click("button[aria-label='Revoke token of intern-b']").await?;
        anna.sees(REASON_FIELD).await?;
        anna.submit("has left", "Revoke token").await?;
        anna.until("the token has left the list", &format!("{listed} === 2")).await?;
        anna.press("Enter").await?;
        draws(&anna).await?;
        ensure!(anna.count("dialog[open]").await? == 0, "Enter acts on another token");
        anna.press("Tab").await?;
        let is_in_list = "!!document.activeElement.closest('[aria-label=Tokens]')";
        ensure!(anna.evaluate(is_in_list).await? == true, "the keyboard has lost its place");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_single_click_that_begins_and_ends_outside_closes_a_dialog() {
    prove(&[], async |act, visit| {
        let anna = visit.sign_in(act, "operator", "/access").await?;
        anna.double_click("#tokens button", "!!document.querySelector('dialog[open]')").await?;
        draws(&anna).await?;
        ensure!(anna.count(REASON_FIELD).await? == 1, "a double click closes what it opens");

        anna.fill(REASON_FIELD, "has left").await?;
        anna.drag(REASON_FIELD, -600.0).await?;
        anna.drag("dialog[open] p", 600.0).await?;
        draws(&anna).await?;
        let typed =
            anna.evaluate(&format!("document.querySelector('{REASON_FIELD}')?.value")).await?;
        ensure!(typed == "has left", "the field has {typed}");

        anna.click_at(20.0, 20.0).await?;
        anna.has_no_dialog().await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_response_that_no_client_can_use_is_refused_until_it_is_corrected() {
    prove(&[], async |act, visit| {
        visit.hold(act, Client::Acme, "payments", "redirected").await?;
        let anna = visit.sign_in(act, "operator", "/").await?;
        anna.opens(act, visit, "redirected", "resolve").await?;
        anna.click("dialog[open] input[name=replays][value=true]").await?;
        anna.fill("dialog[open] textarea", r#"{"paid": true"#).await?;
        anna.submit("charged", "Resolve").await?;
        anna.sees_text("dialog[open] [role=alert]", "invalid JSON").await?;
        anna.sees_named("dialog[open] [role=alert] .notice-title", "Not accepted").await?;

        anna.fill("dialog[open] textarea", r#"{"paid": true}"#).await?;
        anna.fill("dialog[open] input[name=status]", "303").await?;
        anna.click(SUBMIT).await?;
        anna.sees_text("dialog[open] [role=alert]", "Add a location").await?;
        is_readable(&anna, "dialog-redirect").await?;

        anna.fill("dialog[open] input[name=location]", "/orders/17").await?;
        anna.click(SUBMIT).await?;
        anna.sees("[data-outcome=resolved]").await?;
        let retry = act.send(&held_once("payments", "redirected")).await?;
        check_status(&retry, 303)?;
        ensure!(retry.header("location") == Some("/orders/17"));
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn resolve_is_not_offered_without_the_secret_and_says_why() {
    let secret_file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&secret_file, SECRET).unwrap();
    let flag: &str = format!("--secret-file={}", secret_file.path().display()).leak();

    prove(vec![flag].leak(), async |act, visit| {
        visit.hold(act, Client::Acme, "payments", "no-secret").await?;
        // The token is signed with the gateways' secret, which the server then no longer has.
        std::fs::write(&secret_file, SECRET.replace('0', "f"))?;
        let anna = visit.sign_in(act, "operator", "/in-flight").await?;

        anna.click("#keys tbody input[type=checkbox]").await?;
        anna.sees_named(".selection-bar button:enabled", "Release\u{2026}").await?;
        ensure!(anna.text(".selection-bar button:disabled").await? == "Resolve\u{2026}");
        anna.sees_text("#bar-why", "secret").await?;

        anna.click("#keys a.key-link").await?;
        anna.sees("button[data-act=resolve]:disabled").await?;
        anna.sees("button[data-act=release]:enabled").await?;
        anna.sees_text("#why-resolve", "secret").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_counts_of_keys_change_together_with_the_list() {
    prove(&[], async |act, visit| {
        for name in ["counted-one", "counted-two", "counted-three"] {
            visit.hold(act, Client::Acme, "payments", name).await?;
        }
        let anna = visit.arrive(act, "operator", "/in-flight").await?;
        // The server's events would correct a count sooner or later.
        anna.evaluate("delete window.EventSource").await?;
        anna.sign_in().await?;

        for left in [2, 1] {
            anna.click("#keys tbody input[type=checkbox]").await?;
            anna.click_named(".selection-bar button", "Resolve\u{2026}").await?;
            anna.sees(REASON_FIELD).await?;
            anna.submit("charged", "Resolve").await?;
            anna.lists(left).await?;
            draws(&anna).await?;
            let counts = "['.pages p', '.side .count'].map(it => parseInt(document.querySelector(it).innerText))";
            let counts = anna.evaluate(counts).await?;
            ensure!(counts == json!([left, left]), "{counts} for {left} keys");
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_dialog_allows_a_release_once_the_wait_has_ended() {
    prove(&[], async |act, visit| {
        for name in ["hung-up-one", "hung-up-two"] {
            act.send(&pay("/payments/commit-then-close", name)).await?;
        }
        visit.hold(act, Client::Acme, "payments", "ready").await?;
        let sign_in = async || {
            let seat = visit.arrive(act, "operator", "/in-flight").await?;
            seat.evaluate(SHIFT_TIME).await?;
            seat.sign_in().await?;
            seat.lists(3).await?;
            anyhow::Ok(seat)
        };

        let anna = sign_in().await?;
        anna.click("#stuck-groups li button").await?;
        anna.fill(REASON_FIELD, "not at the bank").await?;
        anna.sees_named(&format!("{SUBMIT}:disabled"), "Release").await?;
        anna.evaluate("laterUs = 600e6").await?;
        anna.sees(&format!("{SUBMIT}:enabled")).await?;
        anna.sees_named(SUBMIT, "Release up to 2 keys").await?;
        let text = anna.text("dialog[open]").await?;
        ensure!(!text.contains("may still be working"), "{text}");

        // A release that can already be confirmed grows only if you say so.
        let anna = sign_in().await?;
        anna.click("#keys thead input[type=checkbox]").await?;
        anna.click_named(".selection-bar button", "Release\u{2026}").await?;
        anna.sees_named(SUBMIT, "Release up to 1 key").await?;
        anna.evaluate("laterUs = 600e6").await?;
        anna.sees("#ended-waits").await?;
        ensure!(anna.text(SUBMIT).await? == "Release up to 1 key");
        anna.click("#ended-waits button").await?;
        anna.sees_named(SUBMIT, "Release up to 3 keys").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_checkbox_that_overrides_a_wait_says_so() {
    prove(&[], async |act, visit| {
        act.send(&pay("/payments/commit-then-close", "hung-up")).await?;
        let anna = visit.sign_in(act, "operator", "/").await?;
        anna.opens(act, visit, "hung-up", "release").await?;
        let label = anna.text("label:has(input[value=still_working])").await?;
        ensure!(label.starts_with("Go ahead without waiting."), "{label}");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_page_keeps_showing_a_deleted_key() {
    prove(&[], async |act, visit| {
        check_status(&act.send(&pay("/payments", "deleted")).await?, 201)?;
        let anna = visit.sign_in(act, "operator", "/").await?;
        let path = format!("/keys/{}", visit.identity(act, &anna.token, "deleted").await?);
        let ben = visit.sign_in(act, "viewer", &path).await?;
        ben.sees(".decision").await?;
        until("the key has rested for long enough to be deleted", async || {
            let key = visit.api(act, &anna.token, &path, None).await?;
            let last = key["timeline"].as_array().and_then(|all| all.last()?["at_us"].as_u64());
            let rested_at_us = last.context("no timeline")? + micros(latchkey_core::record::REST);
            Ok((key["now_us"].as_u64() > Some(rested_at_us)).then_some(()))
        })
        .await?;

        anna.opens(act, visit, "deleted", "forget").await?;
        anna.submit("a test payment", "Delete").await?;
        anna.sees("[data-outcome=forgotten]").await?;
        anna.close().await?;
        anna.sees_named(".empty-title", "No open keys").await?;

        ben.sees_named(".empty-title", "Key not found").await?;
        ensure!(ben.count(".decision").await? == 0);
        Ok(())
    })
    .await;
}
