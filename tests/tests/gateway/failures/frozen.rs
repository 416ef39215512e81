//! A gateway that freezes for longer than its lease and then continues, as on a machine that is
//! paused, moved, or out of memory.

use anyhow::ensure;
use latchkey_tests::client::Response;
use latchkey_tests::scenario::{
    Act, EVERY_MODE, Later, Narrator, OUTCOME_UNKNOWN, Variant, check_problem, check_replay,
    check_status, is_in_progress, pay,
};
use latchkey_tests::stage::{Options, Stage};
use latchkey_tests::wait::until;

async fn on_two_gateways(variant: Variant, step: impl AsyncFn(&mut Act<'_>) -> anyhow::Result<()>) {
    let (mode, store) = variant;
    println!("--- {mode:?}, {store:?}");
    let options = Options { gateways: 2, ..Options::on(store) };
    let change = |setup: &mut _| {
        mode.set(setup);
        Ok(())
    };
    let act = async |stage: &mut Stage| step(&mut Act::new(stage, &Narrator)).await;
    Stage::prove_with(options, change, act).await;
}

/// The first gateway begins to execute a payment of `book`, and freezes.
async fn freezes(act: &mut Act<'_>, book: &str) -> anyhow::Result<Later> {
    let request = pay(&format!("/{book}/on-approval"), book);
    let first = act.send_for_later(&request);
    act.begun(book, 1).await?;
    act.does("freezes the first gateway");
    act.stage.first_gateway().process().freeze()?;
    Ok(first)
}

/// The second gateway takes over and completes the payment. The first one is too late, so its
/// client gets the stored outcome.
async fn taken_over(act: &mut Act<'_>) -> anyhow::Result<()> {
    let book = "orders";
    let first = freezes(act, book).await?;
    let request = pay("/orders/on-approval", book);
    let second = act.stage.gateways()[1].address();
    let retry = async {
        until("the second gateway has paid", async || {
            let response = request.send(second).await?;
            ensure!(response.status == 201 || is_in_progress(&response), "got {response}");
            Ok((response.status == 201).then_some(response))
        })
        .await
    };
    let approval = async {
        act.begun(book, 2).await?;
        act.stage.approve(book).await
    };
    let (response, ()) = tokio::try_join!(retry, approval)?;
    ensure!(!response.is_replayed(), "there was nothing to replay");
    let executions = act.executed(book, 2).await?;
    act.check_one_key(&executions, book)?;
    act.does("lets the first gateway go on");
    act.stage.first_gateway().process().thaw()?;
    check_replay(&response, &act.get(first).await?)?;
    check_replay(&response, &act.send(&request).await?)?;
    let fenced = act.stage.first_gateway().statistic("wasmcustom.latchkey_fenced").await?;
    ensure!(fenced == 1, "{fenced} executions were fenced");
    ensure!(act.stage.counted("suspected_duplicates").await? == 1);
    act.executed(book, 2).await.map(drop)
}

/// Under `hold` no gateway takes over, so the first gateway's late outcome is final.
async fn held(act: &mut Act<'_>) -> anyhow::Result<()> {
    let book = "payments";
    let first = freezes(act, book).await?;
    let request = pay("/payments/on-approval", book);
    let second = act.stage.gateways()[1].address();
    let response: Response = until("the lease is over", async || {
        let response = request.send(second).await?;
        Ok((!is_in_progress(&response)).then_some(response))
    })
    .await?;
    check_problem(&response, 409, OUTCOME_UNKNOWN)?;
    act.stage.approve(book).await?;
    act.does("lets the first gateway go on");
    act.stage.first_gateway().process().thaw()?;
    let first = act.get(first).await?;
    check_status(&first, 201)?;
    check_replay(&first, &request.send(second).await?)?;
    ensure!(act.stage.counted("suspected_duplicates").await? == 0);
    act.executed(book, 1).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_frozen_gateway_that_was_replaced_returns_the_stored_outcome() {
    for variant in EVERY_MODE {
        on_two_gateways(variant, taken_over).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_frozen_gateway_under_hold_stores_its_outcome_when_it_wakes_up() {
    for variant in EVERY_MODE {
        on_two_gateways(variant, held).await;
    }
}
