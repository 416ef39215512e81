//! What a record is about: whose key, order or session it is. The record's name in the store is a
//! digest of this.

pub mod mask;
mod order_digest;
mod session_request;

pub use order_digest::OrderDigest;
pub use session_request::{CookieDigest, SessionRequest};

/// What a record stands for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum SubjectKind {
    /// One idempotency key.
    #[default]
    Key,
    /// Under `once_per`: one order, with all keys that have tried to pay it. [`Subject::key`] is
    /// empty if the request has no key.
    Order {
        /// The order's digest, by which the record is stored.
        digest: OrderDigest,
        /// If the order id has a UUID with capital letters: the digest with that UUID in lower case.
        lower_case: Option<OrderDigest>,
    },
    /// Under `one_at_a_time`: the customer's login [session](super::session) that [`Subject::key`]
    /// stands for.
    Session(SessionRequest),
}

impl SubjectKind {
    /// An order whose id has only one spelling.
    #[must_use]
    pub const fn order(digest: OrderDigest) -> Self {
        Self::Order { digest, lower_case: None }
    }
}

/// How operators identify a key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subject {
    /// Whether this is a key, an order or a session.
    pub kind: SubjectKind,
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
    /// The host of that request, in lower case and without a port. Empty in old records too.
    pub request_host: String,
    /// The latest execution's id in logs and traces. Empty if it has none.
    pub request_id: String,
    /// The header in which the service gets its key. Empty if there is none. See
    /// [`super::Record::sent_keys`].
    pub key_header: Option<Box<str>>,
    /// Whether the fingerprint covers a credential, so that a retry with a renewed one counts as
    /// another request. False in old records.
    pub compares_credential: bool,
    /// In a report: whether Envoy has sent the attempt to the service more than once, as it does if
    /// a route undoes the filter's headers.
    pub is_resent: bool,

    // Labels.
    /// The user's own name for the operation, such as an order number. Empty if it has none.
    pub label: String,

    // Credentials.
    /// Set if `client` or `key` is a credential, which is stored only as a keyed digest.
    pub mask: Option<Box<mask::Mask>>,

    // Rules that say what responses mean.
    /// The rule's `outcomes` setting as JSON, if the HTTP status alone does not identify a success.
    /// Set to an empty string once the record has a clear result, and no longer needs the setting.
    pub outcomes: Option<Box<str>>,
    /// If `outcomes` name a path in `Location`: the hosts on which that path is meant, with spaces
    /// between them.
    pub own_hosts: Option<Box<str>>,
}

impl Subject {
    /// The digest of the order. `None` for a key or a session.
    #[must_use]
    pub const fn order(&self) -> Option<OrderDigest> {
        match self.kind {
            SubjectKind::Order { digest, .. } => Some(digest),
            SubjectKind::Key | SubjectKind::Session(_) => None,
        }
    }

    /// Whether this is an order.
    #[must_use]
    pub const fn is_order(&self) -> bool {
        matches!(self.kind, SubjectKind::Order { .. })
    }

    /// Whether this is a login session.
    #[must_use]
    pub const fn is_session(&self) -> bool {
        matches!(self.kind, SubjectKind::Session(_))
    }

    /// Puts the key into the record of `order`, or with `None` into a record of its own.
    pub fn move_to(&mut self, order: Option<OrderDigest>) {
        match (&mut self.kind, order) {
            (SubjectKind::Order { digest, .. }, Some(order)) => *digest = order,
            (SubjectKind::Order { .. }, None) => self.kind = SubjectKind::Key,
            (SubjectKind::Key, Some(order)) => self.kind = SubjectKind::order(order),
            (SubjectKind::Key, None) | (SubjectKind::Session(_), _) => {}
        }
    }
}
