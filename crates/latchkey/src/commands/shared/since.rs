//! `--since` takes a time or an age in each command. The admin API wants microseconds, minutes or a
//! day.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use latchkey_api::statistics::HISTORY_MINUTES;
use latchkey_core::time::{SECOND, StoreTime};

/// The server keeps rejected keys and outages for a day.
const MINUTES_MAX: u64 = 1440;

/// A time or an age.
pub(crate) fn time(given: &str) -> Result<StoreTime, &'static str> {
    let invalid = "write a time in UTC such as 2026-05-04T14:00:00Z, or an age such as 2h";
    let time = match humantime::parse_duration(given) {
        Ok(age) => SystemTime::now().checked_sub(age).ok_or(invalid)?,
        Err(_) => humantime::parse_rfc3339(given).map_err(|_| invalid)?,
    };
    let since_epoch = time.duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
    u64::try_from(since_epoch.as_micros()).map(StoreTime).map_err(|_| invalid)
}

/// The same for the end of a period. People see whole seconds, so the last second counts in full. A
/// time with a fraction, as in the commands that we print, is exact.
pub(crate) fn until(given: &str) -> Result<StoreTime, &'static str> {
    let at = time(given)?;
    let has_fraction = humantime::parse_rfc3339(given).is_ok() && given.contains('.');
    if has_fraction {
        return Ok(at);
    }
    Ok(StoreTime::from_unix_s(at.unix_s()).plus(SECOND - Duration::from_micros(1)))
}

/// How many minutes reach back to a time or an age within the last day.
pub(crate) fn minutes(given: &str) -> Result<u64, &'static str> {
    minutes_within(given, MINUTES_MAX)?.ok_or("choose a time within the last 24 hours")
}

/// The same within the time for which the server keeps statistics.
pub(crate) fn history_minutes(given: &str) -> Result<u64, &'static str> {
    minutes_within(given, HISTORY_MINUTES)?.ok_or("choose a time within the last 30 days")
}

/// How many minutes ago the `given` time or age is, rounded up. `None` if that is not between 1 and
/// `minutes_max`.
fn minutes_within(given: &str, minutes_max: u64) -> Result<Option<u64>, &'static str> {
    let age = match humantime::parse_duration(given) {
        Ok(age) => age,
        Err(_) => {
            (UNIX_EPOCH + Duration::from_micros(time(given)?.0)).elapsed().unwrap_or_default()
        }
    };
    let minutes = age.as_secs().div_ceil(60);
    Ok((1..=minutes_max).contains(&minutes).then_some(minutes))
}

/// The day of a time or an age, in UTC.
pub(crate) fn day(given: &str) -> Result<String, &'static str> {
    let time = UNIX_EPOCH + Duration::from_micros(time(given)?.0);
    let mut text = humantime::format_rfc3339_seconds(time).to_string();
    text.truncate("2026-11-01".len());
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_period_ends_with_its_last_second_unless_the_time_has_a_fraction() {
        assert_eq!(until("1970-01-01T00:00:07Z"), Ok(StoreTime(7_999_999)));
        for at_us in [7_000_000, 7_000_001, 7_250_000] {
            assert_eq!(until(&crate::text::exact_time(StoreTime(at_us))), Ok(StoreTime(at_us)));
        }
    }
}
