//! Tests of observe mode when reports of several gateways reach the store at the same time, or out of order.

use futures_util::future::join_all;
use latchkey_core::budget::Budget;
use latchkey_core::fingerprint::{Candidate, Fingerprint, PartDigests};
use latchkey_core::operation::{Claim, Fail, FailKind};
use latchkey_core::record::journal::CannotTell;
use latchkey_core::record::order::OrderDigest;
use latchkey_core::record::{
    ExecutionId, FinalKind, OnAmbiguous, Redirect, Sealed, Subject, SubjectKind, Terms,
};
use latchkey_core::time::{SECOND_US, StoreTime, micros};

use super::list::statistic;
use super::*;
use crate::StoreClock;
use crate::faulty::{Fault, Faulty};
use crate::statistics::{self, Statistic, Width};

const NOW: StoreTime = StoreTime(1_800_000_000_000_000);

/// A request that has just got a 201 in observe mode. The key is fixed, and `address` stands for the URL.
fn run(address: u8) -> ObservedRun {
    let fingerprint = Fingerprint { version: 1, secret: "a".into(), digest: [address; 32] };
    let claim = Claim {
        execution: ExecutionId(fastrand::u128(1..).to_be_bytes()),
        candidates: vec![Candidate {
            fingerprint,
            upstream_key: "derived".into(),
            recipe: 1,
            parts: PartDigests::default(),
        }],
        terms: Terms {
            on_ambiguous: OnAmbiguous::Hold,
            attempts_max: 30,
            lease: Duration::from_secs(15),
            ttl: Duration::from_mins(1),
            held_ttl: Duration::from_mins(1),
            strangers: None,
            derives_key: None,
            second_person: false,
            label_repeats: false,
            outcomes: 0,
        },
        subject: Subject {
            namespace: "default".into(),
            rule: "payments".into(),
            key: "key".into(),
            ..Subject::default()
        },
        previous: Vec::new(),
        gateway: String::new(),
        budget: Budget::default(),
        waited: false,
        age: Duration::ZERO,
        heeds_loss: false,
        has_default_loss: false,
        only_looks: false,
        deliveries: vec![[address; 32]],
        is_brief: false,
    };
    ObservedRun {
        claim,
        began_at: NOW,
        ended_at: NOW,
        result: Ok(Sealed { status: 201, kind: FinalKind::Succeeded, ..Sealed::default() }),
        may_mean_running: false,
        wait_ms: 0,
        is_rejected: false,
        is_resent: false,
        cannot_tell: None,
    }
}

fn earlier(age_s: u64, run: ObservedRun) -> ObservedRun {
    let at = StoreTime(NOW.0 - age_s * SECOND_US);
    ObservedRun { began_at: at, ended_at: at, ..run }
}

fn unanswered(run: ObservedRun) -> ObservedRun {
    ObservedRun { result: Err(Fail::observed(FailKind::Ambiguous, None, Duration::ZERO)), ..run }
}

fn reported(run: ObservedRun) -> Reported {
    let observation = Observation {
        rule: "payments".to_owned(),
        ago_us: micros(NOW.since(run.ended_at)),
        resent: run.is_resent,
        ..Observation::default()
    };
    let namespace = run.claim.subject.namespace.clone();
    Reported { namespace, observations: vec![(observation, Some(run))], ..Reported::default() }
}

/// Reports the observed request `first`, and then those in `at_once` concurrently. Returns the count of each
/// kind of finding of observe mode.
async fn findings(first: ObservedRun, at_once: Vec<ObservedRun>) -> BTreeMap<Statistic, u64> {
    let (store, driver) = Faulty::empty(&StoreClock::manual(NOW)).await;
    let (observations, statistics) = (Observations::default(), Statistics::default());
    let report = |run| observations.note(&driver, &statistics, reported(run));
    report(first).await.unwrap();
    // Delay all store calls equally, so that each report reads before any report writes.
    store.fail_all(Fault::IsSlow);
    for result in join_all(at_once.into_iter().map(report)).await {
        result.unwrap();
    }
    observations.flush(&driver, true).await.unwrap();
    let mut counts = BTreeMap::new();
    for listed in observations.list(&driver).await.unwrap() {
        *counts.entry(statistic(listed.what)).or_default() += listed.count;
    }
    counts
}

