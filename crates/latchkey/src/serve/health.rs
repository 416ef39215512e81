//! Whether the store answers its regular pings, and can be written. Readiness probes do not call
//! the store.

use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};

/// The maximum age of the last successful ping.
pub(crate) const READY: Duration = Duration::from_secs(3);

/// By default, Envoy checks the health of an idle cluster once a minute.
const ENVOY_CHECKS_WITHIN: Duration = Duration::from_secs(70);

/// The losses of data in the store that this server has seen, for metrics. The store cannot count
/// its own losses.
#[derive(Debug, Default)]
pub(crate) struct Losses {
    pub(crate) count: AtomicU64,
    /// Whether the store is damaged, or has a loss that no operator has acknowledged.
    pub(crate) is_open: AtomicBool,
}

/// How many pings have succeeded and failed since the start.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PingCounts {
    pub(crate) answered: u64,
    pub(crate) failed: u64,
}

/// What the background tasks have last found out about the store.
#[derive(Debug)]
pub(crate) struct StoreHealth {
    state: Mutex<State>,
    pub(crate) losses: Losses,
}

#[derive(Debug)]
struct State {
    pings: PingCounts,
    envoy_checked_at: Option<Instant>,
    answered_at: Instant,
    /// Why the last ping failed. `None` if it succeeded.
    failure: Option<String>,
    /// For each kind of [`Writes`], its failure while pings succeed.
    write_failures: [Option<WriteFailure>; 2],
}

#[derive(Debug)]
struct WriteFailure {
    since: Instant,
    why: String,
}

/// What a store that answers may still reject.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Writes {
    /// An update of an existing entry. The task `data_loss` tests that each time it writes the time
    /// into the store.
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
            state: Mutex::new(State {
                pings: PingCounts::default(),
                envoy_checked_at: None,
                answered_at: Instant::now(),
                failure: None,
                write_failures: [None, None],
            }),
            losses: Losses::default(),
        }
    }

    /// Records the result of a ping.
    pub(crate) fn note(&self, ping: Result<(), String>, now: Instant) -> Change {
        let mut state = self.state();
        match ping {
            Ok(()) => {
                state.pings.answered += 1;
                let silent = now.saturating_duration_since(state.answered_at);
                state.answered_at = now;
                match state.failure.take() {
                    Some(_) => Change::Up(silent),
                    None => Change::None,
                }
            }
            Err(why) => {
                state.pings.failed += 1;
                match state.failure.replace(why) {
                    Some(_) => Change::None,
                    None => Change::Down,
                }
            }
        }
    }

    pub(crate) fn note_check_by_envoy(&self) {
        self.state().envoy_checked_at = Some(Instant::now());
    }

    /// Whether a running Envoy knows this server, even if it sends its calls to another.
    pub(crate) fn is_checked_by_envoy(&self) -> bool {
        self.state().envoy_checked_at.is_some_and(|at| at.elapsed() < ENVOY_CHECKS_WITHIN)
    }

    pub(crate) fn ping_counts(&self) -> PingCounts {
        self.state().pings
    }

    /// Records why a write failed, or with `None` that it succeeded. A failure while pings fail too
    /// is part of that outage, and is not recorded.
    pub(crate) fn note_write(&self, writes: Writes, failure: Option<String>, now: Instant) {
        let mut state = self.state();
        let is_store_up = state.failure.is_none();

        let slot = &mut state.write_failures[writes as usize];
        let since = slot.as_ref().map_or(now, |earlier| earlier.since);
        *slot = match failure {
            Some(why) if is_store_up => Some(WriteFailure { since, why }),
            Some(_) | None => None,
        };
    }

    /// Why a store that answers rejects `writes`, if it has done so for a while.
    pub(crate) fn rejects(&self, writes: Writes, now: Instant) -> Option<String> {
        let state = self.state();
        let WriteFailure { since, why } = state.write_failures[writes as usize].as_ref()?;
        let persists = state.failure.is_none() && now.saturating_duration_since(*since) > READY;
        persists.then(|| format!("writes fail: {why}"))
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
        match self.rejects(Writes::NewEntries, now) {
            Some(why) => Err(why),
            None => Ok(()),
        }
    }

    /// Whether retries get their replays, and running requests can end.
    ///
    /// # Errors
    /// If not, with the reason.
    pub(crate) fn serves_old_keys(&self, now: Instant) -> Result<(), String> {
        if let Some(why) = self.rejects(Writes::Changes, now) {
            return Err(why);
        }

        let state = self.state();
        if let Some(why) = &state.failure {
            return Err(why.clone());
        }

        let age = now.saturating_duration_since(state.answered_at);
        if age > READY {
            return Err(format!("the store last answered {} s ago", age.as_secs()));
        }
        Ok(())
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // Each field is valid even if a thread panicked.
        self.state.lock()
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
