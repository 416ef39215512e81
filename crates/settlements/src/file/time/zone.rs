//! Parses the time zones in payment providers' exports. A name such as `CST` can mean several
//! zones.
//!
//! `wall` is a local time without a zone, as a clock on the wall shows it.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::{Offset, TimeZone};
use latchkey_core::time::StoreTime;

/// Names that are not in the tz database, or mean something else there, with all that they can
/// mean.
///
/// People write `CET` in summer too, so such a name has its region next to its offset. Square uses
/// the long names.
const NAMES: [(&str, &[&str]); 33] = [
    ("z", &["UTC"]),
    ("gmt", &["UTC"]),
    ("wet", &["UTC", "Europe/Lisbon"]),
    ("west", &["+01:00"]),
    ("cet", &["+01:00", "Europe/Berlin"]),
    ("mez", &["+01:00", "Europe/Berlin"]),
    ("cest", &["+02:00"]),
    ("mesz", &["+02:00"]),
    ("eet", &["+02:00", "Europe/Athens"]),
    ("eest", &["+03:00"]),
    ("est", &["-05:00", "America/New_York"]),
    ("edt", &["-04:00"]),
    ("mst", &["-07:00", "America/Denver"]),
    ("mdt", &["-06:00"]),
    ("pdt", &["-07:00"]),
    ("jst", &["+09:00"]),
    ("kst", &["+09:00"]),
    ("brt", &["-03:00"]),
    ("nzst", &["+12:00", "Pacific/Auckland"]),
    ("nzdt", &["+13:00"]),
    ("hkt", &["+08:00"]),
    ("sgt", &["+08:00"]),
    ("aest", &["+10:00", "Australia/Sydney"]),
    ("aedt", &["+11:00"]),
    ("pst", &["America/Los_Angeles", "-08:00", "Asia/Manila"]),
    ("cst", &["America/Chicago", "-06:00", "America/Havana", "Asia/Shanghai"]),
    ("cdt", &["America/Chicago", "-05:00", "America/Havana"]),
    ("bst", &["Europe/London", "+01:00", "Asia/Dhaka"]),
    ("ist", &["Europe/Dublin", "Asia/Jerusalem", "Asia/Kolkata"]),
    ("eastern time (us & canada)", &["America/New_York"]),
    ("central time (us & canada)", &["America/Chicago"]),
    ("mountain time (us & canada)", &["America/Denver"]),
    ("pacific time (us & canada)", &["America/Los_Angeles"]),
];

/// Summer time moves a clock by this much, in seconds.
const SUMMER_TIME_S: i32 = 3_600;

/// The zones that a name can mean. There is at least one.
#[derive(Clone)]
pub(super) struct Zone(Vec<TimeZone>);

impl Zone {
    /// For a time without a zone: UTC+14 and UTC-12, which give the earliest and the latest moment
    /// that it can mean.
    pub(super) fn anywhere() -> Self {
        Self(vec![TimeZone::fixed(Offset::constant(14)), TimeZone::fixed(Offset::constant(-12))])
    }

