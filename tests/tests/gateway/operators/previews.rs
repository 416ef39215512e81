//! What the command line's previews show, and that their printed commands change nothing else.

use anyhow::{Context as _, ensure};
use latchkey_tests::client::Request;
use latchkey_tests::scenario::{
    Act, OUTCOME_UNKNOWN, any_mode, check_problem, check_status, play_scripted,
};
use latchkey_tests::scripted::{Scripted, path, response};
use latchkey_tests::wait::until;

use super::decisions::{Operator, as_it_is, run};

/// A request to `/endpoint/name` at `host`, which gets `status` and then succeeds.
async fn fail(
    act: &Act<'_>,
    upstream: &Scripted,
    (host, endpoint, name): (&str, &str, &str),
    status: u16,
) -> anyhow::Result<Request> {
    upstream.respond_with(name, &[response(status, &[], ""), response(201, &[], "done")]);
    let path = path("payments", &format!("{endpoint}/{name}"));
    let request = Request::post(&path).without("host").header("host", host).key(name);
    check_status(&act.send(&request).await?, status)?;
    Ok(request)
}

/// The output of `command` with `--dry-run`, once it has `part`.
async fn preview(
    act: &Act<'_>,
    token: &str,
    command: &[&str],
    part: &str,
) -> anyhow::Result<String> {
    until(&format!("the preview has {part}"), async || {
        let (_, output) = run(act, token, &[command, &["--dry-run"]].concat())?;
        ensure!(output.contains(part), "{output}");
        Ok(Some(output))
    })
    .await
}

/// Runs the first command that `preview` prints.
fn confirm(act: &Act<'_>, token: &str, preview: &str) -> anyhow::Result<(Option<i32>, String)> {
    let printed = preview.lines().find_map(|line| line.strip_prefix("  latchkey "));
    let printed = printed.with_context(|| preview.to_owned())?.replace('\'', "");
    let mut command: Vec<_> = printed.split_whitespace().collect();
    command.extend(["--reason", "bad deploy", "--yes"]);
    run(act, token, &command)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_release_shows_each_host_and_real_path_and_can_leave_a_host_out() {
    play_scripted(any_mode(), as_it_is, async |act, upstream, _| {
        let token = Operator::new(act)?.token;
        let broken = fail(act, upstream, ("EU.shop.example:8443", "b2c", "eu-1"), 500).await?;
        fail(act, upstream, ("eu.shop.example", "b2b", "eu-2"), 500).await?;
        let other = fail(act, upstream, ("us.shop.example", "b2c", "us-1"), 500).await?;

        let release = ["keys", "release", "--status", "500"];
        let all = preview(act, &token, &release, "3 hosts and paths").await?;
        for part in ["2 groups", "/b2b/eu-2 on eu.shop.example: 1", "/b2c/us-1 on us.shop.example"]
        {
            ensure!(all.contains(part), "{part}: {all}");
        }

        let of_host = [&release[..], &["--host", "EU.shop.example:443"]].concat();
        let of_host = preview(act, &token, &of_host, "2 hosts and paths").await?;
        let (code, output) = confirm(act, &token, &of_host)?;
        ensure!(code == Some(0), "{output}");
        check_status(&act.send(&broken).await?, 201)?;
        check_problem(&act.send(&other).await?, 409, OUTCOME_UNKNOWN)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rerun_leaves_alone_an_error_that_was_stored_after_its_preview() {
    play_scripted(any_mode(), as_it_is, async |act, upstream, _| {
        let token = Operator::new(act)?.token;
        let rerun = ["keys", "rerun", "--rule", "payments", "--status", "404", "--since=2h"];
        let seen = fail(act, upstream, ("shop.example", "b2c", "seen-1"), 404).await?;
        let of_one = preview(act, &token, &rerun, "/b2c/seen-1 on shop.example").await?;
        let later = fail(act, upstream, ("shop.example", "b2b", "later-1"), 404).await?;
        preview(act, &token, &rerun, "2 keys can run again").await?;

        // Without the period that the preview has printed, the command would select both keys.
        let (_, digest) = of_one.split_once("--previewed ").context("no digest")?;
        let digest = digest.split_whitespace().next().context("no digest")?;
        let wider = [&rerun[..], &["--previewed", digest, "--reason", "deploy", "--yes"]].concat();
        let (code, output) = run(act, &token, &wider)?;
        ensure!(code == Some(1) && output.contains("/b2b/later-1"), "{code:?}: {output}");
        check_status(&act.send(&seen).await?, 404)?;

        let (code, output) = confirm(act, &token, &of_one)?;
        ensure!(code == Some(0) && output.contains("Deleted 1 key."), "{code:?}: {output}");
        check_status(&act.send(&seen).await?, 201)?;
        check_status(&act.send(&later).await?, 404)
    })
    .await;
}
