//! Requests over time, and whether two stretches of time differ by more than chance.

use std::ops::Range;

use latchkey_state::statistics::Width;

/// The width of a bucket, in s.
pub(super) const STEP_S: u64 = Width::TenSeconds.seconds();

/// What is usual follows from at least this many requests, and this many seconds, if there are that many.
const USUAL_REQUESTS: u64 = 40;
pub(super) const USUAL_S: u64 = 120;

/// Requests have stopped once this many should have come. By chance, that happens to one gap in 3,000.
pub(super) const OVERDUE_GAPS: f64 = 8.0;

/// A longer gap is always a pause.
const GAP_MAX_S: u64 = 30 * 60;

/// A difference counts from this many standard deviations on.
const SURE_DEVIATIONS: f64 = 3.5;

/// The buckets that have requests, in their order: each bucket's start in s, and the requests up to its end.
#[derive(Clone, Debug, Default)]
pub(crate) struct Series(Vec<(u64, u64)>);

impl Series {
    pub(crate) fn add(&mut self, at_s: u64, requests: u64) {
        if requests == 0 {
            return;
        }
        let place = self.place(at_s);
        if self.0.get(place).is_none_or(|(start_s, _)| *start_s != at_s) {
            self.0.insert(place, (at_s, self.before(place)));
        }
        self.0[place..].iter_mut().for_each(|(_, total)| *total += requests);
    }

    pub(super) fn join(&mut self, other: &Self) {
        other.buckets(&(0..u64::MAX)).for_each(|(at_s, requests)| self.add(at_s, requests));
    }

    pub(super) fn sum_of<'a>(all: impl IntoIterator<Item = &'a Self>) -> Self {
        let mut buckets: Vec<_> =
            all.into_iter().flat_map(|series| series.buckets(&(0..u64::MAX))).collect();
        buckets.sort_unstable();
        let mut sum = Self::default();
        buckets.into_iter().for_each(|(at_s, requests)| sum.add(at_s, requests));
        sum
    }

    /// Moves all requests into the last bucket, to save memory.
    pub(super) fn collapse(&mut self) {
        self.0 = self.0.last().copied().into_iter().collect();
    }

    fn place(&self, at_s: u64) -> usize {
        self.0.partition_point(|(start_s, _)| *start_s < at_s)
    }

    fn before(&self, place: usize) -> u64 {
        place.checked_sub(1).map_or(0, |last| self.0[last].1)
    }

    /// The start and the requests of each bucket within `time`.
    pub(super) fn buckets(
        &self,
        time: &Range<u64>,
    ) -> impl DoubleEndedIterator<Item = (u64, u64)> + use<'_> {
        (self.place(time.start)..self.place(time.end))
            .map(|place| (self.0[place].0, self.0[place].1 - self.before(place)))
    }

    pub(crate) fn sum(&self, time: &Range<u64>) -> u64 {
        self.before(self.place(time.end)).saturating_sub(self.before(self.place(time.start)))
    }

    pub(crate) fn total(&self) -> u64 {
        self.before(self.0.len())
    }

    /// Requests per second.
    pub(super) fn rate(&self, time: &Range<u64>) -> f64 {
        self.sum(time) as f64 / seconds(time)
    }

    pub(super) fn first_from(&self, from_s: u64) -> Option<u64> {
        self.0.get(self.place(from_s)).map(|(at_s, _)| *at_s)
    }

    pub(crate) fn last(&self) -> Option<u64> {
        self.0.last().map(|(at_s, _)| *at_s)
    }

    /// The last stretch without a pause before `end_s`. It goes back until it `is_enough` in requests and seconds.
    fn stretch(&self, end_s: u64, is_enough: impl Fn(u64, u64) -> bool) -> Option<Range<u64>> {
        let mut buckets = self.buckets(&(0..end_s)).rev();
        let (last_s, mut requests) = buckets.next()?;
        let mut first_s = last_s;
        for (seen, (at_s, more)) in (1..).zip(buckets) {
            // A few buckets say little about the usual gap.
            let pause_s = if seen < 5 {
                GAP_MAX_S
            } else {
                (20 * (last_s - first_s) / seen).clamp(5 * 60, GAP_MAX_S)
            };
            if first_s - at_s > pause_s || is_enough(requests, last_s - first_s) {
                break;
            }
            (first_s, requests) = (at_s, requests + more);
        }
        Some(first_s..last_s + STEP_S)
    }

    /// The time before `end_s` that shows how often requests usually came. It has at least `seconds`, if it can.
    pub(super) fn usual(&self, end_s: u64, seconds: u64) -> Option<Range<u64>> {
        let whole = self.stretch(end_s, |requests, length_s| {
            requests >= USUAL_REQUESTS && length_s >= seconds
        })?;
        // Traffic begins and ends in the middle of a bucket.
        let inner = whole.start + STEP_S..whole.end - STEP_S;
        Some(if self.sum(&inner) > 0 { inner } else { whole })
    }

    /// Since when requests have come without a pause, but not before `from_s`. `None` if they no longer come.
    pub(super) fn going_on(&self, from_s: u64, now_s: u64) -> Option<Range<u64>> {
        let last_s = self.last().filter(|last_s| *last_s >= from_s)?;
        let start_s = self.first_from(
            from_s.max(self.stretch(u64::MAX, |_, length_s| last_s - length_s < from_s)?.start),
        )?;
        let gap_s = 1.0 / self.rate(&(start_s..last_s + STEP_S));
        (now_s <= last_s + patience_s(2.0 * gap_s).max(60)).then_some(start_s..now_s + 1)
    }

    /// Whether requests came more often in `busy` than in `quiet`, by more than chance.
    pub(super) fn is_surely_higher(&self, busy: &Range<u64>, quiet: &Range<u64>) -> bool {
        let common_rate =
            (self.sum(busy) + self.sum(quiet)) as f64 / (seconds(busy) + seconds(quiet));
        let variance = common_rate
            * (1.0 / seconds(busy) + 1.0 / seconds(quiet))
            * self.dispersion([busy, quiet]);
        self.rate(busy) - self.rate(quiet) > SURE_DEVIATIONS * variance.sqrt()
    }

    /// The variance of the buckets as a multiple of their mean: 1 for independent customers, less for a steady job,
    /// and more for bursts.
    fn dispersion(&self, times: [&Range<u64>; 2]) -> f64 {
        // Few buckets prove little, so start from some requests of independent customers.
        let (mut deviations, mut requests) = (20.0, 20.0);
        for time in times {
            let (sum, buckets) = (self.sum(time) as f64, (seconds(time) / STEP_S as f64).ceil());
            deviations += self.buckets(time).map(|(_, count)| (count as f64).powi(2)).sum::<f64>()
                - sum * sum / buckets;
            requests += sum - sum / buckets;
        }
        // Do not trust a variance that may be low by chance.
        (deviations / requests * 2.0).clamp(0.25, 1.0).max(deviations / requests)
    }
}

pub(super) fn seconds(time: &Range<u64>) -> f64 {
    time.end.saturating_sub(time.start).max(1) as f64
}

/// After this long, requests with this usual gap have stopped.
pub(super) fn patience_s(gap_s: f64) -> u64 {
    ((OVERDUE_GAPS * gap_s) as u64).clamp(2 * STEP_S, GAP_MAX_S)
}

/// The end of the buckets that all gateways have reported by `now_s`.
pub(super) const fn reported_until(now_s: u64) -> u64 {
    Width::TenSeconds.start(now_s.saturating_sub(STEP_S / 2))
}
