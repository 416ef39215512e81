//! A statistical test for the status page: whether bad requests (failed or unguarded) have replaced good ones. The bad
//! ones must have grown when, and by about as much as, the good ones have fallen.
//!
//! That tells customers in trouble from bots. A scanner adds requests, and takes none away. The end of a working
//! day takes requests away, and adds none.

use std::ops::Range;

use super::series::{OVERDUE_GAPS, STEP_S, Series, USUAL_S, patience_s, reported_until, seconds};

/// Fewer further requests are chance, or one customer's.
pub(super) const GROWN_MIN: u64 = 10;

/// "About as much" allows this factor in each direction, for retries and for chance.
const FACTOR_MAX: f64 = 3.0;

/// The stretches in which a part of the requests is looked for, in s. Little traffic needs the longer ones.
const PART_WINDOWS_S: [u64; 3] = [60, 240, 960];

/// Good requests that have stopped.
pub(super) struct Stop {
    /// The end of their last bucket.
    pub(super) at_s: u64,
    pub(super) usual: Range<u64>,
    /// Their usual gap, in s.
    pub(super) gap_s: f64,
}

/// Two kinds of requests, of which one may replace the other.
pub(super) struct Shift<'a> {
    pub(super) good: &'a Series,
    pub(super) bad: &'a Series,
    pub(super) now_s: u64,
}

impl Stop {
    /// `None` unless the next request is overdue.
    pub(super) fn of(good: &Series, now_s: u64) -> Option<Self> {
        let at_s =
            good.last().map(|last_s| last_s + STEP_S).filter(|at_s| now_s >= at_s + 3 * STEP_S)?;
        let usual = good.usual(at_s, USUAL_S)?;
        let gap_s = seconds(&usual) / (good.sum(&usual) + 1) as f64;
        (now_s >= at_s + patience_s(gap_s)).then_some(Self { at_s, usual, gap_s })
    }

    /// Whether something that began at `from_s` began as these requests ended.
    pub(super) fn is_near(&self, from_s: u64) -> bool {
        from_s <= self.at_s + patience_s(self.gap_s)
    }
}

