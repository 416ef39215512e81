//! Customers of a shop without keys, whose rules have a session and conditions.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::ensure;
use latchkey_tests::payments::carts::{Carts, check_out, complete};
use latchkey_tests::second_tab::ORDER_COMPLETED;
use latchkey_tests::wait::until;
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::timeout;

const PACE: Duration = Duration::from_millis(200);

/// A session stays taken for minutes after its gateway has died, so its customers leave.
const PATIENCE: Duration = Duration::from_secs(2);

pub(crate) struct Shoppers {
    carts: Carts,
    stop: oneshot::Sender<()>,
    /// The carts of which a customer has heard that they are paid.
    called_paid: JoinHandle<Vec<Option<u64>>>,
}

impl Shoppers {
    pub(crate) async fn start(carts: Carts, gateways: [SocketAddr; 2]) -> anyhow::Result<Self> {
        let (stop, mut stopped) = oneshot::channel();
        let called_paid = tokio::spawn(async move {
            let mut customers = JoinSet::new();
            while timeout(PACE, &mut stopped).await.is_err() {
                customers.spawn(buy(customers.len() as u64, gateways));
            }
            customers.join_all().await
        });
        until("both kinds of carts are paid", async || {
            let all = carts.all().await;
            let is_paid =
                |kind| all.iter().any(|(number, cart)| number % 2 == kind && cart.charges > 0);
            Ok((is_paid(0) && is_paid(1)).then_some(()))
        })
        .await?;
        Ok(Self { carts, stop, called_paid })
    }

    pub(crate) async fn verdict(self, may_have_lost_data: bool) -> anyhow::Result<()> {
        drop(self.stop);
        let called_paid = self.called_paid.await?;
        for (number, cart) in self.carts.all().await {
            ensure!(
                cart.charges > 0 || !called_paid.contains(&Some(number)),
                "a decline has completed cart {number}"
            );
            ensure!(
                may_have_lost_data || cart.overlaps == 0 && cart.charges <= 1,
                "cart {number}: {cart:?}"
            );
        }
        Ok(())
    }
}

/// A double click with a bad card, and then good cards in two tabs. Returns the cart if it is called paid.
async fn buy(cart: u64, [first, second]: [SocketAddr; 2]) -> Option<u64> {
    let is_called_paid = async |card, gateway| {
        let request =
            if cart.is_multiple_of(2) { check_out(cart, card) } else { complete(cart, card) };
        let Ok(Ok(response)) = timeout(PATIENCE, request.send(gateway)).await else { return false };
        response.problem().as_deref() == Some(ORDER_COMPLETED)
            || response.json()["result"] == "Paid"
    };
    let bad = tokio::join!(is_called_paid(0, first), is_called_paid(0, second));
    let good = tokio::join!(is_called_paid(1, first), is_called_paid(2, second));
    (bad.0 || bad.1 || good.0 || good.1).then_some(cart)
}
