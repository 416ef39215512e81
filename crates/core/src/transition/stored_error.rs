//! Which keys with a stored error response an operator may delete, so that their retries run again.
//!
//! A bad deploy answers `order-7` with 404. That is a final outcome, so each retry gets the 404
//! again, also after the repair. An operator can delete such keys by rule, status and time. Nobody
//! looks at each of them, so only a key that shows no sign of an effect qualifies.

use crate::http::classify::status::{may_follow_work, may_hide_success};
use crate::record::{CompletedBy, FinalKind, LocationDigest, Record, Sealed, State};
use crate::time::StoreTime;

/// Which stored error responses an operator wants to delete.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selection {
    /// Selects only the keys in this key namespace. `None` selects keys in all namespaces.
    pub namespace: Option<String>,
    /// The rule of the key's first claim.
    pub rule: String,
    /// The HTTP status of the stored responses to delete.
    pub status: u16,
    /// The earliest time at which the response was stored.
    pub from: StoreTime,
    /// The latest time at which the response was stored.
    pub until: StoreTime,
}

/// Why a key with a stored error must not be deleted and run again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The key has no stored rejection: it has no result, or its status may mean that the work was
    /// done.
    NoRejection,
    /// An operator or the service has resolved the key.
    Resolved,
    /// This attempt or an earlier one may have had an effect, or the record does not say.
    MayHaveActed,
    /// The redirect does not lead to the `Location` that the operator has named.
    OtherLocation,
    /// The redirect has no `Location`, or several.
    LocationUnknown,
}

impl Selection {
    /// Whether the key has a stored response that the operator asks for. It may still have an
    /// [`obstacle`].
    #[must_use]
    pub fn has(&self, record: &Record) -> bool {
        let subject = &record.subject;
        status_of(record) == Some(self.status)
            && subject.rule == self.rule
            && self.namespace.as_ref().is_none_or(|namespace| *namespace == subject.namespace)
            && (self.from..=self.until).contains(&record.changed_at)
    }
}

/// Whether `status` is an error or a redirect. Operators see the replays of these.
#[must_use]
pub const fn is_error_or_redirect(status: u16) -> bool {
    status >= 300
}

/// Whether `outcome` is an error that is no decline of a payment. Many of these in a row point to a
/// fault in front of the service, such as a proxy that answers 405 during maintenance.
#[must_use]
pub const fn is_other_error(outcome: &Sealed) -> bool {
    outcome.status >= 400 && matches!(outcome.kind, FinalKind::Refused | FinalKind::Unclear)
}

/// Whether keys with `status` can be deleted as stored errors only if the operator names their
/// `Location`. Services answer successes with a redirect too.
#[must_use]
pub const fn needs_location(status: u16) -> bool {
    matches!(status, 301 | 302 | 303 | 307 | 308)
}

/// Whether a key with `status` can be deleted as a stored error. A rule can make 408 or 499 final,
/// but the work may be done.
#[must_use]
pub fn can_qualify(status: u16) -> bool {
    let may_have_acted = may_hide_success(status) || may_follow_work(status);
    needs_location(status) || (matches!(status, 400..=499) && !may_have_acted)
}

/// The key's stored status, if keys with that status can be deleted as stored errors.
#[must_use]
pub fn status_of(record: &Record) -> Option<u16> {
    let State::Completed { outcome, .. } = &record.state else { return None };
    can_qualify(outcome.status).then_some(outcome.status)
}

/// Why the key's stored error must not be deleted, if there is a reason. `named` is the digest,
/// with this key's salt, of the redirect `Location` by which the operator selects keys.
#[must_use]
pub fn obstacle(record: &Record, named: Option<LocationDigest>) -> Option<Obstacle> {
    let State::Completed { outcome, by } = &record.state else {
        return Some(Obstacle::NoRejection);
    };
    if *by == CompletedBy::Operator {
        return Some(Obstacle::Resolved);
    }

    // A 303 counts as a success, but may lead to a login page, so the check of `Location` below
    // decides. No other success may run again.
    if !can_qualify(outcome.status) || (outcome.is_success() && outcome.status != 303) {
        return Some(Obstacle::NoRejection);
    }

    // An error can follow work: a payment redirects to its receipt, Envoy follows, and the
    // receipt's page answers 404. So the gateway must have seen no sign of work (`shows_no_work`).
    // A key is *bound* if the service may have stored something for its request.
    let mut earlier_attempts =
        record.attempts.iter().filter(|attempt| attempt.fence != record.fence);
    let earlier_may_have_acted =
        earlier_attempts.any(|attempt| attempt.counted_fate().may_have_acted());
    if record.is_bound_to_request() || earlier_may_have_acted || !outcome.shows_no_work {
        return Some(Obstacle::MayHaveActed);
    }

    if !needs_location(outcome.status) {
        return None;
    }
    let Some(stored) = outcome.location.as_deref() else {
        return Some(Obstacle::LocationUnknown);
    };
    if named == Some(*stored) { None } else { Some(Obstacle::OtherLocation) }
}
