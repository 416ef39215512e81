//! `mark_first_responses`, for clients that expect `Idempotent-Replayed` on each response.

use anyhow::ensure;
use latchkey_tests::client::Request;
use latchkey_tests::scenario::{EVERY_MODE, play_scripted};
use latchkey_tests::scripted::{path, response};
use latchkey_tests::stage::Setup;

#[tokio::test(flavor = "multi_thread")]
async fn a_first_response_can_say_that_it_is_no_replay() {
    let marks = |setup: &mut Setup| {
        setup.filter["mark_first_responses"] = true.into();
        Ok(())
    };
    play_scripted(&EVERY_MODE, marks, async |act, upstream, _| {
        upstream.respond_with("paid", &[response(201, &[], "made")]);
        let request = Request::post(&path("payments", "paid")).key("paid").bytes("an order");
        for expected in ["false", "true"] {
            let reply = act.send(&request).await?;
            let mark = reply.header("idempotent-replayed");
            ensure!(mark == Some(expected), "{mark:?} and not {expected}");
        }
        Ok(())
    })
    .await;
}
