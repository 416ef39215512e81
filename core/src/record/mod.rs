//! What is stored for a key.
//!
//! ```text
//!            claim                complete
//!  absent ----------> in progress ----------> completed
//!                      ^   |  |
//!                claim |   |  | fail(ambiguous) under hold, or a lease lost under hold
//!                      |   |  v
//!              retryable <-+ held       (an operator releases or resolves a held record)
//!                        fail
//! ```
//!
//! A record is absent again when its retention ends. *Lost* is not a state: it means in progress
//! after the lease has ended. The next operation finds that.

pub mod attempts;
pub mod counter;
mod final_kind;
pub mod journal;
pub mod key_standing;
pub mod mark;
pub mod mask;
pub mod order;
pub mod session;

use crate::fingerprint::{Candidate, Secret};
use crate::key::identity::framed_digest;
use crate::time::StoreTime;
use attempts::Attempts;
pub use final_kind::FinalKind;
use journal::Journal;
pub use latchkey_basics::success;
use order::{OrderDigest, Try};

/// How many past executions a record remembers. Each is needed for one timeout of a call to the server, because copies
/// of its messages can arrive for that long.
pub const HISTORY_MAX: usize = 16;

/// The most redirects that a client can follow with one key.
pub const HOPS_MAX: usize = 5;

/// A record can be deleted this long after it last changed. Servers' clocks differ by less, so the key's next
/// fencing token, which comes from the clock, is above the last one.
pub const REST_US: u64 = 5_000_000;

/// The id of one execution: 128 random bits, chosen by the gateway. Each id is granted at most one claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ExecutionId(pub [u8; 16]);

impl ExecutionId {
    /// Stands for a request that ran in observe mode, and so had no execution id.
    pub const OBSERVED: Self = Self([0; 16]);
}

/// A fencing token, which orders a key's executions. It rises with each claim, even after the key was deleted
/// or has expired, since it is at least the store's clock in microseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Fence(pub u64);

/// What happens if the outcome is unknown. Ordered by strictness.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize,
)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum OnAmbiguous {
    /// The retry runs. Choose this only if your service rolls back, or removes duplicates by the derived
    /// key.
    Reexecute,
    /// The server asks your service whether the attempt went through, and follows its answer. Without an
    /// answer, this works like `hold`. The server's setting `ask` has the address.
    Ask,
    /// The retry gets 409 until an operator resolves or releases the key.
    Hold,
}

impl OnAmbiguous {
    /// Whether an unknown outcome keeps retries from running.
    #[must_use]
    pub const fn holds(self) -> bool {
        match self {
            Self::Ask | Self::Hold => true,
            Self::Reexecute => false,
        }
    }

    /// The policy's name in a rule.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Reexecute => "reexecute",
            Self::Ask => "ask",
            Self::Hold => "hold",
        }
    }
}

/// The settings of a rule that are stored with each of its keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Terms {
    /// The policy for unknown outcomes. The record keeps the strictest policy of all claims.
    pub on_ambiguous: OnAmbiguous,
    /// The limit on the key's executions that may have had an effect, at least 1. The record keeps the lowest value
    /// of all claims.
    pub attempts_max: u32,
    /// How long a claim holds without renewal, in µs.
    pub lease_us: u64,
    /// How long a record is kept after its last transition, in µs.
    pub ttl_us: u64,
    /// How long a stuck or resolved record is kept, in µs. See [`retention`].
    pub held_ttl_us: u64,
    /// The limits for unauthenticated requests. One authenticated claim sets this to `None` for good.
    pub strangers: Option<Strangers>,
    /// Whether the upstream gets the derived key. The first claim decides. `None` in older records.
    pub derives_key: Option<bool>,
    /// Whether two operators have to agree on a change to the key. True once any claim has carried this setting.
    pub second_person: bool,
    /// Whether different operations have the same order label on purpose, as instalments do.
    pub label_repeats: bool,
    /// A checksum of the rule's `outcomes` setting, which classifies responses. 0 from older filters, and for a
    /// rule in enforce mode without `once_per`.
    pub outcomes: u32,
}

