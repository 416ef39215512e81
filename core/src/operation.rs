//! Operations on a record, and their replies.

use crate::budget::{Budget, Denied, Scope};
use crate::fingerprint::{Candidate, Fingerprint};
use crate::key::identity::Identity;
use crate::record::order::OrderDigest;
use crate::record::{ExecutionId, Fence, FinalKind, LocationDigest, Sealed, Subject, Terms};
use crate::time::StoreTime;

/// An operation on one key's record. Filters and operators ask for these, stores apply them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// The record's name in the store.
    pub identity: Identity,
    /// What to do with the record.
    pub event: Event,
}

/// What can happen to a record.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "nearly all are the large one: filters' events")]
pub enum Event {
    /// What a filter does.
    Filter {
        /// The deadline, on the store's clock. A later operation does nothing, so that a delayed copy cannot take
        /// effect after its sender has given up.
        void_after: StoreTime,
        /// The operation.
        event: FilterEvent,
    },
    /// What an operator does.
    Operator {
        /// The fence and revision that the operator saw.
        seen: Seen,
        /// The operation.
        event: OperatorEvent,
    },
}

/// What filters do. An execution can safely repeat each operation. A repeat may extend its lease,
/// but never starts another attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FilterEvent {
    /// Asks for the right to send the request upstream.
    Claim(Claim),
    /// Keeps the lease of a running execution.
    Renew(Ticket),
    /// Reports the execution's final outcome.
    Complete {
        /// The execution that reports the outcome.
        ticket: Ticket,
        /// The outcome.
        outcome: Sealed,
    },
    /// Reports that the execution has ended without a final outcome.
    Fail(Fail),
}

/// A gateway's request for the exclusive right to run a key's request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    /// The execution that sends the claim.
    pub execution: ExecutionId,
    /// The request's fingerprint under each version and secret that the gateway knows, the
    /// preferred one first. Without any, nothing matches.
    pub candidates: Vec<Candidate>,
    /// The rule's settings that are stored with the key.
    pub terms: Terms,
    /// How operators identify the key.
    pub subject: Subject,
    /// Other names that the key can have, since its rule has changed.
    pub previous: Vec<Subject>,
    /// Which gateway asks.
    pub gateway: String,
    /// The retry budgets that must grant a token for a re-execution. Empty if none is needed, or it
    /// was granted already.
    pub budget: Budget,
    /// Whether this request has waited for another execution. If that execution failed, this request gets a failure
    /// too: only a new retry from the client starts the next attempt.
    pub waited: bool,
    /// Under `one_at_a_time`: the time since the request arrived at its gateway, in µs.
    pub age_us: u64,
    /// Whether the request must not run while the store has an unacknowledged loss of data.
    pub heeds_loss: bool,
    /// Digests of the request's [method, address and body](crate::request::redirect::Delivery), to recognise a followed
    /// redirect: under each secret, without and with its scheme and port. For an unauthenticated webhook, digests of
    /// its [body](crate::request::recipient::Recipient::signed_body) follow.
    pub deliveries: Vec<[u8; 32]>,
    /// Whether the gateway has not computed the redirect digests in `deliveries` yet, because few records need them.
    pub omits_deliveries: bool,
}

impl Claim {
    /// Replaces credentials in all the key's names with their digests. See [`Subject::apply_mask`].
    pub fn apply_masks(&mut self) {
        self.previous.iter_mut().chain([&mut self.subject]).for_each(Subject::apply_mask);
    }

    /// Whether `stored` is a fingerprint of the same request as this claim.
    ///
    /// If the claim has fingerprints made with the same settings (`recipe`) as `stored`, only those are compared.
    /// Otherwise settings that ignore a header could match a different request, which lacks that header.
    #[must_use]
    pub fn is_request_of(&self, stored: &Candidate) -> bool {
        let is_made_alike = |candidate: &Candidate| {
            stored.recipe != 0
                && candidate.recipe == stored.recipe
                && candidate.is_comparable(stored)
        };
        let knows_recipe = self.candidates.iter().any(is_made_alike);
        let mut deciding =
            self.candidates.iter().filter(|candidate| !knows_recipe || is_made_alike(candidate));
        deciding.any(|candidate| candidate.fingerprint == stored.fingerprint)
    }

    /// The key's current name, followed by the names that it had before its rule changed.
    pub fn subjects(&self) -> impl Iterator<Item = &Subject> {
        [&self.subject].into_iter().chain(&self.previous)
    }

