//! A series counts requests over time, such as one client's failures. The status page asks it for
//! their usual rate, and whether they have stopped.
//!
//! Times are seconds since the Unix epoch. A bucket is within a range if its start is.

use std::ops::Range;

pub(super) use latchkey_core::time::{HOUR_S, MINUTE_S};
use latchkey_state::statistics::Width;

/// The width of a bucket, in s.
pub(super) const STEP_S: u64 = Width::TenSeconds.seconds();
pub(super) const ALWAYS: Range<u64> = 0..u64::MAX;

/// A share or a usual rate is measured over this many requests, and over at least a minute. If a
/// fifth of the requests fail, so many successes look calm less than once in 1,000 times.
pub(super) const SAMPLE: u64 = 50;
/// The longest time for a usual rate. A longer one would show another time of day.
const USUAL_MAX_S: u64 = 2 * HOUR_S;
/// Requests have stopped once this many should have come. By chance, that happens to one gap in
/// 3,000.
const OVERDUE_REQUESTS: f64 = 8.0;
/// The bounds for the gap after which requests have stopped. Buckets and reports blur each end of a
/// gap by a step. Half an hour without a success is a pause at any rate.
const PAUSE_S: Range<u64> = 2 * STEP_S..30 * MINUTE_S;

/// The buckets that have requests, in their order.
#[derive(Default)]
pub(crate) struct Series(Vec<Bucket>);

#[derive(Clone, Copy)]
struct Bucket {
    start_s: u64,
    /// The requests in this bucket and in all earlier ones.
    running_total: u64,
}

impl Series {
    pub(crate) fn add(&mut self, at_s: u64, requests: u64) {
        if requests == 0 {
            return;
        }
        let index = self.index_of(at_s);
        if self.0.get(index).is_none_or(|bucket| bucket.start_s != at_s) {
            self.0.insert(index, Bucket { start_s: at_s, running_total: self.before(index) });
        }
        for bucket in &mut self.0[index..] {
            bucket.running_total += requests;
        }
    }

    pub(super) fn join(&mut self, other: &Self) {
        other.buckets(&ALWAYS).for_each(|(at_s, requests)| self.add(at_s, requests));
    }

