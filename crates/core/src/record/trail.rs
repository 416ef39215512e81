//! The earlier requests that have used a record: redirects that a client has followed with its key,
//! or the last requests of a login session.

use super::{Record, Sealed, session};
use crate::fingerprint::Candidate;

/// The most redirects that a client can follow with one key.
pub const HOPS_MAX: usize = 5;

/// The key's redirects, and whether other requests are barred from taking the key. A release resets
/// a record's count of attempts, and its list of past executions is capped, but these two facts
/// stay.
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

/// An earlier request with this key that got a redirect, which the client then followed with the
/// same key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hop {
    /// The request's fingerprint.
    pub candidate: Candidate,
    /// The redirect, which retries of this request get as a replay.
    pub outcome: Sealed,
}

impl Record {
    /// The key's earlier requests whose redirects the client has followed with the same key, oldest
    /// first.
    pub(crate) fn hops(&self) -> &[Hop] {
        self.trail.as_ref().map_or(&[], |trail| &trail.hops)
    }

    /// Whether the service may have stored the key for this request, so that no different request
    /// may reuse the key. Also true if the record has no trail to say so, or if the request may
    /// have run twice.
    pub(crate) fn is_bound_to_request(&self) -> bool {
        self.trail.as_ref().is_none_or(|trail| trail.is_bound)
            || self.history.iter().any(|past| past.suspected)
    }
}
