//! The ways in which the status page compares `bad` requests with `good` ones, to tell trouble from
//! chance and from bots. They keep no state, so all servers agree.
//!
//! Bad requests are, for example, failures or unguarded ones, and good ones are successes. A
//! [`Series`] counts them in buckets of ten seconds ([`STEP_S`]). The *onset* is when the bad ones
//! began to rise. A *finding* is a line on the status page.

use std::ops::Range;

use super::Level;
use super::series::{ALWAYS, MINUTE_S, STEP_S, Series};

/// The fewest bad requests for a finding. Fewer are an accident, or one customer's. It is below 20,
/// to leave room for reports that are on their way.
pub(crate) const ENOUGH: u64 = 12;

/// A finding begins at this share of bad requests, as when one pod in ten is broken.
pub(crate) const FAILING_SHARE: f64 = 0.1;
/// It ends only below this share, so that it does not flicker.
pub(super) const CALM_SHARE: f64 = 0.05;
/// Calm is judged over at least this many successes. If a fifth of the requests fail, such a sample
/// looks calm less than once in 1,000 times.
pub(super) const CALM_SUCCESSES: u64 = 50;

/// Chance and retries change a rate or a share by less than this factor.
pub(super) const CHANGE: f64 = 3.0;
/// A fall of good requests counts from this share on. Smaller ones happen for no reason.
pub(super) const FALLEN_SHARE: f64 = 0.25;
/// Only the first buckets of a rise are judged, because traffic changes with the time of day.
const JUDGED_BUCKETS: usize = 30;
/// All gateways have reported a bucket this long after its start. Until then, it looks like a fall.
pub(super) const REPORTED_S: u64 = STEP_S + STEP_S / 2;

/// Two shares differ surely from this log-likelihood ratio on. Chance reaches it about once in
/// 100,000 times, which leaves room for trying each bucket as the onset.
const SURE_LOG_LIKELIHOOD: f64 = 9.0;

/// How serious a rise is, and when it began.
pub(super) struct Rise {
    pub(super) level: Level,
    pub(super) since_s: u64,
}

/// When the bad requests after the last good one began. `None` if they are fewer than [`ENOUGH`],
/// or no longer come.
pub(super) fn in_a_row(bad: &Series, good: &Series, now_s: u64) -> Option<u64> {
    let after_last_good_s = good.end_before(u64::MAX);
    let streak = bad.latest(bad.since(after_last_good_s));
    let since_s = streak.first_from(0)?;
    (streak.total() >= ENOUGH && streak.still_comes(now_s)).then_some(since_s)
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
        if are_enough && share(bad, good, &latest) >= FAILING_SHARE {
            return Some(since_s);
        }
    }
    None
}

/// Whether the share of bad requests is below [`CALM_SHARE`] at `at_s`, or none come any more.
fn is_calm(bad: &Series, good: &Series, at_s: u64) -> bool {
    let latest = good.stretch(at_s + 1, CALM_SUCCESSES, MINUTE_S);
    !bad.still_comes(at_s) || share(bad, good, &latest) < CALM_SHARE
}

/// Since when bad requests have had a high share that is [`CHANGE`] times as high as in the day
/// before. `None` if chance can explain that, or if the share has fallen again.
pub(super) fn sharp_rise(bad: &Series, good: &Series, now_s: u64) -> Option<u64> {
    let mut from_s = high_share(bad, good, now_s)?;
    loop {
        let onset_s = likeliest_onset(bad, good, from_s)?;
        match last_fall(bad, good, onset_s, now_s) {
            // That rise is over, but another may have followed.
            Some(fallen_s) => from_s = fallen_s,
            None => return Some(onset_s),
        }
    }
}

/// The bucket from `from_s` on that best divides the day into a time before and after a sharp rise.
fn likeliest_onset(bad: &Series, good: &Series, from_s: u64) -> Option<u64> {
    let whole_day = Mix::of(bad, good, &ALWAYS);
    let mut onset_s = None;
    let mut largest_ratio = SURE_LOG_LIKELIHOOD;
    for (at_s, _) in bad.buckets(&(from_s..u64::MAX)) {
        let before = Mix::of(bad, good, &(0..at_s));
        let after = Mix::of(bad, good, &(at_s..u64::MAX));
        if after.bad < ENOUGH || !after.exceeds(before, CHANGE) {
            continue;
        }

        let ratio = before.log_likelihood() + after.log_likelihood() - whole_day.log_likelihood();
        if ratio > largest_ratio {
            largest_ratio = ratio;
            onset_s = Some(at_s);
        }
    }
    onset_s
}

/// The last time at which the share of bad requests was back near its level before `onset_s`.
fn last_fall(bad: &Series, good: &Series, onset_s: u64, now_s: u64) -> Option<u64> {
    let usual = Mix::of(bad, good, &(0..onset_s));
    let mut ends = bad.buckets(&(onset_s..now_s)).map(|(at_s, _)| at_s).chain([now_s + 1]);
    ends.rfind(|end_s| {
        let latest = good.stretch(*end_s, CALM_SUCCESSES, MINUTE_S);
        latest.start > onset_s && !Mix::of(bad, good, &latest).exceeds(usual, CHANGE / 2.0)
    })
}

