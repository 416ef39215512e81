//! A change that reaches one gateway after the other, while clients pay and retry.

use anyhow::ensure;
use latchkey_tests::wait::until;
use tokio::try_join;

use crate::fleet::Fleet;
use crate::rows::{Expected, Keys, STORED};
use crate::version::Version;

const RUNNING: &str = "request-in-progress";

/// Changes both gateways from `old` to `new`. Returns the payments that should have succeeded.
pub(crate) async fn roll_out(
    fleet: &mut Fleet,
    old: &Version,
    via: Option<&Version>,
    new: &Version,
    expected: &Expected,
) -> anyhow::Result<Vec<String>> {
    try_join!(fleet.push(0, old), fleet.push(1, old))?;
    let stored = STORED.map(|(kind, _)| fleet.name(kind));
    let [finished, held, failed, running] = &stored;
    let client = tokio::spawn(fleet.exchange(0, running));
    try_join!(fleet.send(0, finished), fleet.send(0, held), fleet.send(0, failed))?;
    until("a payment runs", async || Ok((fleet.ledger.runs(running) == 1).then_some(()))).await?;
    if old.observes() {
        fleet.reported().await?;
    }
    if let Some(via) = via {
        try_join!(fleet.push(0, via), fleet.push(1, via))?;
        try_join!(fleet.push(0, old), fleet.push(1, old))?;
    }
    let restarts = new.envoy["restart"] == true;
    if restarts {
        fleet.stage.gateway_process().kill();
        fleet.stage.gateway_process().start_again().await?;
    }

    let ((), during_first) = try_join!(fleet.push(0, new), pay_at_both(fleet, expected))?;
    let mut retries = retry(fleet, 0, &stored).await?;
    ensure!(retries == expected.retries, "retries get {retries:?}");
    // What has run now is replayed from here on.
    if retries[1] == "next attempt" {
        "replay".clone_into(&mut retries[1]);
    }
    let unstored = expected.newer.as_deref().filter(|error| *error == "replay-unavailable");
    unstored.unwrap_or("replay").clone_into(&mut retries[2]);
    let check_kept = async |at| {
        let got = retry(fleet, at, &stored).await?;
        ensure!(expected.keys != Keys::Kept || got == retries, "later retries get {got:?}");
        Ok(())
    };
    let ((), at_new, at_old, at_both) = try_join!(
        check_kept(1),
        pay_and_retry(fleet, 0, expected),
        pay_and_retry(fleet, 1, expected),
        pay_at_both(fleet, expected),
    )?;
    let ((), during_second) = try_join!(fleet.push(1, new), pay_at_both(fleet, expected))?;
    check_kept(1).await?;

    fleet.ledger.finish.notify_waiters();
    let mut paid = vec![finished.clone(), during_first, at_new, at_old, at_both, during_second];
    if !restarts {
        let response = client.await??;
        ensure!(response.status == 201, "the running payment ends with {response}");
        paid.push(running.clone());
    }
    for (at, name) in paid.iter().enumerate() {
        expected.check_newer(name, &fleet.send(at % 2, name).await?, &["replay"])?;
    }

    // A 429 moves no money, and `reexecute` allows one more attempt after a 500.
    let reexecutes = expected.retries[1] == "next attempt";
    let allowed = |name| 1 + usize::from(name == failed || name == held && reexecutes);
    let all = stored.iter().chain(&paid);
    let twice: Vec<_> = all.filter(|name| fleet.ledger.runs(name) > allowed(*name)).collect();
    ensure!(twice.is_empty() != (expected.keys == Keys::RunAgain), "paid twice: {twice:?}");
    Ok(paid)
}

async fn retry(fleet: &Fleet, at: usize, names: &[String]) -> anyhow::Result<Vec<String>> {
    futures_util::future::try_join_all(names.iter().map(|name| fleet.send(at, name))).await
}

/// A new payment at one gateway, and its retry at the other.
async fn pay_and_retry(fleet: &Fleet, at: usize, expected: &Expected) -> anyhow::Result<String> {
    let name = fleet.name(["new", "old"][at]);
    expected.check_newer(&name, &fleet.send(at, &name).await?, &["runs"])?;
    expected.check_newer(&name, &fleet.send(1 - at, &name).await?, &["replay"])?;
    Ok(name)
}

/// A new payment at both gateways at the same moment.
async fn pay_at_both(fleet: &Fleet, expected: &Expected) -> anyhow::Result<String> {
    let name = fleet.name("both");
    let (first, second) = try_join!(fleet.send(0, &name), fleet.send(1, &name))?;
    for got in [first, second] {
        expected.check_newer(&name, &got, &["runs", "replay", RUNNING])?;
    }
    Ok(name)
}

impl Expected {
    fn check_newer(&self, name: &str, got: &str, usual: &[&str]) -> anyhow::Result<()> {
        let is_expected = usual.contains(&got) || self.newer.as_deref() == Some(got);
        ensure!(self.keys != Keys::Kept || is_expected, "{name} gets {got}");
        Ok(())
    }
}
