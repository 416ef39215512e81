//! What a server replies to an operation on a key's record.
//!
//! A *claim* asks for the right to run a request, and an *execution* is a gateway's work on that
//! request. A granted claim is [`Claimed`]. A refused claim gets a [`Verdict`], which says what the
//! client gets instead, such as a replay.

use std::time::Duration;

use super::{Detour, OperatorReply};
use crate::budget::{Budget, Denied, Scope};
use crate::fingerprint::Candidate;
use crate::record::execution::Fence;
use crate::record::outcome::Sealed;
use crate::record::terms::Terms;

/// The reply to an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The claim is granted: send the request upstream.
    Claimed(Claimed),
    /// The claim is refused: do not send the request upstream. The value says what the client gets
    /// instead.
    NotClaimed(Verdict),
    /// Reply to a claim: the request is a retry, and may run only after these retry budgets have
    /// granted a token. A filter gets this reply with the budgets omitted, and repeats the claim in
    /// a server call reserved for retries.
    NeedsRetryToken(Budget),
    /// The claim is refused only because the store has lost data, so the request may have run
    /// before.
    Suspended,
    /// The claim of a new webhook event is refused: too many of its rule's events wait for an
    /// operator's decision.
    Full,
    /// The claim is neither granted nor refused. The gateway must change it as the value says, and
    /// send it again.
    ClaimAgain(Detour),
    /// The lease is renewed. It lasts for `lease_left`, counted from when the renewal was sent.
    Renewed {
        /// The remaining lease.
        lease_left: Duration,
    },
    /// The store has recorded the completion or failure that the execution sent.
    Reported,
    /// The execution no longer owns the key. The value says what its client gets.
    Fenced(Verdict),
    /// A gateway has reported a failed attempt, but the key has no record.
    Gone,
    /// The operation on the record arrived after its deadline, and did nothing.
    Void,
    /// The reply to an operator's action.
    Operator(OperatorReply),
}

/// A granted claim: the right to send the request upstream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claimed {
    /// The execution's fencing token, which rises with each attempt of the key.
    pub fence: Fence,
    /// The execution's number, from 1.
    pub attempt: u32,
    /// How many of the key's executions have reached the service since an operator last released
    /// the key, this one included. Those that the service turned away do not count.
    pub sent: u32,
    /// Whether an earlier attempt may have succeeded, or may still succeed.
    pub earlier_may_have_succeeded: bool,
    /// Whether an earlier attempt may have done the work, or a part of it.
    pub earlier_may_have_acted: bool,
    /// Whether an earlier attempt's call to the service may still be open, and no operator has
    /// accepted that risk.
    pub may_meet_open_call: bool,
    /// Whether this is a repeat of a claim that was already granted. Servers use it for counting,
    /// and do not send it.
    pub repeated: bool,
    /// The remaining lease, counted from when the claim was sent.
    pub lease_left: Duration,
    /// The record's request fingerprint, and the derived idempotency key that is sent upstream.
    pub candidate: Candidate,
    /// The rule's settings that apply to the key.
    pub terms: Terms,
}

/// What a client gets if its request does not run. `O` is the outcome, which is encrypted until a
/// gateway decrypts it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict<O = Sealed> {
    /// An execution is running.
    InProgress {
        /// How long the execution has been running.
        age: Duration,
        /// How long the execution's lease has left; 0 if it is lost.
        lease_left: Duration,
    },
    /// The key is completed with this outcome.
    Completed(O),
    /// The request may run, but not yet.
    RetryLater {
        /// How long until the request may run.
        after: Duration,
    },
    /// The key is out of attempts.
    Exhausted {
        /// The upstream's last status, if it gave one.
        last_status: Option<u16>,
    },
    /// The outcome is unknown.
    Held {
        /// The upstream's last status, if it gave one.
        last_status: Option<u16>,
    },
    /// The outcome is unknown, and the server asks the service for it. A later retry gets the
    /// result, or runs.
    Asking {
        /// The upstream's last status, if it gave one.
        last_status: Option<u16>,
        /// Whether a gateway also listens for a late response.
        has_open_call: bool,
    },
    /// The key belongs to another request. Has the parts in which the two differ, if they are known.
    Mismatch(Vec<String>),
    /// The key was stored under an identity, a secret or fingerprint settings that the gateway does
    /// not know.
    RuleChanged,
    /// The request ran, but there is no response to replay: it ran in observe mode, or its result
    /// is known only from asking the service.
    Observed {
        /// The response's status.
        status: u16,
    },
    /// Another request has completed the order.
    OrderCompleted {
        /// The HTTP status with which the other request completed the order.
        status: u16,
    },
    /// An earlier request of the session may have paid: its cooldown lasts, or it has changed this
    /// request's cookies.
    MayHavePaid,
    /// The claim repeats that of an execution which has already ended.
    Spent,
    /// The retry budget is spent. The key is unchanged.
    OverBudget {
        /// Which retry budget is spent.
        scope: Scope,
        /// How many retries the budget allows, and when there may be more.
        denied: Denied,
        /// The length of the retry budget's time window, in s.
        window_s: u32,
    },
}

impl<O> Verdict<O> {
    /// This verdict with its outcome decrypted by `open`. `None` if decryption fails.
    #[must_use]
    pub fn open<P>(self, open: impl FnOnce(O) -> Option<P>) -> Option<Verdict<P>> {
        Some(match self {
            Self::Completed(outcome) => Verdict::Completed(open(outcome)?),
            Self::InProgress { age, lease_left } => Verdict::InProgress { age, lease_left },
            Self::RetryLater { after } => Verdict::RetryLater { after },
            Self::Exhausted { last_status } => Verdict::Exhausted { last_status },
            Self::Held { last_status } => Verdict::Held { last_status },
            Self::Asking { last_status, has_open_call } => {
                Verdict::Asking { last_status, has_open_call }
            }
            Self::Mismatch(parts) => Verdict::Mismatch(parts),
            Self::RuleChanged => Verdict::RuleChanged,
            Self::Observed { status } => Verdict::Observed { status },
            Self::OrderCompleted { status } => Verdict::OrderCompleted { status },
            Self::MayHavePaid => Verdict::MayHavePaid,
            Self::Spent => Verdict::Spent,
            Self::OverBudget { scope, denied, window_s } => {
                Verdict::OverBudget { scope, denied, window_s }
            }
        })
    }
}
