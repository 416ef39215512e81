//! Times and numbers, for people.

use latchkey_api::text::many;
pub use latchkey_api::text::{count, size, span};
use latchkey_api::time::{StoreTime, micros};

/// How long before `now` the time `at` was. Clocks differ a little, so a time in the future
/// counts as now.
#[must_use]
pub fn age(at: StoreTime, now: StoreTime) -> String {
    span(now.since(at))
}

/// The time from `now` until `at`, if that is in the future.
#[must_use]
pub fn left(at: StoreTime, now: StoreTime) -> Option<String> {
    (at > now).then(|| span(at.since(now)))
}

/// The time of day, of seconds since the Unix epoch.
#[must_use]
pub fn clock(at_s: u64) -> String {
    format!("{:02}:{:02}:{:02}", at_s / 3_600 % 24, at_s / 60 % 60, at_s % 60)
}

/// A day in the calendar. Months and days count from 1.
struct Date {
    year: u64,
    month: u64,
    day: u64,
}

impl Date {
    /// Howard Hinnant's `civil_from_days`. Its years begin in March, so that a leap day comes last.
    const fn of(at_s: u64) -> Self {
        let days = at_s / 86_400 + 719_468;
        let day_of_era = days % 146_097;
        let year =
            (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
        let day_of_year = day_of_era - (365 * year + year / 4 - year / 100);
        let months_since_march = (5 * day_of_year + 2) / 153;

        Self {
            year: days / 146_097 * 400 + year + (months_since_march + 2) / 12,
            month: (months_since_march + 2) % 12 + 1,
            day: day_of_year - (153 * months_since_march + 2) / 5 + 1,
        }
    }
}

/// The day, of seconds since the Unix epoch: `Dec 30`.
#[must_use]
pub fn day(at_s: u64) -> String {
    const MONTHS: [&str; 12] =
        ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

    let Date { month, day, .. } = Date::of(at_s);
    let name = usize::try_from(month - 1).ok().and_then(|index| MONTHS.get(index)).unwrap_or(&"");
    format!("{name} {day}")
}

/// The local time of day, after its day unless that is today: `15:23:07` or `Dec 30 15:23:07`.
#[must_use]
pub fn clock_with_day(at: StoreTime, now: StoreTime, to_local: fn(u64) -> u64) -> String {
    let at_s = to_local(at.unix_s());
    let is_today = at_s / 86_400 == to_local(now.unix_s()) / 86_400;
    if is_today { clock(at_s) } else { format!("{} {}", day(at_s), clock(at_s)) }
}

/// A time as commands read it: `2026-12-30T00:47:39.123456Z`.
#[must_use]
pub fn utc(at: StoreTime) -> String {
    let at_s = at.unix_s();
    let Date { year, month, day } = Date::of(at_s);
    format!("{year}-{month:02}-{day:02}T{}.{:06}Z", clock(at_s), at.0 % 1_000_000)
}

/// The name of the local zone at `at_s`: `UTC`, `UTC+1` or `UTC-3:30`.
#[must_use]
pub fn zone(at_s: u64, to_local: fn(u64) -> u64) -> String {
    let local_s = to_local(at_s);
    let sign = if local_s < at_s { '-' } else { '+' };
    let minutes = local_s.abs_diff(at_s) / 60;

    match (minutes / 60, minutes % 60) {
        (0, 0) => "UTC".to_owned(),
        (hours, 0) => format!("UTC{sign}{hours}"),
        (hours, minutes) => format!("UTC{sign}{hours}:{minutes:02}"),
    }
}

/// How long to wait from `now` until `at`, if that is in the future. It rounds up, so nobody
/// acts too early.
#[must_use]
pub fn wait(at: StoreTime, now: StoreTime) -> Option<String> {
    let minutes = micros(at.since(now)).div_ceil(60_000_000);
    (minutes > 0).then(|| format!("Wait {}.", many(minutes, "more minute")))
}

/// The forms in which the server's sentences have a time. `0` stands for any digit.
const TIME_FORMS: [&str; 2] = ["0000-00-00 00:00:00 UTC", "0000-00-00T00:00:00Z"];

/// Replaces each UTC time in `text` with what `write` returns for it, unless that is `None`.
/// `write` gets a time such as `2026-12-30T00:47:39Z`.
///
/// The server's warnings have their times inside the sentence. The audit log keeps these
/// sentences for a year, so the times cannot move to a field of their own.
#[must_use]
pub fn replace_times(text: &str, write: impl Fn(&str) -> Option<String>) -> String {
    let mut replaced = String::new();
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        let length = if let Some(time) = time_at_start(rest)
            && let Some(written) = write(&time.replace(" UTC", "Z").replace(' ', "T"))
        {
            replaced += &written;
            time.len()
        } else {
            replaced.push(first);
            first.len_utf8()
        };
        rest = rest.get(length..).unwrap_or_default();
    }
    replaced
}

