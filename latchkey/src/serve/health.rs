//! Whether the store answers its regular pings, and can be written. Readiness probes do not call the store.

use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};

/// The maximum age of the last successful ping.
pub(crate) const READY: Duration = Duration::from_secs(3);

/// By default, Envoy checks the health of an idle cluster once a minute.
const ENVOY_CHECKS_WITHIN: Duration = Duration::from_secs(70);

/// What this server has seen, for metrics. The store cannot count its own losses.
#[derive(Debug, Default)]
pub(crate) struct Losses {
    pub(crate) count: AtomicU64,
    pub(crate) is_open: AtomicBool,
}

/// How many pings have succeeded and failed since the start.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PingCounts {
    pub(crate) answered: u64,
    pub(crate) failed: u64,
}

/// The result of the last ping.
#[derive(Debug)]
pub(crate) struct StoreHealth {
    last: Mutex<Last>,
    pub(crate) losses: Losses,
}

#[derive(Debug)]
struct Last {
    pings: PingCounts,
    envoy_checked_at: Option<Instant>,
    answered_at: Instant,
    failure: Option<String>,
    /// For each [`Writes`], since when they fail although pings do not, and why.
    failing: [Option<(Instant, String)>; 2],
}

/// What a store that answers may still reject.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Writes {
    /// An update of an existing entry. The task `data_loss` tests that when it writes the `StoreStamp`.
    Changes,
    /// A new entry. Replays and running requests need none.
    NewEntries,
}

/// What a ping changed.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// Nothing.
    None,
    /// The store stopped answering.
    Down,
    /// The store answers again, after this long.
    Up(Duration),
}

impl StoreHealth {
    /// A store that just answered.
    #[must_use]
    pub(crate) fn up() -> Self {
        Self {
            last: Mutex::new(Last {
                pings: PingCounts::default(),
                envoy_checked_at: None,
                answered_at: Instant::now(),
                failure: None,
                failing: [None, None],
            }),
            losses: Losses::default(),
        }
    }

    /// Records the result of a ping.
    pub(crate) fn note(&self, ping: Result<(), String>, now: Instant) -> Change {
        let mut last = self.last();
        if ping.is_ok() {
            last.pings.answered += 1;
        } else {
            last.pings.failed += 1;
        }
        match ping {
            Ok(()) => {
                let silent = now.saturating_duration_since(last.answered_at);
                last.answered_at = now;
                match last.failure.take() {
                    Some(_) => Change::Up(silent),
                    None => Change::None,
                }
            }
            Err(why) => match last.failure.replace(why) {
                Some(_) => Change::None,
                None => Change::Down,
            },
        }
    }

    pub(crate) fn note_check_by_envoy(&self) {
        self.last().envoy_checked_at = Some(Instant::now());
    }

    /// Whether a running Envoy knows this server, even if it sends its calls to another.
    pub(crate) fn is_checked_by_envoy(&self) -> bool {
        self.last().envoy_checked_at.is_some_and(|at| at.elapsed() < ENVOY_CHECKS_WITHIN)
    }

    pub(crate) fn ping_counts(&self) -> PingCounts {
        self.last().pings
    }

    /// Records why a write failed, or that it did not.
    pub(crate) fn note_write(&self, writes: Writes, failure: Option<String>, now: Instant) {
        let mut last = self.last();
        let failure = failure.filter(|_| last.failure.is_none());
        let failing = &mut last.failing[writes as usize];
        let since = failing.as_ref().map_or(now, |(since, _)| *since);
        *failing = failure.map(|why| (since, why));
    }

    /// Why a store that answers rejects `writes`, if it has done so for a while.
    pub(crate) fn rejects(&self, writes: Writes, now: Instant) -> Option<String> {
        let last = self.last();
        let (since, why) = last.failing[writes as usize].as_ref()?;
        let lasts = last.failure.is_none() && now.saturating_duration_since(*since) > READY;
        lasts.then(|| format!("writes fail: {why}"))
    }

    /// Why a store that answers takes no new keys.
    pub(crate) fn unwritable(&self, now: Instant) -> Option<String> {
        self.rejects(Writes::Changes, now).or_else(|| self.rejects(Writes::NewEntries, now))
    }

    /// Whether new requests can run.
    ///
    /// # Errors
    /// If they cannot, with the reason.
    pub(crate) fn ready(&self, now: Instant) -> Result<(), String> {
        self.serves_old_keys(now)?;
        self.rejects(Writes::NewEntries, now).map_or(Ok(()), Err)
    }

    /// Whether retries get their replays, and running requests can end.
    ///
    /// # Errors
    /// If not, with the reason.
    pub(crate) fn serves_old_keys(&self, now: Instant) -> Result<(), String> {
        self.rejects(Writes::Changes, now).map_or(Ok(()), Err)?;
        let last = self.last();
        if let Some(why) = &last.failure {
            return Err(why.clone());
        }
        let age = now.saturating_duration_since(last.answered_at);
        if age > READY {
            return Err(format!("the store last answered {} s ago", age.as_secs()));
        }
        Ok(())
    }

    fn last(&self) -> MutexGuard<'_, Last> {
        // Each field is valid even if a thread panicked.
        self.last.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_is_reported_once() {
        let health = StoreHealth::up();
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        assert_eq!(health.note(Ok(()), at(1)), Change::None);
        assert_eq!(health.note(Err("refused".into()), at(2)), Change::Down);
        assert_eq!(health.note(Err("time-out".into()), at(3)), Change::None);
        assert_eq!(health.ready(at(3)), Err("time-out".into()), "the last reason");
        assert_eq!(health.note(Ok(()), at(4)), Change::Up(Duration::from_secs(3)));
        assert_eq!(health.ready(at(4)), Ok(()));
    }

    #[test]
    fn silence_is_not_readiness() {
        let health = StoreHealth::up();
        let later = Instant::now() + READY + Duration::from_secs(1);
        assert!(health.ready(later).is_err());
    }
}