/// The limits for unauthenticated requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Strangers {
    /// How many unauthenticated keys without a success the rule keeps, at least 1. The limit applies separately to
    /// keys that were refused, have failed, or block their retries.
    pub keys_max: u32,
    /// Whether the rule surely has no authentication. Otherwise it may guard payments behind an
    /// authentication that the filter cannot see.
    pub is_certain: bool,
    /// Whether the requests are webhook events. Then a failed delivery may be forged, so it must not keep the next
    /// delivery from running.
    pub are_events: bool,
}

impl Strangers {
    /// Merges the key's stored limits for unauthenticated requests with a claim's limits, and keeps the values that
    /// protect the key more.
    pub(crate) fn strictest(stored: Option<Self>, claimed: Option<Self>) -> Option<Self> {
        let (stored, claimed) = (stored?, claimed?);
        Some(Self {
            keys_max: stored.keys_max,
            is_certain: stored.is_certain && claimed.is_certain,
            are_events: stored.are_events && claimed.are_events,
        })
    }
}

/// How operators identify a key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subject {
    /// The deployment's namespace.
    pub namespace: String,
    /// The rule of the first claim.
    pub rule: String,
    /// The client's name.
    pub client: String,
    /// The client's key. Erased in a completed record, because the key decrypts the outcome.
    pub key: String,
    /// SHA-256 of the endpoint or URL, if the rule scopes its keys by one.
    pub scope: Option<[u8; 32]>,
    /// How the request spelled its host. Empty if in lower case and without a port.
    pub host: String,
    /// Method and path of the request, without the query. Empty if the rule does not store it.
    pub request: String,
    /// The latest execution's id in logs and traces. Empty if it has none.
    pub request_id: String,
    /// The user's own name for the operation, such as an order number. Empty if it has none.
    pub label: String,
    /// Under `once_per`: the order's digest, by which the record is stored. `key` is empty if the request has no
    /// key.
    pub order: Option<OrderDigest>,
    /// If the order id has a UUID with capital letters: the order's digest with that UUID in lower case.
    pub lower_case_order: Option<Box<OrderDigest>>,
    /// Whether `key` stands for a customer's login [session], under a rule with `one_at_a_time`.
    pub is_session: bool,
    /// Set if `client` or `key` is a credential, which is stored only as a keyed digest.
    pub mask: Option<Box<mask::Mask>>,
    /// The rule's `outcomes` setting as JSON, if the HTTP status alone does not identify a success. Set to an empty
    /// string once the record has a clear result, and no longer needs the setting.
    pub outcomes: Option<Box<str>>,
    /// If `outcomes` name a path in `Location`: the hosts on which that path is meant, with spaces between them.
    pub own_hosts: Option<Box<str>>,
    /// The header in which the service gets its key. Empty if there is none. See [`Record::sent_keys`].
    pub key_header: Option<Box<str>>,
    /// Under `one_at_a_time`: the cooldown and the cookies. `None` if there is nothing to say.
    pub session: Option<Box<session::SessionRequest>>,
}

/// An HTTP response, as it was stored and will be replayed.
#[derive(Clone, PartialEq, Eq)]
pub struct Response {
    /// The HTTP status, 200 to 599.
    pub status: u16,
    /// The headers in order, with repeated names as separate entries.
    pub headers: Vec<(String, Vec<u8>)>,
    /// The whole body.
    pub body: Vec<u8>,
    /// [Identifies the request](crate::request::recipient) that the service has answered. Clients never get this value.
    pub made_for: Option<Vec<u8>>,
}

impl Response {
    /// A response that does not record which request it has answered.
    #[must_use]
    pub const fn new(status: u16, headers: Vec<(String, Vec<u8>)>, body: Vec<u8>) -> Self {
        Self { status, headers, body, made_for: None }
    }
}

/// Responses are other people's payments: they stay out of logs.
impl std::fmt::Debug for Response {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "Response({}, {} headers, {} bytes)",
            self.status,
            self.headers.len(),
            self.body.len()
        )
    }
}

/// The final result of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// A result whose response can be replayed.
    Response(Response),
    /// A result whose response was not kept.
    Tombstone {
        /// The response's status.
        status: u16,
        /// The response's `Location`, if it had one.
        location: Option<Vec<u8>>,
    },
}

