//! The *lease*: how long a running request owns its key, and when to renew. Times are on the
//! gateway's monotonic clock.

use std::time::Duration;

use crate::time::Instant;

#[derive(Clone, Copy, Debug)]
pub(super) struct Lease {
    valid_until: Instant,
    renew_at: Instant,
}

impl Lease {
    /// The execution does not own its key, so there is nothing to renew.
    pub(super) const NONE: Self = Self { valid_until: Instant::START, renew_at: Instant::NEVER };

    /// A lease of which the server says that `left` remains, out of a full length of `whole`.
    ///
    /// It counts from `sent_at`, when the claim or renewal was sent, because the store may have
    /// applied that at once. The renewal is due after a third of the full length.
    pub(super) fn new(left: Duration, whole: Duration, sent_at: Instant) -> Self {
        Self {
            valid_until: sent_at.plus(left),
            renew_at: sent_at.plus(left.min(whole.checked_div(3).unwrap_or_default())),
        }
    }

    pub(super) fn is_valid(self, now: Instant) -> bool {
        now < self.valid_until
    }

    pub(super) fn is_renewal_due(self, now: Instant) -> bool {
        now >= self.renew_at
    }

    pub(super) const fn make_renewal_due(&mut self, now: Instant) {
        self.renew_at = now;
    }
}
