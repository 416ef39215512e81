//! An order is recognised wherever its key is, and however its UUID is spelt.

use anyhow::ensure;
use hyper::Method;
use latchkey_tests::client::Request;
use latchkey_tests::scenario::{check_problem, check_replay, check_status};
use latchkey_tests::second_tab::ORDER_COMPLETED;
use latchkey_tests::stage::{Options, Setup, Stage, StoreKind};
use latchkey_tests::wait::until;
use serde_json::json;

fn key_in_body(setup: &mut Setup) -> anyhow::Result<()> {
    setup.rule("payments")["once_per"] = json!("body:reference");
    setup.rule("payments")["key"] = json!({ "body": "key" });
    setup.be_patient()
}

fn pay(order: &str, key: &str, amount: u32) -> Request {
    Request::post("/payments")
        .json(&json!({ "amount": amount, "currency": "EUR", "reference": order, "key": key }))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_tab_with_its_key_in_the_body_gets_the_replay() {
    Stage::prove_with(Options::on(StoreKind::Sqlite), key_in_body, async |stage| {
        let paid = pay("7", "tab-1", 1200).send(stage.gateway()).await?;
        check_replay(&paid, &pay("7", "tab-2", 1200).send(stage.gateway()).await?)?;
        check_problem(&pay("7", "tab-3", 900).send(stage.gateway()).await?, 409, ORDER_COMPLETED)?;
        ensure!(stage.executions("7").await?.len() == 1, "the order ran again");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_paid_spellings_of_one_uuid_are_listed_as_a_duplicate() {
    Stage::prove_with(Options::on(StoreKind::Sqlite), key_in_body, async |stage| {
        let uuid = "9f3a1c52-7b1e-4c0a-8d55-0a1b2c3d4e5f";
        for (order, key) in [(uuid, "web"), (&uuid.to_uppercase(), "app")] {
            check_status(&pay(order, key, 1200).send(stage.gateway()).await?, 201)?;
        }
        let list = Request::new(Method::GET, "/api/v1/duplicates")
            .header("host", stage.admin().to_string())
            .header("authorization", format!("Bearer {}", stage.token("viewer")?));
        until("the duplicate is listed", async || {
            Ok(list
                .send(stage.admin())
                .await?
                .json()
                .to_string()
                .to_lowercase()
                .contains(uuid)
                .then_some(()))
        })
        .await
    })
    .await;
}
