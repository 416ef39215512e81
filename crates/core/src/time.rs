//! Times of the store's clock, and units of time.

pub use latchkey_basics::time_units::*;

/// A point in time on the store's clock: microseconds since the Unix epoch.
///
/// Only the store's clock counts for records. Gateways use their own monotonic clocks, and
/// durations from the store.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    serde::Serialize,
    serde::Deserialize,
)]
pub struct StoreTime(pub u64);

impl StoreTime {
    /// This time plus `us` microseconds. Saturates on overflow.
    #[must_use]
    pub const fn plus(self, us: u64) -> Self {
        Self(self.0.saturating_add(us))
    }

    /// Microseconds from `earlier` to this point, 0 where `earlier` is later.
    #[must_use]
    pub const fn since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}
