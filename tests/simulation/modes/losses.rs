//! What clients hear while a store has lost data, and after an operator has looked.

use fastrand::Rng;
use latchkey_core::record::OnAmbiguous;

use super::Shop;
use super::sessions::tab;
use crate::plan::{MS, Plan, SECOND};

#[tokio::test(start_paused = true)]
async fn during_a_loss_a_request_is_refused_at_once_and_runs_after_the_acknowledgement() {
    for seed in 0..8 {
        let plan = Plan {
            policy: OnAmbiguous::Hold,
            sessions: false,
            keyless: false,
            deliveries: false,
            ..Plan::draw(&mut Rng::with_seed(seed))
        };
        let mut shop = Shop::open(plan).await;
        // The first customer has paid, and the second may try again.
        for (customer, answer) in ["201", "503 retryable"].into_iter().enumerate() {
            shop.send(0, tab(customer, 1, answer, MS)).await;
        }
        shop.pass(SECOND).await;
        shop.pass(60 * SECOND).await;

        // A gateway has seen a store that is gone.
        let gone = Shop::open(plan).await.server.driver;
        gone.watch().await.unwrap();
        shop.server.driver.exchange_seen_stamp(gone.exchange_seen_stamp(None, None), None);

        for customer in 0..3 {
            shop.send(0, tab(customer, 1, "201", MS)).await;
        }
        let codes: Vec<_> = shop.sent[2..].iter().map(|sent| sent.code()).collect();
        let refused = Some("idempotency-state-unavailable".to_owned());
        assert_eq!(codes, [Some("replay".to_owned()), refused.clone(), refused], "{plan:?}");

        let driver = shop.server.driver.clone();
        driver.watch().await.unwrap();
        let until_us = driver.last_loss().unwrap().until_us;
        driver.change_stamps(|stamp, _| stamp.acknowledge(until_us)).await.unwrap();
        for customer in 1..3 {
            shop.send(0, tab(customer, 1, "201", MS)).await;
            assert_eq!(shop.sent.last().unwrap().code(), None, "{plan:?}");
        }
    }
}