impl Outcome {
    /// The response's status.
    #[must_use]
    pub const fn status(&self) -> u16 {
        match self {
            Self::Response(Response { status, .. }) | Self::Tombstone { status, .. } => *status,
        }
    }

    /// The response's `Location`, if it has exactly one.
    pub(crate) fn location(&self) -> Option<&[u8]> {
        match self {
            Self::Tombstone { location, .. } => location.as_deref(),
            Self::Response(response) => {
                let mut lines = response.headers.iter().filter(|(name, _)| name == "location");
                let (_, location) = lines.next()?;
                lines.next().is_none().then_some(location.as_slice())
            }
        }
    }
}

/// An outcome as the store has it, with its response encrypted.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Sealed {
    /// The response's status, in plain text for operators. Decryption fails if it was changed.
    pub status: u16,
    /// Whether the outcome is a success, a failure, or unclear.
    pub kind: FinalKind,
    /// The version of the fingerprint that is needed to decrypt the outcome.
    pub version: u32,
    /// The id of the secret that is needed to decrypt the outcome.
    pub secret: String,
    /// Different for each outcome, so that no encryption key is used twice.
    pub salt: [u8; 16],
    /// The encrypted outcome.
    pub text: Vec<u8>,
    /// Set if the outcome is a redirect that the same request may follow.
    pub redirect: Option<Box<Redirect>>,
    /// The digest of a 3xx response's `Location`. Older gateways send none, and older servers drop this field.
    pub location: Option<Box<LocationDigest>>,
    /// For an error or a redirect: whether the gateway has seen no sign that the service did any work first. Only
    /// the [deletion of stored errors](crate::transition::stored_error) needs this. Older gateways did not check.
    pub shows_no_work: bool,
    /// Whether an operator has recorded this failure while another key of the order had paid, or may have.
    /// Older servers drop this field.
    pub yields_to_other_key: bool,
    /// If the service has refused a webhook that may be forged: the keyed digest of its body. Only that body gets the
    /// refusal as a replay. Older servers drop this field.
    pub only_for: Option<Box<[u8; 32]>>,
    /// If only the host in `Location` kept a condition of `outcomes` from fitting: that condition with the host, as
    /// JSON. Older servers drop this field.
    pub missing_condition: Option<Box<str>>,
}

/// Lets a server with the gateways' secret compare a `Location` without decrypting the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LocationDigest(pub [u8; 32]);

impl LocationDigest {
    /// Hashes a redirect's `location`. The outcome's `salt` hides from the store which keys share a `location`.
    #[must_use]
    pub fn new(secret: &Secret, salt: &[u8; 16], location: &[u8]) -> Self {
        let parts = [salt.as_slice(), location.trim_ascii()];
        Self(secret.keyed(b"location", &framed_digest(parts)))
    }
}

impl Sealed {
    /// Whether both are the same response. This ignores the fields that an older server drops.
    pub(crate) fn is_same_response(&self, other: &Self) -> bool {
        self.status == other.status
            && self.salt == other.salt
            && self.text == other.text
            && self.redirect == other.redirect
    }
}

/// A redirect, as two keyed digests of the [request](crate::request::redirect::Delivery): one with its original
/// URL, and one with the URL in `Location`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Redirect {
    /// The keyed digest of the request that was redirected.
    pub from: [u8; 32],
    /// The keyed digest of the same request, sent to the redirect's `Location`.
    pub to: [u8; 32],
}

/// The encrypted text may be large, and is useless in a log.
impl std::fmt::Debug for Sealed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Sealed({}, {:?}, {} bytes)", self.status, self.kind, self.text.len())
    }
}

/// Who completed a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompletedBy {
    /// This execution has reported the outcome.
    Execution(ExecutionId),
    /// An operator has resolved the key.
    Operator,
}

