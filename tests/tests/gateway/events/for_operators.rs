//! What operators see of events, and what they can do with them.

use anyhow::{Context as _, ensure};
use hyper::Method;
use latchkey_tests::client::Request;
use latchkey_tests::manual::snippet;
use latchkey_tests::scenario::{
    Act, EVERY_MODE, Mode, Variant, any_mode, check_number, check_status, number_responses,
    play_scripted,
};
use latchkey_tests::scripted::path;
use latchkey_tests::stage::{Setup, StoreKind};
use latchkey_tests::wait::until;
use serde_json::{Value, json};

use crate::keys::rotation::push;
use crate::operators::decisions::{Operator, run};
use crate::rules::profiles::orders;

const ON_SQLITE: [Variant; 1] = [(Mode::Direct, StoreKind::Sqlite)];

fn cloud_event(source: &str, id: &str) -> Request {
    let request = Request::post(&path("orders", "events"));
    request.header("ce-source", source).header("ce-id", id).json(&json!({ "id": "its data" }))
}

/// Waits until these are the ids, reasons and deliveries of all refused events.
async fn check_refused(act: &Act<'_>, expected: &[(&str, &str, u64)]) -> anyhow::Result<()> {
    let operator = Operator::new(act)?;
    let mut listed = Value::Null;
    let is_listed = until("the events are listed", async || {
        listed = operator.get(act, "/refused-events").await?["events"].take();
        let events = listed.as_array().context("no events")?;
        let has = |(id, reason, deliveries): &(&str, &str, u64)| {
            events.iter().any(|it| {
                it["id"] == *id && it["reason"] == *reason && it["deliveries"] == *deliveries
            })
        };
        Ok((events.len() == expected.len() && expected.iter().all(has)).then_some(()))
    });
    is_listed.await.with_context(|| listed.to_string())
}

