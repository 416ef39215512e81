//! The counts by which the status compares `bad` requests with `good` ones. `docs/status.md` states
//! the main ones, so that operators can predict a page. They keep no state, so all servers agree.
//!
//! Bad requests are, for example, failures or unguarded ones, and good ones are successes. A
//! [`Series`] counts them in buckets of ten seconds ([`STEP_S`]).

use std::ops::Range;

use super::series::{ALWAYS, HOUR_S, MINUTE_S, SAMPLE, STEP_S, Series};

/// The minutes that the status counts. They are read anew each time, with all their clients.
pub(crate) const RECENT_MINUTES: u64 = 15;

/// A fall of successes counts from this share on. Smaller ones happen for no reason.
const FALLEN_SHARE: f64 = 0.25;

/// How long a time before and after a rise of bad requests is compared. A shorter time shows chance,
/// and a longer one reaches into another time of day.
const COMPARED_S: u64 = 5 * MINUTE_S;

/// Successes have recovered at this share of their usual rate, because chance moves that rate too.
const RECOVERED_SHARE: f64 = 0.9;
/// A recovery must last for this many compared times in a row. A burst of retries fills one or two.
const RECOVERED_TIMES: usize = 3;

/// The fewest bad requests for a finding. Fewer are an accident, or one customer's. It is below 20,
/// to leave room for reports that are on their way.
pub(crate) const ENOUGH: u64 = 12;

/// A finding begins at this share of bad requests, as when one pod in ten is broken.
pub(crate) const FAILING_SHARE: f64 = 0.1;
/// It ends only below this share, so that it does not flicker.
pub(super) const CALM_SHARE: f64 = 0.05;

/// Chance and retries change a rate or a share by less than this factor.
pub(super) const CHANGE: f64 = 3.0;

/// When the bad requests after the last good one began. `None` if they are fewer than [`ENOUGH`],
/// or no longer come.
pub(super) fn in_a_row(bad: &Series, good: &Series, now_s: u64) -> Option<u64> {
    let after_last_good_s = good.end_before(u64::MAX);
    let streak = bad.latest(bad.since(after_last_good_s));
    let since_s = streak.first_from(0)?;
    (streak.total() >= ENOUGH && streak.still_comes(now_s)).then_some(since_s)
}

/// Like [`in_a_row`], but only once the next good request is overdue.
pub(super) fn only_bad(bad: &Series, good: &Series, now_s: u64) -> Option<u64> {
    in_a_row(bad, good, now_s).filter(|_| good.has_stopped(now_s))
}

/// Since when the share of bad requests has not been calm, if it has reached [`FAILING_SHARE`] in
/// that time.
pub(super) fn high_share(bad: &Series, good: &Series, now_s: u64) -> Option<u64> {
    // Go back from now to the last calm moment. If that is now, the range below is empty.
    let mut starts = bad.buckets(&ALWAYS).map(|(at_s, _)| at_s).chain([now_s + 1]);
    let since_s = starts.rfind(|at_s| is_calm(bad, good, at_s.saturating_sub(1)))?;

    for (at_s, _) in bad.buckets(&(since_s..now_s + 1)) {
        let latest = bad.stretch(at_s + 1, ENOUGH, MINUTE_S);
        let are_enough = bad.sum(&(since_s..latest.end)) >= ENOUGH;
        if are_enough && Mix::of(bad, good, &latest).share() >= FAILING_SHARE {
            return Some(since_s);
        }
    }
    None
}

/// Whether the share of bad requests is below [`CALM_SHARE`] at `at_s`, or none come any more.
fn is_calm(bad: &Series, good: &Series, at_s: u64) -> bool {
    let latest = good.stretch(at_s + 1, SAMPLE, MINUTE_S);
    !bad.still_comes(at_s) || Mix::of(bad, good, &latest).share() < CALM_SHARE
}

/// Since when bad requests have had a high share, and [`CHANGE`] times as many for each good one as
/// in the day before.
pub(super) fn rise(bad: &Series, good: &Series, now_s: u64) -> Option<u64> {
    let high_since_s = high_share(bad, good, now_s)?;
    // A share that is high all day can rise too, so the latest requests are compared as well.
    let latest = bad.stretch(now_s + 1, ENOUGH, MINUTE_S);

    [high_since_s, bad.first_from(latest.start)?].into_iter().find(|&since_s| {
        let before = Mix::of(bad, good, &(0..since_s));
        let after = Mix::of(bad, good, &(since_s..u64::MAX));
        before.good >= ENOUGH && after.bad >= ENOUGH && after.is_far_worse_than(before)
    })
}

