//! Three gateways with three versions of a file, as during two rollouts: without `once_per`, with it, and with
//! several rules that name their orders.

use std::net::SocketAddr;

use anyhow::ensure;
use latchkey_tests::client::{Request, Response};
use latchkey_tests::scenario::{IN_PROGRESS, check_problem, check_replay, check_status};
use latchkey_tests::stage::{Options, Setup, Side, Stage, StoreKind};
use latchkey_tests::wait::until;
use serde_json::json;

const ORDER_COMPLETED: &str = "idempotency-order-completed";

const CARD: &str = "/payments";
const WALLET: &str = "/direct";
const REFUND: &str = "/orders";

struct Fleet<'a> {
    stage: &'a Stage,
    without: SocketAddr,
    unnamed: SocketAddr,
    named: SocketAddr,
}

async fn send(gateway: SocketAddr, path: &str, order: &str, key: &str) -> anyhow::Result<Response> {
    let body = json!({ "amount": 1200, "currency": "EUR", "reference": order });
    Request::post(path).key(&format!("{order}-{key}")).json(&body).send(gateway).await
}

impl Fleet<'_> {
    async fn check_runs(&self, order: &str, times: usize) -> anyhow::Result<()> {
        let runs = self.stage.executions(order).await?.len();
        ensure!(runs == times, "{order} ran {runs} times");
        Ok(())
    }

    /// A key that runs at the gateway `first` does not run at `second`, neither then nor later.
    async fn keeps_key(
        &self,
        order: &str,
        first: SocketAddr,
        second: SocketAddr,
    ) -> anyhow::Result<()> {
        let path = "/payments/on-approval";
        let meanwhile = async {
            until("it runs", async || Ok(self.stage.executions(order).await?.pop())).await?;
            check_problem(&send(second, path, order, "a").await?, 409, IN_PROGRESS)?;
            self.stage.approve(order).await
        };
        let (paid, ()) = tokio::try_join!(send(first, path, order, "a"), meanwhile)?;
        check_replay(&paid, &send(second, path, order, "a").await?)?;
        check_replay(&paid, &send(first, path, order, "a").await?)?;
        self.check_runs(order, 1).await
    }

    async fn a_key_that_got_a_replay_does_not_run_without_once_per(&self) -> anyhow::Result<()> {
        let paid = send(self.unnamed, CARD, "replayed", "a").await?;
        check_replay(&paid, &send(self.unnamed, CARD, "replayed", "b").await?)?;
        check_replay(&paid, &send(self.without, CARD, "replayed", "b").await?)?;
        self.check_runs("replayed", 1).await
    }

    async fn a_key_that_waits_for_a_retry_respects_the_order(&self) -> anyhow::Result<()> {
        let busy = "/payments/flaky?status=429";
        check_status(&send(self.without, busy, "waiting", "a").await?, 429)?;
        check_status(&send(self.unnamed, CARD, "waiting", "b").await?, 201)?;
        check_problem(&send(self.unnamed, busy, "waiting", "a").await?, 409, ORDER_COMPLETED)
    }

    async fn card_and_wallet_share_orders_and_refunds_do_not(&self) -> anyhow::Result<()> {
        for (order, gateway) in [("before", self.unnamed), ("after", self.named)] {
            let paid = send(gateway, CARD, order, "a").await?;
            check_replay(&paid, &send(self.named, CARD, order, "b").await?)?;
            check_problem(&send(self.named, WALLET, order, "c").await?, 409, ORDER_COMPLETED)?;

            let refunded = send(self.named, REFUND, order, "d").await?;
            check_status(&refunded, 201)?;
            check_replay(&refunded, &send(self.named, REFUND, order, "e").await?)?;
            check_problem(
                &send(self.named, REFUND, order, "a").await?,
                422,
                "idempotency-key-reused",
            )?;

            // The gateway without the name replays the order, or cannot tell.
            send(self.unnamed, CARD, order, "f").await?;
            self.check_runs(order, 2).await?;
        }
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_change_of_once_per_runs_a_key_again_or_reopens_an_order() {
    let unnamed = |setup: &mut Setup| {
        setup.rule("payments")["once_per"] = json!("body:reference");
        setup.be_patient()
    };
    let named = |setup: &mut Setup| {
        for (rule, orders) in [("payments", "paid"), ("direct", "paid"), ("orders", "refunded")] {
            setup.rule(rule)["once_per"] = json!(["body:reference"]);
            setup.rule(rule)["orders"] = json!(orders);
        }
        // The refunds even get the name that the payments had.
        setup.rule("payments")["name"] = json!("cards");
        setup.rule("orders")["name"] = json!("payments");
        setup.be_patient()
    };
    Stage::prove(Options { gateways: 0, ..Options::on(StoreKind::Sqlite) }, async |stage| {
        let url = "sqlite:shared.sqlite";
        let mut without = Side::start(stage, "without", url, Setup::be_patient).await?;
        let mut unnamed = Side::start(stage, "unnamed", url, unnamed).await?;
        let mut named = Side::start(stage, "named", url, named).await?;
        let [without, unnamed, named] =
            [&mut without, &mut unnamed, &mut named].map(|side| side.gateway().address());
        let fleet = Fleet { stage, without, unnamed, named };

        fleet.keeps_key("switched-on", without, unnamed).await?;
        fleet.keeps_key("switched-on-named", without, named).await?;
        fleet.keeps_key("switched-off", unnamed, without).await?;
        fleet.keeps_key("switched-off-named", named, without).await?;
        fleet.keeps_key("named", unnamed, named).await?;
        fleet.a_key_that_got_a_replay_does_not_run_without_once_per().await?;
        fleet.a_key_that_waits_for_a_retry_respects_the_order().await?;
        fleet.card_and_wallet_share_orders_and_refunds_do_not().await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_order_gets_a_second_part_without_a_loss_for_old_clients_or_new_instalments() {
    let whole = |setup: &mut Setup| {
        setup.rule("payments")["once_per"] = json!("body:reference");
        setup.be_patient()
    };
    let in_parts = |setup: &mut Setup| {
        setup.rule("payments")["once_per"] = json!(["body:reference", "x-instalment"]);
        setup.rule("payments")["previous"] = json!([{ "once_per": "body:reference" }]);
        setup.be_patient()
    };
    Stage::prove(Options { gateways: 0, ..Options::on(StoreKind::Sqlite) }, async |stage| {
        let url = "sqlite:shared.sqlite";
        let mut old = Side::start(stage, "old", url, whole).await?;
        let mut new = Side::start(stage, "new", url, in_parts).await?;
        let (old, new) = (old.gateway().address(), new.gateway().address());
        let instalment = async |order: &str, number: &str| {
            let body = json!({ "amount": 1, "currency": "EUR", "reference": order });
            let request = Request::post(CARD).key(&format!("{order}-{number}")).json(&body);
            request.header("x-instalment", number).send(new).await
        };

        let paid = send(old, CARD, "old", "a").await?;
        check_replay(&paid, &send(new, CARD, "old", "a").await?)?;
        check_problem(&instalment("old", "1").await?, 409, ORDER_COMPLETED)?;
        for number in ["1", "2"] {
            check_status(&instalment("new", number).await?, 201)?;
        }
        let without_instalment = send(new, CARD, "new", "a").await?;
        ensure!(without_instalment.status != 201, "{without_instalment}");
        Ok(())
    })
    .await;
}
