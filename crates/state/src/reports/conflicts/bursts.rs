//! When a key's requests were rejected, so that a page can count those within the time that it
//! shows.
//!
//! A *burst* has the rejections within ten seconds, which is the finest span of the statistics. A
//! key has few bursts. Beyond that, neighbours are joined, and their times become coarser.

use std::ops::Range;

use latchkey_core::time::StoreTime;
use serde::{Deserialize, Serialize};

use crate::statistics::Width;

/// The most bursts of one key.
const BURSTS_MAX: usize = 8;

/// Rejected requests that followed each other closely.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Burst {
    /// When the first was rejected.
    pub first_at_us: StoreTime,
    /// When the last was rejected.
    pub last_at_us: StoreTime,
    /// How many were rejected.
    pub requests: u64,
}

/// The bursts of one key, the oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bursts(Vec<Burst>);

impl Burst {
    /// Whether all its requests were rejected within `range`, which is in s.
    #[must_use]
    pub fn is_within(&self, range: &Range<u64>) -> bool {
        range.contains(&self.first_at_us.unix_s()) && range.contains(&self.last_at_us.unix_s())
    }

    /// Whether any of its requests may have been rejected within `range`, which is in s.
    fn overlaps(&self, range: &Range<u64>) -> bool {
        !range.is_empty()
            && self.first_at_us.unix_s() < range.end
            && self.last_at_us.unix_s() >= range.start
    }

    fn join(&mut self, other: &Self) {
        self.first_at_us = self.first_at_us.min(other.first_at_us);
        self.last_at_us = self.last_at_us.max(other.last_at_us);
        self.requests += other.requests;
    }
}

impl Bursts {
    /// One rejected request.
    pub(super) fn one(at: StoreTime) -> Self {
        Self(vec![Burst { first_at_us: at, last_at_us: at, requests: 1 }])
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn add(&mut self, other: &Self) {
        let mut all = [&self.0[..], &other.0[..]].concat();
        all.sort_by_key(|burst| burst.first_at_us);

        let span_of = |at: StoreTime| Width::TenSeconds.start(at.unix_s());
        self.0.clear();
        for burst in all {
            match self.0.last_mut() {
                Some(last) if span_of(burst.first_at_us) <= span_of(last.last_at_us) => {
                    last.join(&burst);
                }
                Some(_) | None => self.0.push(burst),
            }
        }

        while self.0.len() > BURSTS_MAX {
            self.join_closest();
        }
    }

    /// Joins the two neighbours that are shortest together.
    fn join_closest(&mut self) {
        let joined = |index: &usize| self.0[*index].last_at_us.since(self.0[index - 1].first_at_us);
        if let Some(index) = (1..self.0.len()).min_by_key(joined) {
            let later = self.0.remove(index);
            self.0[index - 1].join(&later);
        }
    }

    /// All bursts that overlap `range`, as one. `range` is in s.
    ///
    /// The key has had `total` rejections until `last_at`. Version 0.9.0 stored no bursts, so
    /// the rejections that it has counted can be of any earlier time.
    pub(super) fn during(
        &self,
        range: &Range<u64>,
        total: u64,
        last_at: StoreTime,
    ) -> Option<Burst> {
        let dated: u64 = self.0.iter().map(|burst| burst.requests).sum();
        let undated = Burst {
            first_at_us: StoreTime(0),
            last_at_us: self.0.first().map_or(last_at, |first| first.first_at_us),
            requests: total.saturating_sub(dated),
        };

        let mut joined: Option<Burst> = None;
        for burst in self.0.iter().chain([&undated]) {
            if burst.requests == 0 || !burst.overlaps(range) {
                continue;
            }
            match &mut joined {
                Some(joined) => joined.join(burst),
                None => joined = Some(*burst),
            }
        }
        joined
    }
}

#[cfg(test)]
mod tests {
    use latchkey_core::time::SECOND;
    use latchkey_core::time::micros;

    use super::*;

    /// The number of rejections within `range`, and whether it is exact.
    fn count(times_s: &[u64], undated: u64, range: Range<u64>) -> Option<(u64, bool)> {
        let mut bursts = Bursts::default();
        for at_s in times_s {
            bursts.add(&Bursts::one(StoreTime::from_unix_s(*at_s)));
        }
        assert!(bursts.0.len() <= BURSTS_MAX);

        let burst = bursts.during(
            &range,
            times_s.len() as u64 + undated,
            StoreTime(micros(500 * SECOND)),
        )?;
        Some((burst.requests, burst.is_within(&range)))
    }

    #[test]
    fn a_time_between_two_rejections_has_none() {
        let times_s = [400, 101, 109, 110];
        assert_eq!(count(&times_s, 0, 100..110), Some((2, true)));
        assert_eq!(count(&times_s, 0, 120..400), None);
        assert_eq!(count(&times_s, 0, 0..410), Some((4, true)));
    }

    #[test]
    fn a_key_with_many_bursts_loses_precision_and_no_rejection() {
        let times_s = Vec::from_iter((0..40).map(|number| 100 + number * 10));
        assert_eq!(count(&times_s, 0, 100..500), Some((40, true)));
        let (requests, is_exact) = count(&times_s, 0, 110..120).unwrap();
        assert!(requests > 1 && !is_exact, "{requests}");
    }

    #[test]
    fn rejections_without_times_are_an_upper_bound() {
        assert_eq!(count(&[], 3, 400..510), Some((3, false)));
        assert_eq!(count(&[], 3, 510..600), None);
        assert_eq!(count(&[100, 300], 3, 200..400), Some((1, true)));
    }
}
