//! The worker's own delay, and which part is slow when the worker is full.
//!
//! A worker with too much to do takes long for each turn of its event loop. Its calls then time out
//! although the server has answered at once. It notices that by its late ticks. The time until a
//! late tick is *lost*, and the rest is *working time*. Only working time counts against the server.

use std::time::Duration;

use latchkey_core::time::micros;

use crate::engine::Engine;
use crate::engine::execution::Stage;
use crate::time::{Instant, millis};

/// The longest that overload keeps a client waiting, well below the usual timeouts of clients.
pub(in crate::engine) const OVERLOAD_WAIT_MAX: Duration = Duration::from_secs(10);

/// A call needs up to this many turns of the event loop, if it has to connect first. So a tick that
/// is late by this part of `state.timeout_ms` can explain a timeout.
const TURNS_PER_CALL: u32 = 5;

/// Timers and short turns make each tick a little late, also in a worker with time to spare.
const TIMER_SLACK: Duration = Duration::from_millis(10);

/// How much of the past the share of delay remembers.
const RECENT: Duration = Duration::from_secs(1);
const RECENT_US: u64 = micros(RECENT);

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
    lost: Duration,
    /// How late the ticks of about the last [`RECENT`] were, in all.
    recent: Duration,
}

/// Envoy's timer for the next tick.
#[derive(Clone, Copy, Debug)]
struct Timer {
    started_at: Instant,
    due_at: Instant,
    /// Up to when the wait for this tick is in `lost`.
    counted_until: Instant,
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
    /// How long the worker has run without losing time. It stands still while the worker is late.
    pub(in crate::engine) const fn working(&self, now: Instant) -> Duration {
        now.since(Instant::START).saturating_sub(self.lost)
    }

    /// All the time that the worker has lost since its start.
    pub(in crate::engine) const fn lost(&self) -> Duration {
        self.lost
    }

    /// Counts the wait for the next tick as lost, if that tick is overdue. This runs before any
    /// input, so that no deadline is judged by a clock that has yet to be set back.
    pub(in crate::engine) fn update(&mut self, now: Instant, timeout: Duration) {
        let late = timeout.checked_div(TURNS_PER_CALL).unwrap_or_default().max(TIMER_SLACK);
        if let Some(timer) = &mut self.timer
            && now >= timer.due_at.plus(late)
        {
            self.lost = self.lost.saturating_add(now.since(timer.counted_until));
            timer.counted_until = now;
        }
    }

    pub(in crate::engine) const fn is_punctual(&self) -> bool {
        self.recent_percent() < PUNCTUAL_PERCENT
    }

    /// Whether the worker is the slow part now, or has lost time since it had lost `lost_before`.
    pub(in crate::engine) fn was_slow_since(&self, lost_before: Duration) -> bool {
        self.lost > lost_before || self.recent_percent() >= SLOW_PERCENT
    }

    const fn recent_percent(&self) -> u64 {
        micros(self.recent) / (RECENT_US / 100)
    }
}

impl Engine {
    /// Envoy has started its timer again, after a tick or for another period. Returns the time that
    /// was lost in the wait for the former timer.
    pub fn start_timer(&mut self, period_ms: u32, now: Instant) -> Duration {
        self.delay.update(now, self.timeout());

        let due_at = now.plus(millis(period_ms));
        let timer = Timer { started_at: now, due_at, counted_until: now };
        let Some(former) = self.delay.timer.replace(timer) else { return Duration::ZERO };

        // A moving sum, of which each interval replaces its share.
        let overdue = now.since(former.due_at).saturating_sub(TIMER_SLACK);
        let older = RECENT.saturating_sub(now.since(former.started_at));
        let kept_us = micros(self.delay.recent).saturating_mul(micros(older)) / RECENT_US;
        let kept = Duration::from_micros(kept_us);
        self.delay.recent = kept.saturating_add(overdue).min(RECENT);
        former.counted_until.since(former.started_at)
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
