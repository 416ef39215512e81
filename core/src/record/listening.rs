//! Until when gateways still listen for a key's late answers.
//!
//! An execution that times out keeps its call to the upstream open. Operators need to know that,
//! because the upstream may still be working. No retry waits for it, and no transition depends on
//! it, so an older server may drop it.

use crate::record::{Fence, HISTORY_MAX};
use crate::time::StoreTime;

/// A call to the upstream that is still open after its timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenCall {
    /// The fence of its execution.
    pub fence: Fence,
    /// When the gateway hangs up.
    pub until: StoreTime,
}

/// A key's last [`HISTORY_MAX`] open calls, oldest first. Under `reexecute`, a key can have several.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listening(Vec<OpenCall>);

impl Listening {
    /// The open calls, oldest first.
    #[must_use]
    pub fn calls(&self) -> &[OpenCall] {
        &self.0
    }

    /// When the last gateway hangs up. `None` if no gateway listens at `now`.
    #[must_use]
    pub fn until(&self, now: StoreTime) -> Option<StoreTime> {
        self.0.iter().map(|call| call.until).max().filter(|until| *until > now)
    }

    /// Notes that a gateway listens on `call`.
    pub(crate) fn begin(&mut self, call: OpenCall) {
        if self.0.len() >= HISTORY_MAX {
            self.0.remove(0);
        }
        self.0.push(call);
    }

    /// Notes that the call of the execution with `fence` has ended. Returns false if it was not open.
    pub(crate) fn end(&mut self, fence: Fence) -> bool {
        let before = self.0.len();
        self.0.retain(|call| call.fence != fence);
        self.0.len() < before
    }
}

impl FromIterator<OpenCall> for Listening {
    fn from_iter<I: IntoIterator<Item = OpenCall>>(calls: I) -> Self {
        let mut listening = Self::default();
        calls.into_iter().for_each(|call| listening.begin(call));
        listening
    }
}