/// When the day's first bad request came, if it followed [`ENOUGH`] good ones, and as many bad ones
/// have come by now. Their share does not matter.
pub(super) fn new_today(bad: &Series, good: &Series, now_s: u64) -> Option<u64> {
    let first_s = bad.first_from(0)?;
    let is_new = good.sum(&(0..first_s)) >= ENOUGH;
    (is_new && bad.total() >= ENOUGH && bad.still_comes(now_s)).then_some(first_s)
}

/// Since when bad requests have come in place of good ones: they multiplied by [`CHANGE`] just as
/// the good ones ended, and have about their rate.
///
/// A bot that goes on when customers leave for the night does not count, because its rate stays.
pub(super) fn replacement(bad: &Series, good: &Series, now_s: u64) -> Option<u64> {
    let since_s = only_bad(bad, good, now_s)?;
    let usual = good.usual(u64::MAX);
    let began_later = good.has_stopped(since_s);
    if good.sum(&usual) < ENOUGH || began_later {
        return None;
    }

    // The bucket of the last good request has some of both times, so neither range includes it.
    let last_good_s = good.last()?;
    let length_s = (usual.end - usual.start).max(MINUTE_S);
    let before = last_good_s.saturating_sub(length_s)..last_good_s;
    let after = usual.end..now_s.min(usual.end + length_s);

    let have_multiplied = bad.rate(&after) >= CHANGE * bad.rate(&before);
    let keep_pace = CHANGE * bad.rate(&after) >= good.rate(&usual);
    (have_multiplied && keep_pace).then_some(since_s)
}

/// Since when bad requests have come in place of some of the good ones, with a high share.
pub(super) fn partial_replacement(bad: &Series, good: &Series, now_s: u64) -> Option<u64> {
    // A share can be high all day, so the replacement can have begun at any moment since then.
    let high_since_s = high_share(bad, good, now_s)?;
    let mut starts = bad.buckets(&(high_since_s..now_s)).map(|(at_s, _)| at_s);
    starts.find(|&since_s| is_partly_replaced(bad, good, &(since_s..now_s)))
}

/// Whether bad requests multiplied by [`CHANGE`] at the start of `time`, just as the good ones fell.
///
/// A scanner takes no good request away. And if customers leave in the evening, the share of a
/// steady scanner rises, but its rate stays.
fn is_partly_replaced(bad: &Series, good: &Series, time: &Range<u64>) -> bool {
    let usual = good.usual(time.start);
    let compared_s = (usual.end - usual.start).max(COMPARED_S);
    let beginning = time.start..time.end.min(time.start + compared_s);

    // Bad requests that begin long after the last good one, as at night, have replaced nothing.
    if time.start > usual.end + compared_s {
        return false;
    }

    // If no good request was left, the day may have ended, and the other measures judge that. But
    // they end with the next good request, so a total failure counts here once some have returned.
    let began_as_total_failure =
        !good.has_stopped(time.start) && CHANGE * bad.rate(&beginning) >= good.rate(&usual);
    let have_some_returned = !good.has_stopped(time.end);
    if good.has_stopped(beginning.end) && !(began_as_total_failure && have_some_returned) {
        return false;
    }

    // These minutes end with the last good request, so that a restart's gap does not count.
    let before = good.whole_buckets_before(usual.end, compared_s - STEP_S);
    // A few quiet minutes of a scanner are no change, so a longer time counts too. An earlier
    // incident can fill the hour, and an earlier scanner the day, so the lower rate counts.
    let rate_in_last = |length_s| bad.rate(&good.whole_buckets_before(time.start, length_s));
    let everyday_rate = rate_in_last(HOUR_S).min(rate_in_last(u64::MAX));
    let earlier_rate = bad.rate(&(before.start..time.start)).max(everyday_rate);

    let latest = time.end.saturating_sub(compared_s).max(time.start)..time.end;
    let is_high = |part| bad.rate(part) >= CHANGE * earlier_rate;
    let have_multiplied = bad.sum(time) >= ENOUGH && is_high(&beginning) && is_high(&latest);

    let usual_rate = good.rate(&before);
    have_multiplied
        && has_lasting_fall(good, usual_rate, time, compared_s)
        && !has_recovered(good, usual_rate, time, compared_s)
}

