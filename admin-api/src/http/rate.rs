//! The admin API's rate limits, such as those for changes to keys and for failed sign-ins. Each
//! server counts on its own, in memory.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Failed sign-ins from one address: enough for typing errors.
const FAILED_SIGN_INS: Limit = Limit { every: Duration::from_secs(1), at_once: 10 };

/// Unknown sessions from one address. Each one costs a read from the store.
const UNKNOWN_SESSIONS: Limit = Limit { every: Duration::from_millis(200), at_once: 20 };

/// Sign-ins of one user: enough for a team that shares a token. Each one takes room in the store.
const SIGN_INS: Limit = Limit { every: Duration::from_secs(60), at_once: 60 };

/// Wrong keys with which one user tries to open responses.
const WRONG_KEYS: Limit = Limit { every: Duration::from_secs(60), at_once: 10 };

/// How many addresses with failures are remembered.
const ADDRESSES_MAX: usize = 1024;

/// Changes by all operators: more than people make. A bulk release counts as one.
const CHANGES: Limit = Limit { every: Duration::from_millis(50), at_once: 100 };

/// A rate: one per `every`, with bursts of `at_once`.
pub(crate) struct Limit {
    pub(crate) every: Duration,
    pub(crate) at_once: u32,
}

/// What was counted for one [`Limit`].
#[derive(Default)]
pub(crate) struct Limited(Mutex<Busy>);

/// The whole state of a limit: the time at which all counted events have drained. `None` if nothing
/// was counted.
///
/// Each event moves it on by `every`, and is rejected if that would put it more than `at_once`
/// steps ahead of now. This is the generic cell rate algorithm (GCRA).
type Busy = Option<Instant>;

/// What one server has counted.
pub(crate) struct Rates {
    pub(crate) sign_ins: Failures,
    pub(crate) sessions: Failures,
    pub(crate) sign_ins_of_user: ByUser,
    pub(crate) wrong_keys: ByUser,
    changes: Limited,
}

/// What was counted for each user. Only users with a valid token get here, so there are few.
pub(crate) struct ByUser {
    limit: Limit,
    by_name: Mutex<HashMap<String, Busy>>,
}

/// Failures by address. Successes do not count, so that a visitor cannot lock operators out.
pub(crate) struct Failures {
    limit: Limit,
    by_address: Mutex<HashMap<Option<IpAddr>, Busy>>,
}

impl Default for Rates {
    fn default() -> Self {
        let by_user = |limit| ByUser { limit, by_name: Mutex::default() };
        let failures = |limit| Failures { limit, by_address: Mutex::default() };
        Self {
            sign_ins: failures(FAILED_SIGN_INS),
            sessions: failures(UNKNOWN_SESSIONS),
            sign_ins_of_user: by_user(SIGN_INS),
            wrong_keys: by_user(WRONG_KEYS),
            changes: Limited::default(),
        }
    }
}

impl Rates {
    /// Counts a change by an operator, and returns `true`, unless it is over the limit.
    pub(crate) fn change(&self) -> bool {
        self.changes.count(&CHANGES)
    }
}

impl ByUser {
    /// Whether one more is within the limit. It is counted only if `counts` is true.
    pub(crate) fn allow(&self, user: &str, counts: bool) -> bool {
        let mut all = self.by_name.lock();
        let now = Instant::now();
        all.retain(|_, busy| *busy > Some(now));
        let busy = all.entry(user.to_owned()).or_default();
        if counts { self.limit.count(busy, now) } else { self.limit.has_room(*busy, now) }
    }
}

impl Failures {
    /// Whether `address` may try again.
    pub(crate) fn allow(&self, address: Option<IpAddr>) -> bool {
        let busy = self.by_address.lock().get(&network(address)).copied().flatten();
        self.limit.has_room(busy, Instant::now())
    }

    /// Counts a failure.
    pub(crate) fn count(&self, address: Option<IpAddr>) {
        let now = Instant::now();
        let mut failed = self.by_address.lock();
        failed.retain(|_, busy| *busy > Some(now));
        if failed.len() >= ADDRESSES_MAX {
            failed.clear();
        }
        self.limit.count(failed.entry(network(address)).or_default(), now);
    }
}

/// One client can have all IPv6 addresses of a /64 network, so they count as one.
fn network(address: Option<IpAddr>) -> Option<IpAddr> {
    address.map(|address| match address {
        IpAddr::V4(_) => address,
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
    })
}

impl Limited {
    /// Counts one more, if it is within `limit`.
    pub(crate) fn count(&self, limit: &Limit) -> bool {
        limit.count(&mut self.0.lock(), Instant::now())
    }
}

impl Limit {
    /// Whether one more at `now` would be within the limit.
    fn has_room(&self, mut busy: Busy, now: Instant) -> bool {
        self.count(&mut busy, now)
    }

    /// Counts one more at `now`, if it is within the limit.
    fn count(&self, busy: &mut Busy, now: Instant) -> bool {
        let until = busy.map_or(now, |busy| busy.max(now)) + self.every;
        let is_within = until <= now + self.every * self.at_once;
        if is_within {
            *busy = Some(until);
        }
        is_within
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[test]
    fn ten_fail_at_once_and_then_one_a_second() {
        let (mut busy, now) = (None, Instant::now());
        let mut count = |at| FAILED_SIGN_INS.count(&mut busy, at);
        assert_eq!((0..100).filter(|_| count(now)).count(), 10);
        assert!(!count(now + Duration::from_millis(900)));
        assert!(count(now + Duration::from_millis(1_100)));
        let later = now + Duration::from_secs(3600);
        assert_eq!((0..100).filter(|_| count(later)).count(), 10);
    }

    #[test]
    fn addresses_with_failed_sign_ins_are_bounded() {
        let rates = Rates::default();
        for nth in 0..2 * ADDRESSES_MAX as u32 {
            rates.sign_ins.count(Some(Ipv4Addr::from(nth).into()));
        }
        assert!(rates.sign_ins.by_address.lock().len() <= ADDRESSES_MAX);
    }

    #[test]
    fn addresses_of_one_ipv6_network_share_a_limit() {
        let rates = Rates::default();
        for nth in 0..10 {
            rates.sign_ins.count(Some(format!("2001:db8::{nth}").parse().unwrap()));
        }
        let allows = |address: &str| rates.sign_ins.allow(Some(address.parse().unwrap()));
        assert!(!allows("2001:db8::ffff") && allows("2001:db8:0:1::1"));
    }
}
