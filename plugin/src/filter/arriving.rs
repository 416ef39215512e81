//! The memory of request bodies that are not complete yet.
//!
//! Envoy buffers these bodies for the filter, so a client that never finishes its uploads could
//! exhaust the gateway's memory. They have the same limits and per-client shares as executions, but
//! are counted separately, so they never crowd out a complete request.

use std::cell::RefCell;

use latchkey_core::config::Limits;

use crate::engine::Ledger;

/// The memory of one worker's incomplete request bodies.
#[derive(Default)]
pub(super) struct Arriving {
    ledger: RefCell<Ledger>,
}

impl Arriving {
    /// Counts the `bytes` of an incomplete request body of `client`. Returns false if that exceeds
    /// a memory limit.
    pub(super) fn add(&self, client: &str, bytes: usize, limits: &Limits) -> bool {
        let Ok(mut ledger) = self.ledger.try_borrow_mut() else { return false };
        ledger.add(client, bytes as u64, limits)
    }

    /// Stops counting the `bytes` of an incomplete request body of `client`.
    pub(super) fn remove(&self, client: &str, bytes: usize) {
        if let Ok(mut ledger) = self.ledger.try_borrow_mut() {
            ledger.remove(client, bytes as u64);
        }
    }
}
