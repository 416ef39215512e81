//! Tests of observe mode when reports of several gateways reach the store at the same time, or out of order.

use futures_util::future::join_all;
use latchkey_core::record::journal::CannotTell;
use latchkey_core::time::StoreTime;
use latchkey_core::wire::state_v1::{ObservedOrder, OrderResult};

use super::*;
use crate::StoreClock;
use crate::faulty::{Fault, Faulty};
use crate::statistics::{self, Statistic, Width};

/// A gateway's report that a request ran in observe mode. The key is fixed, and `address` stands for the URL.
fn run(address: u8, redirects: bool) -> Observation {
    Observation {
        name: vec![1; 32],
        fingerprint: vec![address; 32],
        content: vec![2; 32],
        rule: "payments".to_owned(),
        ran: true,
        status: if redirects { 307 } else { 201 },
        ttl_us: 60_000_000,
        redirects,
        ..Observation::default()
    }
}

/// Reports the observed request `first`, and then those in `at_once` concurrently. Returns the count of each
/// kind of finding of observe mode.
async fn findings(first: Observation, at_once: Vec<Observation>) -> BTreeMap<Statistic, u64> {
    let (store, driver) =
        Faulty::empty(&StoreClock::manual(StoreTime(1_800_000_000_000_000))).await;
    let (observations, statistics) = (Observations::default(), Statistics::default());
    let report = |run: Observation| {
        let namespace = "default".to_owned();
        let reported =
            Reported { namespace, observations: vec![(run, None)], ..Reported::default() };
        observations.note(&driver, &statistics, reported)
    };
    report(first).await.unwrap();
    // Delay all store calls equally, so that each report reads before any report writes.
    store.fail_all(Fault::IsSlow);
    for result in join_all(at_once.into_iter().map(report)).await {
        result.unwrap();
    }
    observations.flush(&driver, true).await.unwrap();
    let mut counts = BTreeMap::new();
    for listed in observations.list(&driver).await.unwrap() {
        *counts.entry(listed.what.statistic()).or_default() += listed.count;
    }
    counts
}

#[tokio::test(start_paused = true)]
async fn observe_mode_counts_each_duplicate_of_a_redirected_request_in_concurrent_reports() {
    for runs in [2, 3, 20] {
        let found = findings(run(1, true), vec![run(2, false); runs]).await;
        assert_eq!(found, [(Statistic::ObservedPrevented, runs as u64 - 1)].into());
    }
}

#[tokio::test(start_paused = true)]
async fn observe_mode_counts_only_one_concurrent_retry_as_allowed_after_an_unknown_outcome() {
    let unknown = Observation { may_rerun: true, status: 0, ..run(1, false) };
    let found = findings(unknown, vec![run(1, false); 3]).await;
    assert_eq!(found, [(Statistic::ObservedAllowed, 1), (Statistic::ObservedPrevented, 2)].into());
}

#[tokio::test(start_paused = true)]
async fn a_clients_retry_that_envoy_also_retried_counts_once_whichever_gateway_reports_first() {
    let now = StoreTime(1_800_000_000_000_000);
    for ages_s in [[2, 1], [1, 2]] {
        let (_, driver) = Faulty::empty(&StoreClock::manual(now)).await;
        let (observations, counts) = (Observations::default(), Statistics::default());
        for age_s in ages_s {
            let (namespace, execution) = ("default".to_owned(), ExecutionId([age_s; 16]));
            let resent =
                Observation { resent: true, ago_us: u64::from(age_s) * 1_000_000, ..run(1, false) };
            let (_, mut request) =
                observe::deprecated::runs(&resent, &namespace, execution, now).remove(0);
            (request.cannot_tell, request.is_resent) = (Some(CannotTell::EnvoyRetried), true);
            let reported = Reported {
                namespace,
                observations: vec![(resent, Some(request))],
                ..Reported::default()
            };
            observations.note(&driver, &counts, reported).await.unwrap();
        }
        counts.flush(&driver).await.unwrap();
        let rows = statistics::read(&driver, Width::Minute, 0, u64::MAX).await.unwrap();
        let prevented = rows.iter().filter(|row| row.what == Statistic::ObservedPrevented);
        assert_eq!(prevented.map(|row| row.n).sum::<u64>(), 1, "{ages_s:?}");
    }
}

/// A success of order 1001 with the key `key`.
fn payment(key: u8) -> Observation {
    let order = ObservedOrder {
        identity: vec![200; 32],
        label: "1001".to_owned(),
        fingerprint: vec![key; 32],
        result: OrderResult::Paid.into(),
    };
    let request_id = key.to_string();
    Observation { name: vec![key; 32], request_id, order: Some(order), ..run(key, false) }
}

#[tokio::test(start_paused = true)]
async fn observe_mode_lists_an_order_once_with_all_payments_from_concurrent_reports() {
    let (store, driver) =
        Faulty::empty(&StoreClock::manual(StoreTime(1_800_000_000_000_000))).await;
    let (servers, statistics) = (<[Observations; 2]>::default(), Statistics::default());
    let report = |namespace: &str, key: u8| {
        let (namespace, observations) = (namespace.to_owned(), vec![(payment(key), None)]);
        let reported = Reported { namespace, observations, ..Reported::default() };
        servers[usize::from(key % 2)].note(&driver, &statistics, reported)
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
    let mut unknown = Observation { status: 0, ago_us: 1, ..payment(1) };
    unknown.order.as_mut().unwrap().set_result(OrderResult::Unknown);
    let found = findings(unknown, vec![payment(2), payment(3)]).await;
    assert_eq!(found, [(Statistic::ObservedBlocked, 1), (Statistic::ObservedPrevented, 1)].into());
}
