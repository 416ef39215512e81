//! When a record expires, given its rule's `ttl_s` and `held_ttl_s`. Then the key's next request
//! runs as a new one.
//!
//! Most clients have their answer, so their keys stay for the rule's `ttl_s`. A client whose key is
//! stuck has no answer, and may retry days later. So a key stays for `held_ttl_s`
//!
//! * while it blocks retries until an operator decides: it is held or out of attempts, or will be
//!   if its gateway is lost,
//! * and after it has got its result from an operator, or from an answer that came when it was
//!   stuck already.
//!
//! An operator can also keep a key until a given time, whatever happens to the key meanwhile.
//!
//! A key is *held* if its outcome is unknown and its rule forbids a retry. A running key's gateway
//! is *lost* if it has stopped renewing its *lease*, the time for which it owns the key.

pub mod strangers;

use std::time::Duration;

use crate::record::placeholder::Stored;
use crate::record::{CompletedBy, Record, State};
use crate::time::StoreTime;

/// A key whose next retry runs, so that it needs no operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Waiting {
    /// One of the key's attempts may have had an effect, so its payment can appear in a payment
    /// provider's export.
    Unconfirmed,
    /// None of the key's attempts did anything, as after a 401 or a 429.
    WithoutEffect,
}

impl Record {
    /// When retention ends and the key is absent again. An order stays as long as any key that has
    /// tried to pay it.
    #[must_use]
    pub fn expires_at(&self) -> StoreTime {
        self.tries().map(Self::try_expires_at).max().unwrap_or_default()
    }

    /// When this one *try* expires: a plain key, or a key that has tried to pay an order.
    fn try_expires_at(&self) -> StoreTime {
        if self.subject.is_session() {
            return self.session_expires_at();
        }
        // An unauthenticated request that did nothing expires early.
        if let Some(early) = self.refusal_expires_at() {
            return early.min(self.changed_at.plus(self.terms.ttl));
        }

        let retention = if self.is_held_or_would_be() {
            self.terms.held_ttl
        } else if self.has_used_all_attempts() {
            self.resolved_retention()
        } else {
            self.terms.ttl
        };
        self.retention_begins().plus(retention).max(self.kept_until)
    }

    /// For how long retries get the result if an operator resolves the key.
    #[must_use]
    pub fn resolved_retention(&self) -> Duration {
        self.terms.held_ttl.max(self.terms.ttl)
    }

    /// Whether the key's retention is over at `now`.
    ///
    /// If the store's clock may be wrong, keys that matter to operators stay. The store's clock
    /// could say 2028 for a minute, and a retry in that minute must not pay again.
    #[must_use]
    pub fn has_expired(&self, now: StoreTime, is_clock_in_doubt: bool) -> bool {
        let is_resolved = matches!(self.state, State::Completed { by: CompletedBy::Operator, .. });
        if is_clock_in_doubt && (self.is_undecided() || is_resolved || self.is_kept()) {
            return false;
        }
        now > self.expires_at()
    }

    /// Whether operators see the record.
    #[must_use]
    pub fn is_shown(&self, now: StoreTime, is_clock_in_doubt: bool) -> bool {
        !self.has_expired(now, is_clock_in_doubt) && !self.is_past_session(now)
    }

    /// Whether an attempt may have had an effect, and neither a result nor a release has followed.
    /// The expiry of such a key is counted and reported.
    #[must_use]
    pub fn is_undecided(&self) -> bool {
        if self.is_only_observed() || self.subject.is_session() {
            return false;
        }
        // Anyone can send a forged webhook event, and so leave a key that the service has not
        // confirmed: a leftover. If each expiry were reported, forged events could fill the audit
        // log. So a leftover counts only if losing it matters, as when it blocks retries.
        if self.leftover().is_some() && !self.is_missed_if_dropped() {
            return false;
        }

        match self.state {
            State::InProgress { .. } | State::Held { .. } => true,
            State::Completed { .. } | State::Retryable { released: true, .. } => false,
            // Check earlier attempts too: if attempt 1 timed out and attempt 2 got 429, `sent`
            // still counts attempt 1 as one that may have had an effect. `closed` counts the sent
            // attempts of which the service has since said "not done".
            State::Retryable { unknown, .. } => unknown || self.sent > self.closed,
        }
    }

