//! Reads when the operator says that a payment provider's file was exported: `now`, or a time.

use std::time::Duration;

use jiff::Timestamp;
use latchkey_api::settlements::{EXPORTED_NOW, SettleChoices};
use latchkey_core::time::StoreTime;

use super::cell::{DateOrder, WrittenTime};
use super::zone::Zone;
use super::{chosen_zone, readings, union};
use crate::error::FileError;
use crate::file::words::clipped;

/// A stated time that can mean more than this is ambiguous. The longest day has 25 hours.
const STATED_RANGE_MAX: Duration = Duration::from_hours(25);

pub(crate) fn is_exported_now(choices: &SettleChoices) -> bool {
    choices.exported_at.trim().eq_ignore_ascii_case(EXPORTED_NOW)
}

/// Returns when the operator says that the file was exported, or `None` if they do not say. It also
/// writes that time back to `choices` in UTC.
///
/// The word `now` stays in `choices`, because it proves less than a time: it does not count for a
/// key that has run again, which this same file may have released. `now` is later when the operator
/// confirms the changes than in their preview. That is safe, because only the changes of the
/// preview are made.
pub(crate) fn fix_export_time(
    choices: &mut SettleChoices,
    now: StoreTime,
) -> Result<Option<StoreTime>, FileError> {
    let stated = choices.exported_at.trim();
    if stated.is_empty() {
        return Ok(None);
    }
    if is_exported_now(choices) {
        return Ok(Some(now));
    }

    let exported_at = stated_time(stated, chosen_zone(choices)?)?;
    if exported_at > now {
        return Err(FileError::Invalid(format!(
            "The time of the export, {}, is in the future. It is now {}. Check its zone.",
            instant(exported_at),
            to_the_second(now)
        )));
    }
    choices.exported_at = instant(exported_at);
    Ok(Some(exported_at))
}

/// `2026-03-01T13:30:00Z`.
pub(crate) fn to_the_second(time: StoreTime) -> String {
    instant(StoreTime::from_unix_s(time.unix_s()))
}

fn instant(time: StoreTime) -> String {
    Timestamp::from_microsecond(time.0.cast_signed()).unwrap_or(Timestamp::MAX).to_string()
}

/// The earliest moment that `stated` can mean.
fn stated_time(stated: &str, chosen_zone: Option<Zone>) -> Result<StoreTime, FileError> {
    let invalid = |why: &str| {
        FileError::Invalid(format!(
            "The time of the export, {:?}, {why}. Write now, or a time such as \
             2026-03-01T14:30:00+01:00.",
            clipped(stated)
        ))
    };

    let written = WrittenTime::parse(stated).ok_or_else(|| invalid("is not a time"))?;
    let zone = if written.zone.is_empty() { chosen_zone } else { Zone::parse(&written.zone) };
    let zone =
        zone.filter(|zone| !zone.is_ambiguous()).ok_or_else(|| invalid("has no clear zone"))?;

    let range = readings(&written, &DateOrder::ALL, &zone).into_iter().reduce(union);
    let range = range.ok_or_else(|| invalid("is not a time"))?;
    if range.latest.since(range.earliest) > STATED_RANGE_MAX {
        return Err(invalid("can mean several days"));
    }
    Ok(range.earliest)
}
