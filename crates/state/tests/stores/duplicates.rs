//! Tests the list of suspected duplicates: requests that may have run twice.

use latchkey_core::time::{DAY, StoreTime, micros};
use latchkey_core::transition::duplicates::Cause;
use latchkey_state::duplicates::{Duplicate, List};
use latchkey_state::{Driver, StoreClock};

use crate::support::Fixture;

async fn start_server(fixture: &impl Fixture) -> Driver {
    let driver = Driver::new(fixture.store(), StoreClock::system());
    driver.ping().await.unwrap();
    driver
}

fn entry(at_us: u64, cause: Cause) -> Duplicate {
    Duplicate {
        earlier_request_id: None,
        is_observed: false,
        is_withdrawn: false,
        identity: format!("{at_us:064x}"),
        namespace: "prod".to_owned(),
        rule: "payments".to_owned(),
        client: "acme".to_owned(),
        label: format!("order-{at_us}"),
        upstream_key: String::new(),
        request_id: String::new(),
        created_at_us: StoreTime(at_us),
        at_us: StoreTime(at_us),
        fence: at_us,
        cause,
        check: None,
        daily_limit: None,
    }
}

async fn all(driver: &Driver, list: List) -> Vec<Duplicate> {
    let (mut found, mut after) = (Vec::new(), list.before(StoreTime(u64::MAX)));
    loop {
        let page = driver.bookkeeping().duplicates.page(list, after, 250).await.unwrap();
        let Some(last) = page.last() else { return found };
        after = last.name;
        found.extend(page.into_iter().map(|listed| listed.duplicate.unwrap()));
    }
}

pub(crate) async fn suspected_duplicates_survive_a_server_restart_until_they_are_trimmed_by_age(
    fixture: impl Fixture,
) {
    let first_server = start_server(&fixture).await;
    let then_us = first_server.moment().now.0 - micros(40 * DAY);
    let newest_first: Vec<_> =
        (0..600).rev().map(|number| entry(then_us + number, Cause::UnknownOutcome)).collect();
    let released = vec![entry(then_us + 300, Cause::Release)];
    let written = [newest_first.clone(), released.clone()].concat();
    first_server.bookkeeping().duplicates.write(written).await.unwrap();
    drop(first_server);

    let server = start_server(&fixture).await;
    assert_eq!(all(&server, List::Suspected).await, newest_first);
    server.bookkeeping().duplicates.trim(StoreTime(then_us + 100)).await.unwrap();
    assert_eq!(all(&server, List::Suspected).await, newest_first[..500]);
    assert_eq!(all(&server, List::AfterRelease).await, released);
}
