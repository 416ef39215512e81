//! The server: the real driver, with a store in memory and a clock that the test moves.

use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use latchkey_core::time::StoreTime;
use latchkey_core::wire::{Message as _, decode_operation, encode_reply, state_v1 as wire};
use latchkey_state::budgets::Budgets;
use latchkey_state::stores::memory::MemoryStore;
use latchkey_state::{Driver, StoreClock};

use crate::envoy::host::Call;
use crate::envoy::stream::header;
use crate::envoy::upstream::Upstream;

pub(super) struct Server {
    pub(super) clock: StoreClock,
    pub(super) driver: Arc<Driver>,
    /// The driver alone grants no second execution.
    budgets: Budgets,
}

impl Server {
    pub(super) fn new() -> Self {
        let clock = StoreClock::manual(StoreTime(1_000_000_000_000));
        let driver = Driver::new(Arc::new(MemoryStore::new(clock.clone())), clock.clone());
        let driver = Arc::new(driver);
        let server = Self { clock, budgets: Budgets::new(Arc::clone(&driver)), driver };
        server.ping();
        server
    }

    /// Without regular pings, the driver assumes an outage and ends no leases.
    pub(super) fn ping(&self) {
        at_once(self.driver.ping());
    }

    /// Applies a batch, or accepts observations.
    pub(super) fn answer(&self, call: &Call) -> Upstream {
        if header(&call.headers, ":path") == Some(b"/state/v1/observations") {
            let taken = wire::Observations::decode(&call.body[..]).expect("valid observations");
            let events = taken.refusals.len() + taken.differing_events.len();
            let reports =
                taken.observations.len() + taken.waited.len() + taken.results.len() + events;
            let is_sign_of_life = !taken.worker.is_empty();
            assert!(reports + taken.lost.len() > 0 || is_sign_of_life, "a call that tells nothing");
            let reply = wire::ObservationsReply { knows_orders: true, counts_once: true };
            return Upstream::answer(200, &reply.encode_to_vec());
        }
        let request = wire::BatchRequest::decode(&call.body[..]).expect("a valid batch");
        let operations = request.operations.into_iter();
        let operations = operations.map(|it| decode_operation(it).expect("an operation")).collect();
        let applied = at_once(self.budgets.apply(operations));
        let results = applied.results.into_iter();
        let results = results.map(|it| encode_reply(it.expect("memory does not fail"))).collect();
        let reply = wire::BatchReply {
            now_us: applied.now.0,
            results,
            sighting: None,
            asks_for_deliveries: true,
        };
        Upstream::answer(200, &reply.encode_to_vec())
    }
}

/// The memory store never waits and never fails.
pub(super) fn at_once<T, E: std::fmt::Debug>(future: impl Future<Output = Result<T, E>>) -> T {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(output) => output.expect("memory does not fail"),
        Poll::Pending => panic!("the memory store waits"),
    }
}
