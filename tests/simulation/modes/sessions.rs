//! The tabs of one session, at two gateways. The test knows when each session is taken, and so what each tab must get.

use fastrand::Rng;
use latchkey_fuzz::envoy::Manner;
use latchkey_fuzz::envoy::stream::header;
use serde_json::json;

use super::{OBSERVING, Payment, Sent, Shop};
use crate::chosen_seeds;
use crate::plan::{EXECUTE_TIMEOUT_US, MS, Plan, SECOND, one_of};

/// Requests begin in even steps, and work for an odd number of them.
const STEP_US: u64 = 170 * MS;

const FIVE_MINUTES_US: u64 = 300 * SECOND;

async fn open(random: &mut Rng, manner: Manner) -> Shop {
    Shop::open(Plan { sessions: true, manner, listen_ms: None, ..Plan::draw(random) }).await
}

pub(super) fn tab(session: usize, card: usize, answer: &'static str, duration_us: u64) -> Payment {
    Payment {
        order: format!("cart-{session}"),
        key: Some("own".to_owned()),
        card,
        path: "/payments",
        answer,
        duration_us,
    }
}

impl Sent {
    /// When the gateway has got a response that ends the work.
    fn answered_us(&self) -> Option<u64> {
        let has_ended = !matches!(self.payment.answer, "504" | "reset");
        has_ended.then_some(self.began_us? + self.payment.duration_us)
    }

    fn has_session_at(&self, us: u64) -> bool {
        self.began_us.is_some_and(|began_us| {
            (began_us..self.answered_us().unwrap_or(u64::MAX)).contains(&us)
        })
    }
}

/// Panics if the request with this `number` has got the wrong thing. Otherwise names what it has got.
fn judge(all: &[Sent], number: usize) -> &'static str {
    let sent = &all[number];
    let others = || {
        all.iter()
            .enumerate()
            .filter(|(at, other)| *at != number && other.payment.order == sent.payment.order)
    };
    let is_taken_at = |us| others().any(|(_, other)| other.has_session_at(us));
    let twins_until = |us| {
        let twins = others().filter(|(_, other)| other.payment.card == sent.payment.card);
        let overlapping = twins
            .filter(|(_, twin)| twin.answered_us().is_some_and(|at| sent.sent_us < at && at <= us));
        overlapping.map(|(at, _)| at.to_string().into_bytes()).collect::<Vec<_>>()
    };
    let response = sent.response.as_ref().expect("each tab gets a response");
    assert!(
        response.headers.iter().all(|(name, _)| !name.starts_with(b"idempoten")),
        "{number} has our headers"
    );
    assert_eq!(
        is_taken_at(sent.sent_us),
        sent.began_us != Some(sent.sent_us),
        "{number} waits only if it must"
    );
    if let Some(began_us) = sent.began_us {
        assert_eq!(sent.upstream_key, sent.payment.key);
        assert!(!is_taken_at(began_us), "{number} overlaps");
        assert!(twins_until(began_us).is_empty(), "{number} is a double click that ran");
        return if began_us == sent.sent_us { "at once" } else { "afterwards" };
    }
    if let Some(cookie) = header(&response.headers, "set-cookie") {
        assert!(
            twins_until(u64::MAX).iter().any(|twin| twin == cookie),
            "{number} has a foreign response"
        );
        return "twin";
    }
    assert_eq!(sent.code().unwrap(), "idempotency-request-in-progress");
    let invites_retry = header(&response.headers, "x-should-retry") != Some(b"false")
        || header(&response.headers, "retry-after").is_some();
    assert!(!invites_retry, "{number} would pay again once its session is free");
    assert!(
        twins_until(sent.sent_us + EXECUTE_TIMEOUT_US).is_empty(),
        "{number} has missed its response"
    );
    let mut last_steps = (0..12).map(|step| sent.sent_us + EXECUTE_TIMEOUT_US + step * STEP_US);
    assert!(last_steps.any(is_taken_at), "{number} has given up although its session was free");
    "gave up"
}

