//! Dependent inserts: entries that a store creates in the same request as a write, if that write succeeds.

use latchkey_core::record::counter::{Counter, Counts};
use latchkey_core::time::{StoreTime, micros};
use latchkey_state::stores::KEPT_LONGER;
use latchkey_state::{Addition, Answers, Collection, Kept, Name, Store, Swapped, Value, Write};

use crate::support::{EVER, Fixture, listed, name, now, put, swap, swap_in, value};

fn addition(write: usize, name: Name) -> Addition {
    let value = value(&format!("follows write {write}"));
    Addition { write, collection: Collection::Labels, name, value, end: EVER }
}

async fn stored(store: &dyn Store, name: Name) -> Option<Value> {
    store.look_up(Collection::Labels, vec![name]).await.unwrap().pop().map(|(_, value)| value)
}

pub(crate) async fn an_extra_entry_is_created_only_if_its_write_succeeds_and_its_name_is_free<
    F: Fixture,
>(
    fixture: F,
) {
    let store = fixture.store();
    // Keep all entries in one shard: a Redis cluster skips an insert that depends on a write in another shard.
    let near = |n: u8| {
        let mut name = name(0);
        name.0[31] = n;
        name
    };
    let mut counts = Counts::default();
    counts.add(Counter::Holds, 1);
    let (old, new) = (value("old"), value("new"));
    let create =
        |n: u8, value: &Value| Write { name: near(n), ..put(0, None, value, Kept::Listed) };
    swap(&*store, create(1, &old)).await;
    swap_in(&*store, Collection::Labels, create(13, &old)).await;
    let long_ago = StoreTime(now(&*store).await.0 - micros(2 * KEPT_LONGER));

    let writes = vec![
        Write { counts, ..create(0, &new) },
        create(1, &new),
        Write { void_after: long_ago, ..create(2, &new) },
        create(3, &new),
        create(4, &new),
        create(5, &new),
    ];
    let additions = [
        addition(0, near(10)),
        addition(1, near(11)),
        addition(2, near(12)),
        addition(3, near(13)),
        addition(4, near(10)),
        Addition { end: long_ago, ..addition(5, near(15)) },
    ];
    let Answers { results, added } =
        store.swap_and_add(Collection::Records, writes, &additions).await;

    let results: Vec<_> = results.into_iter().map(|answer| answer.unwrap().result).collect();
    assert_eq!(results[..3], [Swapped::Done, Swapped::Changed(Some(old.clone())), Swapped::Void]);
    assert_eq!(results[3..], [Swapped::Done, Swapped::Done, Swapped::Done]);
    assert_eq!(added, [true, false, false, false, false, true]);
    assert_eq!(store.counts().await, Ok(counts));

    while store.drop_expired(1).await.unwrap().has_more {}
    assert_eq!(stored(&*store, near(10)).await, Some(additions[0].value.clone()));
    for missing in [11, 12, 15] {
        assert_eq!(stored(&*store, near(missing)).await, None, "{missing}");
    }
    assert_eq!(listed(&*store, Collection::Labels, 10).await, [(near(13), old)]);
}

pub(crate) async fn a_write_batch_reports_which_extra_entries_it_created_in_any_shard<
    F: Fixture,
>(
    fixture: F,
) {
    let store = fixture.store();
    let writes = (0..40).map(|n| put(n, None, &value("1"), Kept::Listed)).collect();
    // Some writes have no dependent insert, some have one in their own shard, and some in another.
    let mut additions = Vec::new();
    for n in (0..40_u8).filter(|n| n % 3 != 0) {
        additions.push(addition(usize::from(n), name(if n % 3 == 1 { n } else { n + 100 })));
    }
    let Answers { results, added } =
        store.swap_and_add(Collection::Records, writes, &additions).await;
    let results: Vec<_> = results.into_iter().map(|answer| answer.unwrap().result).collect();
    assert_eq!(results, vec![Swapped::Done; 40]);
    assert_eq!(added.len(), additions.len());
    for (addition, is_made) in additions.into_iter().zip(added) {
        let is_in_shard_of_write = addition.name.shard() == name(addition.write as u8).shard();
        if is_in_shard_of_write || store.parts() == 1 {
            assert!(is_made, "{addition:?}");
        }
        assert_eq!(stored(&*store, addition.name).await, is_made.then_some(addition.value));
    }
}
