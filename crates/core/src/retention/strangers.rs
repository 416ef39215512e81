//! What *strangers*, senders without authentication, may leave in the store.
//!
//! Anyone can post to a webhook's path, and only the service can tell a forged event from a real
//! one. So Latchkey passes them on, and limits what stays if the service does not confirm them.
//! Each such key is a [`Leftover`] of one kind. A rule keeps the latest [`Strangers::keys_max`] of
//! each kind, so a flood of refused requests cannot push out a key that may have had an effect.
//!
//! An event is *held* if its key blocks retries. It is never dropped, because its next delivery
//! would run again. While a rule has `keys_max` of them, it refuses new events instead.
//!
//! A success, and whatever an operator has decided or kept, is never a leftover.

use std::time::Duration;

use crate::http::classify::Meaning;
use crate::http::classify::status::may_hide_success;
use crate::operation::FailKind;
use crate::record::{CompletedBy, FinalKind, REST, Record, Sealed, State, Strangers, Terms};
use crate::time::StoreTime;

/// The default of `stranger_keys_max`, which limits a rule's unauthenticated keys. With the longest
/// keys, each kind (refused, failed, held for an operator) then takes about 15 MB.
pub const KEYS_MAX_DEFAULT: u32 = 10_000;

/// The highest `stranger_keys_max`. A server reads a list of that many unauthenticated keys to find
/// the oldest.
pub const KEYS_MAX_LIMIT: u32 = 100_000;

/// How long an unauthenticated request that did nothing is kept: long enough for an operator who is
/// testing a webhook.
pub const REFUSED_KEPT: Duration = Duration::from_mins(10);

/// The key of an unauthenticated request that the service has not confirmed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Leftover {
    /// The request did nothing.
    Refused,
    /// The request may have had an effect, but a retry runs anyway.
    Failed,
    /// The request may have had an effect, and its key blocks retries. Evicting the key would let a
    /// retry run.
    Held,
}

impl Strangers {
    /// Whether the number of unauthenticated keys of this kind is limited. `is_certain` says that
    /// the rule surely has no authentication. Otherwise a key that may have paid could be a
    /// customer's, and is never dropped, unless it is a failed webhook event.
    pub(crate) const fn limits(self, leftover: Leftover) -> bool {
        match leftover {
            Leftover::Refused => true,
            Leftover::Failed => self.is_certain || self.are_events,
            Leftover::Held => self.is_certain,
        }
    }

    /// Whether the limit for this kind of unauthenticated key refuses new keys, instead of dropping
    /// old ones.
    #[must_use]
    pub const fn refuses_when_full(self, leftover: Leftover) -> bool {
        self.are_events && self.is_certain && matches!(leftover, Leftover::Held)
    }
}

impl Leftover {
    /// The name of this kind of unauthenticated key in metrics.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Refused => "refused",
            Self::Failed => "failed",
            Self::Held => "held",
        }
    }
}

/// Whether a final response says that the service has refused a webhook event. A timeout such as
/// 408 does not.
#[must_use]
pub fn is_event_refusal(status: u16, is_success: bool) -> bool {
    // A 303 may lead to a login page, so it does not confirm the webhook. Any other 3xx or 4xx
    // counts as a success only if it was explicitly declared one.
    let is_confirmed = is_success && status != 303;
    (300..500).contains(&status) && !may_hide_success(status) && !is_confirmed
}

impl Terms {
    /// Whether the requests are unauthenticated webhook events, which anyone can forge.
    #[must_use]
    pub fn allows_forged_events(&self) -> bool {
        self.strangers.is_some_and(|strangers| strangers.are_events)
    }

    /// Whether a response with `status` refuses a webhook event that may be forged.
    #[must_use]
    pub fn refuses_event(&self, status: u16, kind: FinalKind) -> bool {
        self.allows_forged_events() && is_event_refusal(status, kind.is_success())
    }

    /// Classifies a response with `status` under the key's settings. Returns the usual `meaning`,
    /// unless that is the refusal of a webhook.
    ///
    /// Such a webhook may be forged, so its refusal becomes "not done", and the next delivery runs.
    /// The refusal stays final only if the rule says so (`is_stated`). Even then, it is replayed
    /// only for the same body.
    #[must_use]
    pub fn meaning(&self, meaning: Meaning, status: Option<u16>, is_stated: bool) -> Meaning {
        if let Meaning::Final(kind) = meaning
            && let Some(status) = status
            && self.refuses_event(status, kind)
            && !is_stated
        {
            return Meaning::Failed(FailKind::NotDone);
        }
        meaning
    }
}

