//! A shop that charges every request that it gets. Its ledger says whether a session has protected each purchase.

use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;
use latchkey_fuzz::envoy::Manner;
use latchkey_fuzz::envoy::stream::{header, pair};
use serde_json::{Value, json};

use super::sessions::tab;
use super::{Sent, Shop};
use crate::chosen_seeds;
use crate::plan::{MS, Plan, SECOND, one_of};

const STEP_US: u64 = 250 * MS;
const EMPTIES_CART: &str = "201 cart=";
const MAY_HAVE_PAID: &str = "idempotency-may-have-paid";

/// The first two customers are guests, who all send one session. The next two have a cart's short number.
const CUSTOMERS: usize = 8;
const GUESTS: usize = 2;

impl Sent {
    fn is_charged(&self) -> bool {
        self.began_us.is_some() && !matches!(self.payment.answer, "402" | "403" | "429 9")
    }
}

async fn open(seed: u64, fields: &Value) -> Shop {
    let manner = [Manner::Direct, Manner::Cluster, Manner::Attached][seed as usize % 3];
    let plan =
        Plan { sessions: true, manner, listen_ms: None, ..Plan::draw(&mut Rng::with_seed(seed)) };
    Shop::open_with(plan, fields).await
}

async fn wait(shop: &mut Shop, seconds: u64) {
    for _ in 0..seconds {
        shop.pass(SECOND).await;
    }
}