#[tokio::test(start_paused = true)]
async fn observe_mode_counts_each_duplicate_of_a_redirected_request_in_concurrent_reports() {
    for runs in [2, 3, 20] {
        let redirect = Some(Box::new(Redirect { from: [1; 32], to: [2; 32] }));
        let result = Ok(Sealed {
            status: 307,
            kind: FinalKind::of(307, None),
            redirect,
            ..Sealed::default()
        });
        let redirected = earlier(1, ObservedRun { result, ..run(1) });
        let found = findings(redirected, (0..runs).map(|_| run(2)).collect()).await;
        assert_eq!(found, [(Statistic::ObservedPrevented, runs as u64 - 1)].into());
    }
}

#[tokio::test(start_paused = true)]
async fn observe_mode_counts_only_one_concurrent_retry_as_allowed_after_an_unknown_outcome() {
    let rerun = || {
        let mut run = run(1);
        run.claim.terms.on_ambiguous = OnAmbiguous::Reexecute;
        run
    };
    let found = findings(earlier(1, unanswered(rerun())), vec![rerun(), rerun(), rerun()]).await;
    assert_eq!(found, [(Statistic::ObservedAllowed, 1), (Statistic::ObservedPrevented, 2)].into());
}

#[tokio::test(start_paused = true)]
async fn a_clients_retry_that_envoy_also_retried_counts_once_whichever_gateway_reports_first() {
    for ages_s in [[2, 1], [1, 2]] {
        let (_, driver) = Faulty::empty(&StoreClock::manual(NOW)).await;
        let (observations, counts) = (Observations::default(), Statistics::default());
        for age_s in ages_s {
            let cannot_tell = Some(CannotTell::EnvoyRetried);
            let resent = earlier(age_s, ObservedRun { cannot_tell, is_resent: true, ..run(1) });
            observations.note(&driver, &counts, reported(resent)).await.unwrap();
        }
        counts.flush(&driver).await.unwrap();
        let rows = statistics::read(&driver, Width::Minute, 0, u64::MAX).await.unwrap();
        let prevented = rows.iter().filter(|row| row.what == Statistic::ObservedPrevented);
        assert_eq!(prevented.map(|row| row.n).sum::<u64>(), 1, "{ages_s:?}");
    }
}

/// A success of order 1001 with the key `key`.
fn payment(key: u8) -> ObservedRun {
    let mut run = run(key);
    run.claim.candidates[0].upstream_key = format!("derived-{key}");
    run.claim.subject = Subject {
        key: format!("key-{key}"),
        request_id: key.to_string(),
        label: "1001".to_owned(),
        kind: SubjectKind::order(OrderDigest([200; 32])),
        ..run.claim.subject
    };
    run
}

#[tokio::test(start_paused = true)]
async fn observe_mode_lists_an_order_once_with_all_payments_from_concurrent_reports() {
    let (store, driver) = Faulty::empty(&StoreClock::manual(NOW)).await;
    let (servers, statistics) = (<[Observations; 2]>::default(), Statistics::default());
    let report = |namespace: &str, key: u8| {
        let mut payment = payment(key);
        payment.claim.subject.namespace = namespace.to_owned();
        servers[usize::from(key % 2)].note(&driver, &statistics, reported(payment))
    };
    store.fail_all(Fault::IsSlow);
    for result in join_all((1..=5).map(|key| report("default", key))).await {
        result.unwrap();
    }
    report("other", 6).await.unwrap();
    for server in &servers {
        server.flush(&driver, true).await.unwrap();
    }
    let [order] = &servers[0].orders_paid_twice(&driver).await.unwrap()[..] else {
        panic!("not one order");
    };
    assert_eq!((order.order.as_str(), order.payments, order.request_ids.len()), ("1001", 5, 5));
    let [stopped] = &servers[0].list(&driver).await.unwrap()[..] else { panic!("not one finding") };
    assert_eq!((stopped.code.as_str(), stopped.count), ("idempotency-order-completed", 4));
}

#[tokio::test(start_paused = true)]
async fn observe_mode_counts_two_payments_after_an_orders_unknown_outcome_as_blocked_then_duplicate()
 {
    let unknown = earlier(1, unanswered(payment(1)));
    let found = findings(unknown, vec![payment(2), payment(3)]).await;
    assert_eq!(found, [(Statistic::ObservedBlocked, 1), (Statistic::ObservedPrevented, 1)].into());
}
