//! What a client hears if its payment is slower than the rule's timeout.

use fastrand::Rng;
use latchkey_core::record::OnAmbiguous;
use latchkey_fuzz::envoy::Manner;
use latchkey_fuzz::envoy::stream::header;
use serde_json::json;

use super::Shop;
use super::sessions::tab;
use crate::plan::{EXECUTE_TIMEOUT_US, Plan, SECOND};

#[tokio::test(start_paused = true)]
async fn a_504_invites_a_retry_unless_that_retry_could_pass_unguarded() {
    for policy in [OnAmbiguous::Hold, OnAmbiguous::Ask, OnAmbiguous::Reexecute] {
        for (fields, hint) in [
            (json!({}), "true"),
            (json!({"on_state_failure": "pass", "key": {"required": false}}), "false"),
        ] {
            let plan = Plan {
                policy,
                once_per: false,
                keyless: false,
                deliveries: false,
                manner: Manner::Direct,
                listen_ms: None,
                ..Plan::draw(&mut Rng::with_seed(0))
            };
            let mut shop = Shop::open_with(plan, &fields).await;
            shop.send(0, tab(0, 1, "201", 3 * EXECUTE_TIMEOUT_US)).await;
            for _ in 0..2 * EXECUTE_TIMEOUT_US / SECOND {
                shop.pass(SECOND).await;
            }
            let headers = &shop.sent[0].response.as_ref().unwrap().headers;
            assert_eq!(
                header(headers, "x-should-retry"),
                Some(hint.as_bytes()),
                "{policy:?} {fields}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_double_click_that_obeys_its_errors_pays_once_for_a_slow_session() {
    for manner in [Manner::Direct, Manner::Cluster, Manner::Attached] {
        for fields in [json!({}), json!({"on_conflict": {"reject": {}}})] {
            let drawn = Plan::draw(&mut Rng::with_seed(0));
            let plan = Plan { sessions: true, manner, listen_ms: None, ..drawn };
            let mut shop = Shop::open_with(plan, &fields).await;
            let click = tab(0, 1, "201", 2 * EXECUTE_TIMEOUT_US);

            shop.send(0, click.clone()).await;
            shop.send(1, click.clone()).await;
            for _ in 0..3 * EXECUTE_TIMEOUT_US / SECOND {
                shop.pass(SECOND).await;
            }
            let headers = &shop.sent[1].response.as_ref().unwrap().headers;
            if header(headers, "x-should-retry") == Some(b"true") {
                shop.send(1, click).await;
            }

            let charges = shop.sent.iter().filter(|sent| sent.began_us.is_some());
            assert_eq!(charges.count(), 1, "{manner:?} {fields}");
        }
    }
}
