//! How many round trips to the store a request takes. `tests/cost/` counts the same for the filter.

use std::fmt::Write as _;
use std::sync::atomic::Ordering;

use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{Claim, Operation, Reply, Verdict};
use latchkey_core::record::order::OrderDigest;
use latchkey_core::record::{OnAmbiguous, Subject};

use crate::support::{World, claim_under, claiming, completing, response, subject};

const KEPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/cost/store.txt");

fn request(rule: &str, number: u8, execution: u8) -> (Identity, Claim) {
    let subject = Subject {
        key: format!("key-{number}"),
        label: if rule == "plain" { String::new() } else { format!("order-{number}") },
        order: (rule == "once_per").then_some(OrderDigest([number; 32])),
        ..subject()
    };
    let claim = claim_under(execution, OnAmbiguous::Hold);
    (Identity::of(&subject), Claim { subject, deliveries: vec![[number; 32]], ..claim })
}

async fn apply(world: &World, operations: Vec<Operation>) -> Vec<Reply> {
    let results = world.driver().apply(operations).await.unwrap().results;
    results.into_iter().map(Result::unwrap).collect()
}

/// Sends `at_once` requests as one batch, and completes those that may run. Returns how many have run.
async fn send(world: &World, rule: &str, at_once: u8, execution: u8) -> usize {
    let requests: Vec<_> = (0..at_once).map(|it| request(rule, it, execution + it)).collect();
    let claims = requests.iter().map(|(identity, claim)| claiming(*identity, claim.clone()));
    let mut results = Vec::new();
    for ((identity, claim), reply) in requests.iter().zip(apply(world, claims.collect()).await) {
        if let Reply::Claimed(claimed) = reply {
            results.push(completing(*identity, &claim.ticket(claimed), response(1)));
        } else {
            assert!(matches!(reply, Reply::NotClaimed(Verdict::Completed(_))), "{reply:?}");
        }
    }
    let runs = results.len();
    if runs > 0 {
        assert_eq!(apply(world, results).await, vec![Reply::Reported; runs]);
    }
    world.driver().bookkeeping().labels.flush().await.unwrap();
    runs
}

#[tokio::test]
async fn requests_take_as_many_round_trips_to_the_store_as_before() {
    let mut counts = String::new();
    for rule in ["plain", "label", "once_per"] {
        for at_once in [1, 64] {
            let world = World::start().await;
            for (kind, execution, runs) in [("first", 1, at_once), ("replay", 101, 0)] {
                let before = world.store.swaps.load(Ordering::SeqCst);
                assert_eq!(send(&world, rule, at_once, execution).await, usize::from(runs));
                let trips = world.store.swaps.load(Ordering::SeqCst) - before;
                writeln!(counts, "{rule}, {kind}, {at_once} at once: {trips}").unwrap();
            }
        }
    }
    if std::env::var_os("LATCHKEY_UPDATE").is_some() {
        std::fs::write(KEPT, &counts).unwrap();
    }
    let kept = std::fs::read_to_string(KEPT).unwrap();
    assert_eq!(counts, kept, "if a change is worth this, run the test with LATCHKEY_UPDATE=1");
}
