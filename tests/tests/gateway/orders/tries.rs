//! What each request for an order gets.

use anyhow::ensure;
use latchkey_tests::client::{Client, Request};
use latchkey_tests::scenario::{
    Act, EVERY_MODE, OUTCOME_UNKNOWN, check_problem, check_replay, check_status, play_scripted,
};
use latchkey_tests::scripted::{Scripted, path, response};
use latchkey_tests::stage::{Options, Setup, Stage, StoreKind};
use latchkey_tests::wait::until;
use serde_json::{Value, json};

const ORDER_COMPLETED: &str = "idempotency-order-completed";

#[expect(clippy::unnecessary_wraps, reason = "a change may fail")]
fn once_per_order(setup: &mut Setup) -> anyhow::Result<()> {
    setup.rule("payments")["once_per"] = json!("body:order.id");
    setup.rule("payments")["key"] = json!({ "required": false });
    Ok(())
}

/// The service answers all requests for `order` from one script. An empty key is none.
fn buy(order: &str, key: &str, card: &str) -> Request {
    let body = json!({ "order": { "id": order }, "card": card });
    let request = Request::post(&path("payments", order)).json(&body);
    if key.is_empty() { request } else { request.key(&format!("{order}-{key}")) }
}

fn script(upstream: &Scripted, order: &str, statuses: &[u16]) {
    let headers = ["location: /receipts/1", "etag: \"1\"", "content-type: text/plain"];
    let responses =
        statuses.iter().map(|status| response(*status, &headers, &format!("got {status}")));
    upstream.respond_with(order, &Vec::from_iter(responses));
}

/// The keys that the service has got for `order`, which has run this many `times`.
fn upstream_keys(upstream: &Scripted, order: &str, times: usize) -> anyhow::Result<Vec<String>> {
    let received = upstream.received(order, times)?;
    Ok(received.iter().filter_map(|it| it.header("idempotency-key")).map(str::to_owned).collect())
}

async fn another_card_pays_after_a_decline(
    act: &Act<'_>,
    upstream: &Scripted,
) -> anyhow::Result<()> {
    script(upstream, "cards", &[402, 201]);
    let declined = act.send(&buy("cards", "a", "visa")).await?;
    let paid = act.send(&buy("cards", "b", "amex")).await?;
    check_status(&paid, 201)?;
    check_replay(&paid, &act.send(&buy("cards", "c", "amex")).await?)?;
    check_replay(&paid, &act.send(&buy("cards", "", "amex")).await?)?;

    let again = act.send(&buy("cards", "a", "visa")).await?;
    check_replay(&declined, &again)?;
    ensure!(again.header("x-should-retry").is_none(), "a decline stays plain: {again}");

    let other_card = act.send(&buy("cards", "d", "diners")).await?;
    check_problem(&other_card, 409, ORDER_COMPLETED)?;
    ensure!(other_card.json()["order_status"] == 201, "{other_card}");
    ensure!(other_card.header("idempotency-order-status") == Some("201"), "{other_card}");
    ensure!(other_card.header("x-should-retry") == Some("false"), "{other_card}");
    ensure!(other_card.header("idempotency-key-standing").is_none(), "{other_card}");
    ensure!(!other_card.json().to_string().contains("paid"), "{other_card}");

    let keys = upstream_keys(upstream, "cards", 2)?;
    ensure!(keys[0] != keys[1], "{keys:?}");
    check_status(&act.send(&buy("cards", "d", "diners").client(Client::Globex)).await?, 201)
}

async fn an_unclear_answer_blocks_other_keys(
    act: &Act<'_>,
    upstream: &Scripted,
) -> anyhow::Result<()> {
    for (order, status) in [("crash", 500), ("conflict", 409), ("login", 302)] {
        script(upstream, order, &[status, 201]);
        check_status(&act.send(&buy(order, "a", "visa")).await?, status)?;
        for key in ["b", ""] {
            check_problem(&act.send(&buy(order, key, "amex")).await?, 409, OUTCOME_UNKNOWN)?;
        }
        upstream.received(order, 1)?;
    }
    Ok(())
}

