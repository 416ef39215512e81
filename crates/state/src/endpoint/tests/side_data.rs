//! Tests of what a server gathers besides keys, such as metrics and reports.

use super::*;
use crate::tables::dropped::Dropped;
use crate::{Change, Collection, Kept, Name, Store as _, Value, Write};

#[tokio::test]
async fn metrics_count_claims_and_unknown_outcomes_even_if_stored_statistics_are_turned_off() {
    let bench = Bench::new().await;
    let endpoint = Endpoint::with(bench.driver.clone(), Tokens::none(), false);
    let bench = Bench { endpoint, ..bench };
    let claimed = bench.answers(&[claim(1, 1)]).await;
    let [OperationResult::Reply(Reply::Claimed(claimed))] = &claimed[..] else {
        panic!("{claimed:?}")
    };
    let unknown = Fail {
        execution: ExecutionId([1; 16]),
        fence: Some(claimed.fence),
        fingerprint: Some(candidate(1).fingerprint),
        kind: FailKind::Ambiguous,
        status: Some(500),
        retry_after: Duration::ZERO,
        subject: subject(1),
        timing: Timing::InTime,
    };
    bench.answers(&[operation(1, FilterEvent::Fail(unknown))]).await;
    let [(rule, counts)] = &bench.endpoint.statistics().incidents()[..] else { panic!() };
    assert_eq!((rule.as_str(), counts.claims, counts.unknown_results), ("payments", 1, 1));
    bench.endpoint.flush(true).await.unwrap();
    assert_eq!(read(&bench.driver, Width::Minute, 0, u64::MAX).await.unwrap(), []);
}

#[tokio::test(start_paused = true)]
async fn per_client_statistics_that_overflow_the_write_buffer_are_counted_as_dropped() {
    let bench = Bench::new().await;
    let claim_of_client = |client: usize| {
        let mut operation = claim(1, 1);
        let Event::Filter { event: FilterEvent::Claim(claim), .. } = &mut operation.event else {
            panic!()
        };
        claim.subject.client = format!("client-{client}");
        operation.identity = Identity::of(&claim.subject);
        operation
    };
    let claims: Vec<_> = (0..20_003).map(claim_of_client).collect();
    for claims in claims.chunks(5_000) {
        bench.answers(claims).await;
    }
    let dropped = bench.endpoint.dropped();
    assert!(dropped.contains(&Dropped { buffer: "client_reports", count: 3 }), "{dropped:?}");
}

#[tokio::test]
async fn the_expiry_sweep_keeps_a_retry_budget_entry_that_a_newer_version_wrote() {
    let Bench { store, driver, .. } = Bench::new().await;

    let (newer, mut damaged) = (Name([0xff; 32]), Name([0xff; 32]));
    damaged.0[31] = 0xfe;
    let put = |name, bytes: &[u8]| {
        let change = Change::Put(Value::new(bytes.to_vec()), Kept::Listed);
        Write { change, ..Write::check(name, None) }
    };
    store.swap(Collection::Budgets, vec![put(damaged, b"\x01{"), put(newer, b"\x02{}")]).await;
    crate::tables::Sweep::new(driver.side_data()).run().await.unwrap();
    let left = store.list(Collection::Budgets, None, 9).await.unwrap();
    assert_eq!(left.into_iter().map(|(name, _)| name).collect::<Vec<_>>(), [newer]);
}

#[tokio::test]
async fn a_gateways_heartbeat_queries_the_store_only_if_the_last_ping_of_the_store_failed() {
    let Bench { endpoint, store, driver } = Bench::new().await;
    let heartbeat = async || endpoint.router().oneshot(request(batch(&[]))).await.unwrap();
    endpoint.note_ping(Ok(driver.ping().await.unwrap()));
    store.fail_all(Fault::IsDown);
    assert_eq!(heartbeat().await.status(), StatusCode::OK);
    endpoint.note_ping(Err("connection reset".to_owned()));
    let refused = heartbeat().await;
    assert_eq!(refused.status(), StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(refused.headers()["connection"], "close");
}
