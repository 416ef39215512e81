//! The numbers and times of spreadsheets as text. A cell's format decides only how the cell is
//! shown, and often hides the seconds, so the text comes from the cell's value.

use calamine::ExcelDateTime;
use latchkey_core::time::DAY_S;

/// Spreadsheets keep 15 digits of a number.
const EXACT_BELOW: f64 = 1e15;

/// A number as a spreadsheet shows it. A number that has lost digits gets an exponent, as in
/// `1.23457E+15`, by which templates recognise and reject it.
pub(crate) fn number(value: f64) -> String {
    if value.abs() >= EXACT_BELOW {
        return format!("{value:.5E}").replace('E', "E+");
    }
    // Formulas leave errors in the 17th digit.
    format!("{value:.14e}").parse().unwrap_or(value).to_string()
}

/// `2026-12-01T14:02:05`, `2026-12-01` or `14:02:05`. Excel stores a date as its midnight, and a
/// time without a date as a part of day 0.
pub(super) fn excel_time(time: &ExcelDateTime) -> String {
    if time.is_duration() || time.as_f64() < 1.0 {
        return clock(time.as_f64() * DAY_S as f64);
    }
    match time.to_ymd_hms_milli() {
        (year, month, day, 0, 0, 0, _) => format!("{year:04}-{month:02}-{day:02}"),
        (year, month, day, hour, minute, second, _) => {
            format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}")
        }
    }
}

/// `14:02:05` for `PT14H02M05S`, which is how an ods file stores a time without a date.
pub(super) fn ods_time(duration: &str) -> Option<String> {
    let (sign, unsigned) = duration.strip_prefix('-').map_or((1.0, duration), |rest| (-1.0, rest));
    let (days, time) = unsigned.strip_prefix('P')?.split_once('T')?;
    let mut seconds = 0.0;
    if !days.is_empty() {
        seconds += days.strip_suffix('D')?.parse::<f64>().ok()? * DAY_S as f64;
    }
    let mut rest = time;
    for (unit, unit_s) in [('H', 3_600.0), ('M', 60.0), ('S', 1.0)] {
        if let Some((amount, after)) = rest.split_once(unit) {
            seconds += amount.parse::<f64>().ok()? * unit_s;
            rest = after;
        }
    }
    rest.is_empty().then(|| clock(sign * seconds))
}

/// Hours, minutes and whole seconds. A duration can have more than 24 hours.
fn clock(seconds: f64) -> String {
    let sign = if seconds < 0.0 { "-" } else { "" };
    // As a part of a day, 5 s can come back as 4.9999999 s.
    let whole = (seconds.abs() * 1_000.0).round() as u64 / 1_000;
    format!("{sign}{:02}:{:02}:{:02}", whole / 3_600, whole / 60 % 60, whole % 60)
}
