//! The audit log.

use latchkey_state::{Driver, StoreClock};

use crate::support::Fixture;

pub(crate) async fn trimming_the_audit_log_drops_only_entries_before_the_given_number(
    fixture: impl Fixture,
) {
    let driver = Driver::new(fixture.store(), StoreClock::system());
    driver.ping().await.unwrap();
    let texts = ["one", "two", "three", "four"].map(str::to_owned).to_vec();
    let numbers = driver.side_data().audit_entries().append(texts).await.unwrap();
    let drop = async |limit| {
        driver.side_data().audit_entries().drop_before(numbers[3], limit).await.unwrap()
    };
    assert_eq!((drop(2).await, drop(2).await, drop(2).await), (2, 1, 0));
    assert_eq!(
        driver.side_data().audit_entries().latest(None, 10).await,
        Ok(vec![(numbers[3], "four".to_owned())])
    );
}
