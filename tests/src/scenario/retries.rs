//! Retries while nothing is broken.

use anyhow::{Context as _, ensure};
use tokio::task::JoinSet;

use super::act::{
    Act, IN_PROGRESS, check_problem, check_replay, check_status, is_in_progress, pay,
};
use crate::client::Client;

/// Five requests at once make one payment. A later retry gets its response.
///
/// # Errors
/// When a check fails.
pub async fn five_parallel_retries_execute_once(act: &mut Act<'_>) -> anyhow::Result<()> {
    let name = "five-at-once";
    let request = pay("/payments/on-approval", name);
    act.sends(format_args!("{request}  (5 at once)"));
    let mut five = JoinSet::new();
    for _ in 0..5 {
        let (request, gateway) = (request.clone(), act.gateway());
        five.spawn(async move { request.send(gateway).await });
    }
    // Whichever of the five came first executes, and cannot end before it is approved.
    for _ in 0..4 {
        let response = five.join_next().await.context("a response is missing")???;
        act.gets(&response);
        check_problem(&response, 409, IN_PROGRESS)?;
        ensure!(response.retry_after().is_some(), "a 409 does not say when to retry");
    }
    act.does("approves the payment");
    act.stage.approve(name).await?;
    let first = five.join_next().await.context("a response is missing")???;
    act.gets(&first);
    check_status(&first, 201)?;
    ensure!(first.header("x-latchkey-details").is_none(), "our own marks reach the client");
    ensure!(
        first.headers.get_all("set-cookie").iter().count() == 2,
        "cookies were lost: {:?}",
        first.headers
    );
    act.executed(name, 1).await?;

    let again = act.send(&request).await?;
    check_replay(&first, &again)?;
    let executions = act.executed(name, 1).await?;
    act.check_one_key(&executions, name)
}

/// The same key with the same body, from two customers: two payments, and neither sees the
/// other's.
///
/// # Errors
/// When a check fails.
pub async fn each_client_has_its_own_keys(act: &mut Act<'_>) -> anyhow::Result<()> {
    let name = "two-clients";
    let ours = pay("/payments", name);
    // A client cannot become another one by sending the authentication filter's header.
    let theirs = pay("/payments", name).client(Client::Globex).header("x-client-id", "acme");
    let (first, other) = (act.send(&ours).await?, act.send(&theirs).await?);
    check_status(&first, 201)?;
    check_status(&other, 201)?;
    ensure!(!other.is_replayed(), "a client got another's response");
    let executions = act.executed(name, 2).await?;
    ensure!(executions[0].key != executions[1].key, "two clients share a derived key");
    for (request, response) in [(&ours, &first), (&theirs, &other)] {
        check_replay(response, &act.send(request).await?)?;
    }
    act.executed(name, 2).await.map(drop)
}

/// A client that gives up while its payment runs: the payment goes on, and the retry gets its response.
///
/// # Errors
/// When a check fails.
pub async fn a_client_that_hangs_up_gets_its_response_later(
    act: &mut Act<'_>,
) -> anyhow::Result<()> {
    let name = "hangs-up";
    let request = pay("/payments/on-approval", name);
    act.sends(format_args!("{request}  (hangs up while the payment runs)"));
    request.send_and_hang_up_after(act.gateway(), act.begun(name, 1)).await?;
    check_problem(&act.send(&request).await?, 409, IN_PROGRESS)?;
    act.does("approves the payment");
    act.stage.approve(name).await?;
    let again =
        act.retry_until(&request, |response| response.status == 201, is_in_progress).await?;
    ensure!(again.is_replayed(), "the retry was not a replay: {again}");
    ensure!(again.header("location").is_some(), "the response lost its Location");
    act.executed(name, 1).await.map(drop)
}