/// Whether `successes` were back near their `usual_rate` within `time`, for [`RECOVERED_TIMES`]
/// times `length_s`.
fn has_recovered(successes: &Series, usual_rate: f64, time: &Range<u64>, length_s: u64) -> bool {
    let starts = (time.start..time.end).step_by(length_s as usize);
    let rates: Vec<f64> =
        starts.map(|start_s| successes.rate(&(start_s..start_s + length_s))).collect();

    let is_near_usual = |rate: &f64| *rate >= RECOVERED_SHARE * usual_rate;
    rates.windows(RECOVERED_TIMES).any(|in_a_row| in_a_row.iter().all(is_near_usual))
}

/// Whether `successes` have been below their `usual_rate` throughout `time`, and at least [`SAMPLE`]
/// are missing. Unlike the end of the day, the fall must show within `beginning_s`.
pub(super) fn has_lasting_fall(
    successes: &Series,
    usual_rate: f64,
    time: &Range<u64>,
    beginning_s: u64,
) -> bool {
    let length_s = time.end.saturating_sub(time.start);
    let missing = usual_rate * length_s as f64 - successes.sum(time) as f64;

    let beginning = time.start..time.end.min(time.start + beginning_s);
    let latest = successes.stretch(time.end, SAMPLE, MINUTE_S);
    let is_low = |part| successes.rate(part) <= (1.0 - FALLEN_SHARE) * usual_rate;

    missing >= SAMPLE as f64 && is_low(time) && is_low(&beginning) && is_low(&latest)
}

/// Like [`replacement`], but the bad requests may have begun up to [`RECENT_MINUTES`] before the
/// good ones ended, as in a rollout. Or they began later, as on the morning after a deploy.
pub(super) fn slow_replacement(bad: &Series, good: &Series, now_s: u64) -> Option<u64> {
    let only_bad_since_s = only_bad(bad, good, now_s)?;
    let since_s = high_share(bad, good, now_s)?;
    let last_good_s = good.last()?;

    // At the start of the remembered day, steady bad requests seem to begin too.
    let are_new = last_good_s <= since_s || good.sum(&(0..since_s)) >= SAMPLE;
    let have_ended_good_ones = last_good_s <= since_s + RECENT_MINUTES * MINUTE_S;
    let usual_rate = good.rate(&good.usual(since_s + STEP_S));
    let keep_pace = CHANGE * bad.rate(&(only_bad_since_s..now_s)) >= usual_rate;
    (are_new && have_ended_good_ones && keep_pace).then_some(since_s)
}

/// A [`slow_replacement`] in which the good requests had fallen by [`FALLEN_SHARE`] before they
/// ended. A bot that begins late in the day takes none of them away.
pub(super) fn rollout(bad: &Series, good: &Series, now_s: u64) -> Option<u64> {
    let since_s = slow_replacement(bad, good, now_s)?;
    let overlap = since_s..good.last()?;
    let usual_rate = good.rate(&good.usual(since_s));
    (!overlap.is_empty() && good.rate(&overlap) <= (1.0 - FALLEN_SHARE) * usual_rate)
        .then_some(since_s)
}

/// The numbers of bad and good requests in some time.
#[derive(Clone, Copy)]
pub(crate) struct Mix {
    pub(crate) bad: u64,
    pub(crate) good: u64,
}

impl Mix {
    pub(super) fn of(bad: &Series, good: &Series, time: &Range<u64>) -> Self {
        Self { bad: bad.sum(time), good: good.sum(time) }
    }

    pub(super) fn share(self) -> f64 {
        self.bad as f64 / (self.bad + self.good).max(1) as f64
    }

    /// Whether there are [`CHANGE`] times as many bad requests for each good one as in `other`.
    /// Unlike a share, that number can still triple if half of all requests are bad.
    fn is_far_worse_than(self, other: Self) -> bool {
        self.bad as f64 * other.good as f64 >= CHANGE * other.bad as f64 * self.good as f64
    }
}
