//! How many keys a rule keeps for *strangers*: callers without authentication, such as senders of
//! webhooks.

/// The limits for unauthenticated requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Strangers {
    /// How many unauthenticated keys without a success the rule keeps, at least 1. The limit
    /// applies separately to keys that were refused, have failed, or block their retries.
    pub keys_max: u32,
    /// Whether the rule surely has no authentication. Otherwise it may guard payments behind an
    /// authentication that the filter cannot see.
    pub is_certain: bool,
    /// Whether the requests are webhook events. Then a failed delivery may be forged, so it must
    /// not keep the next delivery from running.
    pub are_events: bool,
}

impl Strangers {
    /// Merges the key's stored limits for unauthenticated requests with a claim's limits, and keeps
    /// the values that protect the key more.
    ///
    /// `None` means authenticated, so it wins: such a key is never dropped to stay within a limit.
    pub(crate) fn strictest(stored: Option<Self>, claimed: Option<Self>) -> Option<Self> {
        let stored = stored?;
        let claimed = claimed?;
        Some(Self {
            keys_max: stored.keys_max,
            is_certain: stored.is_certain && claimed.is_certain,
            are_events: stored.are_events && claimed.are_events,
        })
    }
}
