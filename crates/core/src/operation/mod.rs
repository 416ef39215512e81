//! What a gateway or an operator can ask a server to do with a key's stored record. A gateway
//! *claims* the key for the right to run a request, renews that right, and reports the result.
//! `reply` has the server's replies.
//!
//! An *execution* is a gateway's work on one request. Its right lasts for a *lease*. Its *fence*,
//! or fencing token, is a number that rises with each attempt of the key.

mod detour;
mod operator;
mod reply;

pub use detour::Detour;
pub use operator::{OperatorEvent, OperatorReply, Seen};
pub use reply::{Claimed, Reply, Verdict};

use std::time::Duration;

use crate::budget::Budget;
use crate::fingerprint::{Candidate, Fingerprint};
use crate::key::identity::Identity;
use crate::record::execution::{ExecutionId, Fence};
use crate::record::final_kind::FinalKind;
use crate::record::outcome::Sealed;
use crate::record::subject::Subject;
use crate::record::terms::Terms;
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
        /// The deadline, on the store's clock. A later operation does nothing, so that a delayed
        /// copy cannot take effect after its sender has given up.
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

/// The operations that a gateway's filter applies to a key's record. An execution can safely repeat
/// each one. A repeat may extend its lease, but never starts another attempt.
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
    /// Reports the final response to a session's request, which could not be stored.
    Unstored(Unstored),
}

/// A gateway's request for the exclusive right to run a key's request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    /// The execution that sends the claim.
    pub execution: ExecutionId,
    /// How operators identify the key.
    pub subject: Subject,
    /// The request's fingerprint under each version and secret that the gateway knows, the
    /// preferred one first. Without any, nothing matches.
    pub candidates: Vec<Candidate>,
    /// The rule's settings that are stored with the key.
    pub terms: Terms,
    /// The gateway that sends the claim.
    pub gateway: String,

    // Duplicates that wait.
    /// Whether this request has waited for another execution. If that execution failed, this
    /// request gets a failure too: only a new retry from the client starts the next attempt.
    pub waited: bool,

    // Retry budgets.
    /// The retry budgets that must grant a token for a re-execution. Empty if none is needed, or it
    /// was granted already.
    pub budget: Budget,

    // Changed rules.
    /// Other identities under which the key may be stored, from earlier settings of its rule.
    pub previous: Vec<Subject>,

    // Sessions.
    /// Under `one_at_a_time`: the time since the request arrived at its gateway.
    pub age: Duration,

    // Data loss.
    /// Whether the request must not run while the store has a data loss that no operator has
    /// acknowledged.
    pub heeds_loss: bool,
    /// Whether `heeds_loss` is only the rule's default. See
    /// [`Loss::stops_by_default`](crate::data_loss::Loss::stops_by_default).
    pub has_default_loss: bool,

    // Invalid requests.
    /// Whether the request must not run, and only asks for what an earlier one has left. If it would
    /// run, it gets [`Verdict::Spent`].
    pub only_looks: bool,

    // Redirects.
    /// Digests of the request's [method, URL and body](crate::request::redirect::Delivery), to
    /// recognise a followed redirect. Each gateway secret gives two: without and with the URL's
    /// scheme and port. For an unauthenticated webhook, digests of its
    /// [body](crate::request::recipient::Recipient::signed_body) are appended.
    pub deliveries: Vec<[u8; 32]>,
    /// Whether the claim lacks `deliveries`, and [perhaps](Self::may_omit_fingerprints) all
    /// fingerprints but the one for a new record. The server asks for the rest if it needs that.
    pub is_brief: bool,
}

/// A claim that is older than this has been held up, as by an outage. A younger one cannot be told
/// from a client's next request, because servers' clocks differ a little.
const LATE_CLAIM: Duration = Duration::from_millis(20);

impl Claim {
    /// Under `one_at_a_time`: whether another request of the session may have run and ended since
    /// this one reached its gateway.
    #[must_use]
    pub fn is_late(&self) -> bool {
        self.waited || self.age > LATE_CLAIM
    }

    /// Whether a brief claim may lack the fingerprints of older settings. Without a key, the
    /// fingerprint says which of an order's or a session's requests is retried. A webhook with
    /// another fingerprint can take the key from a forgery.
    #[must_use]
    pub fn may_omit_fingerprints(&self) -> bool {
        !self.subject.key.is_empty()
            && !self.subject.is_session()
            && !self.terms.allows_forged_events()
    }

    /// Replaces credentials with their digests in the key's current and previous identifiers. See
    /// [`Subject::apply_mask`].
    pub fn apply_masks(&mut self) {
        self.previous.iter_mut().chain([&mut self.subject]).for_each(Subject::apply_mask);
    }

    /// Whether `stored` is a fingerprint of the same request as this claim.
    ///
    /// If the claim has fingerprints made with the same settings (`recipe`) as `stored`, only those
    /// are compared. Otherwise settings that ignore a header could match a different request, which
    /// lacks that header.
    #[must_use]
    pub fn is_request_of(&self, stored: &Candidate) -> bool {
        let knows_recipe = self.candidates.iter().any(|own| has_same_recipe(own, stored));
        self.candidates
            .iter()
            .filter(|own| !knows_recipe || has_same_recipe(own, stored))
            .any(|own| own.fingerprint == stored.fingerprint)
    }

    /// The parts in which this claim's request differs from the `stored` one, if they are known.
    #[must_use]
    pub fn differences(&self, stored: &Candidate) -> Vec<String> {
        self.candidates
            .first()
            .map(|own| own.parts.differences(&stored.parts, self.subject.compares_credential))
            .unwrap_or_default()
    }

