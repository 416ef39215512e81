//! The request counts of one rule and client, as readers get them from a stored minute or hour.
//!
//! A server stores one entry for each minute, divided into six buckets of ten seconds. An hour's
//! entry has only totals.

use latchkey_statistics::Statistic;
use serde::{Deserialize, Serialize};

/// The request statistics of one rule and client: from one server for ten seconds, or from all for
/// an hour.
#[derive(Clone, Copy, Debug)]
pub struct Counted<'a> {
    /// The start of the time bucket that these statistics cover, in s.
    pub at_s: u64,
    /// The namespace of the counted requests, which tells apart deployments that share a store.
    /// Empty if unknown.
    pub namespace: &'a str,
    /// The rule.
    pub rule: &'a str,
    /// The client.
    pub client: &'a str,
    pub(super) counts: &'a [Count],
}

impl Counted<'_> {
    /// Each statistic and its count. Skips statistics that only a newer version knows.
    pub fn numbers(&self) -> impl Iterator<Item = (Statistic, u64)> {
        self.counts
            .iter()
            .filter_map(|count| Some((Statistic::at(count.position.into())?, count.number)))
    }
}

/// The count of one statistic in a ten-second bucket. It is stored as an array.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(from = "(u8, u8, u64)", into = "(u8, u8, u64)")]
pub(super) struct Count {
    /// Which ten seconds of the minute, from 0.
    pub(super) part: u8,
    /// Which statistic was counted, as its [numeric id](Statistic::position).
    pub(super) position: u8,
    pub(super) number: u64,
}

impl From<(u8, u8, u64)> for Count {
    fn from((part, position, number): (u8, u8, u64)) -> Self {
        Self { part, position, number }
    }
}

impl From<Count> for (u8, u8, u64) {
    fn from(count: Count) -> Self {
        (count.part, count.position, count.number)
    }
}
