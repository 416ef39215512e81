//! Messages from streams to the root context of their worker.
//!
//! A stream adds an input and wakes the root context through a shared queue. The queue's name is
//! unique to this VM, because the host gives all messages to the VM that registered a name last.
//! One wake-up empties the mailbox.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;

use super::host::Host;
use crate::engine::Input;

/// The queue of inputs from a worker's HTTP streams to its root context.
#[derive(Default)]
pub(super) struct Mailbox {
    inputs: RefCell<VecDeque<Input>>,
    queue: Cell<Option<u32>>,
    woken: Cell<bool>,
}

impl Mailbox {
    pub(super) fn set_queue(&self, queue: Option<u32>) {
        self.queue.set(queue);
    }

    pub(super) fn put(&self, host: &dyn Host, input: Input) {
        if let Ok(mut inputs) = self.inputs.try_borrow_mut() {
            inputs.push_back(input);
        }
        self.wake(host);
    }

    /// Schedules a callback of the root context. If that fails, the root's next tick empties the mailbox.
    pub(super) fn wake(&self, host: &dyn Host) {
        if !self.woken.get()
            && let Some(queue) = self.queue.get()
        {
            self.woken.set(host.enqueue(queue));
        }
    }

    /// Removes and returns all inputs that HTTP streams have queued for the engine, oldest first.
    pub(super) fn take(&self) -> VecDeque<Input> {
        self.woken.set(false);
        let taken = self.inputs.try_borrow_mut().map(|mut inputs| std::mem::take(&mut *inputs));
        taken.unwrap_or_default()
    }
}
