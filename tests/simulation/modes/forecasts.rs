//! Observe mode reports what enforcing answers, for overlapping requests and reports in any order.

use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;
use latchkey_core::record::OnAmbiguous;
use latchkey_fuzz::envoy::Manner;
use serde_json::Value;

use super::{OBSERVING, Payment, Shop};
use crate::chosen_seeds;
use crate::plan::{MS, Plan, one_of};

/// Requests begin in even steps and end in odd ones, so that the order of events is never in doubt.
const STEP_US: u64 = 170 * MS;
const ORDERS: usize = 20;

const CLOSING: [&str; 11] = [
    "200 Paid",
    "200 Error",
    "201",
    "202",
    "200 pending",
    "302 succeeded",
    "302 /account",
    "409",
    "500",
    "reset",
    "hang-up",
];
const OPEN: [&str; 14] = [
    "200 Refused",
    "402",
    "422",
    "200 declined",
    "401",
    "419",
    "423",
    "429 2",
    "500",
    "503",
    "503 retryable",
    "503 not_done",
    "307 /payments/7",
    "308 /payments/",
];

/// For each step, the requests that begin in it, and their gateways.
type History = BTreeMap<u64, Vec<(usize, Payment)>>;

fn draw(plan: &Plan, random: &mut Rng) -> History {
    let mut history = History::new();
    for order in 0..ORDERS {
        let (mut step, mut path) = (2 * random.u64(..10), "/payments");
        for place in 0..random.usize(2..8) {
            let answer =
                if random.u8(..4) == 0 { one_of(random, CLOSING) } else { one_of(random, OPEN) };
            let key = one_of(random, [Some("a"), Some("a"), Some("a"), Some("b"), Some("c"), None]);
            let payment = Payment {
                order: format!("order-{order}"),
                key: key.map(str::to_owned),
                card: one_of(random, [1, 1, 1, 2]),
                path,
                answer,
                duration_us: one_of(random, [1, 1, 3, 7]) * STEP_US,
            };
            history.entry(step).or_default().push((place % 2, payment));
            path = answer.split(' ').find(|location| location.starts_with("/pay")).unwrap_or(path);
            // Which of several waiting requests comes first is a race. So only two overlap if they wait.
            step += if plan.waits && place % 2 == 1 { 80 } else { one_of(random, [2, 4, 8]) };
        }
    }
    history
}

async fn play(plan: Plan, history: &History, first_gateway: usize) -> Shop {
    let mut shop = Shop::open(plan).await;
    for step in 0..history.keys().last().unwrap() + 80 {
        for (gateway, payment) in history.get(&step).into_iter().flatten() {
            shop.send(first_gateway + gateway, payment.clone()).await;
        }
        shop.pass(STEP_US).await;
    }
    shop
}

/// The `member` of each finding about `order`, as often as it was found.
fn found(findings: &Value, order: &str, member: &str) -> Vec<String> {
    let findings = findings
        .as_array()
        .unwrap()
        .iter()
        .filter(|found| found["client"] == order && found[member] != "");
    let repeated = |found: &Value| {
        vec![found[member].as_str().unwrap().to_owned(); found["count"].as_u64().unwrap() as usize]
    };
    findings.flat_map(repeated).collect()
}

#[tokio::test(start_paused = true)]
async fn observing_foretells_what_enforcing_answers() {
    let mut seen = BTreeSet::new();
    for seed in chosen_seeds().unwrap_or(20..44) {
        let mut random = Rng::with_seed(seed);
        let plan = Plan {
            once_per: seed % 4 > 0,
            keyless: seed % 4 == 3,
            waits: seed % 5 == 4,
            ..Plan::draw(&mut random)
        };
        let history = draw(&plan, &mut random);
        let enforcing = play(plan, &history, 0).await;
        let mut observing = play(plan, &history, OBSERVING).await;
        observing.deliver_reports(&mut random).await;
        let report = observing.api("/observations", None).await;

        for order in (0..ORDERS).map(|order| format!("order-{order}")) {
            let requests: Vec<_> =
                enforcing.sent.iter().filter(|sent| sent.payment.order == order).collect();
            let (foretold, reasons) = (
                found(&report["requests"], &order, "code"),
                found(&report["cannot_tell"], &order, "reason"),
            );
            let lines: Vec<_> = requests
                .iter()
                .map(|sent| format!("{:?}: {:?}", sent.payment, sent.code()))
                .collect();
            let story = format!(
                "Seed {seed}, {plan:?}\n{}\nObserved: {foretold:?}, {reasons:?}",
                lines.join("\n")
            );

            // What observing has not foretold, in the order of the requests.
            let mut left = foretold.clone();
            let is_foretold = |code: &String| {
                left.iter().position(|told| told == code).map(|place| left.remove(place)).is_some()
            };
            let (_, missed): (Vec<_>, Vec<_>) =
                requests.iter().filter_map(|sent| sent.code()).partition(is_foretold);
            assert!(left.is_empty() && missed.len() <= reasons.len(), "{story}");
            let has_hung_up = plan.manner != Manner::Attached
                && requests
                    .iter()
                    .any(|sent| sent.payment.answer == "hang-up" && sent.code().is_none());
            assert!(!has_hung_up || !reasons.is_empty(), "{story}");
            for reason in &reasons {
                let has_cause = match reason.as_str() {
                    "hung_up" => has_hung_up,
                    other => other == "service_decides" && plan.policy == OnAmbiguous::Ask,
                };
                assert!(has_cause, "{story}");
            }
            seen.extend(foretold.into_iter().chain(reasons));
        }
    }
    assert!(
        chosen_seeds().is_some() || seen.len() >= 9,
        "the histories reach too few answers: {seen:?}"
    );
}