async fn requests_without_a_key_are_guarded(
    act: &Act<'_>,
    upstream: &Scripted,
) -> anyhow::Result<()> {
    script(upstream, "keyless", &[429, 402, 429, 201]);
    for status in [429, 402, 429, 201, 201] {
        check_status(&act.send(&buy("keyless", "", "visa")).await?, status)?;
    }
    let keys = upstream_keys(upstream, "keyless", 4)?;
    ensure!(keys[0] == keys[1] && keys[1] != keys[2] && keys[2] == keys[3], "{keys:?}");
    Ok(())
}

async fn a_key_belongs_to_one_order(act: &Act<'_>, upstream: &Scripted) -> anyhow::Result<()> {
    script(upstream, "first", &[402]);
    script(upstream, "second", &[201]);
    act.send(&buy("first", "a", "visa")).await?;
    let reused = act.send(&buy("second", "", "visa").key("first-a")).await?;
    check_problem(&reused, 422, "idempotency-key-reused")?;
    ensure!(reused.header("idempotency-key-standing") == Some("declined"), "{reused}");
    check_status(&act.send(&buy("second", "a", "visa")).await?, 201)
}

async fn an_order_is_named_by_its_text(act: &Act<'_>, upstream: &Scripted) -> anyhow::Result<()> {
    script(upstream, "1001", &[201]);
    let with_id = |id: Value| buy("1001", "", "").json(&json!({ "order": { "id": id } }));
    for id in [json!(null), json!(""), json!("undefined"), json!({}), json!(true)] {
        check_problem(&act.send(&with_id(id)).await?, 400, "idempotency-order-missing")?;
    }
    check_status(&act.send(&with_id(json!(1001))).await?, 201)?;
    check_problem(&act.send(&with_id(json!("1001"))).await?, 409, ORDER_COMPLETED)?;
    upstream.received("1001", 1).map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn each_request_for_an_order_gets_what_the_orders_tries_allow() {
    play_scripted(&EVERY_MODE, once_per_order, async |act, upstream, _| {
        another_card_pays_after_a_decline(act, upstream).await?;
        an_unclear_answer_blocks_other_keys(act, upstream).await?;
        requests_without_a_key_are_guarded(act, upstream).await?;
        a_key_belongs_to_one_order(act, upstream).await?;
        an_order_is_named_by_its_text(act, upstream).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_waits_for_another_does_not_get_its_decline() {
    let waits = |setup: &mut Setup| {
        setup.workers = 1;
        setup.rule("payments")["once_per"] = json!("x-order");
        setup.rule("payments")["on_conflict"] = json!({ "wait": { "timeout_ms": 60_000 } });
        setup.be_patient()
    };
    let options = Options { chaos: true, ..Options::on(StoreKind::Sqlite) };
    let upstream = Scripted::start().await.unwrap();
    let change = |setup: &mut Setup| upstream.stand_behind(setup).and_then(|()| waits(setup));
    Stage::prove_with(options, change, async |stage| {
        script(&upstream, "same", &[402, 201]);
        // Both claims reach the server together, so one key runs while the other one waits.
        stage.chaos().hold();
        let gateway = stage.gateway();
        let send = async |key| buy("same", key, "visa").header("x-order", "7").send(gateway).await;
        let let_both_claim = async {
            let in_flight = "wasmcustom.latchkey_executions_in_flight";
            let both =
                async || Ok((stage.first_gateway().statistic(in_flight).await? == 2).then_some(()));
            until("both keys claim", both).await?;
            stage.chaos().pass();
            Ok(())
        };
        let (a, b, ()) = tokio::try_join!(send("a"), send("b"), let_both_claim)?;
        let mut statuses = [a.status, b.status];
        statuses.sort_unstable();
        ensure!(statuses == [201, 402], "{a}\n{b}");
        Ok(())
    })
    .await;
}