/// The stored state of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// How operators identify the key.
    pub subject: Subject,
    /// The fingerprint of the request that owns the key, and the upstream's idempotency key from the first claim.
    pub candidate: Candidate,
    /// The rule's settings that apply to this key.
    pub terms: Terms,
    /// The latest execution to claim.
    pub execution: ExecutionId,
    /// The gateway that runs or ran the latest execution.
    pub gateway: String,
    /// The latest execution's fencing token, which rises with each claim.
    pub fence: Fence,
    /// The latest execution's number, from 1.
    pub attempt: u32,
    /// How many executions have reached the service since an operator last released the key, apart from those that
    /// the service turned away.
    pub sent: u32,
    /// Starts at 1, and rises with every transition except an extension of the lease or of the retention. An
    /// operator's change must match both fencing token and revision. That pair never repeats: a new record has a
    /// higher token, and a record restored after data loss takes its revision from the clock.
    pub revision: u64,
    /// When the key was first claimed.
    pub created_at: StoreTime,
    /// When the last transition was.
    pub changed_at: StoreTime,
    /// Earlier executions, oldest first, and the present one if it is a suspected duplicate.
    pub history: History,
    /// The key's state.
    pub state: State,
    /// The key's redirects, and whether other requests are barred from taking the key. `None` if the record was
    /// restored after data loss, or an older version wrote it. Then no other request can take the key.
    pub trail: Option<Trail>,
    /// What the key's attempts have done.
    pub attempts: Attempts,
    /// The time until which an operator has asked to keep the key. 0 if nobody has.
    pub kept_until: StoreTime,
    /// How many of the `sent` attempts the service has closed: it has promised that they never take effect.
    /// They do not count towards `attempts_max`.
    pub closed: u32,
    /// Set if this is the record of an [order], or of one key that has tried to pay it.
    pub of_order: Option<Box<Try>>,
    /// The key's latest requests in observe mode. Set only if such a request made the last change.
    pub journal: Option<Box<Journal>>,
}

/// The key's redirects, and whether other requests are barred from taking the key. Unlike `sent` and the list
/// of past executions, this never shrinks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Trail {
    /// Whether the service may have stored the key for this request. If so, no other request gets
    /// the key, even after a release.
    pub is_bound: bool,
    /// The redirects that the client has followed, at most [`HOPS_MAX`].
    pub hops: Vec<Hop>,
    /// For a login session under `one_at_a_time`: its last responses, oldest first.
    pub answered: Vec<session::Answered>,
    /// For a login session: its earlier requests that may have paid, oldest first.
    pub ended: Vec<session::Ended>,
}

/// An earlier request with this key that got a redirect, which the client then followed with the same key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hop {
    /// The request's fingerprint.
    pub candidate: Candidate,
    /// The redirect, which retries of this request get as a replay.
    pub outcome: Sealed,
}

/// The state of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum State {
    /// An execution owns the key.
    InProgress {
        /// When the execution claimed.
        claimed_at: StoreTime,
        /// Until when the execution's claim holds.
        lease_until: StoreTime,
    },
    /// The outcome is final.
    Completed {
        /// The key's result, encrypted.
        outcome: Sealed,
        /// Who has completed the record.
        by: CompletedBy,
    },
    /// The last attempt failed in a way that may be retried, or an operator released the key.
    Retryable {
        /// The upstream's last status, if it gave one.
        last_status: Option<u16>,
        /// No retry runs before this time.
        not_before: StoreTime,
        /// Whether the last execution may still have succeeded.
        unknown: bool,
        /// Whether an operator released the key.
        released: bool,
    },
    /// The outcome is unknown, and the rule forbids a retry until an operator or the service decides.
    Held {
        /// The upstream's last status, if it gave one.
        last_status: Option<u16>,
        /// Whether retries are blocked because the lease expired. If so, the gateway may still report the outcome.
        lost_lease: bool,
    },
}

/// An execution that is no longer its key's latest, or that is a suspected duplicate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Past {
    /// The execution's id.
    pub execution: ExecutionId,
    /// The execution's fencing token.
    pub fence: Fence,
    /// Whether the execution was counted as a suspected duplicate. Each is counted once.
    pub suspected: bool,
}

/// The last [`HISTORY_MAX`] past executions of a key, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History(Vec<Past>);

// === impl History ===

