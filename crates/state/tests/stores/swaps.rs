//! The store's contract, tested with a single server.

use latchkey_core::record::counter::{Counter, Counts};
use latchkey_core::time::{StoreTime, micros};
use latchkey_state::stores::KEPT_LONGER;
use latchkey_state::{Change, Collection, Kept, Swapped, Write};

use crate::support::{EVER, Fixture, get, listed, name, now, put, swap, swap_in, value};

pub(crate) async fn an_entry_is_written_only_if_it_has_the_expected_version(fixture: impl Fixture) {
    let store = fixture.store();
    let (first, second, third) = (value("1"), value("2"), value("3"));
    assert_eq!(swap(&*store, put(1, None, &first, Kept::Listed)).await, Swapped::Done);
    let refused = swap(&*store, put(1, None, &second, Kept::Listed)).await;
    assert_eq!(refused, Swapped::Changed(Some(first.clone())));
    let refused = swap(&*store, put(1, Some(third.version), &second, Kept::Listed)).await;
    assert_eq!(refused, Swapped::Changed(Some(first.clone())));
    let refused = swap(&*store, put(2, Some(first.version), &second, Kept::Listed)).await;
    assert_eq!(refused, Swapped::Changed(None), "an absent entry has no version");
    let done = swap(&*store, put(1, Some(first.version), &second, Kept::Until(EVER))).await;
    assert_eq!(done, Swapped::Done);
    assert_eq!(get(&*store, 1).await, Some(second));
    assert_eq!(get(&*store, 2).await, None);
}

pub(crate) async fn a_version_check_returns_the_stored_value_on_a_mismatch_and_changes_nothing(
    fixture: impl Fixture,
) {
    let store = fixture.store();
    let first = value("1");
    assert_eq!(swap(&*store, Write::check(name(1), None)).await, Swapped::Done);
    let absent = swap(&*store, Write::check(name(1), Some(first.version))).await;
    assert_eq!(absent, Swapped::Changed(None));
    assert_eq!(listed(&*store, Collection::Records, 10).await, []);
    swap(&*store, put(1, None, &first, Kept::Listed)).await;
    assert_eq!(swap(&*store, Write::check(name(1), Some(first.version))).await, Swapped::Done);
    let present = swap(&*store, Write::check(name(1), None)).await;
    assert_eq!(present, Swapped::Changed(Some(first.clone())));
    assert_eq!(listed(&*store, Collection::Records, 10).await, [(name(1), first)]);
}

pub(crate) async fn reads_return_the_latest_version_of_each_entry(fixture: impl Fixture) {
    let store = fixture.store();
    let (old, new, empty) = (value("old"), value("new \0 '"), value(""));
    swap(&*store, put(1, None, &old, Kept::Listed)).await;
    swap(&*store, put(1, Some(old.version), &new, Kept::Until(EVER))).await;
    swap(&*store, put(2, None, &empty, Kept::Listed)).await;
    swap(&*store, put(3, None, &old, Kept::Listed)).await;
    swap_in(&*store, Collection::Tokens, put(4, None, &old, Kept::Listed)).await;
    let reads = vec![
        Write::read(name(5), Some(old.version)),
        Write::read(name(4), None),
        Write::read(name(3), Some(old.version)),
        Write::read(name(2), None),
        Write::read(name(1), Some(old.version)),
    ];
    let answers = store.swap(Collection::Records, reads).await;
    let results: Vec<_> = answers.into_iter().map(|answer| answer.unwrap().result).collect();
    let expected = [
        Swapped::Changed(None),
        Swapped::Done,
        Swapped::Done,
        Swapped::Changed(Some(empty)),
        Swapped::Changed(Some(new)),
    ];
    assert_eq!(results, expected);
}

