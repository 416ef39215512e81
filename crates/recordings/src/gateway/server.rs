//! Answers the filter's calls for recordings and for the fuzzer. It runs the real server's retry
//! budgets and its driver, which applies operations to keys, on a store in memory.

use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use latchkey_core::time::StoreTime;
use latchkey_core::wire::state_v1::{BatchReply, BatchRequest};
use latchkey_core::wire::{Message as _, decode_operation, encode_reply, with_key_standing};
use latchkey_state::budgets::Budgets;
use latchkey_state::stores::memory::MemoryStore;
use latchkey_state::{Driver, StoreClock};

/// A stand-in for the server.
pub struct MemoryServer {
    /// Only the caller moves this clock.
    pub clock: StoreClock,
    /// Has the stored keys.
    pub driver: Arc<Driver>,
    budgets: Budgets,
}

impl MemoryServer {
    /// A server with an empty store.
    #[must_use]
    pub fn new(now_us: u64) -> Self {
        let clock = StoreClock::manual(StoreTime(now_us));
        let store = Arc::new(MemoryStore::new(clock.clone()));
        let driver = Arc::new(Driver::new(store, clock.clone()));
        let server = Self { clock, budgets: Budgets::new(Arc::clone(&driver)), driver };
        server.ping();
        server
    }

    /// Without a ping, the driver would take the time that has passed for an outage.
    pub fn ping(&self) {
        at_once(self.driver.ping());
    }

    /// The reply to a batch. `None` if a server would refuse it.
    pub fn apply(&self, batch: &[u8]) -> Option<Vec<u8>> {
        let request = BatchRequest::decode(batch).ok()?;
        let decoded = request.operations.into_iter().map(decode_operation);
        let operations = decoded.collect::<Result<_, _>>().ok()?;
        let applied = at_once(self.budgets.apply(operations))?;

        let mut results = Vec::new();
        // A standing tells the client whether its key's request has taken effect.
        for (reply, standing) in applied.results.into_iter().zip(applied.standings) {
            results.push(with_key_standing(encode_reply(reply.ok()?), standing));
        }

        let now_us = applied.now.0;
        let reply = BatchReply { now_us, results, sighting: None, asks_for_deliveries: true };
        Some(reply.encode_to_vec())
    }
}

/// The result of a call to the store in memory, which never waits. `None` if the call fails.
pub fn at_once<T, E>(call: impl Future<Output = Result<T, E>>) -> Option<T> {
    match pin!(call).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result.ok(),
        Poll::Pending => None,
    }
}
