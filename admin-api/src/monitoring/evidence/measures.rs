//! Three ways to compare `bad` requests with `good` ones. Each returns since when it holds. They keep no state, so all
//! servers agree.

use std::ops::Range;

use super::series::{ALWAYS, MINUTE_S, STEP_S, Series, USUAL_S, is_surely_over, reported_until};

/// Fewer requests are an accident, or one customer's. Below 20, this leaves room for reports that are on their way.
pub(crate) const ENOUGH: u64 = 12;

/// A finding begins at one broken pod in ten. It ends at half of that, so that it does not flicker.
const FAILING_SHARE: f64 = 0.1;
const CALM_SHARE: f64 = 0.05;
/// If a fifth fails, this many successes look calm less than once in 1,000 times.
const CALM_SUCCESSES: u64 = 50;
/// A busy rule has enough failures in a minute, and a small shop needs up to two hours.
const WINDOWS_IN_MINUTES: [u64; 8] = [1, 2, 4, 8, 16, 32, 64, 128];

/// Chance and retries change a rate or a share by less than this factor.
const CHANGE: f64 = 3.0;
/// Traffic falls by less than this share for no reason.
const FALLEN_SHARE: f64 = 0.25;
/// Only the first buckets of a rise are judged, because traffic changes with the time of day.
const JUDGED_BUCKETS: usize = 30;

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
    let moments = (now_s.saturating_sub(USUAL_S.end)..=now_s).rev().step_by(STEP_S as usize);
    let troubled: Vec<_> =
        moments.take_while(|at_s| bad.total() >= ENOUGH && !is_calm(*at_s)).collect();
    let since_s = bad.first_from(troubled.last()?.saturating_sub(STEP_S))?;
    let is_high = |at_s: u64, minutes: u64| {
        let window = at_s.saturating_sub(minutes * MINUTE_S)..at_s + 1;
        let failed = bad.sum(&(window.start.max(since_s)..window.end));
        let all = failed + good.sum(&window);
        failed >= ENOUGH
            && failed as f64 >= FAILING_SHARE * all as f64
            && is_surely_over(CALM_SHARE, failed, all)
    };
    let was_high = |at_s| WINDOWS_IN_MINUTES.iter().any(|minutes| is_high(at_s, *minutes));
    troubled.into_iter().any(was_high).then_some(since_s)
}

/// Bad requests that have at least doubled, and still come.
pub(super) struct Rise {
    pub(super) since_s: u64,
    /// Whether good requests fell at that time. A bot takes none away, and the end of the day adds no bad ones.
    pub(super) replaces_good: bool,
}

/// Bad requests that `look_honest` can also replace a handful of good ones, or those of the evening before.
pub(super) fn rise(bad: &Series, good: &Series, look_honest: bool, now_s: u64) -> Option<Rise> {
    if bad.total() < ENOUGH || !bad.still_comes(now_s) {
        return None;
    }
    let share_now = share(bad, good, &bad.stretch(now_s + 1, ENOUGH, MINUTE_S));
    let since_s = onset(bad, good, share_now / CHANGE)?;
    let before = good.usual(since_s.max(good.first_from(0)? + STEP_S));
    let judged = bad.buckets(&(since_s + STEP_S..reported_until(now_s))).take(JUDGED_BUCKETS);
    let ends: Vec<_> = judged.map(|(at_s, _)| at_s + STEP_S).collect();
    let mut after = since_s + STEP_S..*ends.last()?;
    let bad_before = bad.rate(&(before.start..before.end.min(since_s)));
    let is_sure = bad.is_surely_higher(&after, &before);
    let has_doubled = bad_before == 0.0 || is_sure && bad.rate(&after) >= 2.0 * bad_before;
    let is_over = share_now < share(bad, good, &after) / CHANGE;
    if !has_doubled || is_over || bad.since(since_s) < ENOUGH || before.start > since_s {
        return None;
    }

    // Good requests that have gone on next to the bad ones may end later, for the night.
    let together = after.start..good.end_before(after.end) - STEP_S;
    if good.sum(&together) >= ENOUGH {
        after = together;
    }
    let was_busy = good.sum(&before) >= ENOUGH && !good.has_stopped(since_s);
    let has_stopped = good.sum(&(after.start..good.last()?)) < ENOUGH && good.has_stopped(now_s);
    let mut firsts = ends.iter().map(|end_s| after.start..after.end.min(*end_s));
    let has_fallen = firsts.any(|first| good.is_surely_higher(&before, &first));
    let fall = good.rate(&before) - good.rate(&after);
    let replaces_good = (was_busy && (has_stopped || has_fallen) || look_honest && has_stopped)
        && fall >= FALLEN_SHARE * good.rate(&before)
        && fall <= CHANGE * (bad.rate(&after) - bad_before);
    (replaces_good || is_sure).then_some(Rise { since_s, replaces_good })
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