impl Shift<'_> {
    /// Since when the bad requests have replaced all good ones. With `after_pause`, they may also have begun later,
    /// as on the morning after a deploy.
    ///
    /// Only the first minutes are compared, so the finding lasts when traffic changes with the time of day.
    pub(super) fn whole(&self, stop: &Stop, after_pause: bool) -> Option<u64> {
        let run = self.bad.going_on(stop.at_s, self.now_s)?;
        let right_away = self
            .bad
            .first_from(stop.at_s)
            .filter(|first_s| stop.is_near(*first_s))
            .map(|_| stop.at_s);
        let later = (after_pause && self.bad.sum(&stop.usual) == 0).then_some(run.start);
        right_away.into_iter().chain(later).find(|from_s| {
            [12.0, 20.0, 30.0, 60.0].into_iter().any(|gaps| {
                let length_s = ((gaps * stop.gap_s.max(2.0)) as u64).next_multiple_of(STEP_S);
                let after = *from_s..(from_s + length_s).min(reported_until(self.now_s));
                seconds(&after) >= (OVERDUE_GAPS * stop.gap_s).max(40.0)
                    && self.has_happened(stop.at_s, &after)
            })
        })
    }

    /// The start of a stretch in which the bad requests have replaced at least a third of the good ones, and still do.
    pub(super) fn part(&self) -> Option<u64> {
        let end_s = reported_until(self.now_s);
        let run = self.bad.going_on(0, self.now_s)?;
        let onset =
            PART_WINDOWS_S.map(|length_s| run.start..(run.start + length_s * 3 / 2).min(end_s));
        let latest = PART_WINDOWS_S.map(|length_s| end_s.saturating_sub(length_s)..end_s);
        let has_shifted = |after: &Range<u64>| {
            let rate = self.bad.rate(after);
            let edge_s = ((20.0 / rate) as u64).clamp(30, 480).next_multiple_of(STEP_S);
            let is_alike = |edge: Range<u64>| {
                let (good, usual) =
                    (self.good.sum(&edge) as f64, self.good.rate(after) * seconds(&edge));
                2.0 * self.bad.rate(&edge) >= rate
                    && good > 0.0
                    && (good - usual).abs() <= usual / 5.0 + 2.0 * usual.sqrt()
            };
            self.bad.sum(after) >= 2 * GROWN_MIN
                && seconds(after) >= 60.0
                && is_alike(end_s.saturating_sub(edge_s)..end_s)
                && is_alike(after.start..after.start + edge_s)
                && self.has_happened(after.start + STEP_S, after)
        };
        onset.into_iter().chain(latest).find(has_shifted).map(|after| after.start)
    }

    /// Compares `after` with ever earlier stretches before `end_s`, because a rollout moves requests bit by bit.
    fn has_happened(&self, mut end_s: u64, after: &Range<u64>) -> bool {
        let (Self { good, bad, .. }, first_end_s) = (self, end_s);
        let (bad_now, mut latest_fall) = (bad.rate(after), None);
        while bad.sum(after) >= GROWN_MIN
            && let Some(usual) = good.usual(end_s, USUAL_S.max((first_end_s - end_s) / 2))
        {
            let (good_then, bad_then) = (good.rate(&usual), bad.rate(&baseline(bad, &usual)));
            let (is_latest, has_stopped) = (end_s == first_end_s, good.sum(after) == 0);
            // A handful of requests says little about their rate.
            let is_handful = good.sum(&usual) < GROWN_MIN;
            let is_short = usual.end <= usual.start + STEP_S;
            let has_paused = usual.end + 2 * STEP_S + patience_s(1.0 / good_then) < end_s;
            if has_paused || (is_handful || is_short) && !(is_latest && has_stopped) {
                return false;
            }
            let (fallen, grown) = (good_then - good.rate(after), growth(bad, &usual, after));
            // Clients whose new path fails try each payment several times.
            let factor = if is_handful {
                5.0 * FACTOR_MAX
            } else if has_stopped && bad_then == 0.0 {
                1.6 * FACTOR_MAX
            } else {
                FACTOR_MAX
            };
            let is_as_much = grown * seconds(after) >= GROWN_MIN as f64
                && (fallen / FACTOR_MAX..=fallen * factor).contains(&grown);
            let has_fallen =
                has_stopped || 3.0 * fallen >= good_then && good.is_surely_higher(&usual, after);
            let was_under_way =
                2.0 * *latest_fall.get_or_insert(fallen) <= fallen && 2.0 * bad_then <= bad_now;
            if is_as_much && has_fallen && (is_latest || was_under_way) {
                return true;
            }
            // Back then, only one of the two was different. So one did not replace the other.
            if 5.0 * bad_then < bad_now || has_fallen && FACTOR_MAX * fallen >= bad_now {
                return false;
            }
            end_s = usual.start;
        }
        false
    }
}

/// By how many requests a second `bad` has grown from `usual` to `after`. 0 if that may be chance.
pub(super) fn growth(bad: &Series, usual: &Range<u64>, after: &Range<u64>) -> f64 {
    let usual = baseline(bad, usual);
    let (then, now) = (bad.rate(&usual), bad.rate(after));
    let has_grown = now > 5.0 * then || now > 1.25 * then && bad.is_surely_higher(after, &usual);
    if has_grown { now - then } else { 0.0 }
}

/// The stretch that shows how often `bad` ran next to the good requests of the time `usual`. What began only shortly
/// before their end has run next to them too.
fn baseline(bad: &Series, usual: &Range<u64>) -> Range<u64> {
    // A single bucket may have the change in it.
    let end_s = if usual.end <= usual.start + STEP_S { usual.start } else { usual.end };
    let long = usual.start.min(end_s.saturating_sub(2 * USUAL_S))..end_s;
    let since_first =
        bad.first_from(long.start).unwrap_or(end_s).min(end_s.saturating_sub(2 * STEP_S))..end_s;
    let whole = if bad.sum(&since_first) >= 3 { since_first } else { long };
    let late = end_s - ((whole.end - whole.start) / 4).next_multiple_of(STEP_S)..end_s;
    if bad.sum(&late) >= GROWN_MIN && bad.rate(&late) > 1.5 * bad.rate(&whole) {
        late
    } else {
        whole
    }
}
