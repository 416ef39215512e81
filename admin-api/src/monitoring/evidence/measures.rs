//! The ways to compare `bad` requests with `good` ones. They keep no state, so all servers agree.

use std::ops::Range;

use super::Level;
use super::series::{ALWAYS, MINUTE_S, STEP_S, Series};

/// Fewer requests are an accident, or one customer's. Below 20, this leaves room for reports that are on their way.
pub(crate) const ENOUGH: u64 = 12;

/// A finding begins at one broken pod in ten. It ends at half of that, so that it does not flicker.
pub(crate) const FAILING_SHARE: f64 = 0.1;
const CALM_SHARE: f64 = 0.05;
/// If a fifth fails, this many successes look calm less than once in 1,000 times.
pub(super) const CALM_SUCCESSES: u64 = 50;

/// Chance and retries change a rate or a share by less than this factor.
const CHANGE: f64 = 3.0;
/// Traffic falls by less than this share for no reason.
const FALLEN_SHARE: f64 = 0.25;
/// Only the first buckets of a rise are judged, because traffic changes with the time of day.
const JUDGED_BUCKETS: usize = 30;
/// All gateways have reported a bucket this long after its start. Until then, it looks like a fall.
const REPORTED_S: u64 = STEP_S + STEP_S / 2;

/// How serious a rise is, and when it began.
type Rise = (Level, u64);

/// Enough bad requests have come in a row, and still come.
pub(super) fn in_a_row(bad: &Series, good: &Series, now_s: u64) -> Option<u64> {
    let row = bad.latest(bad.since(good.end_before(u64::MAX)));
    row.first_from(0).filter(|_| row.total() >= ENOUGH && row.still_comes(now_s))
}

/// The share of bad requests has been high, and has not been calm since.
pub(super) fn high_share(bad: &Series, good: &Series, now_s: u64) -> Option<u64> {
    let is_calm = |at_s: u64| {
        let latest = good.stretch(at_s + 1, CALM_SUCCESSES, MINUTE_S);
        !bad.still_comes(at_s) || share(bad, good, &latest) < CALM_SHARE
    };
    let mut starts = bad.buckets(&ALWAYS).map(|(at_s, _)| at_s).chain([now_s + 1]);
    let since_s = starts.rfind(|at_s| is_calm(at_s.saturating_sub(1)))?;
    let is_high = |(at_s, _)| {
        let latest = bad.stretch(at_s + 1, ENOUGH, MINUTE_S);
        bad.sum(&(since_s..latest.end)) >= ENOUGH && share(bad, good, &latest) >= FAILING_SHARE
    };
    bad.buckets(&(since_s..now_s + 1)).any(is_high).then_some(since_s)
}

/// Bad requests have doubled, and still come. That is urgent if any of the `goods` fell at that time: a bot takes none
/// away, and the end of the day adds no bad ones. The first of the `goods` are the rule's, and the others its clients'.
/// Bad requests that `look_honest` can also replace a handful of good ones, or those of the evening before.
pub(super) fn rise(bad: &Series, goods: &[&Series], look_honest: bool, now_s: u64) -> Option<Rise> {
    let good = *goods.first()?;
    let share_now = share(bad, good, &bad.stretch(now_s + 1, ENOUGH, MINUTE_S));
    let since_s = onset(bad, good, share_now / CHANGE).filter(|_| bad.still_comes(now_s))?;
    let before = good.usual(since_s.max(good.first_from(0)? + STEP_S));
    let judged =
        bad.buckets(&(since_s + STEP_S..now_s.saturating_sub(REPORTED_S))).take(JUDGED_BUCKETS);
    let after = since_s + STEP_S..judged.last()?.0 + STEP_S;
    let bad_before = bad.rate(&(before.start..before.end.min(since_s)));
    let is_sure = bad.is_surely_higher(&after, &before);
    let has_doubled = bad_before == 0.0 || is_sure && bad.rate(&after) >= 2.0 * bad_before;
    let is_over = share_now < share(bad, good, &after) / CHANGE;
    if !has_doubled || is_over || bad.since(since_s) < ENOUGH || before.start > since_s {
        // A slow drift has no rise, and ends like a night with a scanner.
        let since_s = in_a_row(bad, good, now_s)?;
        return (look_honest && good.has_stopped(now_s)).then_some((Level::Note, since_s));
    }
    let explains = |own: &Series| {
        let usual = own.rate(&own.usual(since_s.max(before.end)));
        let fall = usual - own.rate(&after);
        fall >= FALLEN_SHARE * usual && fall <= CHANGE * (bad.rate(&after) - bad_before)
    };
    let has_ended = |own: &Series| own.since(after.start) < ENOUGH && own.has_stopped(now_s);
    let is_replaced = |own| was_regular(own, since_s) && has_ended(own) && explains(own);
    let is_less = has_fallen(good, &after, FALLEN_SHARE) || look_honest && has_ended(good);
    if is_less && explains(good) || goods.iter().copied().any(is_replaced) {
        return Some((Level::Urgent, since_s));
    }
    (is_sure || look_honest && was_regular(good, since_s)).then_some((Level::Note, since_s))
}

fn was_regular(good: &Series, at_s: u64) -> bool {
    good.sum(&good.usual(at_s)) >= ENOUGH && !good.has_stopped(at_s)
}

/// Whether requests are fewer within `time` than before by this `share`, and at some moment by more than chance.
pub(super) fn has_fallen(good: &Series, time: &Range<u64>, share: f64) -> bool {
    let before = good.usual(time.start).start..time.start;
    // Requests that have gone on may end later, for the night.
    let going_on = time.start..good.end_before(time.end).saturating_sub(STEP_S);
    let after = if good.sum(&going_on) >= ENOUGH { &going_on } else { time };
    let mut ends = (after.start + STEP_S..=after.end).step_by(STEP_S as usize);
    was_regular(good, time.start)
        && good.rate(after) <= (1.0 - share) * good.rate(&before)
        && ends.any(|end_s| good.is_surely_higher(&before, &(after.start..end_s)))
}

/// Since when bad requests have had more than this `share`: going back, the time at which their surplus is largest.
fn onset(bad: &Series, good: &Series, share: f64) -> Option<u64> {
    let mut onset = None;
    let mut largest = 0.0;
    for (at_s, _) in bad.buckets(&ALWAYS).rev() {
        let surplus = bad.since(at_s) as f64 - share * (bad.since(at_s) + good.since(at_s)) as f64;
        if surplus > largest {
            largest = surplus;
            onset = Some(at_s);
        } else if onset.is_some() && surplus < largest - ENOUGH as f64 {
            break;
        }
    }
    onset
}

fn share(bad: &Series, good: &Series, time: &Range<u64>) -> f64 {
    bad.sum(time) as f64 / (bad.sum(time) + good.sum(time)).max(1) as f64
}
