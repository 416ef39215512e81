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
    /// An operation that a gateway's filter requests, such as a claim.
    Filter {
        /// The deadline, on the store's clock. A later operation does nothing, so that a delayed copy cannot take
        /// effect after its sender has given up.
        void_after: StoreTime,
        /// The filter's operation on the record, such as a claim.
        event: FilterEvent,
    },
    /// An operation that an operator requests, such as releasing a key.
    Operator {
        /// The version of the record that the operator saw, for optimistic locking.
        seen: Seen,
        /// The operator's action on the record, such as a release.
        event: OperatorEvent,
    },
}

/// The operations that a gateway's filter applies to a key's record. An execution can safely repeat each one. A
/// repeat may extend its lease, but never starts another attempt.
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
    /// Other identities under which the key may be stored, from earlier settings of its rule.
    pub previous: Vec<Subject>,
    /// The gateway that sends the claim.
    pub gateway: String,
    /// The retry budgets that must grant a token for a re-execution. Empty if none is needed, or it
    /// was granted already.
    pub budget: Budget,
    /// Whether this request has waited for another execution. If that execution failed, this request gets a failure
    /// too: only a new retry from the client starts the next attempt.
    pub waited: bool,
    /// Under `one_at_a_time`: the time since the request arrived at its gateway, in µs.
    pub age_us: u64,
    /// Whether the request must not run while the store has a data loss that no operator has acknowledged.
    pub heeds_loss: bool,
    /// Digests of the request's [method, URL and body](crate::request::redirect::Delivery), to recognise a followed
    /// redirect. Each gateway secret gives two: without and with the URL's scheme and port. For an unauthenticated
    /// webhook, digests of its [body](crate::request::recipient::Recipient::signed_body) are appended.
    pub deliveries: Vec<[u8; 32]>,
    /// Whether the gateway has skipped computing `deliveries`, the digests that recognise a request which follows a
    /// redirect. Few records need them.
    pub omits_deliveries: bool,
}

impl Claim {
    /// Replaces credentials with their digests in the key's current and previous identifiers. See
    /// [`Subject::apply_mask`].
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

    /// How the key is identified under its rule's current settings, and then under the rule's earlier settings.
    pub fn subjects(&self) -> impl Iterator<Item = &Subject> {
        [&self.subject].into_iter().chain(&self.previous)
    }

    /// Whether an older filter version sent this claim. Such filters report some unknown outcomes as retryable, so
    /// a different request may never reuse the key after their attempts.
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
    /// The fencing token that the execution got with its claim.
    pub fence: Fence,
    /// The execution's number, from 1.
    pub attempt: u32,
    /// How many of the key's executions have reached the service since an operator last released the key, this one
    /// included. Those that the service turned away do not count.
    pub sent: u32,
    /// The record's request fingerprint, and the derived idempotency key that is sent upstream.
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
    /// Whether an earlier attempt has an unknown outcome. `sent` counts only such attempts and this one, and an
    /// operator's release resets it. Attempts that the service later reported as not done count too, because the
    /// service may still hold their locks.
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
    /// The execution's fencing token. `None` only if its claim was never answered.
    pub fence: Option<Fence>,
    /// The fingerprint of the execution's request. `None` only if its claim was never answered.
    pub fingerprint: Option<Fingerprint>,
    /// How the execution ended.
    pub kind: FailKind,
    /// The upstream's status, if it gave one.
    pub status: Option<u16>,
    /// How long the next execution has to wait, in µs.
    pub retry_after_us: u64,
    /// How operators identify the key.
    pub subject: Subject,
    /// Whether the execution reports a call that ended in time, a timeout, or the upstream's answer after a
    /// timeout.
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
    /// The call to the upstream is over, so the gateway will report no late answer to the server.
    InTime,
    /// The execution has timed out, but the gateway still listens for the upstream's answer.
    TimedOut {
        /// How much longer the gateway waits for a late answer, in µs.
        listens_us: u64,
    },
    /// The execution has timed out, and the gateway has hung up. It will report no late answer to the server.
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
    /// A 503 that the rule retries as if the upstream had done nothing, although a proxy may have sent it while the
    /// service is still working.
    Unavailable,
    /// The request may have been executed, or may still be running.
    Ambiguous,
}

