//! How servers measure time.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use latchkey_core::time::StoreTime;

/// The system's clock, or one that a test moves.
#[derive(Clone, Debug)]
pub enum StoreClock {
    /// The system's time when the server started, plus the time since then. Steps of the system's
    /// clock do not move it.
    System(StoreTime, Instant),
    /// A test clock that stands still until [`StoreClock::advance`].
    Manual(Arc<AtomicU64>),
}

/// What the system's clock says. All processes of a machine share it.
pub(crate) fn wall_time() -> StoreTime {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    StoreTime(u64::try_from(now.as_micros()).unwrap_or(u64::MAX))
}

impl StoreClock {
    /// The system's clock.
    #[must_use]
    pub fn system() -> Self {
        Self::System(wall_time(), Instant::now())
    }

    /// A clock that stands at `start`: for tests.
    #[must_use]
    pub fn manual(start: StoreTime) -> Self {
        Self::Manual(Arc::new(AtomicU64::new(start.0)))
    }

    /// The current time by this clock.
    #[must_use]
    pub fn now(&self) -> StoreTime {
        match self {
            Self::System(start, since) => start.plus(since.elapsed()),
            Self::Manual(now) => StoreTime(now.load(Ordering::SeqCst)),
        }
    }

    /// Moves a test's clock on by `us`.
    pub fn advance(&self, us: u64) {
        if let Self::Manual(now) = self {
            now.fetch_add(us, Ordering::SeqCst);
        }
    }
}
