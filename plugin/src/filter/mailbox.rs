//! Passes events, such as a new request, from a worker's HTTP streams to its root context. The root
//! context outlives the streams, and runs the engine that handles these inputs.
//!
//! A stream adds an input and wakes the root context through one of Envoy's shared queues. The
//! queue's name is unique to this VM, because Envoy gives all messages to the VM that registered a
//! name last. One wake-up empties the mailbox.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;

use super::host::Host;
use crate::engine::Input;

/// The queue of inputs from a worker's HTTP streams to its root context.
pub(super) struct Mailbox {
    inputs: RefCell<VecDeque<Input>>,
    /// The id of Envoy's shared queue, which carries only wake-ups. `None` if it could not be
    /// registered.
    queue: Option<u32>,
    /// Whether a callback of the root context is already scheduled.
    is_wake_pending: Cell<bool>,
}

impl Mailbox {
    pub(super) fn new(queue: Option<u32>) -> Self {
        Self { inputs: RefCell::default(), queue, is_wake_pending: Cell::new(false) }
    }

    pub(super) fn put(&self, host: &dyn Host, input: Input) {
        if let Ok(mut inputs) = self.inputs.try_borrow_mut() {
            inputs.push_back(input);
        }
        self.wake(host);
    }

    /// Schedules a callback of the root context. If that fails, the root's next tick empties the
    /// mailbox.
    pub(super) fn wake(&self, host: &dyn Host) {
        if !self.is_wake_pending.get()
            && let Some(queue) = self.queue
        {
            self.is_wake_pending.set(host.enqueue(queue));
        }
    }

    /// Removes and returns all inputs that HTTP streams have queued for the engine, oldest first.
    pub(super) fn take(&self) -> VecDeque<Input> {
        self.is_wake_pending.set(false);
        let Ok(mut inputs) = self.inputs.try_borrow_mut() else { return VecDeque::new() };
        std::mem::take(&mut *inputs)
    }
}