pub(crate) async fn a_deleted_entry_can_be_made_again(fixture: impl Fixture) {
    let store = fixture.store();
    let (first, second) = (value("1"), value("2"));
    swap(&*store, put(1, None, &first, Kept::Listed)).await;
    let delete = |expected| Write { change: Change::Delete, ..Write::check(name(1), expected) };
    let refused = swap(&*store, delete(Some(second.version))).await;
    assert_eq!(refused, Swapped::Changed(Some(first.clone())));
    assert_eq!(swap(&*store, delete(Some(first.version))).await, Swapped::Done);
    assert_eq!(swap(&*store, delete(Some(first.version))).await, Swapped::Changed(None));
    assert_eq!(listed(&*store, Collection::Records, 10).await, []);
    assert_eq!(swap(&*store, put(1, None, &second, Kept::Listed)).await, Swapped::Done);
    let old = swap(&*store, put(1, Some(first.version), &first, Kept::Listed)).await;
    assert_eq!(old, Swapped::Changed(Some(second)));
}

pub(crate) async fn a_write_after_its_deadline_has_no_effect(fixture: impl Fixture) {
    let store = fixture.store();
    let first = value("1");
    let earlier = StoreTime(now(&*store).await.0 - 1);
    let mut counts = Counts::default();
    counts.add(Counter::Holds, 1);
    let late = Write { void_after: earlier, counts, ..put(1, None, &first, Kept::Listed) };
    assert_eq!(swap(&*store, late.clone()).await, Swapped::Void);
    assert_eq!(get(&*store, 1).await, None);
    assert_eq!(listed(&*store, Collection::Records, 10).await, []);
    swap(&*store, put(1, None, &first, Kept::Listed)).await;
    for change in [Change::Nothing, Change::Delete, Change::Put(value("2"), Kept::Listed)] {
        let late = Write { expected: Some(first.version), change, ..late.clone() };
        assert_eq!(swap(&*store, late).await, Swapped::Void);
    }
    assert_eq!(get(&*store, 1).await, Some(first));
    assert_eq!(store.counts().await, Ok(Counts::default()));
}

pub(crate) async fn only_successful_writes_increment_counters(fixture: impl Fixture) {
    let store = fixture.store();
    assert_eq!(store.counts().await, Ok(Counts::default()));
    let mut expected = Counts::default();
    for (n, counter) in (1..).zip(Counter::ALL) {
        let mut counts = Counts::default();
        counts.add(counter, u64::from(n));
        counts.add(Counter::Restored, 1);
        let write = Write { counts, ..put(n, None, &value("1"), Kept::Until(EVER)) };
        assert_eq!(swap(&*store, write.clone()).await, Swapped::Done);
        assert!(matches!(swap(&*store, write).await, Swapped::Changed(Some(_))));
        expected.add_all(&counts);
    }
    assert_eq!(store.counts().await, Ok(expected));
}

pub(crate) async fn the_same_name_is_a_separate_entry_in_each_collection(fixture: impl Fixture) {
    let store = fixture.store();
    let values = Collection::ALL.map(|collection| value(collection.name()));
    for (collection, value) in Collection::ALL.into_iter().zip(&values) {
        let answer = swap_in(&*store, collection, put(1, None, value, Kept::Listed)).await;
        assert_eq!(answer.result, Swapped::Done);
    }
    for (collection, value) in Collection::ALL.into_iter().zip(values) {
        assert_eq!(listed(&*store, collection, 10).await, [(name(1), value)]);
    }
}

pub(crate) async fn large_values_and_batches_are_kept_byte_for_byte(fixture: impl Fixture) {
    let store = fixture.store();
    let bytes: Vec<u8> = (0..4 << 20).map(|at: u32| (at % 251) as u8).collect();
    let large = latchkey_state::Value::new(bytes);
    let empty = value("");
    assert_eq!(swap(&*store, put(1, None, &large, Kept::Until(EVER))).await, Swapped::Done);
    assert_eq!(swap(&*store, put(2, None, &empty, Kept::Listed)).await, Swapped::Done);
    assert!(get(&*store, 1).await == Some(large), "4 MiB are as they were");
    assert_eq!(get(&*store, 2).await, Some(empty));

    let write = |at: u16| {
        let mut name = name(3);
        name.0[..2].copy_from_slice(&at.wrapping_mul(7919).to_be_bytes());
        Write { name, ..put(0, None, &value(&at.to_string()), Kept::Listed) }
    };
    let writes: Vec<_> = (0..8192).map(write).collect();
    let answers = store.swap(Collection::Tokens, writes.clone()).await;
    assert_eq!(answers.len(), writes.len());
    assert!(answers.iter().all(|answer| answer.as_ref().unwrap().result == Swapped::Done));
    let checks = writes.iter().map(|write| Write::check(write.name, None)).collect();
    for (answer, write) in store.swap(Collection::Tokens, checks).await.into_iter().zip(writes) {
        let Change::Put(value, _) = write.change else { unreachable!() };
        assert_eq!(answer.unwrap().result, Swapped::Changed(Some(value)));
    }
}

