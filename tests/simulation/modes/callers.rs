//! Several callers are one client, and reuse each other's keys. Each gets only its own responses.

use std::collections::BTreeMap;

use fastrand::Rng;
use latchkey_fuzz::envoy::stream::pair;
use serde_json::json;

use super::{Payment, Shop};
use crate::chosen_seeds;
use crate::plan::{MS, Plan, SECOND, one_of};

/// Each caller has one of two values in each of these headers, or none.
const HEADERS: [&str; 4] = ["authorization", "cookie", "x-tenant-id", "if-match"];

#[tokio::test(start_paused = true)]
async fn a_replay_needs_the_first_requests_credentials_account_and_preconditions() {
    for seed in chosen_seeds().unwrap_or(0..6) {
        let mut random = Rng::with_seed(seed);
        let plan = Plan {
            once_per: false,
            sessions: false,
            keyless: false,
            deliveries: false,
            ..Plan::draw(&mut random)
        };
        let fields = json!({ "client": { "fixed": "shop" }, "fingerprint": {} });
        let mut shop = Shop::open_with(plan, &fields).await;

        let mut first_callers = BTreeMap::new();
        for _ in 0..120 {
            let key = format!("key-{}", random.u8(..12));
            let mut caller: [&str; 4] = first_callers.get(&key).copied().unwrap_or([""; 4]);
            caller[random.usize(..4)] = one_of(&mut random, ["", "a=1", "a=2"]);
            let sent = HEADERS.iter().zip(caller).filter(|(_, value)| !value.is_empty());
            let mut headers = vec![pair("content-type", b"application/json")];
            headers.extend(sent.map(|(name, value)| pair(name, value.as_bytes())));

            let payment = Payment {
                order: "1001".to_owned(),
                key: Some(key.clone()),
                card: 1,
                path: "/payments",
                answer: "201",
                duration_us: MS,
            };
            shop.send_as(random.usize(..2), payment, headers, &[br#"{"order": "1001"}"#]).await;
            shop.pass(SECOND).await;

            let expected = match first_callers.get(&key) {
                None => None,
                Some(first) if *first == caller => Some("replay"),
                Some(_) => Some("idempotency-key-reused"),
            };
            let code = shop.sent.last().unwrap().code();
            assert_eq!(code.as_deref(), expected, "seed {seed}: {key} with {caller:?}");
            first_callers.entry(key).or_insert(caller);
        }
    }
}
