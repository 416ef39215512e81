//! Answers the filter's calls while a browser's recorded requests are played. It runs the real server's retry budgets
//! and its driver, which applies operations to keys, on a store in memory.

use std::sync::Arc;

use latchkey_core::time::StoreTime;
use latchkey_core::wire::state_v1::{BatchReply, BatchRequest};
use latchkey_core::wire::{Message as _, decode_operation, encode_reply, with_key_standing};
use latchkey_state::budgets::Budgets;
use latchkey_state::stores::memory::MemoryStore;
use latchkey_state::{Driver, StoreClock};
use tokio::runtime::Runtime;

pub(super) struct Server<'a> {
    runtime: &'a Runtime,
    clock: StoreClock,
    driver: Arc<Driver>,
    budgets: Budgets,
}

impl<'a> Server<'a> {
    pub(super) fn new(runtime: &'a Runtime, now_us: u64) -> Self {
        let clock = StoreClock::manual(StoreTime(now_us));
        let driver =
            Arc::new(Driver::new(Arc::new(MemoryStore::new(clock.clone())), clock.clone()));
        let server = Self { runtime, clock, budgets: Budgets::new(Arc::clone(&driver)), driver };
        server.advance(0);
        server
    }

    /// Without a ping, the driver would take the time that has passed for an outage.
    pub(super) fn advance(&self, us: u64) {
        self.clock.advance(us);
        let _memory_never_fails = self.runtime.block_on(self.driver.ping());
    }

    /// The reply to a batch. `None` if a server would refuse it.
    pub(super) fn apply(&self, batch: &[u8]) -> Option<Vec<u8>> {
        let operations =
            BatchRequest::decode(batch).ok()?.operations.into_iter().map(decode_operation);
        let applied = self
            .runtime
            .block_on(self.budgets.apply(operations.collect::<Result<_, _>>().ok()?))
            .ok()?;
        let mut results = Vec::new();
        for (reply, standing) in applied.results.into_iter().zip(applied.standings) {
            results.push(with_key_standing(encode_reply(reply.ok()?), standing));
        }
        Some(
            BatchReply {
                now_us: applied.now.0,
                results,
                sighting: None,
                asks_for_deliveries: true,
            }
            .encode_to_vec(),
        )
    }
}