impl Record {
    /// Which limit for unauthenticated keys this key counts towards. `None` if it cannot be evicted
    /// in its present state.
    #[must_use]
    pub fn leftover(&self) -> Option<Leftover> {
        let strangers = self.terms.strangers?;
        if self.is_kept() {
            return None;
        }

        let leftover = match &self.state {
            State::InProgress { .. }
            | State::Completed { by: CompletedBy::Operator, .. }
            | State::Retryable { released: true, .. } => return None,
            State::Held { .. } => Leftover::Held,
            State::Completed { outcome, .. } => self.leftover_with_result(outcome)?,
            State::Retryable { unknown, .. } => self.leftover_before_retry(*unknown),
        };
        strangers.limits(leftover).then_some(leftover)
    }

    /// The kind of a key with the result `outcome`. `None` if its request may have succeeded.
    fn leftover_with_result(&self, outcome: &Sealed) -> Option<Leftover> {
        let service_may_know_key = self.is_bound_to_request();

        // `only_for` marks the refusal of an event that may be forged.
        if outcome.only_for.is_some() {
            return Some(if service_may_know_key { Leftover::Failed } else { Leftover::Refused });
        }
        if outcome.kind.may_be_receipt() || self.known_success().is_some() {
            return None;
        }
        if outcome.kind == FinalKind::Refused && !service_may_know_key {
            return Some(Leftover::Refused);
        }

        // Count a decline or a conflict towards the same limit as keys that are held for an
        // operator. If its key were evicted, the same request could succeed later, when its
        // customer has paid in another way.
        Some(Leftover::Held)
    }

    /// The kind of a key that waits for a retry.
    fn leftover_before_retry(&self, last_may_have_succeeded: bool) -> Leftover {
        if !last_may_have_succeeded && !self.is_bound_to_request() {
            return Leftover::Refused;
        }

        let would_be_held = self.terms.on_ambiguous.holds() && !self.is_observed();
        if would_be_held || self.has_used_all_attempts() {
            Leftover::Held
        } else {
            Leftover::Failed
        }
    }

    /// Whether this is a webhook event whose retries are blocked. It counts towards the limit on
    /// unauthenticated keys (`stranger_keys_max`), but is never evicted.
    #[must_use]
    pub fn is_held_event(&self) -> bool {
        let Some(strangers) = self.terms.strangers else { return false };
        self.leftover().is_some_and(|leftover| strangers.refuses_when_full(leftover))
    }

    /// Whether the key counts towards a limit for unauthenticated requests, or is running and will
    /// count if it fails.
    #[must_use]
    pub fn may_be_dropped(&self) -> bool {
        let is_running = matches!(self.state, State::InProgress { .. });
        let limits_failures =
            self.terms.strangers.is_some_and(|strangers| strangers.limits(Leftover::Failed));
        (is_running && limits_failures) || self.leftover().is_some()
    }

    /// When an unauthenticated request that did nothing expires, unless its rule's retention ends
    /// earlier.
    pub(crate) fn refusal_expires_at(&self) -> Option<StoreTime> {
        if self.leftover() != Some(Leftover::Refused) {
            return None;
        }

        let from = match &self.state {
            State::Retryable { not_before, .. } => self.changed_at.max(*not_before),
            // The rule has declared this refusal of an event final, so it keeps its retention.
            State::Completed { outcome, .. } if outcome.only_for.is_some() => return None,
            // Expire a stored error early only if the rule surely has no authentication. Otherwise
            // its client may be a customer, who relies on the replay.
            State::Completed { .. } if self.terms.strangers?.is_certain => self.changed_at,
            State::Completed { .. } | State::InProgress { .. } | State::Held { .. } => return None,
        };
        Some(from.plus(REFUSED_KEPT))
    }

    /// The earliest time at which an unconfirmed, unauthenticated key can be evicted: [`REST`]
    /// after its last change, so that its fencing token never decreases, and once no gateway waits
    /// for a late response.
    #[must_use]
    pub fn droppable_from(&self) -> StoreTime {
        let deletable_at = self.changed_at.plus(REST);
        self.listening_at(deletable_at).unwrap_or(deletable_at)
    }

    /// Whether operators must hear that this unauthenticated key was evicted, as when a key expires
    /// with an unknown outcome. A failed webhook event is no loss, because its next delivery runs
    /// either way.
    #[must_use]
    pub fn is_missed_if_dropped(&self) -> bool {
        match self.leftover() {
            Some(Leftover::Held) => true,
            Some(Leftover::Failed) => !self.terms.allows_forged_events() && !self.is_observed(),
            Some(Leftover::Refused) | None => false,
        }
    }
}