impl History {
    /// Rebuilds the list of past executions from its stored form.
    #[must_use]
    pub fn restore(past: Vec<Past>) -> Self {
        let excess = past.len().saturating_sub(HISTORY_MAX);
        Self(past.into_iter().skip(excess).collect())
    }

    /// The past executions, oldest first.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &Past> {
        self.0.iter()
    }

    /// Whether `execution` is among the key's past executions.
    #[must_use]
    pub fn has(&self, execution: &ExecutionId) -> bool {
        self.0.iter().any(|past| past.execution == *execution)
    }

    /// Remembers that `execution` is over.
    pub(crate) fn remember(&mut self, execution: ExecutionId, fence: Fence) {
        if !self.has(&execution) {
            self.push(Past { execution, fence, suspected: false });
        }
    }

    /// Remembers that `execution` may have been a duplicate. True the first time.
    pub(crate) fn suspect(&mut self, execution: ExecutionId, fence: Fence) -> bool {
        if let Some(past) = self.0.iter_mut().find(|past| past.execution == execution) {
            return !std::mem::replace(&mut past.suspected, true);
        }
        self.push(Past { execution, fence, suspected: true });
        true
    }

    fn push(&mut self, past: Past) {
        if self.0.len() >= HISTORY_MAX {
            self.0.remove(0);
        }
        self.0.push(past);
    }
}

// === impl Record ===

impl Record {
    /// When the current lease ends. `None` without a lease.
    ///
    /// `resumed_at` is the end of the store's last outage, or 0. After an outage, the owner has one whole lease to come
    /// back. No request takes over a login session's lock, so that lease lasts until the session ends.
    #[must_use]
    pub fn lease_until(&self, resumed_at: StoreTime) -> Option<StoreTime> {
        match &self.state {
            State::InProgress { .. } if self.subject.is_session => {
                Some(self.session_ends_at().plus(1))
            }
            State::InProgress { lease_until, .. } => {
                Some((*lease_until).max(resumed_at.plus(self.terms.lease_us)))
            }
            State::Completed { .. } | State::Retryable { .. } | State::Held { .. } => None,
        }
    }

    /// How long the owner's lease has left at `now`, in µs. Outages do not extend it.
    #[must_use]
    pub fn lease_left_us(&self, now: StoreTime) -> u64 {
        if let State::InProgress { lease_until, .. } = self.state
            && self.subject.is_session
        {
            return lease_until.since(now);
        }
        self.lease_until(StoreTime(0)).map_or(0, |until| until.since(now))
    }

    /// Whether an unknown outcome blocks retries: the key is held, or its lease has expired under `hold` or `ask`.
    #[must_use]
    pub fn needs_decision(&self, now: StoreTime, resumed_at: StoreTime) -> bool {
        let is_lost = self.lease_until(resumed_at).is_some_and(|until| until <= now);
        matches!(self.state, State::Held { .. }) || is_lost && self.terms.on_ambiguous.holds()
    }

    /// Whether the key has no final outcome yet.
    #[must_use]
    pub fn unresolved(&self) -> bool {
        match self.state {
            State::InProgress { .. } | State::Retryable { .. } | State::Held { .. } => true,
            State::Completed { .. } => false,
        }
    }

    /// Whether an operator has asked to keep the key.
    pub(crate) fn is_kept(&self) -> bool {
        self.kept_until != StoreTime(0)
    }

    /// Whether the key has no result, and no further attempt may begin.
    #[must_use]
    pub fn has_used_all_attempts(&self) -> bool {
        self.unresolved() && self.sent.saturating_sub(self.closed) >= self.terms.attempts_max
    }

    /// The key's earlier requests whose redirects the client has followed with the same key, oldest first.
    pub(crate) fn hops(&self) -> &[Hop] {
        self.trail.as_ref().map_or(&[], |trail| &trail.hops)
    }

    /// Whether the service may have stored the key for this request, so that no different request may reuse the
    /// key.
    pub(crate) fn is_bound_to_request(&self) -> bool {
        self.trail.as_ref().is_none_or(|trail| trail.is_bound)
            || self.history.iter().any(|past| past.suspected)
    }
}
