//! Request outcomes by rule, client and time span, for operators.
//!
//! Claims do not wait for statistics. The server counts each batch in memory once its results are
//! known ([`Statistics`]), and a task of the server writes the totals to the store. The store keeps
//! minutes for a day (`kept`), and hours for a month (`hours`). What clients got comes from the
//! gateways' reports (`results`).
//!
//! * Take-overs of expired leases, newly blocked keys and restored records are not here. The writes
//!   that cause them count them, for all rules together
//!   ([`Counter`](latchkey_core::record::counter::Counter)).
//! * Requests without a key and those that could not claim their key count under
//!   [`NO_RULE`].
//! * Which keys and clients were rejected is in [`reports`](crate::reports).

mod counted;
mod gathered;
mod hours;
mod incidents;
mod kept;
mod note;
mod query;
mod results;
mod sources;
mod span;
#[cfg(test)]
mod tests;

use std::time::Duration;

use latchkey_core::time::{HOUR_S, MINUTE_S, StoreTime};
pub use latchkey_statistics::{RequestResult, Statistic};
pub use results::RuleTotals;

use crate::collections::{HOURS_KEPT, STATISTICS_KEPT};

pub use crate::incidents::{NO_RULE, RULES_MAX};
pub use counted::Counted;
pub(crate) use gathered::UnguardedCounts;
pub use gathered::{SPANS_MAX, Statistics};
pub use hours::each_hour;
pub use incidents::IncidentCounts;
pub(crate) use kept::minute;
pub use note::is_probably_status_only;
pub(crate) use note::{
    CountedOperation, Note, Waiting, Who, is_not_done_without_error, is_unknown_without_4xx,
};
pub use query::{Entry, StoredSources, each, each_entry, read};
pub(crate) use results::{Report, ResultCount};
pub use sources::{MissKind, Sources, WorkerActivity};
pub use span::PAIRS_MAX;

/// How often a server writes its counts to the store.
pub const FLUSH_INTERVAL: Duration = Duration::from_secs(1);

/// The placeholder client name under which statistics group a rule's clients that have no row of
/// their own. No real client has an empty name: a request without a client is rejected, or passes
/// without a claim.
pub const OTHERS: &str = "";

/// The dimensions of a statistic, in this order: `[namespace, rule, client]`. The namespace is
/// empty if it is unknown.
pub type Names<'a> = [&'a str; 3];

/// The width of a time bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Width {
    /// Buckets of 10 s. Charts show them for the last hour.
    TenSeconds,
    /// Buckets of 60 s. Charts show them for the last day.
    Minute,
    /// Buckets of one hour. Charts show them for the last 30 days.
    Hour,
}

/// The count of one statistic for a rule and a client in one time bucket.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Row {
    /// When the time bucket begins, on the store's clock, in s.
    pub start_s: u64,
    /// The rule's name, or [`NO_RULE`].
    pub rule: String,
    /// The client's name, or [`OTHERS`].
    pub client: String,
    /// The statistic that is counted.
    pub what: Statistic,
    /// The statistic's count in this time bucket.
    pub n: u64,
}

// === impl Width ===

impl Width {
    /// The time bucket's width, in s.
    #[must_use]
    pub const fn seconds(self) -> u64 {
        match self {
            Self::TenSeconds => 10,
            Self::Minute => MINUTE_S,
            Self::Hour => HOUR_S,
        }
    }

    /// How long time buckets of this width are kept, in s.
    #[must_use]
    pub const fn kept_s(self) -> u64 {
        match self {
            Self::TenSeconds => HOUR_S,
            Self::Minute => STATISTICS_KEPT.as_secs(),
            Self::Hour => HOURS_KEPT.as_secs(),
        }
    }

    /// The start of the time bucket that contains `at_s`.
    #[must_use]
    pub const fn start(self, at_s: u64) -> u64 {
        at_s - at_s % self.seconds()
    }

    /// The start of the oldest time bucket that is still kept at `now`.
    #[must_use]
    pub const fn oldest(self, now: StoreTime) -> u64 {
        self.start(seconds(now).saturating_sub(self.kept_s()))
    }
}

/// `time` in s.
pub(crate) const fn seconds(time: StoreTime) -> u64 {
    time.unix_s()
}
