//! Operations on their way from gateways to the store.

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) struct Message {
    pub(super) operation: Operation,
    /// How many ticks ago the message was sent.
    pub(super) age: u8,
    /// Whether the gateway that sent this message has the server's reply, or no longer waits for a reply.
    pub(super) answered: bool,
    pub(super) stage: Stage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) enum Operation {
    Claim,
    Renew,
    /// Completes the key with a success.
    Complete,
    /// Completes the key with a final failure.
    Decline,
    FailRetryable,
    FailNeverSent,
    FailAmbiguous,
    FailTimedOut,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) enum Stage {
    /// The message is on its way to a server, or that server is reading the record from the store.
    Sent,
    /// A server has computed the new record, and its write is on the way to the store.
    Writing(Write),
    /// The write took effect, but the store's reply was lost.
    Done,
}

/// A compare-and-swap write of the record, on its way to the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) struct Write {
    pub(super) expected: Expected,
    pub(super) clock: Clock,
}

/// Which record a compare-and-swap write expects to find in the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) enum Expected {
    Absent,
    /// The record that the store has now.
    Present,
    /// The record as it was before the last delete. Its version number can recur only in tests that let the store
    /// reuse versions.
    Deleted,
}

/// A server's view of the store's clock when it computes a transition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) struct Clock {
    /// The offset of the server's clock reading from the store's current time, in ticks.
    pub(super) off: i8,
    /// How many ticks ago the store was reachable again after an outage.
    pub(super) resumed: u8,
}
