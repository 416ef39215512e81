//! An outage of the service costs no payment.

use anyhow::ensure;
use latchkey_tests::scenario::{EVERY_MODE, check_problem, check_status, pay, play_scripted};
use latchkey_tests::stage::Setup;
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
async fn retries_of_requests_that_were_never_sent_need_no_budget_of_their_client() {
    let no_retries_for_clients = |setup: &mut Setup| {
        // The first retry would be earned by a thousand requests.
        setup.rule("payments")["retry"]["client_budget"] =
            json!({ "ratio": 0.001, "min_per_s": 0 });
        Ok(())
    };
    play_scripted(&EVERY_MODE, no_retries_for_clients, async |act, _, _| {
        let payment = pay("/payments", "during-the-outage");
        act.stage.let_payments_accept(false).await?;
        for _ in 0..3 {
            check_problem(&act.send(&payment).await?, 503, "idempotency-upstream-unavailable")?;
        }
        act.stage.let_payments_accept(true).await?;
        check_status(&act.send(&payment).await?, 201)?;
        act.executed("during-the-outage", 1).await?;

        let refused = pay("/payments/flaky?status=429", "reached-the-service");
        ensure!(act.send(&refused).await?.problem().is_none());
        let retry = act.send(&refused).await?;
        ensure!(retry.status == 429 && retry.problem().is_some(), "{retry}");
        act.executed("reached-the-service", 1).await.map(drop)
    })
    .await;
}
