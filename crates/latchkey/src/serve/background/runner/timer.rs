//! When a task runs again.

use std::time::Duration;

use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at, sleep};

/// How often a task runs.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Period {
    /// From the start of one run to the start of the next. After a longer run, the next one starts
    /// at once, and missed runs are left out.
    Every(Duration),
    /// From the end of one run to the start of the next. For work that can take long.
    After(Duration),
}

/// Waits for a task's [`Period`].
pub(crate) enum Timer {
    Every(Interval),
    After(Duration),
}

impl Timer {
    /// Call this just before the first run.
    pub(super) fn start(period: Period) -> Self {
        match period {
            Period::Every(period) => {
                let mut interval = interval_at(Instant::now() + period, period);
                interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
                Self::Every(interval)
            }
            Period::After(pause) => Self::After(pause),
        }
    }

    /// Returns when the next run is due.
    pub(crate) async fn wait(&mut self) {
        match self {
            Self::Every(interval) => {
                interval.tick().await;
            }
            Self::After(pause) => sleep(*pause).await,
        }
    }
}