    pub(super) fn parse(name: &str) -> Option<Self> {
        let name = name.trim();
        let meanings = match NAMES.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)) {
            Some((_, meanings)) => {
                meanings.iter().filter_map(|meaning| exact_zone(meaning)).collect()
            }
            None => vec![exact_zone(name)?],
        };
        Some(Self(meanings))
    }

    /// The zone at the end of a column's name, as in `Created (UTC)` or `created_utc`.
    pub(super) fn in_header(name: &str) -> Option<Self> {
        match name.split_once('(') {
            Some((_, in_brackets)) => Self::parse(in_brackets.strip_suffix(')')?),
            None => {
                let (_, last_word) = name.rsplit_once([' ', '_'])?;
                Self::parse(last_word)
            }
        }
    }

    /// Whether a column's name ends with what may be a zone, as `Created (WIB)` and `created_wib`
    /// do.
    pub(super) fn may_be_in_header(name: &str, is_known_word: impl Fn(&str) -> bool) -> bool {
        let last_word = name.rsplit_once([' ', '_']).map_or("", |(_, word)| word);
        // A zone's abbreviation has three or four letters, as `WIB` and `CEST` do.
        let is_short = (3..=4).contains(&last_word.len())
            && last_word.bytes().all(|byte| byte.is_ascii_alphabetic());
        name.ends_with(')') || (is_short && !is_known_word(&last_word.to_lowercase()))
    }

    /// Whether a clock in one of these zones can show `wall` at the same moment as one in `other`.
    pub(super) fn agrees_with(&self, other: &Self, wall: DateTime) -> bool {
        self.each().any(|own| other.each().any(|other| own.earliest(wall) == other.earliest(wall)))
    }

    /// All that this or `other` can mean.
    pub(super) fn or(mut self, other: &Self) -> Self {
        self.0.extend(other.0.iter().cloned());
        self
    }

    /// Each zone that it can mean.
    pub(super) fn each(&self) -> impl Iterator<Item = Self> {
        self.0.iter().map(|zone| Self(vec![zone.clone()]))
    }

    /// Whether it can mean different parts of the world, as `PST` does.
    pub(super) fn is_ambiguous(&self) -> bool {
        let offsets = self.0.iter().map(winter_offset_s);
        let (Some(west), Some(east)) = (offsets.clone().min(), offsets.max()) else { return false };
        east - west > SUMMER_TIME_S
    }

    /// Of the places that an ambiguous name can mean, those in the zone `chosen`, if there are any.
    pub(super) fn narrowed_to(self, chosen: &Self) -> Self {
        let is_chosen = |zone: &&TimeZone| {
            chosen.0.iter().any(|other| winter_offset_s(other) == winter_offset_s(zone))
        };
        let fitting: Vec<_> = self.0.iter().filter(is_chosen).cloned().collect();
        if self.is_ambiguous() && !fitting.is_empty() { Self(fitting) } else { self }
    }

    /// The first moment at which a clock there shows `wall`. When summer time ends, there are two.
    pub(super) fn earliest(&self, wall: DateTime) -> Option<StoreTime> {
        let moments = self.0.iter().map(|zone| zone.to_ambiguous_timestamp(wall).earlier().ok());
        moments.flatten().min().and_then(store_time)
    }

    /// The last moment at which a clock there shows `wall`.
    pub(super) fn latest(&self, wall: DateTime) -> Option<StoreTime> {
        let moments = self.0.iter().map(|zone| zone.to_ambiguous_timestamp(wall).later().ok());
        moments.flatten().max().and_then(store_time)
    }
}

fn store_time(time: Timestamp) -> Option<StoreTime> {
    u64::try_from(time.as_microsecond()).ok().map(StoreTime)
}

/// The offset on 1 January 2026. Any day would do to tell parts of the world apart.
fn winter_offset_s(zone: &TimeZone) -> i32 {
    zone.to_offset(Timestamp::constant(1_767_225_600, 0)).seconds()
}

/// A name in the tz database, or an offset such as `+01:00`, `-0800` or `GMT+1`.
fn exact_zone(name: &str) -> Option<TimeZone> {
    let upper_case = name.to_uppercase();
    let without_prefix = ["UTC", "GMT"].iter().find_map(|prefix| upper_case.strip_prefix(prefix));
    let offset = without_prefix.unwrap_or(&upper_case).trim();
    let (sign, digits) = match offset.split_at_checked(1) {
        Some(("+", digits)) => (1, digits),
        Some(("-", digits)) => (-1, digits),
        _ => return TimeZone::get(name).ok().filter(|zone| !zone.is_unknown()),
    };

    let (hours, minutes) = match digits.split_once(':') {
        Some(both) => both,
        None if digits.len() == 4 => digits.split_at_checked(2)?,
        None => (digits, "0"),
    };
    let hours = hours.parse::<u8>().ok()?;
    let minutes = minutes.parse::<u8>().ok()?;
    // No zone is further from UTC than 14 hours.
    if hours > 14 || minutes > 59 {
        return None;
    }
    let seconds = sign * (i32::from(hours) * 3_600 + i32::from(minutes) * 60);
    Offset::from_seconds(seconds).ok().map(TimeZone::fixed)
}
