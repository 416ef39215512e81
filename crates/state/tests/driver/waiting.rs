//! Keys that wait for a retry never crowd stuck keys out of the list of unfinished keys that operators see.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::atomic::Ordering;

use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{Claim, Fail, FailKind, FilterEvent, Operation, Reply};
use latchkey_core::record::OnAmbiguous;
use latchkey_core::retention::Waiting;
use latchkey_core::time::SECOND;
use latchkey_state::driver::ReadLimits;
use latchkey_state::faulty::Fault;
use latchkey_state::{Collection, Store as _};

use crate::support::{TTL, World, claim, claim_under, claiming, fail, in_time};

const STEP: usize = 50;
const STUCK: Range<u16> = 0..40;
const REJECTED: Range<u16> = 40..2_040;
const UNKNOWN: Range<u16> = 2_040..4_040;

/// The identity of test key `number`. Consecutive numbers are spread over all shards.
fn key(number: u16) -> Identity {
    let mut bytes = [0; 32];
    bytes[..2].copy_from_slice(&number.wrapping_mul(40_503).to_be_bytes());
    Identity(bytes)
}

fn keys(numbers: Range<u16>) -> BTreeSet<Identity> {
    numbers.map(key).collect()
}

async fn fail_keys(world: &World, numbers: Range<u16>, rule: OnAmbiguous, kind: FailKind) {
    for identity in numbers.map(key) {
        let claim = Claim { deliveries: vec![[1; 32]], ..claim_under(1, rule) };
        let mut applied =
            world.driver().apply(vec![claiming(identity, claim.clone())]).await.unwrap();
        let Ok(Reply::Claimed(claimed)) = applied.results.remove(0) else { panic!("not claimed") };
        let failure = Fail { status: Some(429), ..fail(&claim.ticket(claimed), kind) };
        let event = in_time(FilterEvent::Fail(failure));
        world.driver().apply(vec![Operation { identity, event }]).await.unwrap();
    }
}

async fn crowded_world() -> World {
    let world = World::start().await;
    fail_keys(&world, STUCK, OnAmbiguous::Hold, FailKind::Ambiguous).await;
    fail_keys(&world, REJECTED, OnAmbiguous::Hold, FailKind::NotDone).await;
    fail_keys(&world, UNKNOWN, OnAmbiguous::Reexecute, FailKind::Ambiguous).await;
    world
}

async fn sweep(world: &World) {
    let driver = world.driver();
    let mut step = driver.sweep(None, STEP).await.unwrap();
    while step.next.is_some() {
        step = driver.sweep(step.next, STEP).await.unwrap();
    }
    for kind in [Waiting::Unconfirmed, Waiting::WithoutEffect] {
        assert_eq!(driver.sweep_waiting(kind, None, 10_000).await.unwrap().next, None);
    }
}

/// Reads the keys without a final result. Fails if a key comes twice.
async fn read(world: &World, limits: ReadLimits) -> BTreeSet<Identity> {
    let (driver, mut found) = (world.driver(), BTreeSet::new());
    let mut records = driver.open_records(limits);
    while let Some(page) = records.next().await.unwrap() {
        for (identity, _) in page {
            assert!(found.insert(identity));
        }
    }
    found
}

async fn pointers(world: &World) -> usize {
    let list = async |collection| world.store.list(collection, None, 10_000).await.unwrap().len();
    list(Collection::Waiting).await + list(Collection::Unconfirmed).await
}

#[tokio::test]
async fn listing_stuck_keys_finds_them_all_and_after_a_sweep_skips_keys_that_await_a_retry() {
    let world = crowded_world().await;
    let limits = ReadLimits { stuck_or_running: STUCK.len(), ..ReadLimits::STUCK };
    assert_eq!(read(&world, limits).await, keys(STUCK));
    sweep(&world).await;
    world.store.entries_read.store(0, Ordering::SeqCst);
    assert_eq!(read(&world, limits).await, keys(STUCK));
    assert!(world.store.entries_read.load(Ordering::SeqCst) < STUCK.len() + STEP);
}

#[tokio::test]
async fn keys_awaiting_a_retry_can_be_listed_after_a_sweep_either_all_or_only_unknown_outcomes() {
    let world = crowded_world().await;
    sweep(&world).await;
    assert_eq!(read(&world, ReadLimits::with_waiting(5_000)).await, keys(0..UNKNOWN.end));
    let unconfirmed = read(&world, ReadLimits { unconfirmed: 5_000, ..ReadLimits::STUCK }).await;
    assert_eq!(unconfirmed, &keys(STUCK) | &keys(UNKNOWN));
}

#[tokio::test]
async fn no_key_is_missing_or_read_twice_whichever_store_call_of_a_sweep_fails() {
    for failing in 1..=4 {
        let world = World::start().await;
        fail_keys(&world, 0..30, OnAmbiguous::Hold, FailKind::NotDone).await;
        fail_keys(&world, 30..60, OnAmbiguous::Reexecute, FailKind::Ambiguous).await;
        world.store.fail_all(Fault::IsDown);
        let next = world.store.swaps.load(Ordering::SeqCst) + failing;
        world.store.fail(next, next);
        assert!(world.driver().sweep(None, STEP).await.is_err());
        assert_eq!(read(&world, ReadLimits::with_waiting(100)).await, keys(0..60));
    }
}

#[tokio::test]
async fn a_retried_key_leaves_the_index_of_keys_awaiting_a_retry_and_is_listed_as_running() {
    let world = crowded_world().await;
    sweep(&world).await;
    let retries = (REJECTED.start..UNKNOWN.end).map(|number| claiming(key(number), claim(2)));
    world.driver().apply(retries.collect()).await.unwrap();
    assert_eq!(read(&world, ReadLimits::STUCK).await, keys(0..UNKNOWN.end));
    assert_eq!(read(&world, ReadLimits::with_waiting(5_000)).await, keys(0..UNKNOWN.end));
    sweep(&world).await;
    assert_eq!(pointers(&world).await, 0);
}

#[tokio::test]
async fn the_store_drops_no_retryable_key_with_an_unknown_outcome_before_its_expiry_can_be_audited()
{
    let world = crowded_world().await;
    sweep(&world).await;
    world.pass(TTL + 600 * SECOND).await;
    assert!(world.driver().drop_finished(10_000).await.unwrap().entries > REJECTED.len() - STEP);
    sweep(&world).await;
    let undecided = STUCK.len() + UNKNOWN.len();
    assert_eq!(world.counts().await.expired_unresolved, undecided as u64);
    assert_eq!(world.driver().bookkeeping().expiries.take(10_000).await.unwrap().len(), undecided);
    sweep(&world).await;
    assert_eq!(pointers(&world).await, 0);
}