/// Each customer clicks several times for one purchase, with two cards. Returns each customer's clicks.
async fn buy(
    shop: &mut Shop,
    random: &mut Rng,
    charges: &[&'static str],
) -> BTreeMap<usize, Vec<usize>> {
    let mut clicks = BTreeMap::<usize, Vec<usize>>::new();
    for _ in 0..40 {
        let customer = random.usize(..CUSTOMERS);
        let own = clicks.entry(customer).or_default();
        let mut responses = own.iter().filter_map(|click| shop.sent[*click].response.as_ref());
        if !responses.any(|response| header(&response.headers, "set-cookie") == Some(b"cart=")) {
            let answer = if random.bool() {
                charges[random.usize(..charges.len())]
            } else {
                one_of(random, ["402", "403", "429 9"])
            };
            let (session, steps) = if customer < GUESTS {
                ("none".to_owned(), 1)
            } else if customer < GUESTS + 2 {
                (format!("4821{customer}; visit={}", own.len()), one_of(random, [1, 4, 9]))
            } else {
                (format!("{customer:016}"), one_of(random, [1, 4, 9]))
            };
            let cookies = format!("sessionid={session}; cart=of-{customer}");
            let card = random.u8(..2);
            own.push(shop.sent.len());
            let payment = tab(customer, card.into(), answer, steps * STEP_US);
            shop.send_as(
                random.usize(..2),
                payment,
                vec![pair("cookie", cookies.as_bytes())],
                &[&[card]],
            )
            .await;
        }
        shop.pass(STEP_US).await;
    }
    wait(shop, 340).await;
    clicks
}

/// Panics unless a purchase's click has got something true. Otherwise names what it has got.
fn judge(all: &[Sent], clicks: &[usize], click: &Sent) -> String {
    let response = click.response.as_ref().expect("each click gets a response");
    if click.began_us.is_some() {
        return "runs".to_owned();
    }
    if let Some((_, number)) = response.headers.iter().rfind(|(name, _)| name == b"set-cookie") {
        let twin: usize = String::from_utf8_lossy(number).parse().unwrap();
        assert!(
            clicks.contains(&twin) && all[twin].payment.card == click.payment.card,
            "a foreign response"
        );
        assert!(
            click.sent_us < all[twin].began_us.unwrap() + all[twin].payment.duration_us,
            "no double click"
        );
        return "twin".to_owned();
    }
    assert!(clicks.iter().any(|other| all[*other].is_charged()), "an unpaid purchase was refused");
    let code = click.code().unwrap();
    assert_eq!(header(&response.headers, "retry-after").is_none(), code == MAY_HAVE_PAID);
    code
}

/// The most charges for one purchase, and what the clicks have got.
async fn play(fields: Value, charges: &[&'static str]) -> (usize, BTreeSet<String>) {
    let (mut charges_max, mut results) = (0, BTreeSet::new());
    for seed in chosen_seeds().unwrap_or(0..3) {
        println!("seed {seed}");
        let (mut shop, mut random) = (open(seed, &fields).await, Rng::with_seed(seed));
        for _purchase in 0..2 {
            for clicks in buy(&mut shop, &mut random, charges).await.values() {
                let sent = || clicks.iter().map(|click| &shop.sent[*click]);
                charges_max = charges_max.max(sent().filter(|click| click.is_charged()).count());
                results.extend(sent().map(|click| judge(&shop.sent, clicks, click)));
            }
        }
    }
    (charges_max, results)
}

#[tokio::test(start_paused = true)]
async fn under_a_cooldown_each_purchase_is_charged_once_and_none_is_swallowed() {
    let results =
        play(json!({"cooldown_s": 60}), &["302 /receipt", "200", "202", "500", "504", "reset"])
            .await;
    assert_eq!(results, (1, [MAY_HAVE_PAID, "runs", "twin"].map(String::from).into()));
}

#[tokio::test(start_paused = true)]
async fn a_cart_in_a_cookie_is_charged_once_without_a_cooldown() {
    assert_eq!(
        play(json!({}), &[EMPTIES_CART]).await,
        (1, [MAY_HAVE_PAID, "runs", "twin"].map(String::from).into())
    );
}

#[tokio::test(start_paused = true)]
async fn with_neither_a_cooldown_nor_a_changed_cookie_the_shop_charges_again() {
    let (charges_max, results) = play(json!({}), &["201"]).await;
    assert!(charges_max > 1 && !results.contains(MAY_HAVE_PAID), "{charges_max} {results:?}");
}

#[tokio::test(start_paused = true)]
async fn a_success_after_an_unseen_end_is_listed_with_both_requests() {
    let mut shop = open(0, &json!({})).await;
    // A proxy gives up, a gateway dies, a late answer comes, and the customer's next card is declined.
    let sessions = [
        (0, "504", 1, "201"),
        (1, "201", 9_999, "201"),
        (0, "402", 20, "201"),
        (0, "reset", 1, "402"),
    ];
    for (session, (gateway, answer, seconds, _)) in sessions.into_iter().enumerate() {
        shop.send(gateway, tab(session, 1, answer, seconds * SECOND)).await;
    }
    shop.gateways[1].crash();
    wait(&mut shop, 400).await;
    for _purchase in 0..2 {
        for (session, (.., answer)) in sessions.into_iter().enumerate() {
            shop.send(0, tab(session, 1, answer, MS)).await;
        }
        wait(&mut shop, 2).await;
    }
    assert_eq!(listed(&shop).await, ["0 4", "1 5", "3"]);
    assert_eq!(shop.api("/overview", None).await["duplicates"]["count"], 2);
}

#[tokio::test(start_paused = true)]
async fn refused_calls_are_repeated_within_one_click_and_start_no_cooldown() {
    for (seed, refusals) in [(0, 1), (0, 4), (0, 5), (1, 1), (1, 4), (1, 5)] {
        let mut shop = open(seed, &json!({"cooldown_s": 60})).await;
        shop.refusals = refusals;
        for card in 0..3 {
            shop.send(card % 2, tab(0, card, "201", SECOND)).await;
            wait(&mut shop, 8).await;
        }
        let paying_click = usize::from(refusals == 5);
        let charged = (0..3).filter(|click| shop.sent[*click].is_charged());
        assert_eq!(Vec::from_iter(charged), [paying_click], "{refusals} refusals");
        assert_eq!(shop.sent[2].code().unwrap(), MAY_HAVE_PAID);
        assert_eq!((shop.refusals, listed(&shop).await.len()), (0, 0));
    }
}

/// The ids of the requests in each entry of the list of duplicates.
async fn listed(shop: &Shop) -> Vec<String> {
    let mut listed = Vec::new();
    let mut path = "/duplicates".to_owned();
    loop {
        let page = shop.api(&path, None).await;
        for entry in page["entries"].as_array().unwrap() {
            let ids = [&entry["earlier_request_id"], &entry["request_id"]];
            let is_single = ids[0].is_null() && entry["cause"] == "unknown_outcome";
            assert!(!is_single || entry["at_us"] == entry["created_at_us"], "{entry}");
            listed.push(Vec::from_iter(ids.into_iter().filter_map(Value::as_str)).join(" "));
        }
        let Some(next) = page["next"].as_str() else { break };
        path = format!("/duplicates?before={next}");
    }
    listed.sort();
    listed
}

#[tokio::test(start_paused = true)]
async fn each_unknown_outcome_is_found_the_next_morning_and_wakes_nobody() {
    let fields = json!({"cooldown_s": 60, "outcomes": {"succeeded": [201]}});
    for seed in 0..3 {
        let mut shop = open(seed, &fields).await;
        let answers = ["500", "200", "302 /error", "500", "502", "reset", "402", "422", "201"];
        for (session, answer) in answers.into_iter().enumerate() {
            shop.send(0, tab(session, 1, answer, MS)).await;
        }
        shop.send(1, tab(9, 1, "201", 999_999 * SECOND)).await;
        shop.gateways[1].crash();
        // The last of these customers comes back too late for a pair.
        for (session, seconds) in [70, 140, 140, 20].into_iter().enumerate() {
            wait(&mut shop, seconds).await;
            shop.send(0, tab(session, 1, "201", MS)).await;
        }
        wait(&mut shop, 2).await;
        shop.pass(12 * 3_600 * SECOND).await;
        shop.server.driver.sweep(None, 100).await.unwrap();
        assert_eq!(listed(&shop).await, ["0 10", "1 11", "2 12", "3", "4", "5", "9"]);
        let status = shop.api("/status", None).await;
        assert!(!status["findings"].to_string().contains("duplicates"), "{status}");
        assert!(status["notes"].to_string().contains("7 requests of sessions"), "{status}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_release_needs_its_doubt_and_is_an_alarm_only_after_a_late_success() {
    let mut shop = open(0, &json!({"cooldown_s": 60})).await;
    shop.send(0, tab(0, 1, "201", 60 * SECOND)).await;
    wait(&mut shop, 30).await;
    let key = shop.api("/keys", None).await["keys"][0].take();
    let path = format!("/keys/{}/release", key["identity"].as_str().unwrap());
    for (despite, is_released) in [(json!([]), false), (json!(["still_working"]), true)] {
        let seen = json!({"fence": key["fence"], "revision": key["revision"]});
        let body = json!({"seen": seen, "reason": "no charge", "despite": despite});
        let result = shop.api(&path, Some(body)).await;
        assert_eq!(result["outcome"] == "released", is_released, "{result}");
    }
    shop.send(0, tab(0, 1, "201", MS)).await;
    for (entries, alarms) in [(&["0 1"][..], 0), (&["0", "0 1"], 1)] {
        wait(&mut shop, 20).await;
        assert_eq!(listed(&shop).await, entries);
        assert_eq!(shop.api("/overview", None).await["duplicates"]["count"], alarms);
    }
}

#[tokio::test(start_paused = true)]
async fn a_flood_of_errors_is_cut_and_hides_no_alarm() {
    let mut shop = open(0, &json!({"stranger_keys_max": 1_200})).await;
    shop.send(0, tab(0, 1, "502", MS)).await;
    for session in 1..150 {
        shop.send(0, tab(session, 1, "500", MS)).await;
    }
    wait(&mut shop, 310).await;
    shop.send(0, tab(0, 1, "201", MS)).await;
    wait(&mut shop, 2).await;
    let listed = listed(&shop).await;
    assert_eq!((listed.len(), listed[0].as_str()), (121, "0 150"));
    assert_eq!(shop.api("/overview", None).await["duplicates"]["count"], 1);
}

#[tokio::test(start_paused = true)]
async fn under_reject_an_equal_notification_never_gets_the_first_ones_response() {
    let fields = json!({"one_at_a_time": "body:order", "on_conflict": {"reject": {}}});
    let mut shop = open(0, &fields).await;
    for gateway in [0, 0, 1, 0] {
        let headers =
            vec![pair("content-type", b"application/json"), pair("cookie", b"sessionid=")];
        shop.send_as(gateway, tab(0, 1, "200", 3 * SECOND), headers, &[br#"{"order": 7}"#]).await;
        wait(&mut shop, 1).await;
    }
    let busy = || Some("idempotency-request-in-progress".to_owned());
    assert_eq!(Vec::from_iter(shop.sent.iter().map(Sent::code)), [None, busy(), busy(), None]);
}
