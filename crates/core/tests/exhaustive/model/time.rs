//! Time in the model checker. The store's clock always reads [`NOW`]: each tick moves all other times into the
//! past instead.

use crate::record::Fence;
use crate::time::StoreTime;

/// The length of the model checker's time step, in µs. Clock skew is smaller, and no server notices a shorter
/// outage.
pub(super) const TICK_US: u64 = 2_000_000;
/// The store's clock, in ticks. Large enough that every past time that still matters is above zero.
pub(super) const NOW: u16 = 2_000;
/// The retention of records, in ticks. It is longer than any run of the model checker.
pub(super) const RETENTION: u16 = 500;
/// How many fencing tokens can be issued in one time step of the model checker.
const FENCES_PER_TICK: u16 = 16;

/// A fencing token in compact form. Tokens are timestamps, so this is a tick and a sequence number within that
/// tick.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct PackedFence(pub(super) u16);

/// The store's time at the start of the tick that is `ticks` from now.
pub(super) fn from_now(ticks: i32) -> StoreTime {
    StoreTime((i32::from(NOW) + ticks) as u64 * TICK_US)
}

/// In how many ticks `time` is.
pub(super) fn ticks_until(time: StoreTime) -> i32 {
    (time.0 / TICK_US) as i32 - i32::from(NOW)
}

// === impl PackedFence ===

impl PackedFence {
    pub(super) const NONE: Self = Self(0);

    pub(super) fn pack(fence: Fence) -> Self {
        let (tick, number) = (fence.0 / TICK_US, fence.0 % TICK_US);
        Self(tick as u16 * FENCES_PER_TICK + number as u16)
    }

    pub(super) fn unpack(self) -> Fence {
        Fence(u64::from(self.0 / FENCES_PER_TICK) * TICK_US + u64::from(self.0 % FENCES_PER_TICK))
    }

    /// The lowest fencing token of the time step that is `ticks` from now.
    pub(super) fn from_now(ticks: i32) -> Self {
        Self((i32::from(NOW) + ticks) as u16 * FENCES_PER_TICK)
    }

    /// Rounds this fencing token, which is a timestamp, down to the start of its tick.
    pub(super) fn tick(self) -> Self {
        Self(self.0 - self.0 % FENCES_PER_TICK)
    }

    /// This fencing token, a timestamp, moved one tick into the past. That is how the model checker advances time.
    pub(super) fn older(self) -> Self {
        Self(self.0 - FENCES_PER_TICK)
    }
}
