//! How sessions and links end, and what the next user of a tab finds.

use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context as _, ensure};
use hyper::Method;
use latchkey_tests::client::{Client, Request};
use latchkey_tests::scenario::{Act, check_status};
use latchkey_tests::stage::{Options, StoreKind};
use serde_json::json;

use super::looks::is_readable;
use super::shifted_clock::Clock;
use super::stand::{prove, prove_with};

const SIGN_IN_FORM: &str = "form input[name=token]";

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_sign_out_and_a_refused_shortcut_are_shown() {
    prove(&[], async |act, visit| {
        visit.hold(act, Client::Acme, "payments", "not-mine").await?;
        let vic = visit.sign_in(act, "viewer", "/in-flight").await?;
        vic.click("#keys a.key-link").await?;
        vic.sees("button[data-act=resolve]").await?;
        vic.press("r").await?;
        vic.sees_text("#alert", "view-only access").await?;
        vic.click_named("#alert button", "Dismiss").await?;

        act.stage.server.kill();
        vic.click_named("button", "Sign out").await?;
        vic.sees_named("#alert p", "Sign-out failed").await?;
        is_readable(&vic, "sign-out-failed").await?;

        act.stage.server.start_again().await?;
        vic.click_named("button", "Sign out").await?;
        vic.sees(SIGN_IN_FORM).await?;
        ensure!(vic.evaluate("fetch('/api/v1/me').then(it => it.status)").await? == 401);
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_user_of_a_tab_finds_nothing_that_the_last_one_typed() {
    prove(&[], async |act, visit| {
        visit.hold(act, Client::Acme, "payments", "half-done").await?;
        let tab = visit.sign_in(act, "operator", "/").await?;

        // The second time, the page loads again, as it does with single sign-on.
        for (next_user, reloads) in [("ben", false), ("carla", true)] {
            tab.opens(act, visit, "half-done", "resolve").await?;
            tab.fill("dialog[open] input[list=reasons]", "a private note").await?;
            tab.evaluate("fetch('/api/v1/session', { method: 'DELETE' }).then(() => 1)").await?;
            tab.press("Enter").await?;
            tab.sees(SIGN_IN_FORM).await?;
            if reloads {
                tab.reload().await?;
            }

            let create = ["token", "create", "--name", next_user, "--role", "operator"];
            tab.sign_in_with(act.stage.latchkey(&create)?.trim()).await?;
            tab.sees_named(".person-name", next_user).await?;
            tab.sees("button[data-act=resolve]").await?;
            ensure!(tab.count("dialog[open]").await? == 0, "{next_user} finds an open dialog");

            tab.click("button[data-act=resolve]").await?;
            tab.sees("dialog[open] .preview").await?;
            let reason = tab.evaluate("document.querySelector('[list=reasons]').value").await?;
            ensure!(reason == "", "{next_user} finds the reason {reason}");
        }
        Ok(())
    })
    .await;
}

/// Starts the server again, with a clock that is `ahead` of the real one. SQLite has no other clock.
async fn restart_after(act: &mut Act<'_>, ahead: Duration) -> anyhow::Result<()> {
    let clock = Clock::at((UNIX_EPOCH.elapsed()? + ahead).as_secs())?;
    act.stage.server.end().await?;
    act.stage.server.set_variables(&clock.variables);
    act.stage.server.start_again().await
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_session_ends_after_half_an_hour_and_a_link_after_a_week() {
    prove_with(
        Options::on(StoreKind::Sqlite),
        |_| Ok(()),
        async |act, visit| {
            let anna = visit.sign_in(act, "operator", "/access").await?;
            let share = json!({ "client": "acme", "reason": "ticket 4711" });
            let link = visit.api(act, &anna.token, "/report/links", Some(&share)).await?;
            let path = link["path"].as_str().with_context(|| link.to_string())?;
            let admin = act.stage.admin();
            let open_link = Request::new(Method::GET, path).header("host", admin.to_string());

            restart_after(act, Duration::from_mins(35)).await?;
            anna.reload().await?;
            anna.sees(SIGN_IN_FORM).await?;

            restart_after(act, Duration::from_hours(7 * 24 - 1)).await?;
            check_status(&open_link.send(admin).await?, 200)?;
            anna.sign_in().await?;
            anna.sees_named("#report-links th", "acme").await?;

            restart_after(act, Duration::from_hours(7 * 24 + 1)).await?;
            let ended = open_link.send(admin).await?;
            check_status(&ended, 404)?;
            ensure!(String::from_utf8_lossy(&ended.body).contains("This link has ended"));
            let listed = visit.api(act, &anna.token, "/report/links", None).await?;
            ensure!(listed["links"] == json!([]), "{listed}");
            Ok(())
        },
    )
    .await;
}
