//! A store whose clock jumps, while the server's monotonic clock does not.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use latchkey_core::data_loss::{LARGE_JUMP, STEADY};
use latchkey_core::operation::{
    Event, FailKind, FilterEvent, Operation, OperatorEvent, Reply, Seen,
};
use latchkey_core::record::OnAmbiguous;
use latchkey_core::time::SECOND;
use latchkey_core::time::micros;
use latchkey_state::stores::memory::MemoryStore;
use latchkey_state::{Driver, StoreClock};

use crate::support::{START, claim_under, claiming, fail, identity, in_time, response};

const TWO_YEARS: Duration = Duration::from_hours(2 * 365 * 24);
const HELD: u8 = 1;
const RESOLVED: u8 = 2;

struct Site {
    store: Arc<MemoryStore>,
    store_clock: StoreClock,
    own_clock: StoreClock,
    driver: Driver,
}

impl Site {
    /// Starts a store with two keys: one blocked by an unknown outcome, and one that an operator has resolved.
    async fn start() -> Self {
        let (store_clock, own_clock) = (StoreClock::manual(START), StoreClock::manual(START));
        let store = Arc::new(MemoryStore::new(store_clock.clone()));
        let driver = Driver::new(store.clone(), own_clock.clone());
        let site = Self { store, store_clock, own_clock, driver };
        site.look().await;
        for key in [HELD, RESOLVED] {
            let Reply::Claimed(claimed) = site.claim(key, 1).await else { panic!("not claimed") };
            let ticket = claim_under(1, OnAmbiguous::Hold).ticket(claimed);
            site.apply(key, in_time(FilterEvent::Fail(fail(&ticket, FailKind::Ambiguous)))).await;
        }
        let record = site.driver.get(identity(RESOLVED)).await.unwrap().unwrap();
        let seen = Seen { fence: record.fence, revision: record.revision };
        let event = OperatorEvent::Resolve { outcome: response(1), force: false };
        site.apply(RESOLVED, Event::Operator { seen, event }).await;
        site
    }

    async fn look(&self) {
        self.driver.ping().await.unwrap();
        self.driver.watch().await.unwrap();
    }

    async fn restart(&mut self) {
        self.driver = Driver::new(self.store.clone(), self.own_clock.clone());
        self.look().await;
    }

    async fn pass(&self, duration: Duration) {
        self.store_clock.advance(micros(duration));
        self.own_clock.advance(micros(duration));
        self.look().await;
    }

    async fn apply(&self, key: u8, event: Event) {
        self.driver.apply(vec![Operation { identity: identity(key), event }]).await.unwrap();
    }

    async fn claim(&self, key: u8, execution: u8) -> Reply {
        let claim = claiming(identity(key), claim_under(execution, OnAmbiguous::Hold));
        self.driver.apply(vec![claim]).await.unwrap().results.remove(0).unwrap()
    }

    /// Runs the expiry sweep, and retries the blocked and the resolved test key. Returns how many retries run.
    async fn retries_that_run(&self) -> usize {
        self.driver.drop_finished(100).await.unwrap();
        self.driver.sweep(None, 100).await.unwrap();
        let replies = [self.claim(HELD, 2).await, self.claim(RESOLVED, 2).await];
        replies.iter().filter(|reply| matches!(reply, Reply::Claimed(_))).count()
    }
}

#[tokio::test]
async fn blocked_and_resolved_keys_do_not_expire_after_a_large_clock_jump_until_the_clock_is_steady()
 {
    let site = Site::start().await;
    site.store_clock.advance(micros(TWO_YEARS));
    assert_eq!(site.retries_that_run().await, 0);
    site.pass(STEADY - Duration::from_micros(1)).await;
    assert_eq!(site.retries_that_run().await, 0);
    site.pass(Duration::from_micros(1)).await;
    assert_eq!(site.retries_that_run().await, 2);
}

#[tokio::test]
async fn a_key_held_for_an_operator_stays_blocked_even_if_its_retry_is_first_to_see_a_clock_jump() {
    let site = Site::start().await;
    site.store_clock.advance(micros(TWO_YEARS));
    assert!(matches!(site.claim(HELD, 2).await, Reply::NotClaimed(_)));
}

#[tokio::test]
async fn small_clock_jumps_add_up_until_the_clock_is_distrusted() {
    let site = Site::start().await;
    for is_in_doubt in [false, true] {
        site.store_clock.advance(micros(LARGE_JUMP * 2 / 3));
        site.look().await;
        assert_eq!(site.driver.moment().is_clock_in_doubt, is_in_doubt);
    }
}

#[tokio::test]
async fn a_clock_jump_during_downtime_pauses_expiry_and_restarts_neither_end_nor_extend_the_pause()
{
    let mut site = Site::start().await;
    site.store_clock.advance(micros(TWO_YEARS));
    site.restart().await;
    assert_eq!(site.retries_that_run().await, 0);
    site.pass(STEADY / 2).await;
    site.restart().await;
    assert_eq!(site.retries_that_run().await, 0);
    site.pass(STEADY / 2).await;
    site.restart().await;
    assert_eq!(site.retries_that_run().await, 2);
}

#[tokio::test]
async fn a_corrected_clock_jump_leaves_the_right_last_write_time_and_no_data_loss() {
    let mut site = Site::start().await;
    site.store_clock.advance(micros(TWO_YEARS));
    site.pass(15 * SECOND).await;
    assert_eq!(site.retries_that_run().await, 0);
    let StoreClock::Manual(store_time) = &site.store_clock else { unreachable!() };
    store_time.fetch_sub(micros(TWO_YEARS), Ordering::SeqCst);
    site.look().await;
    assert_eq!(site.retries_that_run().await, 0);
    site.pass(STEADY).await;
    site.restart().await;
    assert!(!site.driver.moment().is_clock_in_doubt);
    let stamp = site.driver.stamps().await.unwrap().remove(0);
    assert_eq!((stamp.written_at(), stamp.loss), (site.store_clock.now(), None));
}
