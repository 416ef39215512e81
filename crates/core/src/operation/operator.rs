//! What an operator can do to a record, such as a release, and the replies. A service's answer
//! about a stuck key takes the same way.
//!
//! A key is *stuck* if its outcome is unknown, and its retries are blocked. An *execution* is a
//! gateway's work on one request. A *label* is the user's own name for an operation, such as an
//! order number.

use std::time::Duration;

use crate::record::execution::{ExecutionId, Fence};
use crate::record::final_kind::FinalKind;
use crate::record::outcome::Sealed;
use crate::record::redirect::LocationDigest;

/// The version of a record that an operator saw, for optimistic locking.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seen {
    /// The record's fencing token, which rises with each attempt.
    pub fence: Fence,
    /// The record's revision.
    pub revision: u64,
}

/// The operations that operators can apply to a key's record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OperatorEvent {
    /// Lets the next retry execute.
    Release {
        /// Release even while an execution is running. The request may then run twice.
        force: bool,
        /// Whether the retry may run even though other keys with the same label may have paid
        /// before this release.
        accepts_other_keys: bool,
    },
    /// Stores the operator's outcome as the key's result.
    Resolve {
        /// The outcome.
        outcome: Sealed,
        /// Resolve even while an execution is running.
        force: bool,
    },
    /// Deletes a finished record.
    Forget,
    /// Deletes the record only if its outcome is an error response with no sign that the request
    /// took effect.
    ForgetError {
        /// To delete a stored redirect: the digest of the `Location` that the operator expects it
        /// to have.
        location: Option<LocationDigest>,
    },
    /// Keeps a key without a result from expiring.
    Keep {
        /// The key stays for at least this long from now.
        duration: Duration,
    },
    /// The service has promised that no attempt so far takes effect, so the next retry may run.
    /// Unlike after a release, the retry waits for a backoff, and needs a token from the rule's
    /// retry budget.
    Close,
    /// Stops asking the service about the key, so that an operator must decide it.
    StopAsking,
    /// Records the service's confirmation that the attempt with the fencing token in [`Seen`] is
    /// done, and has not failed. That stays true however the key has changed since the service was
    /// asked, so revisions are not compared.
    NoteDone {
        /// The execution whose attempt the service has confirmed as done.
        execution: ExecutionId,
        /// The HTTP status that the service has reported for the completed attempt, or 200 if it
        /// gave none.
        status: u16,
        /// Whether the service's response means paid, pending or unclear.
        kind: FinalKind,
        /// Whether another key with the same label has paid.
        is_order_paid_twice: bool,
    },
    /// The service says that a pending payment has failed, so its order can be paid again.
    /// `upstream_key` identifies that payment, so the record's version in [`Seen`] is not compared.
    Reopen {
        /// The idempotency key that the service got for the failed payment.
        upstream_key: String,
        /// The fencing token of the latest attempt that the service had received when the payment
        /// failed.
        fence: Option<Fence>,
    },
}

/// The reply to an operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum OperatorReply {
    /// The next retry executes.
    Released,
    /// The key was already released.
    AlreadyReleased,
    /// The operator's outcome is now the key's result.
    Resolved,
    /// There is an outcome already.
    AlreadyCompleted,
    /// The record is gone.
    Forgotten,
    /// The record stays for at least as long as the operator asked.
    Kept,
    /// The server no longer asks the service about the key's outcome.
    StoppedAsking,
    /// The record now stores the service's confirmation that the attempt took effect.
    NotedDone,
    /// The pending payment now counts as declined, so its order can be paid again.
    Reopened,
    /// The payment already counted as declined.
    AlreadyReopened,
    /// An execution is running, and `force` was not given.
    Live,
    /// The record's state does not allow the operation.
    WrongState,
    /// The deletion is refused because the record has just changed. It can be deleted in a few
    /// seconds.
    TooSoon,
    /// The record is no longer what the operator saw.
    Changed,
    /// The record does not exist.
    NotFound,
}
