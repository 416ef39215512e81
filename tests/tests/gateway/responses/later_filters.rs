//! A filter after Latchkey can do the work itself. Envoy's own refusals do none.

use anyhow::{Context as _, ensure};
use latchkey_tests::client::Request;
use latchkey_tests::scenario::{
    EVERY_MODE, OUTCOME_UNKNOWN, Variant, check_number, check_problem, check_status,
    number_responses, pay, play_scripted,
};
use latchkey_tests::scripted::{path, response};
use latchkey_tests::stage::Setup;
use serde_json::json;

/// A direct execution passes no later filter.
const WITH_FILTERS: [Variant; 2] = [EVERY_MODE[0], EVERY_MODE[2]];

/// Orders have one attempt, so that an unknown outcome shows although they may run again.
fn later_filters(setup: &mut Setup) -> anyhow::Result<()> {
    setup.rule("orders")["retry"]["attempts_max"] = json!(1);
    setup.rule("payments")["outcomes"] = json!({ "retryable": [302] });
    for listener in [&mut setup.ingress, &mut setup.inner] {
        let filters = include_str!("later_filters/filters.yaml");
        listener.insert_before("- name: envoy.filters.http.router", filters)?;
        listener
            .insert_before("- match: { safe_regex", include_str!("later_filters/routes.yaml"))?;
    }
    Ok(())
}

fn by_filter(book: &str, name: &str) -> Request {
    Request::post(&path(book, name)).key(name).header("x-by-filter", "1").bytes("an order")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_later_filters_success_or_rejection_is_final() {
    play_scripted(&WITH_FILTERS, later_filters, async |act, upstream, _| {
        let said: &[&str] = &["idempotency-outcome: final"];
        for (status, headers) in [(200, &[][..]), (201, &[]), (303, &[]), (402, &[]), (500, said)] {
            let name = &format!("final-{status}");
            upstream.respond_with(name, &[response(status, headers, "done")]);
            for is_replay in [false, true, true] {
                let answer = act.send(&by_filter("payments", name)).await?;
                check_status(&answer, status)?;
                ensure!(answer.is_replayed() == is_replay && answer.body == "done", "{answer}");
            }
            upstream.received(name, 1)?;
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_later_filters_5xx_is_unknown() {
    play_scripted(&WITH_FILTERS, later_filters, async |act, upstream, _| {
        for (book, problem) in
            [("payments", OUTCOME_UNKNOWN), ("orders", "idempotency-attempts-exhausted")]
        {
            for status in [500, 501, 503, 504] {
                let name = &format!("{book}-{status}");
                upstream.respond_with(name, &[response(status, &[], "failed")]);
                check_status(&act.send(&by_filter(book, name)).await?, status)?;
                let retry = act.send(&by_filter(book, name)).await?;
                check_problem(&retry, 409, problem).with_context(|| name.clone())?;
                upstream.received(name, 1)?;
            }
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_later_filter_can_say_that_it_did_nothing() {
    play_scripted(&WITH_FILTERS, later_filters, async |act, upstream, _| {
        let said: &[&str] = &["idempotency-outcome: retryable"];
        for (status, headers) in [(403, &[][..]), (429, &[]), (302, &[]), (400, said), (503, said)]
        {
            let name = &format!("nothing-{status}");
            upstream
                .respond_with(name, &[response(status, headers, "no"), response(201, &[], "2")]);
            check_status(&act.send(&by_filter("payments", name)).await?, status)?;
            check_number(act, &by_filter("payments", name), 2, false).await?;
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn envoys_own_refusals_leave_the_key_free() {
    play_scripted(&WITH_FILTERS, later_filters, async |act, upstream, _| {
        for (header, status) in [
            ("x-denied", 403),
            ("x-aborted", 500),
            ("x-closed", 500),
            ("x-moved", 302),
            ("x-cluster", 500),
        ] {
            number_responses(upstream, header);
            let request = Request::post(&path("orders", header)).key(header);
            for _ in 0..2 {
                let refusal =
                    act.send(&request.clone().header(header, "none").bytes("one")).await?;
                check_status(&refusal, status).context(header)?;
                ensure!(!refusal.is_replayed(), "{header}: Envoy's refusal was stored");
            }
            check_number(act, &request.bytes("another"), 1, false).await.context(header)?;
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_later_filter_that_says_it_has_acted_runs_once_although_the_connection_fails() {
    let debits = |setup: &mut Setup| {
        setup.inner.insert_before(
            "- name: envoy.filters.http.router",
            include_str!("later_filters/debit.yaml"),
        )
    };
    play_scripted(&WITH_FILTERS[..1], debits, async |act, upstream, _| {
        upstream.respond_with("debit", &[response(201, &[], "done")]);
        act.stage.let_payments_accept(false).await?;
        let request = pay("/payments", "gone").header("x-debit", path("none", "debit"));
        for status in [502, 409] {
            check_problem(&act.send(&request).await?, status, OUTCOME_UNKNOWN)?;
        }
        upstream.received("debit", 1).map(drop)
    })
    .await;
}