#[tokio::test(flavor = "multi_thread")]
async fn events_that_no_retry_can_deliver_are_listed_with_their_ids_and_counted() {
    let rule = orders(
        json!({ "source": "cloud-events", "request_body_max_bytes": 100, "key": { "required": true } }),
    );
    play_scripted(any_mode(), rule, async |act, upstream, _| {
        number_responses(upstream, "events");
        check_number(act, &cloud_event("/a", "passes"), 1, false).await?;
        let plain = Request::post(&path("orders", "events"));
        let structured =
            format!(r#"{{"id": "in-body", "source": "/a", "data": "{}"}}"#, "a".repeat(100));
        let large = cloud_event("/a", "in-header").bytes("a".repeat(101));
        let placeholder = plain.clone().json(&json!({ "source": "/a", "id": "undefined" }));
        for event in [&large, &large, &plain.clone().bytes(structured), &placeholder, &plain] {
            check_status(&act.send(event).await?, 503)?;
        }
        let expected = [
            ("in-header", "payload_too_large", 2),
            ("in-body", "payload_too_large", 1),
            ("undefined", "key_invalid", 1),
            ("", "key_missing", 1),
        ];
        check_refused(act, &expected).await?;
        let counter = r#"latchkey_refused_events_total{rule="orders",reason="payload_too_large"}"#;
        let metrics = Request::new(Method::GET, "/metrics").send(act.stage.metrics()).await?;
        let metrics = String::from_utf8_lossy(&metrics.body);
        ensure!(metrics.contains(&format!("{counter} 3\n")), "{metrics}");
        upstream.received("events", 1).map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_event_that_overflows_envoys_buffer_is_listed() {
    let change = |setup: &mut Setup| {
        orders(json!({ "source": "cloud-events" }))(setup)?;
        setup.ingress.replace("limit_bytes: 2097152", "limit_bytes: 1024")
    };
    play_scripted(&ON_SQLITE, change, async |act, _, _| {
        // Envoy can close the connection before the client has read the 413.
        let _ = act.send(&cloud_event("/a", "large").bytes("a".repeat(200_000))).await;
        check_refused(act, &[("large", "payload_too_large", 1)]).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_outage_loses_no_event_in_silence_if_its_sender_never_retries() {
    let change = |setup: &mut Setup| {
        setup.rule("payments")["source"] = json!("sns");
        orders(json!({ "source": "github-events" }))(setup)
    };
    play_scripted(&ON_SQLITE, change, async |act, _, _| {
        act.stage.store_process().kill();
        for (book, header) in
            [("payments", "x-amz-sns-message-id"), ("orders", "x-github-delivery")]
        {
            let event = Request::post(&path(book, "events")).header(header, book);
            check_status(&act.send(&event).await?, 503)?;
        }
        act.stage.store_process().start_again().await?;
        check_refused(act, &[("orders", "state_unavailable", 1)]).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_lets_one_event_run_again_by_the_id_that_its_sender_shows() {
    play_scripted(
        &EVERY_MODE[..2],
        orders(json!({ "source": "cloud-events" })),
        async |act, upstream, mode| {
            number_responses(upstream, "events");
            let events = [("/studio", "evt-7"), ("/studio", "100"), ("/lms", "100")];
            let events = events.map(|(source, id)| cloud_event(source, id));
            for (number, event) in (1..).zip(&events) {
                check_number(act, event, number, false).await?;
            }
            if mode == Mode::Direct {
                act.does("restarts the server");
                act.stage.store_process().end().await?;
                act.stage.store_process().start_again().await?;
                act.retry_until(&events[1], |it| it.is_replayed(), |it| it.status == 503).await?;
            }
            let operator = Operator::new(act)?;
            let delete = |id| {
                run(
                    act,
                    &operator.token,
                    &["keys", "delete", id, "--reason", "lost in a restore", "--yes"],
                )
            };
            // A key can be deleted five seconds after its last change.
            let mut said = String::new();
            let deleted = until("the event is deleted", async || {
                let (code, text) = delete("evt-7")?;
                said = text;
                Ok((code == Some(0)).then_some(()))
            });
            deleted.await.with_context(|| said.clone())?;
            let (code, text) = delete("100")?;
            ensure!(
                code == Some(2)
                    && ["2 keys have this name", "(/studio)", "(/lms)"]
                        .iter()
                        .all(|it| text.contains(it)),
                "{code:?}: {text}"
            );
            check_number(act, &events[0], 4, false).await?;
            for (event, number) in events.iter().zip([4, 2, 3]) {
                check_number(act, event, number, true).await?;
            }
            let audit = operator.get(act, "/audit?action=forget").await?;
            ensure!(audit["entries"][0]["reason"] == "lost in a restore", "{audit}");
            Ok(())
        },
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn events_that_were_stored_by_their_id_alone_do_not_run_again() {
    // As 0.2.0 read this source.
    let change = |setup: &mut Setup| {
        setup.dynamic_listeners = true;
        orders(json!({ "source": "cloud-events", "key": { "header": "ce-id" } }))(setup)
    };
    play_scripted(&ON_SQLITE, change, async |act, upstream, _| {
        number_responses(upstream, "events");
        check_number(act, &cloud_event("/studio", "old"), 1, false).await?;
        push(act, "all parts", |setup| setup.rule("orders")["key"] = json!({})).await?;
        check_number(act, &cloud_event("/studio", "old"), 1, true).await?;
        check_number(act, &cloud_event("/studio", "new"), 2, false).await?;
        check_number(act, &cloud_event("/lms", "new"), 3, false).await?;
        // A gateway that is not upgraded yet.
        let id_alone = json!({ "header": "ce-id" });
        push(act, "one part", |setup| setup.rule("orders")["key"] = id_alone).await?;
        check_status(&act.send(&cloud_event("/studio", "new")).await?, 503)?;
        upstream.received("events", 3).map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_github_event_without_its_webhook_is_replayed_only_if_its_id_alone_names_it() {
    for (key, is_replayed) in [(json!({}), false), (json!({ "header": "x-github-delivery" }), true)]
    {
        let change = orders(json!({ "source": "github-events", "key": key }));
        play_scripted(&ON_SQLITE, change, async |act, upstream, _| {
            number_responses(upstream, "events");
            let event =
                || Request::post(&path("orders", "events")).header("x-github-delivery", "d");
            check_number(act, &event().header("x-github-hook-id", "7"), 1, false).await?;
            if is_replayed {
                check_number(act, &event(), 1, true).await?;
            } else {
                check_status(&act.send(&event()).await?, 503)?;
            }
            upstream.received("events", 1).map(drop)
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_manuals_lines_for_another_sender_run_each_event_once() -> anyhow::Result<()> {
    let lines = snippet("docs/events.md", "Other senders", "json")?;
    let rule = orders(serde_json::from_str(&format!("{{{lines}}}"))?);
    play_scripted(any_mode(), rule, async |act, upstream, _| {
        number_responses(upstream, "events");
        let event = |account: &str, attempt: u32| {
            let request = Request::post(&path("orders", "events")).header("x-account", account);
            request.key("signed").json(&json!({ "event": { "id": 17 }, "attempt": attempt }))
        };
        check_number(act, &event("a", 1), 1, false).await?;
        check_number(act, &event("a", 1), 1, true).await?;
        let other_body = act.send(&event("a", 2)).await?;
        ensure!(other_body.status == 201 && other_body.is_replayed(), "{other_body}");
        check_number(act, &event("b", 1), 2, false).await?;
        let received = upstream.received("events", 2)?;
        ensure!(received[0].lines("idempotency-key").eq(["signed"]), "{received:?}");
        Ok(())
    })
    .await;
    Ok(())
}