impl FailKind {
    /// Whether, after this kind of failure, only a retry of the same request may use the key.
    pub(crate) const fn binds_key(self) -> bool {
        !matches!(self, Self::NeverSent | Self::NotDone)
    }
}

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
        /// Whether the retry may run even though other keys may have paid the same order before this release.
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
    /// Deletes the record only if its outcome is an error response with no sign that the request took effect.
    ForgetError {
        /// To delete a stored redirect: the digest of the `Location` that the operator expects it to have.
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
    /// Records the service's confirmation that the attempt with the fencing token in [`Seen`] is done, and has not
    /// failed. That stays true however the key has changed since the service was asked, so revisions are not
    /// compared.
    NoteDone {
        /// The execution whose attempt the service has confirmed as done.
        execution: ExecutionId,
        /// The HTTP status that the service has reported for the completed attempt, or 200 if it gave none.
        status: u16,
        /// Whether the service's response means paid, pending or unclear.
        kind: FinalKind,
        /// Whether another key has paid the same order.
        is_order_paid_twice: bool,
    },
    /// The service says that a pending payment has failed, so its order can be paid again. `derived_key` identifies
    /// that payment, so the record's version in [`Seen`] is not compared.
    Reopen {
        /// The idempotency key that the service got for the failed payment.
        derived_key: String,
        /// The fencing token of the latest attempt that the service had received when the payment failed.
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
    /// Reply to a claim: the request is a retry, and may run only after these retry budgets have granted a token. A
    /// filter gets this reply with the budgets omitted, and repeats the claim in a server call reserved for
    /// retries.
    NeedsRetryToken(Budget),
    /// The claim is refused only because the store has lost data, so the request may have run before.
    Suspended,
    /// The claim of a new webhook event is refused: too many of its rule's events wait for an operator's decision.
    Full,
    /// The claim is neither granted nor refused. The gateway must change it as the value says, and send it again.
    ClaimAgain(Detour),
    /// The lease is renewed. It lasts for `lease_left_us`, counted from when the renewal was sent.
    Renewed {
        /// The remaining lease, in µs.
        lease_left_us: u64,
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

/// How a gateway must change its claim to reach the key's record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Detour {
    /// The record is stored under one of the key's earlier identities, at this index in [`Claim::previous`].
    Name(usize),
    /// Claim again with the host spelled as in the record's [`Subject::host`].
    Host(String),
    /// Claim again with the fingerprint format of Latchkey's first release, which the record may have.
    FirstFraming,
    /// Claim again with [`Claim::deliveries`], the digests that this record needs to recognise a followed redirect.
    Deliveries,
    /// The key belongs to the order with this digest. `None` means that the key has a record of its own, from
    /// before the rule had `once_per`.
    Order(Option<OrderDigest>),
    /// The order's record is stored under an identity from the rule's earlier settings. Unless the setting `orders`
    /// names a group of rules that share orders, the record may be another rule's, which only the gateway can tell.
    OrderName {
        /// The index in [`Claim::previous`] of the earlier identity under which the order is stored.
        index: usize,
        /// The rule's name, as stored in the order's record ([`Subject::rule`]).
        rule: String,
        /// The request's method and path, as stored in the order's record ([`Subject::request`]).
        request: String,
    },
}

/// A granted claim: the right to send the request upstream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claimed {
    /// The execution's fencing token, which rises with each attempt of the key.
    pub fence: Fence,
    /// The execution's number, from 1.
    pub attempt: u32,
    /// How many of the key's executions have reached the service since an operator last released the key, this one
    /// included. Those that the service turned away do not count.
    pub sent: u32,
    /// Whether an earlier attempt may have succeeded, or may still succeed.
    pub earlier_may_have_succeeded: bool,
    /// Whether an earlier attempt may have done the work, or a part of it.
    pub earlier_may_have_acted: bool,
    /// Whether an earlier attempt's call to the service may still be open, and no operator has accepted that risk.
    pub may_meet_open_call: bool,
    /// Whether this is a repeat of a claim that was already granted. Servers use it for counting, and do not send it.
    pub repeated: bool,
    /// The remaining lease in µs, counted from when the claim was sent.
    pub lease_left_us: u64,
    /// The record's request fingerprint, and the derived idempotency key that is sent upstream.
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
    /// The key was stored under an identity, a secret or fingerprint settings that the gateway does not know.
    RuleChanged,
    /// The request ran, but there is no response to replay: it ran in observe mode, or its result is known only
    /// from asking the service.
    Observed {
        /// The response's status.
        status: u16,
    },
    /// Another request has completed the order.
    OrderCompleted {
        /// The HTTP status with which the other request completed the order.
        status: u16,
    },
    /// An earlier request of the session may have paid: its cooldown lasts, or it has changed this request's cookies.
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
            Self::MayHavePaid => Verdict::MayHavePaid,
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
    /// The deletion is refused because the record has just changed. It can be deleted in a few seconds.
    TooSoon,
    /// The record is no longer what the operator saw.
    Changed,
    /// The record does not exist.
    NotFound,
}
