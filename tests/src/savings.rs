//! The same unlucky customers pay without and with Latchkey. The service's ledger counts the charges.

use std::net::SocketAddr;

use futures_util::future::try_join_all;

use crate::scenario::pay;
use crate::stage::Stage;
use crate::wait::until;

const CUSTOMERS: usize = 30;
const EUROS: usize = 12;

/// Lets them pay, and returns the comparison.
///
/// # Errors
/// If a payment fails.
pub async fn compare(stage: &Stage) -> anyhow::Result<String> {
    let charges = async |name: &str, to| {
        let orders = (0..CUSTOMERS).map(|number| customer(stage, to, name, number));
        anyhow::Ok(try_join_all(orders).await?.into_iter().sum::<usize>())
    };
    let without = charges("unguarded", stage.payments.address()).await?;
    let with = charges("order", stage.gateway()).await?;
    let saved = without.saturating_sub(with);
    Ok(format!(
        "Latchkey prevented {saved} double charges, worth €{}.

  {CUSTOMERS} customers paid €{EUROS} each. A third lost their connection and retried, and a third pressed Pay twice.
  Without Latchkey  {without} charges  €{}
  With Latchkey     {with} charges  €{}",
        saved * EUROS, without * EUROS, with * EUROS,
    ))
}

/// Pays one order, and returns how often the service charged it.
async fn customer(
    stage: &Stage,
    to: SocketAddr,
    name: &str,
    number: usize,
) -> anyhow::Result<usize> {
    let order = format!("{name}-{}", 1001 + number);
    let request = pay("/payments/on-approval", &order);
    if number % 3 == 1 {
        let charged = async || Ok(stage.executions(&order).await?.pop());
        // The connection closes when the service has the payment.
        tokio::select! {
            response = request.send(to) => drop(response?),
            charge = until("the payment arrives", charged) => drop(charge?),
        }
    }
    stage.approve(&order).await?;
    if number % 3 == 2 {
        request.send(to).await?;
    }
    until("the order is paid", async || Ok((request.send(to).await?.status == 201).then_some(())))
        .await?;
    Ok(stage.executions(&order).await?.len())
}