pub(crate) async fn list_pages_are_sorted_by_name_without_gaps_or_overlaps(fixture: impl Fixture) {
    let store = fixture.store();
    let mut expected = Vec::new();
    for n in 0..40 {
        let (value, listed) = (value(&n.to_string()), n % 4 != 0);
        let kept = if listed { Kept::Listed } else { Kept::Until(EVER) };
        swap(&*store, put(n, None, &value, kept)).await;
        expected.extend(listed.then(|| (name(n), value)));
    }
    expected.sort_by_key(|(name, _)| *name);
    for limit in [1, 7, 30, 1000] {
        assert_eq!(
            listed(&*store, Collection::Records, limit).await,
            expected,
            "{limit} to a page"
        );
    }
    let between = name(1);
    let after = store.list(Collection::Records, Some(between), 1).await.unwrap();
    assert_eq!(after.first(), expected.iter().find(|(name, _)| *name > between));
}

pub(crate) async fn listing_a_collection_omits_an_entry_once_it_gets_an_expiry(
    fixture: impl Fixture,
) {
    let store = fixture.store();
    let (first, second, third) = (value("1"), value("2"), value("3"));
    swap(&*store, put(1, None, &first, Kept::Listed)).await;
    swap(&*store, put(1, Some(first.version), &second, Kept::Until(EVER))).await;
    assert_eq!(listed(&*store, Collection::Records, 10).await, []);
    swap(&*store, put(1, Some(second.version), &third, Kept::Listed)).await;
    assert_eq!(listed(&*store, Collection::Records, 10).await, [(name(1), third)]);
}

pub(crate) async fn entries_are_dropped_after_their_expiry_and_not_before(fixture: impl Fixture) {
    let store = fixture.store();
    let now = now(&*store).await;
    let (just, long_ago) = (StoreTime(now.0 - 1), StoreTime(now.0 - micros(2 * KEPT_LONGER)));
    let kept = [Kept::Until(just), Kept::Until(long_ago), Kept::Until(EVER), Kept::Listed];
    for (n, kept) in (0..).zip(kept) {
        swap(&*store, put(n, None, &value("1"), kept)).await;
    }
    while store.drop_expired(1).await.unwrap().has_more {}
    let mut left = Vec::new();
    for n in 0..4 {
        left.push(get(&*store, n).await.is_some());
    }
    assert_eq!(left, [true, false, true, true]);
}

pub(crate) async fn the_stores_clock_is_near_system_time_and_never_goes_back(
    fixture: impl Fixture,
) {
    let store = fixture.store();
    let system = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap();
    let mut last = now(&*store).await;
    let apart = system.as_micros().abs_diff(last.0.into());
    assert!(apart < 3_600_000_000, "both read this machine's clock: {apart} µs apart");
    for _ in 0..10 {
        let next = now(&*store).await;
        assert!(next >= last, "{next:?} is before {last:?}");
        last = next;
    }
}

pub(crate) async fn a_look_up_finds_expiring_and_non_expiring_entries_of_its_collection(
    fixture: impl Fixture,
) {
    let store = fixture.store();
    let (listed, unlisted) = (value("listed"), value("unlisted"));
    swap(&*store, put(1, None, &listed, Kept::Listed)).await;
    swap(&*store, put(2, None, &unlisted, Kept::Until(EVER))).await;
    swap(&*store, put(4, None, &value("not asked for"), Kept::Listed)).await;
    swap_in(&*store, Collection::Tokens, put(3, None, &value("other"), Kept::Listed)).await;
    let mut names = vec![name(1), name(2), name(3)];
    names.sort();
    let found = store.look_up(Collection::Records, names).await.unwrap();
    assert_eq!(found.len(), 2);
    assert!(found.contains(&(name(1), listed)) && found.contains(&(name(2), unlisted)));
}