    /// Whether an older filter sent this claim. Such filters report some unknown outcomes as retryable, so their
    /// attempts never free a key for another request.
    pub(crate) const fn is_of_older_filter(&self) -> bool {
        self.deliveries.is_empty() && !self.omits_deliveries
    }

    /// What the execution sends with its renewals and its outcome, once the server has granted this claim.
    #[must_use]
    pub fn ticket(&self, claimed: Claimed) -> Ticket {
        let Claimed { fence, attempt, sent, candidate, terms, .. } = claimed;
        Ticket {
            execution: self.execution,
            fence,
            attempt,
            sent,
            candidate,
            terms,
            subject: self.subject.clone(),
            gateway: self.gateway.clone(),
            is_late: false,
        }
    }
}

/// What an execution holds from its claim on: enough to restore the record if the store loses
/// it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ticket {
    /// The execution's id.
    pub execution: ExecutionId,
    /// The fence that the claim was granted.
    pub fence: Fence,
    /// The execution's number, from 1.
    pub attempt: u32,
    /// Executions that were sent, this one included.
    pub sent: u32,
    /// The record's fingerprint and derived key.
    pub candidate: Candidate,
    /// The rule's settings, as stored in the record.
    pub terms: Terms,
    /// How operators identify the key.
    pub subject: Subject,
    /// Which gateway runs the execution.
    pub gateway: String,
    /// Whether the execution has reported before, and now brings the upstream's late answer: after
    /// its timeout, or at the end of a streamed response.
    pub is_late: bool,
}

impl Ticket {
    /// Whether an earlier attempt has an unknown outcome. `sent` counts only such attempts and this one, and a release
    /// resets it. Attempts that the service has called "not done" count too: it may still hold their locks.
    #[must_use]
    pub const fn follows_unknown(&self) -> bool {
        self.sent > 1
    }
}

/// The end of an execution without a final outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fail {
    /// The execution's id.
    pub execution: ExecutionId,
    /// The execution's fence; `None` only where its claim was never answered.
    pub fence: Option<Fence>,
    /// The execution's fingerprint; `None` only where its claim was never answered.
    pub fingerprint: Option<Fingerprint>,
    /// How the execution ended.
    pub kind: FailKind,
    /// The upstream's status, if it gave one.
    pub status: Option<u16>,
    /// How long the next execution has to wait, in µs.
    pub retry_after_us: u64,
    /// How operators identify the key.
    pub subject: Subject,
    /// Whether this report is the execution's only one, its timeout, or its late answer.
    pub timing: Timing,
}

impl Fail {
    /// The failure of a request that ran in observe mode, and so had no claim.
    #[must_use]
    pub fn observed(kind: FailKind, status: Option<u16>, retry_after_us: u64) -> Self {
        let (execution, subject, timing) =
            (ExecutionId::OBSERVED, Subject::default(), Timing::InTime);
        Self {
            execution,
            fence: None,
            fingerprint: None,
            kind,
            status,
            retry_after_us,
            subject,
            timing,
        }
    }
}

/// An execution that times out reports twice: first the timeout, and then the upstream's late answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timing {
    /// The call to the upstream is over, and nothing follows this report.
    InTime,
    /// The execution has timed out, but the gateway still listens for the upstream's answer.
    TimedOut {
        /// How much longer the gateway waits for a late answer, in µs.
        listens_us: u64,
    },
    /// The execution has timed out, and the gateway has hung up. Nothing follows this report.
    HungUp,
    /// The call ended after its timeout, while the gateway waited for a late answer.
    Late,
}

impl FilterEvent {
    /// Replaces credentials in the client's name and the key with their digests. See [`Subject::apply_mask`].
    pub(crate) fn apply_masks(&mut self) {
        match self {
            Self::Claim(claim) => claim.apply_masks(),
            Self::Renew(Ticket { subject, .. })
            | Self::Complete { ticket: Ticket { subject, .. }, .. }
            | Self::Fail(Fail { subject, .. }) => subject.apply_mask(),
        }
    }

    /// Which key the operation is about.
    #[must_use]
    pub const fn subject(&self) -> &Subject {
        match self {
            Self::Claim(Claim { subject, .. })
            | Self::Renew(Ticket { subject, .. })
            | Self::Complete { ticket: Ticket { subject, .. }, .. }
            | Self::Fail(Fail { subject, .. }) => subject,
        }
    }
}

