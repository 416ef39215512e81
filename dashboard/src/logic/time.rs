//! Times and numbers, for people.

pub use latchkey_api::text::{count, size, span};

/// How long `at_us` is ago at `now_us`. Clocks differ a little: the future is now.
#[must_use]
pub fn age(at_us: u64, now_us: u64) -> String {
    span(now_us.saturating_sub(at_us))
}

/// The time from `now_us` until `at_us`, if that is in the future.
#[must_use]
pub fn left(at_us: u64, now_us: u64) -> Option<String> {
    at_us.checked_sub(now_us).filter(|left| *left > 0).map(span)
}

/// The time of day, of seconds since the Unix epoch.
#[must_use]
pub fn clock(at_s: u64) -> String {
    format!("{:02}:{:02}:{:02}", at_s / 3_600 % 24, at_s / 60 % 60, at_s % 60)
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: u64 = 1_000_000;

    #[test]
    fn spans_have_at_most_two_units() {
        assert_eq!(span(0), "0 s");
        assert_eq!(span(59 * S + 999_999), "59 s");
        assert_eq!(span(60 * S), "1 min");
        assert_eq!(span(200 * S), "3 min 20 s");
        assert_eq!(span(3_600 * S), "1 h");
        assert_eq!(span(7_500 * S), "2 h 5 min");
        assert_eq!(span(86_400 * S * 2 + 3_600 * S * 4 + 59 * S), "2 d 4 h");
    }

    #[test]
    fn a_future_time_has_no_age() {
        assert_eq!(age(5 * S, 3 * S), "0 s");
        assert_eq!(left(5 * S, 3 * S).as_deref(), Some("2 s"));
        assert_eq!(left(3 * S, 3 * S), None);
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
