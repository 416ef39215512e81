//! The worker's own delay, and which part is slow when the worker is full.
//!
//! A worker with too much to do takes long for each turn of its event loop. Its calls then time out
//! although the server has answered at once. It notices that by its late ticks. The time until a
//! late tick is *lost*, and the rest is *working time*. Only working time counts against the server.

use crate::engine::Engine;
use crate::engine::execution::Stage;

/// A call needs up to this many turns of the event loop, if it has to connect first. So a tick that
/// is late by this part of `state.timeout_ms` can explain a timeout.
const TURNS_PER_CALL: u64 = 5;

/// Timers and short turns make each tick a little late, also in a worker with time to spare.
const TIMER_SLACK_US: u64 = 10_000;

/// How much of the past the share of delay remembers.
const RECENT_US: u64 = 1_000_000;

/// With this share of delay, in percent, the worker itself is the slow part.
const SLOW_PERCENT: u64 = 20;

/// Below this share, the worker has time to spare.
const PUNCTUAL_PERCENT: u64 = 5;

/// Why a worker has no place for a new request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SlowPart {
    /// The worker lacks CPU time.
    Gateway,
    /// Most executions wait for the server or its store.
    Store,
    /// Most executions wait for the upstream.
    Service,
}

#[derive(Debug, Default)]
pub(in crate::engine) struct Delay {
    /// `None` if the host's ticks say nothing about delay.
    timer: Option<Timer>,
    lost_us: u64,
    /// How late the ticks of about the last [`RECENT_US`] were, in all.
    recent_us: u64,
}

/// Envoy's timer for the next tick.
#[derive(Clone, Copy, Debug)]
struct Timer {
    started_us: u64,
    due_us: u64,
    /// Up to when the wait for this tick is in `lost_us`.
    counted_us: u64,
}

impl SlowPart {
    /// Its name in the counts for the server.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Gateway => "slow_gateway",
            Self::Store => "slow_store",
            Self::Service => "slow_service",
        }
    }
}

impl Delay {
    /// A clock that stands still while the worker loses time.
    pub(in crate::engine) const fn working_us(&self, now_us: u64) -> u64 {
        now_us.saturating_sub(self.lost_us)
    }

    /// All the time that the worker has lost since its start.
    pub(in crate::engine) const fn lost_us(&self) -> u64 {
        self.lost_us
    }

    /// Counts the wait for the next tick as lost, if that tick is overdue. This runs before any
    /// input, so that no deadline is judged by a clock that has yet to be set back.
    pub(in crate::engine) fn update(&mut self, now_us: u64, timeout_us: u64) {
        let late_us = (timeout_us / TURNS_PER_CALL).max(TIMER_SLACK_US);
        if let Some(timer) = &mut self.timer
            && now_us >= timer.due_us.saturating_add(late_us)
        {
            self.lost_us = self.lost_us.saturating_add(now_us.saturating_sub(timer.counted_us));
            timer.counted_us = now_us;
        }
    }

    pub(in crate::engine) const fn is_punctual(&self) -> bool {
        self.recent_percent() < PUNCTUAL_PERCENT
    }

    /// Whether the worker is the slow part now, or has lost time since it had lost `lost_before_us`.
    pub(in crate::engine) const fn was_slow_since(&self, lost_before_us: u64) -> bool {
        self.lost_us > lost_before_us || self.recent_percent() >= SLOW_PERCENT
    }

    const fn recent_percent(&self) -> u64 {
        self.recent_us / (RECENT_US / 100)
    }
}

impl Engine {
    /// Envoy has started its timer again, after a tick or for another period. Returns the time that
    /// was lost in the wait for the former timer, in µs.
    pub fn start_timer(&mut self, period_ms: u32, now_us: u64) -> u64 {
        self.delay.update(now_us, self.timeout_us());

        let due_us = now_us.saturating_add(u64::from(period_ms).saturating_mul(1_000));
        let timer = Timer { started_us: now_us, due_us, counted_us: now_us };
        let Some(former) = self.delay.timer.replace(timer) else { return 0 };

        // A moving sum, of which each interval replaces its share.
        let overdue_us = now_us.saturating_sub(former.due_us).saturating_sub(TIMER_SLACK_US);
        let older_us = RECENT_US.saturating_sub(now_us.saturating_sub(former.started_us));
        let kept_us = self.delay.recent_us.saturating_mul(older_us) / RECENT_US;
        self.delay.recent_us = kept_us.saturating_add(overdue_us).min(RECENT_US);
        former.counted_us.saturating_sub(former.started_us)
    }

    /// Why requests find no place. `None` if they do, or if no part stands out.
    #[must_use]
    pub fn slow_part(&self) -> Option<SlowPart> {
        if self.delay.recent_percent() >= SLOW_PERCENT {
            return Some(SlowPart::Gateway);
        }
        // A busy worker makes each of its calls look slow.
        if !self.lacks_places() || !self.delay.is_punctual() {
            return None;
        }

        let mut at_service = 0_usize;
        let mut at_store = 0_usize;
        for execution in self.executions.values() {
            match execution.stage {
                Stage::Executing | Stage::Waiting { .. } => {
                    at_service = at_service.saturating_add(1);
                }
                Stage::Claiming { .. } | Stage::Reporting { .. } | Stage::Abandoning => {
                    at_store = at_store.saturating_add(1);
                }
                Stage::Listening | Stage::Gone => {}
            }
        }

        if at_service > at_store.saturating_mul(2) {
            Some(SlowPart::Service)
        } else if at_store > at_service.saturating_mul(2) {
            Some(SlowPart::Store)
        } else {
            None
        }
    }
}
