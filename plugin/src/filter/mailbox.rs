//! Messages from streams to the root context of their worker.
//!
//! A stream adds a note and wakes the root context through a shared queue. The queue's name is
//! unique to this VM, because the host gives all messages to the VM that registered a name last.
//! One wake-up empties the mailbox.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;

use super::host::Host;
use crate::engine::CallResult;
use crate::request::Guarded;

/// What a stream has to say.
pub(super) enum Note {
    /// It waits for this request to be guarded.
    Submit { stream: u32, request: Box<Guarded>, cluster: Option<String> },
    /// It was rejected for want of room.
    Overloaded,
    /// It is gone, after it had submitted.
    Gone { stream: u32 },
    /// Its request was sent on, and this came of it.
    Responded { execution: u64, answer: CallResult, whole: bool, held: bool },
    /// Its request goes on as another stream.
    Redirected { execution: u64 },
    /// It is that stream.
    Adopted { execution: u64, stream: u32 },
}

/// What a worker's streams and root share.
#[derive(Default)]
pub(super) struct Mailbox {
    notes: RefCell<VecDeque<Note>>,
    queue: Cell<Option<u32>>,
    woken: Cell<bool>,
}

impl Mailbox {
    pub(super) fn set_queue(&self, queue: Option<u32>) {
        self.queue.set(queue);
    }

    pub(super) fn put(&self, host: &dyn Host, note: Note) {
        if let Ok(mut notes) = self.notes.try_borrow_mut() {
            notes.push_back(note);
        }
        self.wake(host);
    }

    /// Calls the root in a turn of its own. If that fails, its next tick does.
    pub(super) fn wake(&self, host: &dyn Host) {
        if !self.woken.get()
            && let Some(queue) = self.queue.get()
        {
            self.woken.set(host.enqueue(queue));
        }
    }

    /// All notes, oldest first.
    pub(super) fn take(&self) -> VecDeque<Note> {
        self.woken.set(false);
        let taken = self.notes.try_borrow_mut().map(|mut notes| std::mem::take(&mut *notes));
        taken.unwrap_or_default()
    }
}
