//! Deduplicates the calls in which gateways report statistics, so that all servers together count
//! each call once.
//!
//! A gateway repeats a call whose reply was lost, perhaps to another server. So before a server
//! counts a call, it adds a receipt with the call's id to the store. If another receipt is there,
//! another copy has counted. Calls wait in memory, also while the store is away, and one request
//! writes the receipts for many of them.

use std::collections::BTreeMap;
use std::time::Duration;

use latchkey_core::key::identity::framed_digest;
use parking_lot::Mutex;

use super::reports::Call;
use crate::tables::dropped::{DropCounter, Dropped};
use crate::{Collection, Driver, Kept, Name, StoreError};

/// How long the store keeps a receipt. A copy that arrives later, because its gateway was cut off,
/// counts again.
const RECEIPT_KEPT: Duration = Duration::from_mins(15);

/// The most bytes of waiting calls, as they were sent. Gateways keep further calls.
const BYTES_MAX: usize = 16 << 20;

/// About what a call needs in memory beyond its bytes.
const CALL_BYTES: usize = 512;

/// The most receipts in one request to the store.
pub(super) const RECEIPTS_AT_ONCE: usize = 500;

/// The calls that wait for their receipts.
#[derive(Default)]
pub(super) struct Receipts {
    waiting: Mutex<Waiting>,
    dropped: DropCounter,
}

#[derive(Default)]
struct Waiting {
    /// The calls, by the name of their receipt.
    calls: BTreeMap<Name, WaitingCall>,
    bytes: usize,
}

struct WaitingCall {
    /// The random text of the call's receipt. After a lost reply, this server recognises its own
    /// write by that text.
    receipt: String,
    call: Call,
}

impl Receipts {
    /// Queues `call`, unless a copy of it waits already. Returns the name of the call's receipt, or
    /// `None` if there is no room for the call.
    pub(super) fn put(&self, call: Call) -> Option<Name> {
        // All servers on a store must derive the same name, also during an upgrade.
        let name = Name(framed_digest([b"results", call.reported.namespace.as_bytes(), &call.id]));

        let mut waiting = self.waiting.lock();
        if waiting.calls.contains_key(&name) {
            return Some(name);
        }
        if waiting.bytes > BYTES_MAX {
            self.dropped.count_one();
            return None;
        }

        waiting.bytes += call.bytes + CALL_BYTES;
        waiting.calls.insert(name, WaitingCall { receipt: fastrand::u64(..).to_string(), call });
        Some(name)
    }

    /// The names of the receipts of all waiting calls.
    pub(super) fn names(&self) -> Vec<Name> {
        self.waiting.lock().calls.keys().copied().collect()
    }

    /// Writes the receipts with these `names`. Takes the calls that no server has counted, and
    /// drops the others. A call whose receipt has an error goes on waiting.
    pub(super) async fn take_new(
        &self,
        driver: &Driver,
        names: &[Name],
    ) -> Vec<Result<Call, StoreError>> {
        let kept = Kept::Until(driver.moment().now.plus(RECEIPT_KEPT));
        let mut receipts = Vec::new();
        for name in names {
            if let Some(receipt) = self.receipt(name) {
                receipts.push((*name, receipt, kept));
            }
        }
        let answers = driver.side_data().add_all(Collection::Statistics, receipts.clone()).await;

        let mut calls = Vec::new();
        for ((name, receipt, _), answer) in receipts.iter().zip(answers) {
            match answer {
                Ok(stored) => {
                    // The store had no receipt, or has ours from a write whose reply was lost.
                    let is_first = stored.is_none_or(|stored| stored == *receipt);
                    let call = self.remove(name, receipt);
                    if is_first && let Some(call) = call {
                        calls.push(Ok(call));
                    }
                }
                Err(error) => calls.push(Err(error)),
            }
        }
        calls
    }

    fn receipt(&self, name: &Name) -> Option<String> {
        Some(self.waiting.lock().calls.get(name)?.receipt.clone())
    }

    /// Takes the waiting call that has this `receipt` out of the queue. `None` if another task has
    /// taken it.
    fn remove(&self, name: &Name, receipt: &str) -> Option<Call> {
        let mut waiting = self.waiting.lock();
        if waiting.calls.get(name)?.receipt != receipt {
            return None;
        }

        let call = waiting.calls.remove(name)?.call;
        waiting.bytes -= call.bytes + CALL_BYTES;
        Some(call)
    }

    pub(super) fn dropped(&self) -> Dropped {
        self.dropped.named("results")
    }
}
