//! A bad deploy has left stuck keys, and an operator releases exactly those on the command line.

use anyhow::{Context as _, ensure};
use latchkey_tests::client::Request;
use latchkey_tests::scenario::{
    Act, OUTCOME_UNKNOWN, any_mode, check_problem, check_status, play_scripted,
};
use latchkey_tests::scripted::{Scripted, path, response};
use latchkey_tests::stage::Setup;
use latchkey_tests::wait::until;

use super::decisions::{Operator, as_it_is, run};

/// The key `name` gets `status`, and its next attempt succeeds. `name` is the id in its path.
async fn fail(
    act: &Act<'_>,
    upstream: &Scripted,
    endpoint: &str,
    name: &str,
    status: u16,
) -> anyhow::Result<Request> {
    upstream.respond_with(name, &[response(status, &[], ""), response(201, &[], "done")]);
    let request = Request::post(&path("payments", &format!("{endpoint}/{name}"))).key(name);
    check_status(&act.send(&request).await?, status)?;
    Ok(request)
}

fn succeed(act: &Act<'_>, operator: &Operator, arguments: &[&str]) -> anyhow::Result<String> {
    let (code, output) = run(act, &operator.token, arguments)?;
    ensure!(code == Some(0), "{arguments:?} ended with {code:?}: {output}");
    Ok(output)
}

/// Runs the command that a `preview` ends with.
fn run_printed_release(act: &Act<'_>, operator: &Operator, preview: &str) -> anyhow::Result<()> {
    let printed = preview.lines().find(|line| line.starts_with("  latchkey keys release"));
    let printed = printed.with_context(|| preview.to_owned())?.replace('\'', "");
    let mut command: Vec<_> = printed.split_whitespace().skip(1).collect();
    command.extend(["--reason", "bad deploy", "--yes"]);
    succeed(act, operator, &command)?;
    Ok(())
}

/// A key's page shows whole seconds, so a person can only tell keys apart across one.
async fn next_second(act: &Act<'_>, operator: &Operator) -> anyhow::Result<()> {
    let second = async || {
        let now_us = operator.get(act, "/keys").await?["now_us"].as_u64();
        anyhow::Ok(now_us.context("no time")? / 1_000_000)
    };
    let before = second().await?;
    until("a second has passed", async || Ok((second().await? > before + 1).then_some(()))).await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_printed_command_releases_one_incident_and_no_other_key() {
    play_scripted(any_mode(), as_it_is, async |act, upstream, _| {
        let operator = Operator::new(act)?;
        let mut others = Vec::new();
        for number in 0..3 {
            others.push(fail(act, upstream, "messages", &format!("old-{number}"), 500).await?);
        }
        next_second(act, &operator).await?;

        let mut incident = Vec::new();
        for number in 0..5 {
            incident.push(fail(act, upstream, "messages", &format!("new-{number}"), 500).await?);
            others.push(fail(act, upstream, "servers", &format!("vm-{number}"), 502).await?);
        }

        // The operator knows when the deploy began.
        let shown = succeed(act, &operator, &["keys", "show", "new-0"])?;
        ensure!(
            shown.contains("try the same search") && shown.contains("label_repeats"),
            "{shown}"
        );
        let first_used = shown.lines().find_map(|line| line.strip_prefix("first used"));
        let since =
            first_used.and_then(|text| text.split_whitespace().next()).context("no time")?;
        let list = succeed(act, &operator, &["keys", "list", "--stuck", "--since", since])?;
        ensure!(list.contains("5 of them must wait"), "{list}");

        let printed = list.lines().find(|line| line.contains("messages/{id}' --status 500"));
        let printed = printed.with_context(|| list.clone())?.replace('\'', "");
        let command: Vec<_> = printed.split_whitespace().skip(1).collect();
        let preview = succeed(act, &operator, &command)?;
        ensure!(preview.contains("one group") && preview.contains(", 5 keys"), "{preview}");
        check_problem(&act.send(&incident[0]).await?, 409, OUTCOME_UNKNOWN)?;

        others.push(fail(act, upstream, "messages", "late-0", 500).await?);
        run_printed_release(act, &operator, &preview)?;

        let shown = succeed(act, &operator, &["keys", "show", "new-0"])?;
        ensure!(!shown.contains("had not finished yet"), "{shown}");
        for request in &incident {
            check_status(&act.send(request).await?, 201)?;
        }
        for request in &others {
            check_problem(&act.send(request).await?, 409, OUTCOME_UNKNOWN)?;
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_of_a_preview_leaves_alone_a_key_that_follows_at_once() {
    play_scripted(any_mode(), as_it_is, async |act, upstream, _| {
        let operator = Operator::new(act)?;
        let previewed = fail(act, upstream, "messages", "seen-1", 500).await?;
        let preview =
            succeed(act, &operator, &["keys", "release", "--status", "500", "--dry-run"])?;
        let later = fail(act, upstream, "messages", "later-1", 500).await?;

        run_printed_release(act, &operator, &preview)?;
        check_status(&act.send(&previewed).await?, 201)?;
        check_problem(&act.send(&later).await?, 409, OUTCOME_UNKNOWN)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_release_by_status_leaves_out_a_key_whose_earlier_attempt_may_have_run() {
    let repeating = |setup: &mut Setup| {
        setup.rule("payments")["on_ambiguous"] = "reexecute".into();
        setup.rule("payments")["retry"]["attempts_max"] = 2.into();
        Ok(())
    };
    play_scripted(any_mode(), repeating, async |act, upstream, _| {
        let operator = Operator::new(act)?;
        upstream.respond_with("twice", &[response(500, &[], "")]);
        let request = Request::post(&path("payments", "twice")).key("twice");
        let first = act.send(&request).await?;
        check_status(&act.retry(&request, &first).await?, 500)?;

        let release = ["keys", "release", "--status", "500", "--reason", "bad deploy", "--yes"];
        let (code, output) = run(act, &operator.token, &release)?;
        ensure!(code == Some(1) && output.contains("1 key left out"), "{code:?}: {output}");
        ensure!(operator.find(act, "twice").await?["stuck"] == true);
        let shown = succeed(act, &operator, &["keys", "show", "twice"])?;
        ensure!(shown.contains("An earlier attempt may have gone through, so search"), "{shown}");

        let preview =
            succeed(act, &operator, &["keys", "release", "--rule", "payments", "--dry-run"])?;
        ensure!(preview.contains("--earlier-unknown true"), "{preview}");
        run_printed_release(act, &operator, &preview)?;
        ensure!(operator.find(act, "twice").await?["released"] == true);
        Ok(())
    })
    .await;
}
