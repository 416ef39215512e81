//! Tables, and the sweep that deletes their expired rows. These tests know only the expiry rule that each collection
//! declares, so they also cover a new collection.

use std::collections::BTreeMap;

use latchkey_core::time::HOUR;
use latchkey_state::collections::{End, ExpiryRule};
use latchkey_state::tables::{RowChange, Sweep, Table};
use latchkey_state::{
    Change, Collection, Driver, Kept, Name, StoreClock, StoreError, Value, Write,
};

use crate::support::{Fixture, listed, name, swap_in};

/// A row type that the expiry sweep does not know: timestamps by field name.
type Times = BTreeMap<String, u64>;

fn times(ends: &[End], time_us: u64) -> Times {
    ends.iter().map(|end| (end.field.to_owned(), time_us)).collect()
}

async fn start_driver(fixture: &impl Fixture) -> Driver {
    let driver = Driver::new(fixture.store(), StoreClock::system());
    driver.ping().await.unwrap();
    driver
}

fn names<T>(entries: Vec<(Name, T)>) -> Vec<Name> {
    entries.into_iter().map(|(name, _)| name).collect()
}

pub(crate) async fn the_shared_sweep_deletes_expired_rows_of_every_table_that_declares_an_expiry_field(
    fixture: impl Fixture,
) {
    let (driver, store) = (start_driver(&fixture).await, fixture.store());
    let in_an_hour_us = driver.moment().now.plus(HOUR).0;
    let is_expired = |number: u8| number.is_multiple_of(4);
    let mut live_names: Vec<_> = (0..=u8::MAX).filter(|it| !is_expired(*it)).map(name).collect();
    live_names.sort();
    for collection in Collection::ALL {
        let ExpiryRule::SweptByField { ends, .. } = collection.expiry() else { continue };
        let table = Table::<Times>::new(driver.side_data(), collection);
        let row = |number| {
            let time_us = if is_expired(number) { 1 } else { in_an_hour_us };
            (name(number), times(ends, time_us), Kept::Listed)
        };
        let added = table.add_all((0..=u8::MAX).map(row).collect()).await;
        assert!(added.iter().all(|earlier_row| *earlier_row == Ok(None)), "{collection:?}");

        // Reads skip expired rows even before the sweep deletes them, and do not count them towards the limit.
        assert_eq!(table.get(name(0)).await, Ok(None));
        assert_eq!(names(table.rows(live_names.len()).await.unwrap()), live_names);

        // One run of the expiry sweep does not read all 256 entries, and the next run continues.
        let sweep = Sweep::new(driver.side_data());
        sweep.run().await.unwrap();
        let left = listed(&*store, collection, 100).await.len();
        assert!(live_names.len() < left && left < 256, "{collection:?} has {left}");
        sweep.run().await.unwrap();
        assert_eq!(names(listed(&*store, collection, 100).await), live_names, "{collection:?}");
    }
}

pub(crate) async fn an_entry_in_a_newer_storage_format_survives_the_expiry_sweep(
    fixture: impl Fixture,
) {
    let (driver, store) = (start_driver(&fixture).await, fixture.store());
    // Both entry names begin with the timestamp 0, so they are expired in collections that expire by name.
    let (newer_name, mut expired_name) = (Name([0; 32]), Name([0; 32]));
    expired_name.0[31] = 1;
    for collection in Collection::ALL {
        let expired_row = match collection.expiry() {
            ExpiryRule::SweptByField { ends, .. } => times(ends, 1),
            ExpiryRule::SweptByName { .. } => Times::new(),
            ExpiryRule::Never
            | ExpiryRule::StoreDrops
            | ExpiryRule::SweptByHook { .. }
            | ExpiryRule::ByOwner => continue,
        };
        let table = Table::<Times>::new(driver.side_data(), collection);
        assert_eq!(table.add(expired_name, &expired_row, Kept::Listed).await, Ok(true));
        let newer = Value::new([vec![2], serde_json::to_vec(&expired_row).unwrap()].concat());
        let change = Change::Put(newer.clone(), Kept::Listed);
        swap_in(&*store, collection, Write { change, ..Write::check(newer_name, None) }).await;

        Sweep::new(driver.side_data()).run().await.unwrap();
        let deleted = table.update(newer_name, |_, _| (Some(RowChange::Delete), ())).await;
        assert!(matches!(deleted, Err(StoreError::Unreadable(_))), "{deleted:?}");
        let replaced = table.put(newer_name, &expired_row, Kept::Listed).await;
        assert!(matches!(replaced, Err(StoreError::Unreadable(_))), "{replaced:?}");
        assert_eq!(listed(&*store, collection, 100).await, [(newer_name, newer)], "{collection:?}");
    }
}