    pub(crate) fn sum_of<'a>(all: impl IntoIterator<Item = &'a Self>) -> Self {
        let mut buckets: Vec<_> = all.into_iter().flat_map(|one| one.buckets(&ALWAYS)).collect();
        buckets.sort_unstable();
        let mut sum = Self::default();
        buckets.into_iter().for_each(|(at_s, requests)| sum.add(at_s, requests));
        sum
    }

    /// What is left if each of the `retries` takes back up to `each` of the latest requests before
    /// it. With `each` 1, three failures and then two retries leave the first failure.
    pub(super) fn without(&self, retries: &Self, each: u64) -> Self {
        let mut left = Vec::new();
        let mut taken = 0;
        for (at_s, requests) in self.buckets(&ALWAYS).rev() {
            let still_to_take = each * retries.since(at_s) - taken;
            let retried = requests.min(still_to_take);
            taken += retried;
            left.push(Self(vec![Bucket { start_s: at_s, running_total: requests - retried }]));
        }
        Self::sum_of(&left)
    }

    /// In each bucket, no more requests than `limit` has there.
    pub(super) fn at_most(&self, limit: &Self) -> Self {
        let mut kept = Self::default();
        for (at_s, requests) in self.buckets(&ALWAYS) {
            kept.add(at_s, requests.min(limit.sum(&(at_s..at_s + 1))));
        }
        kept
    }

    /// Only the last `requests`.
    pub(super) fn latest(&self, requests: u64) -> Self {
        let earlier = self.total().saturating_sub(requests);
        let mut kept = Vec::new();
        for bucket in self.0.iter().filter(|bucket| bucket.running_total > earlier) {
            kept.push(Bucket { running_total: bucket.running_total - earlier, ..*bucket });
        }
        Self(kept)
    }

    /// Moves all requests into the last bucket, to save memory.
    pub(super) fn collapse(&mut self) {
        self.0 = self.0.last().copied().into_iter().collect();
    }

    /// The index of the first bucket that starts at `at_s` or later.
    fn index_of(&self, at_s: u64) -> usize {
        self.0.partition_point(|bucket| bucket.start_s < at_s)
    }

    /// The requests in all buckets before `index`.
    fn before(&self, index: usize) -> u64 {
        index.checked_sub(1).map_or(0, |last| self.0[last].running_total)
    }

    /// The start and the requests of each bucket within `time`.
    pub(super) fn buckets(
        &self,
        time: &Range<u64>,
    ) -> impl DoubleEndedIterator<Item = (u64, u64)> + use<'_> {
        (self.index_of(time.start)..self.index_of(time.end)).map(|index| {
            let bucket = self.0[index];
            (bucket.start_s, bucket.running_total - self.before(index))
        })
    }

    pub(crate) fn sum(&self, time: &Range<u64>) -> u64 {
        self.since(time.start).saturating_sub(self.since(time.end))
    }

    pub(crate) fn since(&self, from_s: u64) -> u64 {
        self.total() - self.before(self.index_of(from_s))
    }

    pub(crate) fn total(&self) -> u64 {
        self.before(self.0.len())
    }

    /// Requests per second.
    pub(super) fn rate(&self, time: &Range<u64>) -> f64 {
        self.sum(time) as f64 / seconds(time)
    }

    /// The start of the first bucket with requests at or after `from_s`.
    pub(crate) fn first_from(&self, from_s: u64) -> Option<u64> {
        self.0.get(self.index_of(from_s)).map(|bucket| bucket.start_s)
    }

    pub(crate) fn last(&self) -> Option<u64> {
        self.0.last().map(|bucket| bucket.start_s)
    }

    /// The end of the last bucket before `end_s`, or 0.
    pub(super) fn end_before(&self, end_s: u64) -> u64 {
        self.buckets(&(0..end_s)).next_back().map_or(0, |(at_s, _)| at_s + STEP_S)
    }

    /// The shortest time up to `end_s` that has at least this many `requests` and `seconds`. With
    /// too few requests, it begins at 0.
    pub(super) fn stretch(&self, end_s: u64, requests: u64, seconds: u64) -> Range<u64> {
        let Some(earlier) = self.sum(&(0..end_s)).checked_sub(requests) else { return 0..end_s };
        let first = self.0.partition_point(|bucket| bucket.running_total <= earlier);
        self.0[first].start_s.min(end_s.saturating_sub(seconds))..end_s
    }

    /// The time that shows how often requests usually came. It ends with the last of them before
    /// `end_s`, and is empty if there is none.
    pub(super) fn usual(&self, end_s: u64) -> Range<u64> {
        let time = self.stretch(self.end_before(end_s), SAMPLE, MINUTE_S);
        let from_s = time.start.max(time.end.saturating_sub(USUAL_MAX_S));
        self.first_from(from_s).unwrap_or(time.end).min(time.end)..time.end
    }

    /// Up to `length_s` before the bucket that ends at `end_s`. Traffic may have changed in the middle
    /// of that bucket, and have begun in the middle of its first one, so neither is included.
    pub(super) fn whole_buckets_before(&self, end_s: u64, length_s: u64) -> Range<u64> {
        let first_whole_s = self.first_from(0).unwrap_or(end_s) + STEP_S;
        let end_s = end_s.saturating_sub(STEP_S);
        end_s.saturating_sub(length_s).max(first_whole_s)..end_s
    }

    /// Whether the next request was overdue at `at_s`: the gap since the last one is as long as
    /// [`OVERDUE_REQUESTS`] usually take, or longer than `patience_max_s`.
    fn is_overdue(&self, at_s: u64, patience_max_s: u64) -> bool {
        let usual = self.usual(at_s);
        let patience_s = OVERDUE_REQUESTS * seconds(&usual) / (self.sum(&usual) + 1) as f64;
        at_s > usual.end + (patience_s as u64).clamp(PAUSE_S.start, patience_max_s)
    }

    /// Whether the last request before `at_s` is longer ago than the usual rate can explain.
    pub(crate) fn has_stopped(&self, at_s: u64) -> bool {
        self.is_overdue(at_s, PAUSE_S.end)
    }

    /// Whether such requests still come at `at_s`. This is for failures, which get more patience
    /// than successes get in [`Self::has_stopped`], so that neither bursts nor a slow client end a
    /// finding.
    pub(super) fn still_comes(&self, at_s: u64) -> bool {
        let came_within_a_minute = self.end_before(at_s + 1) + MINUTE_S >= at_s + STEP_S;
        came_within_a_minute || !self.is_overdue(at_s, USUAL_MAX_S)
    }
}

fn seconds(time: &Range<u64>) -> f64 {
    time.end.saturating_sub(time.start).max(1) as f64
}
