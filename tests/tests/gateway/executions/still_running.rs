//! After an unknown attempt, the service says that it still works on the request.

use anyhow::{Context as _, ensure};
use latchkey_tests::client::Request;
use latchkey_tests::scenario::{Act, EVERY_MODE, any_mode, check_status, play_scripted};
use latchkey_tests::scripted::{Scripted, path, response};
use latchkey_tests::stage::Setup;
use serde_json::json;

use crate::operators::decisions::Operator;

/// After the unknown attempt, a key has one attempt left.
#[expect(clippy::unnecessary_wraps, reason = "a change may fail")]
fn two_attempts(setup: &mut Setup) -> anyhow::Result<()> {
    setup.rule("orders")["retry"]["attempts_max"] = json!(2);
    Ok(())
}

/// Sends a request whose first attempt ends with 500. The next attempts get `later`.
async fn unknown(
    act: &Act<'_>,
    upstream: &Scripted,
    name: &str,
    later: &[String],
) -> anyhow::Result<Request> {
    upstream.respond_with(name, &[&[response(500, &[], "")], later].concat());
    let request = Request::post(&path("orders", name)).key(name).bytes("an order");
    check_status(&act.send(&request).await?, 500)?;
    Ok(request)
}

async fn check_final(act: &Act<'_>, request: &Request, status: u16) -> anyhow::Result<()> {
    let first = act.send(request).await?;
    check_status(&first, status)?;
    let retry = act.send(request).await?;
    ensure!(retry.status == status && retry.is_replayed(), "{retry} is no replay of {status}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_conflict_after_an_unknown_attempt_is_not_stored_and_uses_no_attempt() {
    // The last two are what a second Latchkey answers for a running key, and for a held one.
    let conflicts: [(u16, &[&str]); 4] = [
        (409, &[]),
        (423, &["x-should-retry: false"]),
        (409, &["retry-after: 1", "x-should-retry: true"]),
        (409, &["x-should-retry: false"]),
    ];
    play_scripted(&EVERY_MODE, two_attempts, async |act, upstream, _| {
        let mut later =
            conflicts.map(|(status, headers)| response(status, headers, "busy")).to_vec();
        later.push(response(201, &[], "paid"));
        let request = unknown(act, upstream, "running", &later).await?;
        for (status, _) in conflicts {
            let retry = act.send(&request).await?;
            check_status(&retry, status)?;
            ensure!(retry.body == "busy" && !retry.is_replayed(), "{retry}");
        }
        check_final(act, &request, 201).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_decline_is_final_and_so_is_a_conflict_after_a_release_or_a_known_failure() {
    play_scripted(any_mode(), two_attempts, async |act, upstream, _| {
        let declined = unknown(act, upstream, "declined", &[response(402, &[], "no")]).await?;
        check_final(act, &declined, 402).await.context("declined")?;

        let released = unknown(act, upstream, "released", &[response(409, &[], "no")]).await?;
        let operator = Operator::new(act)?;
        let key = operator.find(act, "released").await?;
        ensure!(operator.release(act, &key, false).await? == "released");
        check_final(act, &released, 409).await.context("released")?;

        upstream.respond_with("known", &[response(401, &[], ""), response(409, &[], "no")]);
        let known = Request::post(&path("orders", "known")).key("known").bytes("an order");
        check_status(&act.send(&known).await?, 401)?;
        check_final(act, &known, 409).await.context("known")
    })
    .await;
}