    /// How the key is identified under its rule's current settings, and then under the rule's
    /// earlier settings.
    pub fn subjects(&self) -> impl Iterator<Item = &Subject> {
        [&self.subject].into_iter().chain(&self.previous)
    }

    /// What the execution sends with its renewals and its outcome, once the server has granted this
    /// claim.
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
        }
    }
}

/// Whether `candidate` is known to be made with the same fingerprint settings as `stored`.
fn has_same_recipe(candidate: &Candidate, stored: &Candidate) -> bool {
    // A `recipe` of 0 is unknown: old records have none.
    stored.recipe != 0 && candidate.recipe == stored.recipe && candidate.is_comparable(stored)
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
    /// How many of the key's executions have reached the service since an operator last released
    /// the key, this one included. Those that the service turned away do not count.
    pub sent: u32,
    /// The record's request fingerprint, and the derived idempotency key that is sent upstream.
    pub candidate: Candidate,
    /// The rule's settings, as stored in the record.
    pub terms: Terms,
    /// How operators identify the key.
    pub subject: Subject,
    /// Which gateway runs the execution.
    pub gateway: String,
}

impl Ticket {
    /// Whether an earlier attempt has an unknown outcome. `sent` counts only such attempts and this
    /// one, and an operator's release resets it. Attempts that the service later reported as not
    /// done count too, because the service may still hold their locks.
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
    /// How long the next execution has to wait.
    pub retry_after: Duration,
    /// How operators identify the key.
    pub subject: Subject,
    /// Whether the execution reports a call that ended in time, a timeout, or the upstream's answer
    /// after a timeout.
    pub timing: Timing,
}

impl Fail {
    /// The failure of a request that ran in observe mode, and so had no claim.
    #[must_use]
    pub fn observed(kind: FailKind, status: Option<u16>, retry_after: Duration) -> Self {
        Self {
            execution: ExecutionId::OBSERVED,
            fence: None,
            fingerprint: None,
            kind,
            status,
            retry_after,
            subject: Subject::default(),
            timing: Timing::InTime,
        }
    }
}

/// The final response to a session's request, if its body could not be stored. A double click
/// then gets no replay, and counts like any other request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unstored {
    /// The execution's id.
    pub execution: ExecutionId,
    /// The execution's fencing token.
    pub fence: Fence,
    /// The response's status.
    pub status: u16,
    /// What the response means.
    pub kind: FinalKind,
    /// The session, with the cookies that the response has changed.
    pub subject: Subject,
}

/// An execution that times out reports twice: first the timeout, and then the upstream's late
/// answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timing {
    /// The call to the upstream is over, so the gateway will report no late answer to the server.
    InTime,
    /// The execution has timed out, but the gateway still listens for the upstream's answer.
    TimedOut {
        /// How much longer the gateway waits for a late answer.
        listens: Duration,
    },
    /// The execution has timed out, and the gateway has hung up. It will report no late answer to
    /// the server.
    HungUp,
    /// The call ended after its timeout, while the gateway waited for a late answer.
    Late,
}

impl Event {
    /// The fence of the attempt that this reports, if Envoy has sent that attempt more than once.
    pub(crate) const fn resent_attempt(&self) -> Option<Fence> {
        let Self::Filter { event, .. } = self else { return None };
        if event.subject().is_resent { event.reported_fence() } else { None }
    }
}

impl FilterEvent {
    /// Replaces credentials in the client's name and the key with their digests. See
    /// [`Subject::apply_mask`].
    pub(crate) fn apply_masks(&mut self) {
        match self {
            Self::Claim(claim) => claim.apply_masks(),
            Self::Renew(Ticket { subject, .. })
            | Self::Complete { ticket: Ticket { subject, .. }, .. }
            | Self::Fail(Fail { subject, .. })
            | Self::Unstored(Unstored { subject, .. }) => subject.apply_mask(),
        }
    }

    /// The execution that sends the operation.
    #[must_use]
    pub const fn execution(&self) -> ExecutionId {
        match self {
            Self::Claim(Claim { execution, .. })
            | Self::Renew(Ticket { execution, .. })
            | Self::Complete { ticket: Ticket { execution, .. }, .. }
            | Self::Fail(Fail { execution, .. })
            | Self::Unstored(Unstored { execution, .. }) => *execution,
        }
    }

    /// The fencing token of the attempt whose end this reports. `None` for a claim, a renewal, or
    /// the withdrawal of a claim that was never answered.
    pub(crate) const fn reported_fence(&self) -> Option<Fence> {
        match self {
            Self::Claim(_) | Self::Renew(_) => None,
            Self::Complete { ticket: Ticket { fence, .. }, .. }
            | Self::Unstored(Unstored { fence, .. }) => Some(*fence),
            Self::Fail(fail) => fail.fence,
        }
    }

    /// Which key the operation is about.
    #[must_use]
    pub const fn subject(&self) -> &Subject {
        match self {
            Self::Claim(Claim { subject, .. })
            | Self::Renew(Ticket { subject, .. })
            | Self::Complete { ticket: Ticket { subject, .. }, .. }
            | Self::Fail(Fail { subject, .. })
            | Self::Unstored(Unstored { subject, .. }) => subject,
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
    /// A 503 that the rule retries as if the upstream had done nothing, although a proxy may have
    /// sent it while the service is still working.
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