/// How an execution ended, if not with a final outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum FailKind {
    /// Nothing reached the upstream, for sure.
    NeverSent,
    /// The upstream says that it did nothing and may be asked again.
    NotDone,
    /// The upstream did nothing, and asks for the same request with another header.
    NeedsHeader,
    /// The upstream asks for the same request again. It may have done a part of the work.
    SendAgain,
    /// A 503 that the rule retries like `NotDone`, although a proxy may have sent it while the
    /// service is still working.
    Unavailable,
    /// The request may have been executed, or may still be running.
    Ambiguous,
}

impl FailKind {
    /// Whether only the same request may use the key afterwards.
    pub(crate) const fn binds_key(self) -> bool {
        !matches!(self, Self::NeverSent | Self::NotDone)
    }
}

/// The version of a record that an operator saw, for optimistic locking.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seen {
    /// The record's fence.
    pub fence: Fence,
    /// The record's revision.
    pub revision: u64,
}

/// What operators do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OperatorEvent {
    /// Lets the next retry execute.
    Release {
        /// Release even while an execution is running. The request may then run twice.
        force: bool,
        /// Whether the retry may run in spite of what the order's other keys have done until now.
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
    /// Deletes a record whose stored error shows no sign of an effect, and no other record.
    ForgetError {
        /// For a redirect: the `Location` that the operator has named.
        location: Option<LocationDigest>,
    },
    /// Keeps a key without a result from expiring.
    Keep {
        /// The key stays for at least this long from now, in µs.
        for_us: u64,
    },
    /// The service has promised that no attempt so far takes effect, so the next retry may run. Unlike after a release,
    /// the retry waits for a backoff, and needs a token from the rule's retry budget.
    Close,
    /// Stops asking the service about the key, so that an operator must decide it.
    StopAsking,
    /// The service has said that the attempt with the seen fence is done, and has not failed. That stays true whatever
    /// has happened to the key since the question, so the seen revision does not matter.
    NoteDone {
        /// The execution of that attempt.
        execution: ExecutionId,
        /// The status that the service has named, or 200.
        status: u16,
        /// Whether the service's response means paid, pending or unclear.
        kind: FinalKind,
        /// Whether another key has paid the same order.
        is_order_paid_twice: bool,
    },
    /// The service says that the pending payment of one try has failed, so its order is free again. The derived key
    /// identifies the try, so [`Seen`] is not compared.
    Reopen {
        /// The idempotency key that the service got for the failed payment.
        derived_key: String,
        /// The latest attempt that the service had got when the payment failed.
        fence: Option<Fence>,
    },
}

/// The reply to an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The claim is granted: send the request upstream.
    Claimed(Claimed),
    /// The claim is refused: do not send the request upstream. The value says what the client gets instead.
    NotClaimed(Verdict),
    /// To a claim: the request is a retry, and may run only after these retry budgets have granted a token. A filter
    /// gets this reply without the budgets, and repeats the claim in a separate call for retries.
    NeedsRetryToken(Budget),
    /// To a claim: the request would run, but the store has lost data, so the request may have run before.
    Suspended,
    /// To the claim of a new webhook event: refused, because its rule has reached its limit of held events.
    Full,
    /// To a claim: nothing was decided. The gateway must change the claim as described, and send it again.
    ClaimAgain(Detour),
    /// To a renewal: the lease lasts this many µs, counted from when the renewal was sent.
    Renewed {
        /// The remaining lease, in µs.
        lease_left_us: u64,
    },
    /// To a completion or failure: the store has the execution's report.
    Reported,
    /// The execution no longer owns the key. The value says what its client gets.
    Fenced(Verdict),
    /// To the report of a failed attempt: the key has no record.
    Gone,
    /// The operation arrived too late and did nothing.
    Void,
    /// The reply to an operator's action.
    Operator(OperatorReply),
}

/// How a gateway must change its claim to reach the key's record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Detour {
    /// The record has the name with this index in [`Claim::previous`].
    Name(usize),
    /// Claim again with the host spelled as in the record's [`Subject::host`].
    Host(String),
    /// Claim again with the fingerprint format of Latchkey's first release, which the record may have.
    FirstFraming,
    /// Claim again with the request's redirect digests, [`Claim::deliveries`], which this record needs.
    Deliveries,
    /// The key belongs to this order. With `None`, it has a record of its own, from before the rule had `once_per`.
    Order(Option<OrderDigest>),
    /// The order's record is under one of the claim's previous names. Without a group name in `orders`, it may belong
    /// to another rule, which only the gateway can tell.
    OrderName {
        /// The index in [`Claim::previous`].
        index: usize,
        /// The stored [`Subject::rule`].
        rule: String,
        /// The stored [`Subject::request`].
        request: String,
    },
}