/// Whether bad requests rose at `onset_s`, and good ones fell by at least half as much. A bot adds
/// bad requests, but takes no good ones away. The night takes good ones away, but adds no bad ones.
pub(super) fn takes_place_of(bad: &Series, good: &Series, onset_s: u64, now_s: u64) -> bool {
    let Some(change) = Comparison::around(onset_s, bad, good, now_s) else { return false };

    // The first bucket may be filled only in part.
    let whole_buckets = change.before.start + STEP_S..change.before.end;
    let usual_rate = good.rate(&change.before).max(good.rate(&whole_buckets));

    // If good requests held until they ended, that end may be the night, and does not count.
    let has_fallen_early = has_fallen(good, &change.before, &change.after, FALLEN_SHARE);
    let judged =
        if has_fallen_early { change.after.clone() } else { before_night(good, &change.after) };
    let fall = usual_rate - good.rate(&judged);

    // A bot that comes in bursts may have had its only one in the onset's bucket.
    let bad_rate = bad.rate(&judged).max(bad.rate(&(onset_s..judged.end)));
    let added_rate = bad_rate - change.bad_rate_before();
    change.are_bad_requests_new() && added_rate > 0.0 && 2.0 * fall >= added_rate
}

/// The numbers of bad and good requests in some time.
#[derive(Clone, Copy)]
pub(super) struct Mix {
    pub(super) bad: u64,
    pub(super) good: u64,
}

impl Mix {
    pub(super) fn of(bad: &Series, good: &Series, time: &Range<u64>) -> Self {
        Self { bad: bad.sum(time), good: good.sum(time) }
    }

    /// The requests that are not among `part`.
    pub(super) const fn without(self, part: Self) -> Self {
        Self { bad: self.bad.saturating_sub(part.bad), good: self.good.saturating_sub(part.good) }
    }

    pub(super) fn share(self) -> f64 {
        self.bad as f64 / (self.bad + self.good).max(1) as f64
    }

    /// Whether there are `factor` times as many bad requests for each good one as in `other`.
    /// Unlike a share, that number can still triple if half of all requests are bad.
    pub(super) fn exceeds(self, other: Self, factor: f64) -> bool {
        self.bad > 0
            && self.bad as f64 * other.good as f64 >= factor * other.bad as f64 * self.good as f64
    }

    /// How well one constant share explains these requests.
    fn log_likelihood(self) -> f64 {
        let all = (self.bad + self.good) as f64;
        let parts = [self.bad, self.good].into_iter().filter(|requests| *requests > 0);
        parts.map(|requests| requests as f64 * (requests as f64 / all).ln()).sum()
    }
}

/// Whether bad requests have doubled, and still come. `None` if they are not even worth a note.
///
/// A rise is urgent if any of the `goods` fell at that time. Neither sign is enough alone: a bot
/// adds bad requests but takes no good ones away, and the end of the day takes good ones away but
/// adds no bad ones. The first of the `goods` are the rule's successes, and the others its
/// clients'.
///
/// If the bad requests `may_be_customers`, and not a bot, they get at least a note even if they
/// have replaced only a handful of good ones, or those of the evening before.
pub(super) fn rise(
    bad: &Series,
    goods: &[&Series],
    may_be_customers: bool,
    now_s: u64,
) -> Option<Rise> {
    let good = *goods.first()?;
    let share_now = share(bad, good, &bad.stretch(now_s + 1, ENOUGH, MINUTE_S));
    let since_s = onset(bad, good, share_now / CHANGE)?;
    if !bad.still_comes(now_s) {
        return None;
    }
    let change = Comparison::around(since_s, bad, good, now_s)?;

    let is_over = share_now < share(bad, good, &change.after) / CHANGE;
    let has_baseline = change.before.start <= since_s;
    let is_rise = change.has_doubled() && !is_over && bad.since(since_s) >= ENOUGH && has_baseline;
    if !is_rise {
        // Bad requests can also replace good ones so slowly that there is no rise. In the end only
        // bad ones come, as in a night with a scanner. So that gets at most a note.
        let since_s = in_a_row(bad, good, now_s)?;
        let is_worth_a_note = may_be_customers && good.has_stopped(now_s);
        return is_worth_a_note.then_some(Rise { level: Level::Note, since_s });
    }

    let before = good.usual(change.after.start).start..change.after.start;
    let has_fewer_successes = has_fallen(good, &before, &change.after, FALLEN_SHARE)
        || (may_be_customers && change.has_ended(good));
    if has_fewer_successes && change.explains_fall_of(good) {
        return Some(Rise { level: Level::Urgent, since_s });
    }
    if goods.iter().any(|series| change.has_replaced(series)) {
        return Some(Rise { level: Level::Urgent, since_s });
    }

    let is_worth_a_note =
        change.is_significant() || (may_be_customers && was_regular(good, since_s));
    is_worth_a_note.then_some(Rise { level: Level::Note, since_s })
}

