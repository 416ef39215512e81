//! What clients hear from a server that somebody has forgotten to stop before a move of its store.

use fastrand::Rng;
use latchkey_state::transfer::{mark_as_moved, whole_stamp};

use super::Shop;
use super::sessions::tab;
use crate::plan::{MS, Plan, SECOND};

#[tokio::test(start_paused = true)]
async fn a_server_that_has_seen_a_move_runs_no_request() {
    for (once_per, sessions) in [(false, false), (true, false), (false, true)] {
        let plan = Plan {
            once_per,
            sessions,
            keyless: false,
            deliveries: false,
            ..Plan::draw(&mut Rng::with_seed(0))
        };
        let mut shop = Shop::open(plan).await;
        shop.send(0, tab(0, 1, "429", MS)).await;
        shop.pass(SECOND).await;
        assert_eq!(shop.sent[0].code(), None);

        shop.server.driver.watch().await.unwrap();
        let stamp = whole_stamp(&*shop.store).await.unwrap().unwrap();
        mark_as_moved(&*shop.store, &stamp, "/new.sqlite".to_owned()).await.unwrap();
        shop.is_moving = true;
        shop.pass(2 * SECOND).await;
        shop.server.driver.watch().await.unwrap_err();

        // The new store may already have granted the first customer's retry, and the second customer's payment.
        for customer in 0..2 {
            shop.send(customer, tab(customer, 1, "201", MS)).await;
        }
        for _ in 0..10 {
            shop.pass(SECOND).await;
        }
        for sent in &shop.sent[1..] {
            assert_eq!(sent.code().as_deref(), Some("idempotency-state-unavailable"), "{plan:?}");
        }
    }
}