/// The start of `text`, if it has one of [`TIME_FORMS`].
fn time_at_start(text: &str) -> Option<&str> {
    for form in TIME_FORMS {
        if let Some(start) = text.get(..form.len())
            && start.bytes().zip(form.bytes()).all(|(byte, wanted)| fits_form(byte, wanted))
        {
            return Some(start);
        }
    }
    None
}

const fn fits_form(byte: u8, wanted: u8) -> bool {
    if wanted == b'0' { byte.is_ascii_digit() } else { byte == wanted }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const S: u64 = 1_000_000;

    #[test]
    fn spans_have_at_most_two_units() {
        assert_eq!(span(Duration::ZERO), "0 s");
        assert_eq!(span(Duration::from_micros(59 * S + 999_999)), "59 s");
        assert_eq!(span(Duration::from_micros(60 * S)), "1 min");
        assert_eq!(span(Duration::from_micros(200 * S)), "3 min 20 s");
        assert_eq!(span(Duration::from_micros(3_600 * S)), "1 h");
        assert_eq!(span(Duration::from_micros(7_500 * S)), "2 h 5 min");
        assert_eq!(span(Duration::from_micros(86_400 * S * 2 + 3_600 * S * 4 + 59 * S)), "2 d 4 h");
    }

    #[test]
    fn a_future_time_has_no_age() {
        assert_eq!(age(StoreTime(5 * S), StoreTime(3 * S)), "0 s");
        assert_eq!(left(StoreTime(5 * S), StoreTime(3 * S)).as_deref(), Some("2 s"));
        assert_eq!(left(StoreTime(3 * S), StoreTime(3 * S)), None);
    }

    #[test]
    fn days_follow_the_calendar() {
        let days = [0, 1_709_251_199, 1_709_251_200, 1_798_675_199].map(day);
        assert_eq!(days, ["Jan 1", "Feb 29", "Mar 1", "Dec 30"]);
    }

    #[test]
    fn commands_get_times_in_utc() {
        let times = [0, 1_709_251_199 * S + 999_999, 1_798_761_599 * S].map(StoreTime).map(utc);
        assert_eq!(
            times,
            [
                "1970-01-01T00:00:00.000000Z",
                "2024-02-29T23:59:59.999999Z",
                "2026-12-31T23:59:59.000000Z"
            ]
        );
    }

    #[test]
    fn a_time_has_its_day_unless_that_is_today_in_the_local_zone() {
        let at_us = 84_600 * S;
        let an_hour_later_us = at_us + 3_600 * S;
        assert_eq!(
            clock_with_day(StoreTime(at_us), StoreTime(an_hour_later_us), |at_s| at_s),
            "Jan 1 23:30:00"
        );
        assert_eq!(
            clock_with_day(StoreTime(at_us), StoreTime(an_hour_later_us), |at_s| at_s + 3_600),
            "00:30:00"
        );
    }

    #[test]
    fn a_zone_is_named_by_its_offset() {
        assert_eq!(zone(86_400, |at_s| at_s), "UTC");
        assert_eq!(zone(86_400, |at_s| at_s + 3_600), "UTC+1");
        assert_eq!(zone(86_400, |at_s| at_s - 12_600), "UTC-3:30");
    }

    #[test]
    fn a_wait_is_rounded_up_to_minutes() {
        assert_eq!(wait(StoreTime(121 * S), StoreTime(0)).as_deref(), Some("Wait 3 more minutes."));
        assert_eq!(wait(StoreTime(S), StoreTime(0)).as_deref(), Some("Wait 1 more minute."));
        assert_eq!(wait(StoreTime(S), StoreTime(S)), None);
    }

    #[test]
    fn both_forms_of_the_servers_times_are_replaced() {
        let text =
            "Büro-7 paid at 2026-12-30 00:47:39 UTC, stays until 2027-01-29T00:42:34Z. 2026-12-30";
        assert_eq!(
            replace_times(text, |utc| Some(format!("<{utc}>"))),
            "Büro-7 paid at <2026-12-30T00:47:39Z>, stays until <2027-01-29T00:42:34Z>. 2026-12-30"
        );
        assert_eq!(replace_times(text, |_| None), text);
    }

    #[test]
    fn numbers_are_readable() {
        assert_eq!(count(0), "0");
        assert_eq!(count(999), "999");
        assert_eq!(count(1_234_567), "1,234,567");
        assert_eq!(size(1_023), "1023 B");
        assert_eq!(size(1_536), "1.5 KiB");
        assert_eq!(size(3 << 20), "3.0 MiB");
    }
}
