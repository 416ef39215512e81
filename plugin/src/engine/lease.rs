//! The *lease*: how long a running request owns its key, and when to renew. Times are on the
//! gateway's monotonic clock.

#[derive(Clone, Copy, Debug)]
pub(super) struct Lease {
    valid_until_us: u64,
    renew_at_us: u64,
}

impl Lease {
    /// The execution does not own its key, so there is nothing to renew.
    pub(super) const NONE: Self = Self { valid_until_us: 0, renew_at_us: u64::MAX };

    /// A lease of which the server says that `left_us` remain, out of a full length of `whole_us`.
    ///
    /// It counts from `sent_us`, when the claim or renewal was sent, because the store may have
    /// applied that at once. The renewal is due after a third of the full length.
    pub(super) fn new(left_us: u64, whole_us: u64, sent_us: u64) -> Self {
        Self {
            valid_until_us: sent_us.saturating_add(left_us),
            renew_at_us: sent_us.saturating_add(left_us.min(whole_us / 3)),
        }
    }

    pub(super) const fn is_valid(self, now_us: u64) -> bool {
        now_us < self.valid_until_us
    }

    pub(super) const fn is_renewal_due(self, now_us: u64) -> bool {
        now_us >= self.renew_at_us
    }

    pub(super) const fn make_renewal_due(&mut self, now_us: u64) {
        self.renew_at_us = now_us;
    }
}
