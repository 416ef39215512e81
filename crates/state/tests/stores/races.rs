//! Several servers write to one store at once.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use latchkey_state::{Collection, Kept, Store, Swapped, Value, Version, Write};
use tokio::task::JoinSet;

use crate::support::{Fixture, get, name, put, swap, value};

pub(crate) async fn only_one_of_many_concurrent_writers_creates_an_entry(fixture: impl Fixture) {
    let store = fixture.store();
    for n in 0..10 {
        let mut writers = JoinSet::new();
        for writer in 0..16 {
            let store = Arc::clone(&store);
            writers.spawn(async move {
                let value = value(&writer.to_string());
                (swap(&*store, put(n, None, &value, Kept::Listed)).await, value)
            });
        }
        let answers = writers.join_all().await;
        let won: Vec<_> = answers.iter().filter(|(it, _)| *it == Swapped::Done).collect();
        assert_eq!(won.len(), 1, "{answers:?}");
        let winner = Some(won[0].1.clone());
        for (answer, _) in answers.iter().filter(|(it, _)| *it != Swapped::Done) {
            assert_eq!(*answer, Swapped::Changed(winner.clone()), "the others see the winner");
        }
        assert_eq!(get(&*store, n).await, winner);
    }
}

/// A compare-and-swap as its caller saw it. Its start and end are logical times from one shared counter.
struct Call {
    began: u64,
    ended: u64,
    /// The store entry's version after this compare-and-swap.
    after: Option<Version>,
    /// The store entry's version before this compare-and-swap, if the swap changed it.
    replaced: Option<Option<Version>>,
}

/// Every change replaces the version that it expected, so the versions form one chain. The compare-and-swaps are
/// linearizable if no caller sees an earlier version than another had seen before it began.
pub(crate) async fn concurrent_compare_and_swaps_of_one_entry_are_serialized(
    fixture: impl Fixture,
) {
    let time = Arc::new(AtomicU64::new(0));
    let mut callers = JoinSet::new();
    for _ in 0..8 {
        let (store, time) = (fixture.store(), Arc::clone(&time));
        callers.spawn(async move {
            let (mut calls, mut known) = (Vec::new(), None);
            for nth in 0..40 {
                calls.push(call(&*store, &time, &mut known, nth % 4 == 0).await);
            }
            calls
        });
    }
    let calls: Vec<Call> = callers.join_all().await.into_iter().flatten().collect();
    let next: BTreeMap<_, _> = calls
        .iter()
        .filter_map(|call| Some((call.replaced?.map(|it| it.0), call.after.map(|it| it.0))))
        .collect();
    let changes = calls.iter().filter(|call| call.replaced.is_some()).count();
    assert_eq!(next.len(), changes, "two changes replaced the same version");
    let mut place = BTreeMap::from([(None, 0)]);
    let mut last = None;
    while let Some(version) = next.get(&last) {
        place.insert(*version, place.len());
        last = *version;
    }
    assert_eq!(place.len(), changes + 1, "every change is in the line");
    for one in &calls {
        for other in calls.iter().filter(|other| other.began > one.ended) {
            let [earlier, later] = [one, other].map(|call| place[&call.after.map(|it| it.0)]);
            assert!(earlier <= later, "a later call saw an earlier version");
        }
    }
}

/// Sends one compare-and-swap that expects the `known` version. With `checks`, it only compares.
async fn call(
    store: &dyn Store,
    time: &AtomicU64,
    known: &mut Option<Version>,
    checks: bool,
) -> Call {
    let new = value("a value");
    let write =
        if checks { Write::check(name(1), *known) } else { put(1, *known, &new, Kept::Listed) };
    let began = time.fetch_add(1, Ordering::SeqCst);
    let answer = swap(store, write).await;
    let ended = time.fetch_add(1, Ordering::SeqCst);
    let before = *known;
    let changed = answer == Swapped::Done && !checks;
    match answer {
        Swapped::Done if checks => {}
        Swapped::Done => *known = Some(new.version),
        Swapped::Changed(value) => *known = value.map(|value: Value| value.version),
        Swapped::Void => panic!("not void"),
    }
    Call { began, ended, after: *known, replaced: changed.then_some(before) }
}

pub(crate) async fn batches_that_write_entries_in_opposite_order_do_not_deadlock(
    fixture: impl Fixture,
) {
    let mut servers = JoinSet::new();
    for server in 0..6 {
        let store = fixture.store();
        servers.spawn(async move {
            for round in 0..10 {
                let write = |n| put(n, None, &value(&format!("{server} {round}")), Kept::Listed);
                let mut writes: Vec<_> = (0..40).map(write).collect();
                if server % 2 == 0 {
                    writes.reverse();
                }
                for answer in store.swap(Collection::Records, writes).await {
                    answer.unwrap();
                }
                let mut checks: Vec<_> = (0..40).map(|n| Write::check(name(n), None)).collect();
                if server % 3 == 0 {
                    checks.reverse();
                }
                for answer in store.swap(Collection::Records, checks).await {
                    assert!(matches!(answer.unwrap().result, Swapped::Changed(Some(_))));
                }
            }
        });
    }
    servers.join_all().await;
}