    /// Whether the key ran in observe mode without a result, and has blocked no request since. It
    /// needs no operator.
    #[must_use]
    pub fn is_only_observed(&self) -> bool {
        self.is_observed() && matches!(self.state, State::Retryable { released: false, .. })
    }

    /// Whether retries are rejected because no attempt is left. That includes a key whose gateway
    /// was lost during the last attempt, unless it [needs a decision](Self::needs_decision) anyway.
    ///
    /// `resumed_at` is the end of the store's last outage, which extends leases, or 0.
    #[must_use]
    pub fn is_out_of_attempts(&self, now: StoreTime, resumed_at: StoreTime) -> bool {
        let is_running = self.lease_until(resumed_at).is_some_and(|until| now < until);
        self.has_used_all_attempts() && !self.is_held_or_would_be() && !is_running
    }

    /// Whether a key that merely waits for a retry may have had an effect. `None` for any other
    /// key.
    #[must_use]
    pub fn waiting(&self) -> Option<Waiting> {
        let State::Retryable { unknown, .. } = self.state else { return None };
        if self.has_used_all_attempts() {
            None
        } else if unknown || self.sent > 0 || self.is_bound_to_request() {
            // Unlike `is_undecided`, this counts closed attempts too. They reached the service, so
            // a provider's export can have a line about them.
            Some(Waiting::Unconfirmed)
        } else {
            Some(Waiting::WithoutEffect)
        }
    }

    /// Extends the retention of a stuck or resolved key's result. Call this before the record
    /// becomes completed.
    pub(crate) fn protect_result(&mut self, by: CompletedBy) {
        let is_held = matches!(self.state, State::Held { .. });
        if by == CompletedBy::Operator || is_held || self.has_ended_last_attempt() {
            self.terms.ttl = self.resolved_retention();
        }
    }

    /// The time from which retention counts: the end of a running key's lease, or else the last
    /// change.
    fn retention_begins(&self) -> StoreTime {
        match self.state {
            State::InProgress { lease_until, .. } => lease_until,
            State::Completed { .. } | State::Retryable { .. } | State::Held { .. } => {
                self.changed_at
            }
        }
    }

    /// Whether the key is held for an operator, or would be if its lease expired. A running key's
    /// retention begins only when its lease expires.
    fn is_held_or_would_be(&self) -> bool {
        match self.state {
            State::Held { .. } => true,
            State::InProgress { .. } => self.terms.on_ambiguous.holds(),
            State::Completed { .. } | State::Retryable { .. } => false,
        }
    }

    /// Whether the last attempt that `attempts_max` allows has ended without a result.
    fn has_ended_last_attempt(&self) -> bool {
        matches!(self.state, State::Retryable { .. }) && self.has_used_all_attempts()
    }
}

impl Record {
    /// Whether a claim in `namespace` must respect this record.
    ///
    /// A request from observe mode is ignored if it had no effect, or is from another namespace.
    /// Gateways of earlier releases reported such a request by its key's digest alone, so no server
    /// could verify that the key belonged to the gateway's namespace.
    pub(crate) fn counts_in(&self, namespace: &str) -> bool {
        self.tries().any(|tried| tried.try_counts_in(namespace))
    }

    /// [`Self::counts_in`] for one key, without the other keys of its order.
    pub(crate) fn try_counts_in(&self, namespace: &str) -> bool {
        if !self.is_observed() {
            return true;
        }
        // A key is bound if the service may have stored something for its request. `ended` has a
        // session's earlier requests that may have paid.
        let did_nothing =
            self.is_only_observed() && !self.is_bound_to_request() && self.ended().is_empty();
        self.subject.namespace == namespace && !did_nothing
    }
}

impl Stored {
    /// Whether this record or placeholder is unexpired and applies to a key in `namespace`. If not,
    /// the key counts as new. A placeholder stands in the store instead of a record, for example to
    /// say that the record has moved.
    #[must_use]
    pub fn counts(&self, namespace: &str, now: StoreTime, is_clock_in_doubt: bool) -> bool {
        match self {
            Self::Record(record) => {
                !record.has_expired(now, is_clock_in_doubt) && record.counts_in(namespace)
            }
            Self::Mark(placeholder) => placeholder.counts(namespace, now),
        }
    }
}
