//! What the engine does differently for a key, an order and a login session.

use latchkey_core::operation::Claim;
use latchkey_core::record::SubjectKind;

/// How the engine treats a request, by the kind of its record.
#[derive(Clone, Copy, Debug)]
pub(super) struct Policy {
    /// Whether the request may wait while its worker is overloaded. A server keeps the first
    /// response of a session's double click only for a short time, so a wait could pay twice.
    pub(super) may_queue: bool,
    /// Whether a later request can be recognised as a retry of this one. Only then does the service
    /// get an idempotency key, and the client the key's state and advice about retries. A service
    /// that deduplicates by key would take a session's next purchase for a duplicate.
    pub(super) has_retries: bool,
    /// Whether the server compares the response with later requests: when its client got it, and
    /// which cookies it has changed.
    pub(super) tracks_cookies: bool,
    /// Which requests wait together, and so share a response.
    pub(super) duplicates: Duplicates,
}

/// Which requests for one record are duplicates of each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Duplicates {
    /// All of them.
    SameRecord,
    /// Those with the same key and fingerprint. So if two browser tabs pay an order with different
    /// keys, the second tab never gets the response to the first tab's declined payment.
    SameKeyAndRequest,
    /// Only the server can tell, so each request waits alone.
    ServerDecides,
}

impl Policy {
    pub(super) const fn of(claim: &Claim) -> Self {
        const KEY: Policy = Policy {
            may_queue: true,
            has_retries: true,
            tracks_cookies: false,
            duplicates: Duplicates::SameRecord,
        };

        match claim.subject.kind {
            SubjectKind::Key => KEY,
            SubjectKind::Order { .. } => Self { duplicates: Duplicates::SameKeyAndRequest, ..KEY },
            SubjectKind::Session(_) => Self {
                may_queue: false,
                has_retries: false,
                tracks_cookies: true,
                duplicates: Duplicates::ServerDecides,
            },
        }
    }
}
