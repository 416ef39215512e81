//! The orders and observed requests in the dumps since 0.5.0. `recorder/filling_orders.py` has written them.

use anyhow::{Context as _, ensure};
use latchkey_tests::client::{Client, Request, Response};
use latchkey_tests::scenario::{OUTCOME_UNKNOWN, check_problem};
use latchkey_tests::second_tab::ORDER_COMPLETED;
use serde_json::{Value, json};

use super::past::{Past, has};
use super::{get, send_until_answered};
use crate::site::Site;
use Expected::{Refused, Replay, Runs};

#[derive(Clone, Copy)]
pub(super) enum Expected {
    Replay(u16),
    /// 409 with this code.
    Refused(&'static str),
    Runs,
}

const COMPLETED: Expected = Refused(ORDER_COMPLETED);
const UNKNOWN: Expected = Refused(OUTCOME_UNKNOWN);
const NO_REPLAY: Expected = Refused("idempotency-replay-unavailable");

/// No order in a dump has had this card.
const NEW_CARD: u8 = 9;

/// Each order, and what its cards get, one after the other.
const ORDERS: [(&str, &[(u8, Expected)]); 19] = [
    ("paid", &[(1, Replay(201)), (NEW_CARD, COMPLETED)]),
    ("pending", &[(1, Replay(202)), (NEW_CARD, COMPLETED)]),
    ("declined", &[(1, Replay(402)), (NEW_CARD, Runs)]),
    ("said-declined", &[(1, Replay(200)), (NEW_CARD, Runs)]),
    ("paid-by-second-card", &[(1, Replay(402)), (2, Replay(201)), (NEW_CARD, COMPLETED)]),
    ("waiting", &[(NEW_CARD, Runs)]),
    ("unfinished", &[(NEW_CARD, UNKNOWN), (1, Runs)]),
    ("held", &[(1, UNKNOWN), (NEW_CARD, UNKNOWN)]),
    ("conflict", &[(1, Replay(409)), (NEW_CARD, UNKNOWN)]),
    ("redirected", &[(1, Replay(302)), (NEW_CARD, UNKNOWN)]),
    ("released", &[(1, Runs)]),
    ("resolved", &[(1, NO_REPLAY), (NEW_CARD, COMPLETED)]),
    ("reopened", &[(NEW_CARD, Runs)]),
    ("paid-after-reopening", &[(2, Replay(201)), (NEW_CARD, COMPLETED)]),
    ("observed-paid", &[(1, NO_REPLAY), (NEW_CARD, COMPLETED)]),
    ("observed-pending", &[(NEW_CARD, COMPLETED)]),
    ("observed-declined", &[(NEW_CARD, Runs)]),
    ("observed-unknown", &[(1, UNKNOWN)]),
    ("observed-paid-twice", &[(NEW_CARD, COMPLETED)]),
];

const OBSERVED_KEYS: [(&str, Expected); 3] = [
    ("observed-key-paid", NO_REPLAY),
    ("observed-key-declined", NO_REPLAY),
    ("observed-key-unknown", UNKNOWN),
];

pub(super) fn rule_for_orders() -> Value {
    json!({
        "name": "checkout",
        "paths": ["/checkout"],
        "client": { "header": "x-client-id" },
        "once_per": "body:order",
    })
}

impl Expected {
    pub(super) fn check(self, response: &Response) -> anyhow::Result<()> {
        match self {
            Replay(status) => {
                ensure!(response.is_replayed() && response.status == status, "{response}")
            }
            Refused(code) => check_problem(response, 409, code)?,
            Runs => ensure!(!response.is_replayed() && response.problem().is_none(), "{response}"),
        }
        Ok(())
    }
}

impl Past {
    pub(super) fn has_orders(&self) -> bool {
        self.dump.about.get("observed_requests").is_some()
    }

    pub(super) async fn keeps_its_orders(&self, site: &Site<'_>) -> anyhow::Result<()> {
        let observations = get(site, &self.dump.about["operator"], "observations").await?;
        has(&observations["day"], &json!({ "orders_paid_twice": 1 }))?;
        self.shows_an_observed_order(site)?;
        for (order, cards) in ORDERS {
            for (card, expected) in cards {
                let response = self.pay(site, "/checkout", order, *card).await?;
                expected.check(&response).with_context(|| format!("{order}, card {card}"))?;
            }
        }
        for (key, expected) in OBSERVED_KEYS {
            expected.check(&self.pay(site, "/direct", key, 1).await?).context(key)?;
        }
        // A server that has just started waits for one more lease, so the order is running or unknown.
        let running = self.pay(site, "/checkout", "running", NEW_CARD).await?;
        ensure!(running.status == 409 && running.problem().is_some(), "{running}");
        self.frees_observed_orders(site).await
    }

    /// No request has touched the order yet, so it is still as the release has stored it.
    fn shows_an_observed_order(&self, site: &Site<'_>) -> anyhow::Result<()> {
        let order = self.key("order-observed-pending");
        let shown = self.latchkey(site, &format!("keys show {order} --client globex"))?;
        has(&shown, &json!({ "is_pending": true }))
    }

    async fn frees_observed_orders(&self, site: &Site<'_>) -> anyhow::Result<()> {
        let twice = self.key("order-observed-paid-twice");
        let refused = self.latchkey(
            site,
            &format!(
                "keys reopen --client globex {twice} --despite order_paid --reason failed --yes"
            ),
        );
        // 0.5.0 has stored only the first of the order's payments.
        let is_partial = twice.starts_with("0.5.");
        let reason = if is_partial { "several payments" } else { "not name exactly one try" };
        ensure!(format!("{refused:?}").contains(reason), "{refused:?}");
        for (name, command) in
            [("observed-pending", "reopen"), ("observed-paid", "delete --despite order_paid")]
        {
            let order = self.key(&format!("order-{name}"));
            self.latchkey(
                site,
                &format!("keys {command} --client globex {order} --reason refunded --yes"),
            )?;
            Runs.check(&self.pay(site, "/checkout", name, NEW_CARD + 1).await?).context(name)?;
        }
        Ok(())
    }

    async fn pay(
        &self,
        site: &Site<'_>,
        path: &str,
        name: &str,
        card: u8,
    ) -> anyhow::Result<Response> {
        let order = self.key(&format!("order-{name}"));
        let request =
            Request::post(path).key(&format!("{order}-card-{card}")).client(Client::Globex);
        send_until_answered(
            site,
            request.bytes(format!(r#"{{"order": "{order}", "card": {card}}}"#)),
        )
        .await
    }
}
