//! Parses the date and time formats of providers and spreadsheets.
//!
//! `jiff` does the calendar arithmetic. Its parsers need to know the format, but a cell's format is
//! unknown and can be ambiguous, as in `03/04/2026`.

use jiff::civil::{Date, DateTime, Time};
use jiff::tz::Offset;
use jiff::{SignedDuration, Timestamp};

/// No time is longer, in bytes.
const TEXT_BYTES_MAX: usize = 100;

const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];

/// Which of a date's three parts comes first.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum DateOrder {
    Year,
    Day,
    Month,
}

/// A time whose order of day and month, and whose zone, are still open.
pub(super) struct WrittenTime {
    /// Year, month and day, in the order of the text.
    parts: [DatePart; 3],
    clock: Time,
    /// A day for a date alone, a minute for `14:30`, and so on.
    precision: SignedDuration,
    /// Empty if the text names none.
    pub(super) zone: String,
}

#[derive(Clone, Copy)]
enum DatePart {
    /// One or two digits.
    Short(i8),
    Year(i16),
    MonthName(i8),
}

impl DateOrder {
    pub(super) const ALL: [Self; 3] = [Self::Year, Self::Day, Self::Month];
}

impl WrittenTime {
    /// `None` unless `text` is a valid date in some order.
    pub(super) fn parse(text: &str) -> Option<Self> {
        if text.len() > TEXT_BYTES_MAX {
            return None;
        }
        if text.bytes().all(|byte| byte.is_ascii_digit()) {
            return Self::since_unix_epoch(text);
        }
        let written = match text.split_once(':') {
            Some((up_to_hour, after_hour)) => Self::with_clock(up_to_hour, after_hour)?,
            None => Self {
                parts: date_parts(text)?,
                clock: Time::midnight(),
                precision: SignedDuration::from_hours(24),
                zone: String::new(),
            },
        };
        DateOrder::ALL.iter().any(|order| written.date(*order).is_some()).then_some(written)
    }

    /// The earliest and the latest local time that the text can mean: `14:30` lasts from 14:30:00
    /// to 14:30:59.999999. `None` if the date is invalid in this order.
    pub(super) fn first_and_last_moment(&self, order: DateOrder) -> Option<(DateTime, DateTime)> {
        let first = self.date(order)?.to_datetime(self.clock);
        let last = first.checked_add(self.precision - SignedDuration::from_micros(1)).ok()?;
        Some((first, last))
    }

    fn date(&self, order: DateOrder) -> Option<Date> {
        let [first, second, third] = self.parts;
        let (year, month, day) = match order {
            DateOrder::Year => (first, second, third),
            DateOrder::Day => (third, second, first),
            DateOrder::Month => (third, first, second),
        };
        let year = match year {
            DatePart::Year(year) => year,
            DatePart::Short(year) => 2000 + i16::from(year),
            DatePart::MonthName(_) => return None,
        };
        match (month, day) {
            (DatePart::Short(month) | DatePart::MonthName(month), DatePart::Short(day)) => {
                Date::new(year, month, day).ok()
            }
            _ => None,
        }
    }

    /// Parses a Unix time in seconds (10 digits) or milliseconds (13 digits), as APIs have them.
    fn since_unix_epoch(digits: &str) -> Option<Self> {
        let precision = match digits.len() {
            10 => SignedDuration::from_secs(1),
            13 => SignedDuration::from_millis(1),
            _ => return None,
        };
        let milliseconds = format!("{digits:0<13}").parse().ok()?;
        let time = Offset::UTC.to_datetime(Timestamp::from_millisecond(milliseconds).ok()?);
        Some(Self {
            parts: [
                DatePart::Year(time.year()),
                DatePart::Short(time.month()),
                DatePart::Short(time.day()),
            ],
            clock: time.time(),
            precision,
            zone: "Z".to_owned(),
        })
    }

    /// Parses a date with a time of day. It gets the text before and after the first colon, such as
    /// `2026-03-01 2` and `30:15.250 PM CET`.
    fn with_clock(up_to_hour: &str, after_hour: &str) -> Option<Self> {
        let date = up_to_hour.trim_end_matches(|c: char| c.is_ascii_digit());
        let mut hour: i8 = up_to_hour[date.len()..].parse().ok()?;
        let (minute, mut rest) = leading_digits(after_hour);

        let mut second = 0;
        let mut microsecond = 0;
        let mut precision = SignedDuration::from_mins(1);
        if let Some(after_minute) = rest.strip_prefix(':') {
            let (digits, after_second) = leading_digits(after_minute);
            second = digits.parse().ok()?;
            rest = after_second;
            precision = SignedDuration::from_secs(1);
            if let Some(fraction) = rest.strip_prefix(['.', ',']) {
                let (digits, after_fraction) = leading_digits(fraction);
                // Six decimals are microseconds. Ignore any further digits.
                let digits = &digits[..digits.len().min(6)];
                microsecond = format!("{digits:0<6}").parse::<i32>().ok()?;
                // Each decimal makes the time ten times as precise.
                precision = digits.bytes().fold(precision, |longer, _| longer / 10);
                rest = after_fraction;
            }
        }

        let rest = rest.trim();
        let (word, after_word) = rest.split_once(char::is_whitespace).unwrap_or((rest, ""));
        let half_of_day = word.to_lowercase().replace('.', "");
        let mut zone = rest;
        if half_of_day == "am" || half_of_day == "pm" {
            if !(1..=12).contains(&hour) {
                return None;
            }
            hour = hour % 12 + if half_of_day == "pm" { 12 } else { 0 };
            zone = after_word.trim();
        }

        Some(Self {
            parts: date_parts(date.strip_suffix('T').unwrap_or(date))?,
            clock: Time::new(hour, minute.parse().ok()?, second, microsecond * 1_000).ok()?,
            precision,
            zone: zone.to_owned(),
        })
    }
}

fn leading_digits(text: &str) -> (&str, &str) {
    text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()))
}

fn date_parts(date: &str) -> Option<[DatePart; 3]> {
    let mut parts = Vec::new();
    for word in super::words(date) {
        let is_number = word.bytes().all(|byte| byte.is_ascii_digit());
        parts.push(match word.len() {
            1 | 2 if is_number => DatePart::Short(word.parse().ok()?),
            4 if is_number => DatePart::Year(word.parse().ok()?),
            // A month's name, or its beginning, such as `Mar`.
            3.. => {
                let word = word.to_lowercase();
                let (month, _) = (1..).zip(MONTHS).find(|(_, name)| name.starts_with(&word))?;
                DatePart::MonthName(month)
            }
            _ => return None,
        });
    }
    parts.try_into().ok()
}
