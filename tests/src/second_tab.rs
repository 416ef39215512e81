//! The demo's rule with `once_per`, and a second tab that the rule stops.

use anyhow::ensure;
use serde_json::json;

use crate::scenario::{check_problem, check_status, pay_without_key};
use crate::stage::{Setup, Stage};
use crate::wait::until;

/// The book whose rule [`add_rule`] adds.
pub const BOOK: &str = "/checkout";

/// The code for another request of an order that has succeeded.
pub const ORDER_COMPLETED: &str = "idempotency-order-completed";

/// Adds the rule `checkout`, which is like `payments` but pays each reference once.
pub fn add_rule(setup: &mut Setup) {
    let mut rule = setup.rule("payments").clone();
    rule["name"] = json!("checkout");
    rule["match"]["path_prefix"] = json!(BOOK);
    rule["once_per"] = json!("body:reference");
    if let Some(rules) = setup.filter["rules"].as_array_mut() {
        rules.push(rule);
    }
}

/// Pays one order in two tabs, and returns the story for the demo.
///
/// # Errors
/// Unless the second tab is stopped, and the order is charged once.
pub async fn pay_in_two_tabs(stage: &Stage) -> anyhow::Result<String> {
    let (order, gateway) = ("order-7010-two-tabs", stage.gateway());
    let payment = pay_without_key(BOOK, order);
    let first = payment.clone().key("first-tab").send(gateway).await?;
    check_status(&first, 201)?;
    // A client can get its success before the store has it. Until then, the order is still running.
    let second_tab = payment.clone().key("second-tab");
    let second = until("the order has its result", async || {
        Ok(Some(second_tab.send(gateway).await?).filter(|response| response.status != 409))
    })
    .await?;
    check_status(&second, 201)?;
    let with_card =
        json!({ "amount": 1200, "currency": "EUR", "reference": order, "card": "other" });
    let other_card = payment.key("other-card").json(&with_card).send(gateway).await?;
    check_problem(&other_card, 409, ORDER_COMPLETED)?;
    let charges = stage.executions(order).await?.len();
    ensure!(charges == 1, "{order} was charged {charges} times");
    Ok(format!(
        "A second tab paid the same order with a new key, and was stopped.

  The rule for {BOOK} has \"once_per\": \"body:reference\", so {order} has {charges} charge.
  The first tab got      {first}
  The second tab got     {second}
  Another card then got  {other_card}"
    ))
}
