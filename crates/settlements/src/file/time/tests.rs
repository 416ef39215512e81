use std::time::Duration;

use super::*;
use crate::{Cells, encode_file};

/// 2027-01-15T08:00:00Z.
const NOW: StoreTime = StoreTime(1_800_000_000_000_000);

/// The range of the first line of a file with these columns and lines, to the second.
fn first_range(columns: &str, lines: &[&str], time_zone: &str) -> String {
    let mut text = format!("order;status;note;{columns}\n");
    for (number, line) in lines.iter().enumerate() {
        text += &format!("A{number};paid;none;{line}\n");
    }
    let table = Cells::read(&encode_file(text.as_bytes()), "").unwrap().table("").unwrap();
    let choices = SettleChoices { time_zone: time_zone.to_owned(), ..SettleChoices::default() };
    let times = LineTimes::new(&table, &choices, NOW).unwrap();
    match times.and_then(|times| times.range(&table.lines[0])) {
        None => "none".to_owned(),
        Some(TimeRange { earliest, latest }) if latest.since(earliest) < Duration::from_secs(1) => {
            to_the_second(earliest)
        }
        Some(range) => {
            format!("{}..{}", to_the_second(range.earliest), to_the_second(range.latest))
        }
    }
}

#[test]
fn every_way_to_write_a_time_with_its_zone_gives_the_same_second() {
    for (columns, line) in [
        ("created", "2026-12-24T13:30:15Z"),
        ("created", "2026-12-24T14:30:15.250+01:00"),
        ("created", "2026-12-24 05:30:15 -0800"),
        ("created", "2026-12-24 19:00:15 GMT+5:30"),
        ("created", "1798119015"),
        ("created", "1798119015250"),
        ("Created date (UTC)", "2026-12-24 13:30:15"),
        ("Created (Europe/Berlin)", "24.12.2026 14:30:15"),
        ("created_utc", "2026/12/24 13:30:15"),
        ("Date", "Dec 24, 2026 8:30:15 AM EST"),
        ("Date", "24-Dec-2026 1:30:15\u{202f}p.m. UTC"),
        ("Booking Date;TimeZone", "2026-12-24 14:30:15;CET"),
        ("Date;Time;Time Zone", "12/24/2026;05:30:15;Pacific Time (US & Canada)"),
        ("Date;Time;TimeZone", "2026-12-24;1899-12-31T14:30:15;Europe/Berlin"),
        ("Date;Created Datetime;Created Timezone", "2026-12-28;12/24/2026 13:30:15;UTC"),
    ] {
        assert_eq!(first_range(columns, &[line], ""), "2026-12-24T13:30:15Z", "{line}");
    }
}

#[test]
fn what_a_cell_leaves_open_widens_its_range() {
    for (line, wanted) in [
        ("2026-12-24 13:30:15", "2026-12-23T23:30:15Z..2026-12-25T01:30:15Z"),
        ("2026-12-24 13:30:15 Narnia", "2026-12-23T23:30:15Z..2026-12-25T01:30:15Z"),
        ("2026-12-24", "2026-12-23T10:00:00Z..2026-12-25T11:59:59Z"),
        ("2026-12-24 13:30 UTC", "2026-12-24T13:30:00Z..2026-12-24T13:30:59Z"),
        ("05/12/2026 13:30:15 UTC", "2026-05-12T13:30:15Z..2026-12-05T13:30:15Z"),
        ("24/12/26 13:30:15 UTC", "2024-12-26T13:30:15Z..2026-12-24T13:30:15Z"),
        // The Philippines call their zone PST too.
        ("2026-12-24 13:30:15 PST", "2026-12-24T05:30:15Z..2026-12-24T21:30:15Z"),
        ("2026-07-01 13:30:15 CET", "2026-07-01T11:30:15Z..2026-07-01T12:30:15Z"),
        // Clocks showed this twice, because summer time ended.
        ("2026-10-25 02:30:15 Europe/Berlin", "2026-10-25T00:30:15Z..2026-10-25T01:30:15Z"),
    ] {
        assert_eq!(first_range("created", &[line], ""), wanted, "{line}");
    }
}

