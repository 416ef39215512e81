//! When a server asks the service what became of a request, under `on_ambiguous: ask`.
//!
//! The key `order-7` gets a 503 at 12:00, so its outcome is unknown. The server asks at once, then
//! with growing pauses. Meanwhile retries are told to come back. If no answer has decided the key
//! by 12:30, the key is overdue: the server tells a person, and retries hear that the outcome is
//! unknown. But it goes on asking, once a minute, for as long as the unknown outcome blocks the
//! key.
//!
//! The service is never asked about an observe-mode request, which had no upstream key and no
//! fencing token.

mod asked_rules;

pub use asked_rules::{AskedRule, AskedRuleError, AskedRules};

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::record::attempts::Attempt;
use crate::record::{OnAmbiguous, Record, State};
use crate::time::StoreTime;

/// How long a server asks the service about one attempt's outcome before it notifies an operator.
pub const PATIENCE: Duration = Duration::from_mins(30);

const FIRST_PAUSE: Duration = Duration::from_secs(1);

/// The longest backoff when polling the service about an unknown outcome, so that clients have
/// their result within a minute after the service is back.
const LONGEST_PAUSE: Duration = Duration::from_secs(20);

/// The interval for polling the service about a key whose outcome is still unknown after
/// `PATIENCE`.
const OVERDUE_PAUSE: Duration = Duration::from_mins(1);

/// Why the outcome of a key is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reason {
    /// The gateway, or a proxy behind it, stopped waiting for the service.
    Timeout,
    /// The gateway stopped renewing its lease.
    GatewayLost,
    /// The response has a status that can hide a success, such as 500.
    UnclearStatus,
    /// The connection ended without a response.
    NoResponse,
}

/// A key whose outcome is unknown, and that no retry may run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnknownOutcome {
    /// Why the outcome is unknown.
    pub reason: Reason,
    /// The upstream's last status, if it gave one.
    pub last_status: Option<u16>,
    /// Since when the outcome is unknown.
    pub since: StoreTime,
    /// The service is not asked before this time, because a gateway still waits for a response
    /// after the timeout.
    pub ask_from: StoreTime,
}

impl UnknownOutcome {
    /// Whether a server may ask the service about the outcome at `now`.
    #[must_use]
    pub fn may_ask(&self, now: StoreTime) -> bool {
        now >= self.ask_from
    }

    /// Whether the key's outcome has been unknown for so long at `now` that an operator should look
    /// at it.
    #[must_use]
    pub fn is_overdue(&self, now: StoreTime) -> bool {
        now >= self.ask_from.plus(PATIENCE)
    }

    /// The pause before the service is polled again, if the outcome is unknown after `count` polls
    /// at `now`.
    #[must_use]
    pub fn pause_after_question(&self, count: u32, now: StoreTime) -> Duration {
        if self.is_overdue(now) { OVERDUE_PAUSE } else { pause(count) }
    }
}

/// The backoff after `count` polls of the service have left an outcome unknown: 1 s, 2 s,
/// 4 s, at most 20 s.
#[must_use]
pub fn pause(count: u32) -> Duration {
    let factor = 2_u32.saturating_pow(count.saturating_sub(1));
    FIRST_PAUSE.saturating_mul(factor).min(LONGEST_PAUSE)
}

/// The pause before a retry after the service has reported `count` attempts in a row as not done:
/// none, 1 s, 2 s, and at most 20 s. The number of such attempts is unlimited, so even a
/// long outage needs no operator.
#[must_use]
pub fn pause_after_close(count: u32) -> Duration {
    if count <= 1 { Duration::ZERO } else { pause(count - 1) }
}

impl Record {
    /// Why and since when the key's outcome is unknown. `None` unless the key [needs a
    /// decision](Self::needs_decision), whatever its rule says about asking the service.
    ///
    /// `resumed_at` is the end of the store's last outage, which extends leases, or 0.
    #[must_use]
    pub fn unknown_outcome(&self, now: StoreTime, resumed_at: StoreTime) -> Option<UnknownOutcome> {
        if !self.needs_decision(now, resumed_at) {
            return None;
        }

        let (reason, since) = match self.state {
            State::InProgress { lease_until, .. } => (Reason::GatewayLost, lease_until),
            State::Held { lost_lease: true, .. } => (Reason::GatewayLost, self.changed_at),
            State::Held { .. } => (self.reported_reason(), self.changed_at),
            State::Completed { .. } | State::Retryable { .. } => return None,
        };

        // Do not ask while a gateway still waits for a late answer.
        let ask_from = since.max(self.listens_until().unwrap_or_default());
        Some(UnknownOutcome { reason, last_status: self.last_status(), since, ask_from })
    }

    /// Why the outcome of a held key is unknown, by what its gateway has reported.
    fn reported_reason(&self) -> Reason {
        if self.attempts.get(self.fence).is_some_and(Attempt::has_timed_out) {
            Reason::Timeout
        } else if self.last_status().is_some() {
            Reason::UnclearStatus
        } else {
            Reason::NoResponse
        }
    }

    /// Whether the key waits for the service, and not an operator, to resolve its unknown outcome.
    /// The wait times out even if no server asks the service. A server without an `ask` URL for the
    /// rule must not rely on this.
    #[must_use]
    pub fn is_being_asked_about(&self, now: StoreTime, resumed_at: StoreTime) -> bool {
        self.terms.on_ambiguous == OnAmbiguous::Ask
            && self.unknown_outcome(now, resumed_at).is_some_and(|unknown| !unknown.is_overdue(now))
    }
}
