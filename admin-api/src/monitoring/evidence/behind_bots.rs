//! Finds an incident that a bot hides, where both share one client's name.
//!
//! Say that a card tester gets declines from 11:55 on, and the provider declines everybody from
//! 12:00 on. The rise of declines began at 11:55 and took no successes away, so it looks harmless.
//! This check therefore starts from the other side. It finds the moments at which good requests
//! fell, and asks whether the bad ones changed at the same moment. A bot's rate does not change
//! when customers leave for the night.
//!
//! A *window* is the time that [`CALM_SUCCESSES`] good requests took before a fall, and at least a
//! minute.

use std::ops::Range;

use super::measures::{CALM_SUCCESSES, CHANGE, ENOUGH, FALLEN_SHARE, REPORTED_S, has_fallen};
use super::series::{MINUTE_S, STEP_S, Series};

/// How many windows after a fall are judged. One window cannot tell a burst from a steady flow, and
/// after many of them, traffic has changed with the time of day.
const JUDGED_WINDOWS: Range<u64> = 2..5;

/// The first time from `rise_s` on at which a steady flow of bad requests took the place of good
/// ones, unless that is over. Bad requests have risen sharply at `rise_s`.
pub(super) fn hidden_onset(bad: &Series, good: &Series, rise_s: u64, now_s: u64) -> Option<u64> {
    for (at_s, _) in bad.buckets(&(rise_s..now_s)) {
        let Some(fall) = Fall::at(at_s, good, rise_s, now_s) else { continue };
        if fall.is_explained_by(bad) && !fall.is_over(bad, good) {
            return Some(at_s);
        }
    }
    None
}

/// A fall of good requests. Rates are per second.
struct Fall {
    window_s: u64,
    /// The last window before the fall. If the rise began within that window, the range starts at
    /// the rise.
    before: Range<u64>,
    /// The judged windows. They begin after the fall's own bucket, which has some of both times.
    after: Range<u64>,
    usual_rate: f64,
    lost_rate: f64,
}

impl Fall {
    /// `None` if `good` requests did not fall at `at_s`, or if it is too early to say.
    fn at(at_s: u64, good: &Series, rise_s: u64, now_s: u64) -> Option<Self> {
        // The end of a total incident is no fall, even if traffic is now lower than before it.
        if good.has_stopped(at_s) {
            return None;
        }

        let mut before = good.stretch(at_s, CALM_SUCCESSES, MINUTE_S);
        let window_s = before.end - before.start;
        if before.contains(&rise_s) {
            before.start = rise_s;
        }

        let start_s = at_s + STEP_S;
        let reported_s = now_s.saturating_sub(REPORTED_S) / STEP_S * STEP_S;
        let after = start_s..reported_s.min(start_s + JUDGED_WINDOWS.end * window_s);
        if after.end < start_s + JUDGED_WINDOWS.start * window_s {
            return None;
        }

        let usual = good.usual(at_s);
        let usual_rate = good.rate(&usual);
        let lost_rate = usual_rate - good.rate(&after);

        // The rate after `at_s` is also lower if the fall comes only a little later.
        let mut ends = (start_s..at_s + window_s).step_by(STEP_S as usize);
        let is_later = ends.any(|end_s| good.rate(&(at_s..end_s)) > usual_rate - lost_rate / 2.0);
        if is_later || !has_fallen(good, &usual, &after, FALLEN_SHARE) {
            return None;
        }
        Some(Self { window_s, before, after, usual_rate, lost_rate })
    }

    /// Whether each window after the fall has about as many new `bad` requests as good ones are
    /// lost. Bursts cannot pass for that, because the windows between them are quiet.
    fn is_explained_by(&self, bad: &Series) -> bool {
        let windows = stretches(&self.after, self.window_s);
        let quietest_rate = windows.map(|window| bad.rate(&window)).fold(f64::INFINITY, f64::min);

        let added_rate = if self.has_bot_ended(bad) {
            quietest_rate
        } else if bad.is_surely_higher(&self.after, &self.before) {
            quietest_rate - bad.rate(&self.before)
        } else {
            return false;
        };
        (self.lost_rate / CHANGE..=self.lost_rate * CHANGE).contains(&added_rate)
    }

    /// Whether a bot stopped around the fall: `bad` requests were more frequent before it, or had a
    /// longer pause than any after it.
    fn has_bot_ended(&self, bad: &Series) -> bool {
        // A bot may give up only some time after the fall.
        let late = self.after.end - JUDGED_WINDOWS.start * self.window_s..self.after.end;
        let was_faster = bad.is_surely_higher(&self.before, &late)
            && stretches(&late, self.window_s)
                .all(|window| bad.rate(&window) < bad.rate(&self.before));

        let pause = bad.end_before(self.before.end)..self.before.end;
        let has_paused = bad.is_surely_higher(&self.after, &pause)
            && stretches(&self.after, pause.end - pause.start).all(|time| bad.sum(&time) > 0);
        was_faster || has_paused
    }

    /// Whether `good` requests have risen again and the incident has ended, in any stretch as long
    /// as `after`.
    fn is_over(&self, bad: &Series, good: &Series) -> bool {
        let since = self.after.start..good.end_before(u64::MAX);
        stretches(&since, self.after.end - self.after.start).any(|time| {
            let have_risen = good.sum(&time) >= ENOUGH && good.is_surely_higher(&time, &self.after);
            have_risen
                && (self.are_back(bad, good, &time) || self.are_few_refused(bad, good, &time))
        })
    }

    /// Whether `good` requests are near their usual rate in this `time`. If `bad` ones have risen
    /// too, only the traffic has grown.
    fn are_back(&self, bad: &Series, good: &Series, time: &Range<u64>) -> bool {
        good.rate(time) >= self.usual_rate - self.lost_rate / CHANGE
            && !bad.is_surely_higher(time, &self.after)
    }

    /// Whether customers get a far smaller share of `bad` answers in this `time` than after the
    /// fall. This shows the end if traffic is now lower than usual.
    fn are_few_refused(&self, bad: &Series, good: &Series, time: &Range<u64>) -> bool {
        let bot_rate = (bad.rate(&self.after) - self.lost_rate).clamp(0.0, bad.rate(&self.before));
        let refused_rate = (bad.rate(time) - bot_rate).max(0.0);
        let refused_share = refused_rate / (refused_rate + good.rate(time));
        refused_share < self.lost_rate / self.usual_rate / CHANGE
    }
}

/// Each stretch of `length_s` within `time` that begins with a bucket.
fn stretches(time: &Range<u64>, length_s: u64) -> impl Iterator<Item = Range<u64>> + use<> {
    let starts = time.start..=time.end.saturating_sub(length_s);
    starts.step_by(STEP_S as usize).map(move |start_s| start_s..start_s + length_s)
}
