//! Whether the store answers its regular pings, and takes its stamp. Readiness probes do not call the store.

use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The maximum age of the last successful ping.
pub(super) const READY: Duration = Duration::from_secs(3);

/// What this server has seen, for metrics. The store cannot count its own losses.
#[derive(Debug, Default)]
pub(super) struct Losses {
    pub(super) count: AtomicU64,
    pub(super) is_open: AtomicBool,
}

/// The result of the last ping.
#[derive(Debug)]
pub(super) struct StoreHealth {
    last: Mutex<Last>,
    pub(super) losses: Losses,
}

#[derive(Debug)]
struct Last {
    good: Instant,
    failure: Option<String>,
    /// Since when writes fail although pings do not, and why.
    unwritable: Option<(Instant, String)>,
}

/// What a ping changed.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Change {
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
    pub(super) fn up() -> Self {
        Self {
            last: Mutex::new(Last { good: Instant::now(), failure: None, unwritable: None }),
            losses: Losses::default(),
        }
    }

    /// Records the result of a ping.
    pub(super) fn note(&self, ping: Result<(), String>, now: Instant) -> Change {
        let mut last = self.last();
        match ping {
            Ok(()) => {
                let silent = now.saturating_duration_since(last.good);
                last.good = now;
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

    /// Records why the stamp was not written, or that it was.
    pub(super) fn note_write(&self, failure: Option<String>, now: Instant) {
        let mut last = self.last();
        let since = last.unwritable.as_ref().map_or(now, |(since, _)| *since);
        last.unwritable = failure.filter(|_| last.failure.is_none()).map(|why| (since, why));
    }

    /// Whether the store answers.
    ///
    /// # Errors
    /// If it does not, with the reason.
    pub(super) fn ready(&self, now: Instant) -> Result<(), String> {
        let last = self.last();
        if let Some(why) = &last.failure {
            return Err(why.clone());
        }
        if let Some((since, why)) = &last.unwritable
            && now.saturating_duration_since(*since) > READY
        {
            return Err(format!("writes fail: {why}"));
        }
        let age = now.saturating_duration_since(last.good);
        if age > READY {
            return Err(format!("the store last answered {} s ago", age.as_secs()));
        }
        Ok(())
    }

    fn last(&self) -> MutexGuard<'_, Last> {
        // Both fields are valid even if a thread panicked.
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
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
