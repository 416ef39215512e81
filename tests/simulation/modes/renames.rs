//! A rule changes how it names clients. One gateway of each mode still has the old rule.

use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;
use latchkey_fuzz::envoy::Manner;
use latchkey_fuzz::envoy::stream::pair;
use serde_json::json;

use super::{Payment, Shop};
use crate::chosen_seeds;
use crate::plan::{MS, Plan, SECOND, one_of};

const OLD_GATEWAY: usize = 0;
const NEW_GATEWAY: usize = 1;

/// Each caller's old name, and their new one without its realm `v2`.
const CALLERS: [(&str, &str); 4] = [
    ("1", "2"),
    ("2", "1"),
    // The old name begins with the realm.
    ("v2:zed", "3"),
    // The realm gives this caller their old name.
    ("v2:4", "4"),
];

/// All callers send the same keys and orders. Returns the results that each old name has got at the
/// new gateway.
async fn play(seed: u64) -> BTreeSet<(&'static str, String)> {
    let mut random = Rng::with_seed(seed);
    let plan = Plan {
        sessions: false,
        keyless: false,
        deliveries: false,
        conditions: false,
        manner: Manner::Direct,
        ..Plan::draw(&mut random)
    };
    let old = json!({"client": {"header": "x-user"}});
    let new = json!({"client": {"header": "x-account", "realm": "v2"}, "previous": [old]});
    let mut shop = Shop::open_with_each(plan, [&old, &new, &old, &new]).await;

    let mut runs = BTreeMap::<_, usize>::new();
    let mut results = BTreeSet::new();
    for _ in 0..40 {
        let (user, account) = one_of(&mut random, CALLERS);
        let order = format!("order-{}", random.u8(..3));
        let gateway = one_of(&mut random, [OLD_GATEWAY, NEW_GATEWAY]);

        let headers = vec![
            pair("content-type", b"application/json"),
            pair("x-user", user.as_bytes()),
            pair("x-account", account.as_bytes()),
        ];
        let body = json!({"order": order}).to_string();
        let payment = Payment {
            order: order.clone(),
            key: Some(format!("key-of-{order}")),
            card: 0,
            path: "/payments",
            answer: "201",
            duration_us: MS,
        };
        shop.send_as(gateway, payment, headers, &[body.as_bytes()]).await;
        shop.pass(SECOND).await;

        let result = shop.sent.last().unwrap().code().unwrap_or("runs".to_owned());
        let own_runs = runs.entry((user, order)).or_default();
        *own_runs += usize::from(result == "runs");
        assert!(*own_runs <= 1, "seed {seed}: {user} has paid twice");
        assert!(result != "replay" || *own_runs == 1, "seed {seed}: {user} got another's response");
        if gateway == NEW_GATEWAY {
            results.insert((user, result));
        }
    }
    results
}

#[tokio::test(start_paused = true)]
async fn renamed_clients_pay_once_and_get_only_their_own_responses() {
    let mut results = BTreeSet::new();
    for seed in chosen_seeds().unwrap_or(0..20) {
        results.extend(play(seed).await);
    }

    let results: Vec<_> = results.iter().map(|(user, result)| format!("{user} {result}")).collect();
    assert_eq!(
        results.join(", "),
        "1 replay, 1 runs, 2 replay, 2 runs, v2:4 replay, v2:4 runs, v2:zed idempotency-client-unknown"
    );
}