#[tokio::test(start_paused = true)]
async fn tabs_never_overlap_and_only_a_double_click_gets_an_earlier_response() {
    let mut seen = std::collections::BTreeSet::new();
    for seed in chosen_seeds().unwrap_or(0..6) {
        println!("seed {seed}");
        let mut random = Rng::with_seed(seed);
        let mut shop = open(
            &mut random,
            [Manner::Direct, Manner::Cluster, Manner::Attached][seed as usize % 3],
        )
        .await;
        for step in 0..550 {
            if step < 200 && step % 2 == 0 {
                let is_lost = random.u8(..30) == 0;
                let answer = if is_lost {
                    one_of(&mut random, ["504", "reset"])
                } else {
                    one_of(&mut random, ["302 /receipt", "200", "403", "429 9", "500"])
                };
                // Some answers come after the timeout.
                let steps =
                    if random.u8(..25) == 0 { 91 } else { one_of(&mut random, [1, 1, 3, 7, 15]) };
                let session = step / 40 * 2 + random.usize(..2);
                shop.send(
                    random.usize(..2),
                    tab(session, random.usize(..3), answer, steps * STEP_US),
                )
                .await;
            }
            shop.pass(STEP_US).await;
        }
        seen.extend((0..shop.sent.len()).map(|number| judge(&shop.sent, number)));
        assert_eq!(shop.api("/overview", None).await["duplicates"]["count"], 0);
        let list = shop.api("/duplicates", None).await;
        let mut listed = Vec::new();
        for entry in list["entries"].as_array().unwrap() {
            let id = entry.get("earlier_request_id").unwrap_or(&entry["request_id"]);
            listed.push(id.as_str().unwrap().parse::<usize>().unwrap());
        }
        for (number, sent) in shop.sent.iter().enumerate() {
            let is_unknown =
                sent.began_us.is_some() && matches!(sent.payment.answer, "500" | "504" | "reset");
            assert_eq!(listed.contains(&number), is_unknown, "{number}: {list}");
        }
    }
    assert_eq!(seen.len(), 4, "{seen:?}");
}

#[tokio::test(start_paused = true)]
async fn a_session_whose_end_nobody_saw_frees_itself_after_five_minutes() {
    let mut shop = open(&mut Rng::with_seed(0), Manner::Direct).await;
    // A proxy gives up, a connection breaks, a call times out, and a gateway dies.
    let forever_us = 9 * FIVE_MINUTES_US;
    for (session, (gateway, answer, duration_us)) in
        [(0, "504", MS), (0, "reset", MS), (0, "201", forever_us), (1, "201", forever_us)]
            .into_iter()
            .enumerate()
    {
        shop.send(gateway, tab(session, 1, answer, duration_us)).await;
    }
    shop.gateways[1].crash();
    for (seconds, is_free) in [(280, false), (40, true)] {
        for _ in 0..seconds {
            shop.pass(SECOND).await;
        }
        let listed = shop.api("/keys", None).await;
        assert!(
            listed["keys"].as_array().unwrap().iter().all(|key| key["stuck"] == false),
            "{listed}"
        );
        for session in 0..4 {
            shop.send(1, tab(session, 1, "201", MS)).await;
            assert_eq!(shop.sent.last().unwrap().began_us.is_some(), is_free, "session {session}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn observing_calls_only_a_double_click_preventable() {
    let mut random = Rng::with_seed(0);
    let mut shop = open(&mut random, Manner::Direct).await;
    // A double click, a second tab, and a second purchase. Under enforcement, the second tab would run too.
    for (session, (card, pause_s)) in [(1, 1), (2, 1), (1, 4)].into_iter().enumerate() {
        for (card, seconds) in [(1, pause_s), (card, 4)] {
            shop.send(OBSERVING, tab(session, card, "302 /receipt", 2 * SECOND)).await;
            for _ in 0..seconds {
                shop.pass(SECOND).await;
            }
        }
    }
    shop.deliver_reports(&mut random).await;
    let day = shop.api("/observations", None).await["day"].take();
    assert_eq!(
        (&day["requests"], &day["prevented"], &day["allowed"]),
        (&json!(6), &json!(1), &json!(0)),
        "{day}"
    );
    shop.send(0, tab(2, 1, "201", MS)).await;
    assert!(
        shop.sent.last().unwrap().began_us.is_some(),
        "an observed request has taken the session"
    );
}
