//! What is stored for an order under a rule with `once_per`, which lets it be paid once, even with
//! several keys.
//!
//! The order is the record, so one compare-and-swap decides whether a request may pay it. Each key
//! that has run for the order is a *try*, with a whole [`Record`] of its own. The stored record is
//! the current try, and carries the earlier ones. So whatever works for a key works for an order's
//! current try.
//!
//! This file also computes the name under which any record is stored: its [`Identity`].

pub use super::subject::OrderDigest;
use super::{ExecutionId, Fence, Record, State, Subject};
use crate::key::identity::{Identity, framed_digest};

/// The most keys that an order's record keeps. The backoff between payment attempts keeps an order
/// below this limit, even with the longest retention.
pub const TRIES_MAX: usize = 1_200;

/// Whether `value` is a UUID, also without its hyphens, in braces or as a URN.
pub(crate) fn is_uuid(value: &[u8]) -> bool {
    const URN_PREFIX: &[u8] = b"urn:uuid:";
    const HEX_DIGITS: usize = 32;
    // The longest form: the prefix, the digits and four hyphens.
    const BYTES_MAX: usize = 45;

    let digits = match value.split_at_checked(URN_PREFIX.len()) {
        Some((urn, rest)) if urn.eq_ignore_ascii_case(URN_PREFIX) => rest,
        Some(_) | None => value,
    };
    let mut digits = digits.iter().filter(|byte| !b"-{}".contains(byte));
    value.len() <= BYTES_MAX
        && digits.clone().count() == HEX_DIGITS
        && digits.all(u8::is_ascii_hexdigit)
}

/// The order-specific fields in the record of a key that has tried to pay an order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Try {
    /// The digest that identifies the client's key in the store. `None` for a request without a
    /// key.
    pub key: Option<Identity>,
    /// The state that retries with this key still see. Set while the order is held for an operator
    /// only to block the order's other keys.
    pub own_state: Option<State>,
    /// Whether the service has said that this payment has failed after all.
    pub is_reopened: bool,
    /// The records of the other keys that have tried to pay the order, oldest first. Set only in
    /// the order's top-level record.
    pub earlier: Vec<Record>,
    /// How many of the order's declined payments have expired. Set only in the order's top-level
    /// record.
    pub dropped_declines: u32,
}

impl Try {
    /// The order-specific fields of a new record. `None` unless `subject` names an order.
    pub(crate) fn new(subject: &Subject) -> Option<Box<Self>> {
        subject
            .is_order()
            .then(|| Box::new(Self { key: Identity::of_key(subject), ..Self::default() }))
    }
}

impl Identity {
    /// The record's storage name: that of the order if `subject` has one, and otherwise that of the
    /// key.
    #[must_use]
    pub fn of(subject: &Subject) -> Self {
        let Some(OrderDigest(order)) = &subject.order() else { return Self::of_plain_key(subject) };

        // If the client's name is a credential, the subject may have only its digest. `unmasked`
        // then swaps the result for the identity of the real name.
        //
        // Hash an empty string in place of the key. Keys are never empty, so an order's identity
        // cannot equal a key's.
        subject.unmasked(Self(framed_digest([
            subject.namespace.as_bytes(),
            subject.client.as_bytes(),
            b"",
            order,
        ])))
    }

    /// The identity of the client's key, even if its record is stored in an order. `None` for a
    /// request without a key.
    #[must_use]
    pub fn of_key(subject: &Subject) -> Option<Self> {
        (!subject.key.is_empty()).then(|| Self::of_plain_key(subject))
    }

    /// The identity of the subject's key or session, whether or not it has an order.
    fn of_plain_key(subject: &Subject) -> Self {
        let Subject { namespace, client, key, scope, .. } = subject;
        let parts = [namespace, client, key].map(|part| part.as_bytes());
        // Hash the text `session` as a login session's scope. It cannot equal a key's scope, a
        // digest of 32 bytes.
        let scope = if subject.is_session() {
            Some(&b"session"[..])
        } else {
            scope.as_ref().map(<[u8; 32]>::as_slice)
        };
        subject.unmasked(Self(framed_digest(parts.into_iter().chain(scope))))
    }
}

impl Subject {
    /// The idempotency key as an input to the encryption of outcomes. Empty for an order, because
    /// its success is replayed to other keys too.
    #[must_use]
    pub fn lock_key(&self) -> &str {
        if self.is_order() { "" } else { &self.key }
    }
}

impl Record {
    /// Whether this is the record of an order, or of one key that has tried to pay an order.
    #[must_use]
    pub const fn is_order(&self) -> bool {
        self.of_order.is_some()
    }

    /// The record of each key that has tried to pay this order, the current one last. Without an
    /// order, only `self`.
    pub fn tries(&self) -> impl DoubleEndedIterator<Item = &Self> {
        self.of_order.iter().flat_map(|current| &current.earlier).chain([self])
    }

    /// The identity of this record's own key within its order. `None` without a key, or outside an
    /// order.
    #[must_use]
    pub fn try_key(&self) -> Option<Identity> {
        self.of_order.as_ref()?.key
    }

    /// Whether the service has said that this key's payment has failed after all.
    #[must_use]
    pub fn is_reopened(&self) -> bool {
        self.of_order.as_ref().is_some_and(|fields| fields.is_reopened)
    }

    /// The record of the order's key whose attempt had the fencing token `fence`, or else `self`.
    #[must_use]
    pub fn try_with_fence(&self, fence: Fence) -> &Self {
        let has_fence = |tried: &&Self| tried.fence == fence || tried.attempts.get(fence).is_some();
        self.tries().rfind(has_fence).unwrap_or(self)
    }

    /// The highest fencing token of all the order's keys. The current key may not have it, because
    /// an earlier key becomes the current one again if it succeeds late.
    #[must_use]
    pub fn latest_fence(&self) -> Fence {
        self.tries().map(|tried| tried.fence).max().unwrap_or(self.fence)
    }

    /// Whether the key of `execution` has a result, even if its order has passed to another key or
    /// needs an operator.
    #[must_use]
    pub fn has_result_for(&self, execution: ExecutionId) -> bool {
        let tried = self.tries().rfind(|tried| tried.knows(execution)).unwrap_or(self);
        matches!(tried.own_state(), State::Completed { .. })
    }

    /// The state that retries with this record's key see. It differs from `state` while the order
    /// is held for an operator only to block the order's other keys.
    #[must_use]
    pub fn own_state(&self) -> &State {
        self.of_order.as_ref().and_then(|fields| fields.own_state.as_ref()).unwrap_or(&self.state)
    }

    /// Whether `execution` has claimed this key, as its latest attempt or an earlier one.
    pub(crate) fn knows(&self, execution: ExecutionId) -> bool {
        self.execution == execution || self.history.has(&execution)
    }
}