#[test]
fn other_lines_and_the_calendar_can_prove_the_order_of_day_and_month() {
    let first = "05/12/2026 13:30:15";
    for (other, wanted) in [
        ("24/12/2026 10:00:00", "2026-12-05T13:30:15Z"),
        ("05/24/2026 10:00:00", "2026-05-12T13:30:15Z"),
        ("2026-12-24 10:00:00", "2026-05-12T13:30:15Z..2026-12-05T13:30:15Z"),
    ] {
        assert_eq!(first_range("created", &[first, other], "UTC"), wanted, "{other}");
    }
    // December 2027 is still to come.
    assert_eq!(first_range("created", &["12/01/2027 13:30:15"], "UTC"), "2027-01-12T13:30:15Z");
}

#[test]
fn a_chosen_zone_settles_what_the_file_leaves_open_and_is_a_second_opinion_otherwise() {
    for (line, wanted) in [
        ("2026-12-24 05:30:15", "2026-12-24T13:30:15Z"),
        ("2026-12-24 05:30:15 PST", "2026-12-24T13:30:15Z"),
        ("2026-07-01 06:30:15 PDT", "2026-07-01T13:30:15Z"),
        ("2026-12-24T13:30:15Z", "2026-12-24T13:30:15Z"),
        ("1798119015", "2026-12-24T13:30:15Z"),
        ("2026-12-24 13:30:15 UTC", "2026-12-24T13:30:15Z..2026-12-24T21:30:15Z"),
        ("2026-12-24 13:30:15 IST", "2026-12-24T08:00:15Z..2026-12-24T21:30:15Z"),
        ("2026-12-24 13:30:15 WIB", "2026-12-23T23:30:15Z..2026-12-25T01:30:15Z"),
    ] {
        assert_eq!(first_range("created", &[line], "America/Los_Angeles"), wanted, "{line}");
    }
}

#[test]
fn a_later_event_the_future_and_nonsense_are_not_a_lines_time() {
    for (column, line) in [
        ("Settlement Date", "2026-12-24T13:30:15Z"),
        ("Available On (UTC)", "2026-12-24 13:30:15"),
        ("Date (payout)", "2026-12-24T13:30:15Z"),
        ("created", "2027-01-15T08:00:01Z"),
        ("created", "2026-02-30T13:30:15Z"),
        ("created", "2026-12-24 25:30:15"),
        ("created", "2026-12-24 13:30:15 PM"),
        ("created", "46380.5"),
        ("created", "yesterday"),
    ] {
        assert_eq!(first_range(column, &[line], ""), "none", "{column}: {line}");
    }
}

#[test]
fn the_time_of_the_export_becomes_an_instant_that_is_not_in_the_future() {
    let fixed = |stated: &str, time_zone: &str| {
        let mut choices = SettleChoices {
            exported_at: stated.to_owned(),
            time_zone: time_zone.to_owned(),
            ..SettleChoices::default()
        };
        fix_export_time(&mut choices, NOW.plus(Duration::from_micros(7)))
            .map(|_| choices.exported_at)
    };
    for (stated, time_zone, wanted) in [
        ("now", "", "now"),
        ("2027-01-15T08:00:00.000007Z", "", "2027-01-15T08:00:00.000007Z"),
        ("2027-01-15T08:30+01:00", "", "2027-01-15T07:30:00Z"),
        ("2027-01-15", "Europe/Berlin", "2027-01-14T23:00:00Z"),
    ] {
        assert_eq!(fixed(stated, time_zone).unwrap(), wanted);
    }
    for (stated, time_zone, cause) in [
        ("2027-01-15T08:00:01Z", "", "in the future"),
        ("2027-01-15 07:00", "", "no clear zone"),
        ("2027-01-14 07:00 PST", "", "no clear zone"),
        ("05/12/2026 07:00 UTC", "", "several days"),
        ("this morning", "", "not a time"),
        ("2027-01-15 07:00", "Europe/Narnia", "unknown or ambiguous"),
    ] {
        let Err(FileError::Invalid(why)) = fixed(stated, time_zone) else { panic!("accepted") };
        assert!(why.contains(cause), "{stated}: {why}");
    }
}