/// A granted claim: the right to send the request upstream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claimed {
    /// The execution's fence.
    pub fence: Fence,
    /// The execution's number, from 1.
    pub attempt: u32,
    /// Executions that were sent, this one included.
    pub sent: u32,
    /// Whether an earlier attempt may have succeeded, or may still succeed.
    pub earlier_may_have_succeeded: bool,
    /// Whether an earlier attempt may have done the work, or a part of it.
    pub earlier_may_have_acted: bool,
    /// Whether a gateway may still have the call of an earlier attempt open, and no operator has accepted that.
    pub may_meet_open_call: bool,
    /// Whether this is a repeat of a claim that was already granted. Servers use it for counting, and do not send it.
    pub repeated: bool,
    /// The remaining lease in µs, counted from when the claim was sent.
    pub lease_left_us: u64,
    /// The record's fingerprint and derived key.
    pub candidate: Candidate,
    /// The rule's settings that apply to the key.
    pub terms: Terms,
}

/// What a client gets if its request does not run. `O` is the outcome, which is encrypted until a gateway decrypts it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict<O = Sealed> {
    /// An execution is running.
    InProgress {
        /// How long the execution has been running, in µs.
        age_us: u64,
        /// How long the execution's lease has left, in µs; 0 if it is lost.
        lease_left_us: u64,
    },
    /// The key is completed with this outcome.
    Completed(O),
    /// The request may run, but not yet.
    RetryLater {
        /// How long until the request may run, in µs.
        after_us: u64,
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
    /// The outcome is unknown, and the server asks the service for it. A later retry gets the result, or runs.
    Asking {
        /// The upstream's last status, if it gave one.
        last_status: Option<u16>,
    },
    /// The key belongs to another request.
    Mismatch,
    /// The key was stored with a name, a secret or a fingerprint that the gateway does not know.
    RuleChanged,
    /// The request ran, but there is no response to replay: it ran in observe mode, or only the service reported it.
    Observed {
        /// The response's status.
        status: u16,
    },
    /// Another request has completed the order.
    OrderCompleted {
        /// The status of that request's result.
        status: u16,
    },
    /// This execution has already claimed, and has ended.
    Spent,
    /// The retry budget is spent. The key is unchanged.
    OverBudget {
        /// Which budget is spent.
        scope: Scope,
        /// How many retries the budget allows, and when there may be more.
        denied: Denied,
        /// The window's length, in s.
        window_s: u32,
    },
}

impl<O> Verdict<O> {
    /// This verdict with its outcome decrypted by `open`. `None` if decryption fails.
    #[must_use]
    pub fn open<P>(self, open: impl FnOnce(O) -> Option<P>) -> Option<Verdict<P>> {
        Some(match self {
            Self::Completed(outcome) => Verdict::Completed(open(outcome)?),
            Self::InProgress { age_us, lease_left_us } => {
                Verdict::InProgress { age_us, lease_left_us }
            }
            Self::RetryLater { after_us } => Verdict::RetryLater { after_us },
            Self::Exhausted { last_status } => Verdict::Exhausted { last_status },
            Self::Held { last_status } => Verdict::Held { last_status },
            Self::Asking { last_status } => Verdict::Asking { last_status },
            Self::Mismatch => Verdict::Mismatch,
            Self::RuleChanged => Verdict::RuleChanged,
            Self::Observed { status } => Verdict::Observed { status },
            Self::OrderCompleted { status } => Verdict::OrderCompleted { status },
            Self::Spent => Verdict::Spent,
            Self::OverBudget { scope, denied, window_s } => {
                Verdict::OverBudget { scope, denied, window_s }
            }
        })
    }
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
    /// The record knows that the service has said "done".
    NotedDone,
    /// The pending payment now counts as declined, so its order can be paid again.
    Reopened,
    /// The payment already counted as declined.
    AlreadyReopened,
    /// An execution is running, and `force` was not given.
    Live,
    /// The record's state does not allow the operation.
    WrongState,
    /// The record has just changed, and can be deleted in a few seconds.
    TooSoon,
    /// The record is no longer what the operator saw.
    Changed,
    /// The record does not exist.
    NotFound,
}