/// Compares the traffic before and after the onset of bad requests.
struct Comparison<'a> {
    bad: &'a Series,
    onset_s: u64,
    now_s: u64,
    /// The time that shows the usual rate of good requests.
    before: Range<u64>,
    /// The first buckets after the onset's own, as far as all gateways have reported them.
    after: Range<u64>,
}

impl<'a> Comparison<'a> {
    /// `None` if there are no good requests, or no reported bucket after the onset has bad ones.
    fn around(onset_s: u64, bad: &'a Series, good: &Series, now_s: u64) -> Option<Self> {
        let first_good_s = good.first_from(0)?;
        let before = good.usual(onset_s.max(first_good_s + STEP_S));

        let reported = onset_s + STEP_S..now_s.saturating_sub(REPORTED_S);
        let (last_judged_s, _) = bad.buckets(&reported).take(JUDGED_BUCKETS).last()?;
        let after = reported.start..last_judged_s + STEP_S;

        Some(Self { bad, onset_s, now_s, before, after })
    }

    fn bad_rate_before(&self) -> f64 {
        self.bad.rate(&(self.before.start..self.before.end.min(self.onset_s)))
    }

    fn bad_rate_after(&self) -> f64 {
        self.bad.rate(&self.after)
    }

    /// Whether bad requests have risen by more than chance.
    fn is_significant(&self) -> bool {
        self.bad.is_surely_higher(&self.after, &self.before)
    }

    /// Whether bad requests did not come as often already: neither just before the onset, nor in a
    /// time as long as `after`, which a slow bot needs to show itself.
    fn are_bad_requests_new(&self) -> bool {
        let as_long_ago_s = self.onset_s.saturating_sub(self.after.end - self.after.start);
        [self.before.start, as_long_ago_s.min(self.before.start)].into_iter().all(|from_s| {
            let earlier = from_s..self.onset_s;
            self.bad.sum(&earlier) == 0 || self.bad.is_surely_higher(&self.after, &earlier)
        })
    }

    fn has_doubled(&self) -> bool {
        let rate_before = self.bad_rate_before();
        rate_before == 0.0 || (self.is_significant() && self.bad_rate_after() >= 2.0 * rate_before)
    }

    /// Whether `good` requests have fallen, and by no more than the new bad ones can account for.
    fn explains_fall_of(&self, good: &Series) -> bool {
        let usual_rate = good.rate(&good.usual(self.onset_s.max(self.before.end)));
        let fall = usual_rate - good.rate(&self.after);
        let added_bad_rate = self.bad_rate_after() - self.bad_rate_before();
        fall >= FALLEN_SHARE * usual_rate && fall <= CHANGE * added_bad_rate
    }

    /// Whether `good` requests have stopped soon after the onset.
    fn has_ended(&self, good: &Series) -> bool {
        good.since(self.after.start) < ENOUGH && good.has_stopped(self.now_s)
    }

    /// Whether the bad requests have taken the place of regular `good` ones.
    fn has_replaced(&self, good: &Series) -> bool {
        was_regular(good, self.onset_s) && self.has_ended(good) && self.explains_fall_of(good)
    }
}

/// Whether enough `good` requests came before `at_s`, and had not stopped by then.
fn was_regular(good: &Series, at_s: u64) -> bool {
    good.sum(&good.usual(at_s)) >= ENOUGH && !good.has_stopped(at_s)
}

/// Whether the rate of `good` requests within `time` is lower than `before` by at least this
/// `share`. At some moment, the fall must also have been more than chance.
pub(super) fn has_fallen(
    good: &Series,
    before: &Range<u64>,
    time: &Range<u64>,
    share: f64,
) -> bool {
    let after = &before_night(good, time);
    let mut ends = (after.start + STEP_S..=after.end).step_by(STEP_S as usize);

    was_regular(good, time.start)
        && good.rate(after) <= (1.0 - share) * good.rate(before)
        && ends.any(|end_s| good.is_surely_higher(before, &(after.start..end_s)))
}

/// The part of `time` in which to look for a fall. If enough `good` requests have still come, it
/// ends with the last of them, because they may have ended later only because of the night.
fn before_night(good: &Series, time: &Range<u64>) -> Range<u64> {
    let going_on = time.start..good.end_before(time.end).saturating_sub(STEP_S);
    if good.sum(&going_on) >= ENOUGH { going_on } else { time.clone() }
}

/// When bad requests began to have more than this `share` of all requests.
///
/// The *surplus* of a time is how many bad requests have come since then beyond that share. The
/// onset is the time with the largest surplus. The search goes backwards, and stops once the
/// surplus has clearly shrunk, so that it does not reach an earlier incident.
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
    Mix::of(bad, good, time).share()
}
