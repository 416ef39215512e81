//! Reads when each line of a payment provider's export was written. An old line must not decide a
//! newer request. `columns` finds the columns with times, and `export` reads the export's own time.
//!
//! Nothing here is guessed in the line's favour. Whatever a cell leaves open, such as the zone or
//! the order of day and month, widens the range in which its time can lie.
//!
//! The operator uploads the file to decide stuck keys, and can choose the column and the zone of
//! its times. A line's zone is *disputed* if the file names an unknown zone, or another one than
//! the operator does. A *reading* is one way to understand a time.

use std::collections::HashMap;

use latchkey_api::settlements::{SettleChoices, TimeColumn};
use latchkey_core::doubt::TimeRange;
use latchkey_core::time::StoreTime;

use super::words::{clipped, words};
use super::{Line, Table, plain};
use crate::error::FileError;

mod cell;
mod columns;
mod export;
#[cfg(test)]
mod tests;
mod zone;

use cell::{DateOrder, WrittenTime};
use columns::{
    CREATION_WORDS, PAYMENT_WORDS, find_zone_column, guess_column, has_times, has_word,
    is_known_word, without_brackets,
};
pub(crate) use export::{fix_export_time, is_exported_now, to_the_second};
use zone::Zone;

/// What files write where they have no time.
const NO_TIME: [&str; 4] = ["n/a", "null", "none", "nan"];

/// The names of a column that has the time of day for the date in the column before it.
const CLOCK_COLUMNS: [&str; 7] = ["time", "uhrzeit", "zeit", "tijd", "heure", "hora", "ora"];

/// Reads the time of each line.
pub(crate) struct LineTimes {
    date_column: usize,
    /// Whether the column is a guess such as `Paid at`, whose times count only for paid lines. A
    /// failed line's time in such a column may be much later than its attempt.
    pub(crate) dates_only_payments: bool,
    clock_column: Option<usize>,
    zone_column: Option<usize>,
    /// As in `Created date (UTC)`.
    header_zone: Option<Zone>,
    /// Whether the column's name seems to have a zone that is not known.
    has_unknown_header_zone: bool,
    chosen_zone: Option<Zone>,
    /// The orders of year, month and day in which all dates of the column are valid.
    orders: Vec<DateOrder>,
    now: StoreTime,
}

/// The zones in which a line's time may be written.
struct LineZone {
    zone: Zone,
    /// Whether the file names a zone that is not known, or that is not the chosen one.
    is_disputed: bool,
}

impl LineZone {
    const fn undisputed(zone: Zone) -> Self {
        Self { zone, is_disputed: false }
    }

    const fn disputed(zone: Zone) -> Self {
        Self { zone, is_disputed: true }
    }
}

impl LineTimes {
    /// `None` if the lines have no time.
    pub(crate) fn new(
        table: &Table,
        choices: &SettleChoices,
        now: StoreTime,
    ) -> Result<Option<Self>, FileError> {
        let chosen_zone = chosen_zone(choices)?;
        let date_column = match choices.time_column.as_deref() {
            // The operator says that the lines have no time.
            Some("") => None,
            Some(name) => Some(table.column(name)?),
            None => guess_column(table),
        };
        let Some(date_column) = date_column else { return Ok(None) };
        let is_guess = choices.time_column.is_none();
        if !is_guess && !has_times(table, date_column) {
            return Err(FileError::Invalid(format!(
                "The column {:?} has no dates. Choose one with times such as 2026-03-01 14:30:00.",
                table.columns[date_column]
            )));
        }

        let next_name = table.columns.get(date_column + 1).map_or("", String::as_str);
        let is_clock = CLOCK_COLUMNS.contains(&&*plain(without_brackets(next_name)));
        let clock_column = is_clock.then_some(date_column + 1);
        let mut header_zone = Zone::in_header(&table.columns[date_column]);
        if is_clock && header_zone.is_none() {
            header_zone = Zone::in_header(next_name);
        }

        let zone_column = find_zone_column(table, date_column);
        let orders = possible_orders(table, date_column);
        Ok(Some(Self {
            date_column,
            dates_only_payments: is_guess && has_word(&table.columns[date_column], &PAYMENT_WORDS),
            clock_column,
            zone_column,
            has_unknown_header_zone: header_zone.is_none()
                && Zone::may_be_in_header(&table.columns[date_column], is_known_word),
            header_zone,
            chosen_zone,
            orders,
            now,
        }))
    }

    /// When `line` can have been written. `None` if it has no time, or one in the future.
    pub(crate) fn range(&self, line: &Line) -> Option<TimeRange> {
        let written = self.written(line)?;
        self.range_in(&self.zone(line, &written).zone, &written)
    }

    /// If the zone of `line` is disputed, its time in the zone that makes it earliest.
    pub(crate) fn earliest_disputed_reading(&self, line: &Line) -> Option<TimeRange> {
        let written = self.written(line)?;
        let LineZone { zone, is_disputed } = self.zone(line, &written);
        if !is_disputed {
            return None;
        }

        let ranges = zone.each().filter_map(|zone| self.range_in(&zone, &written));
        ranges.min_by_key(|range| range.latest)
    }

    /// The range that has all readings of `written` in `zone`, except those in the future.
    fn range_in(&self, zone: &Zone, written: &WrittenTime) -> Option<TimeRange> {
        let readings = readings(written, &self.orders, zone).into_iter();
        readings.filter(|reading| reading.earliest <= self.now).reduce(union)
    }

    /// Whether each line has the time at which its payment was created. In a log of events, a
    /// column with such a name has several times for one id.
    pub(crate) fn are_creation_times(&self, table: &Table, id_column: Option<usize>) -> bool {
        if !has_word(&table.columns[self.date_column], &CREATION_WORDS) {
            return false;
        }
        let Some(id_column) = id_column else { return true };

        let mut first_time_by_id = HashMap::new();
        for line in &table.lines {
            let id = line.cell(id_column);
            if id.is_empty() {
                continue;
            }
            let time = self.text(line);
            let first_time = first_time_by_id.entry(id).or_insert_with(|| time.clone());
            if *first_time != time {
                return false;
            }
        }
        true
    }

    /// Whether `line` has something in the place of its time that is not understood.
    pub(crate) fn is_unreadable(&self, line: &Line) -> bool {
        let cell = line.cell(self.date_column);
        let is_present =
            cell.contains(char::is_alphanumeric) && !NO_TIME.contains(&&*cell.to_lowercase());
        if !is_present {
            return false;
        }
        let Some(written) = self.written(line) else { return true };
        self.orders.iter().all(|order| written.first_and_last_moment(*order).is_none())
    }

    /// Whether `line` has a time whose zone is not known.
    pub(crate) fn lacks_zone(&self, line: &Line) -> bool {
        self.written(line).is_some_and(|written| self.zone(line, &written).zone.is_ambiguous())
    }

    /// The time of `line`, as the file has it.
    pub(crate) fn text(&self, line: &Line) -> String {
        let mut cells = Vec::new();
        for column in self.columns() {
            let is_clock = Some(column) == self.clock_column;
            cells.push(if is_clock { clock(line.cell(column)) } else { line.cell(column) });
        }
        clipped(cells.join(" ").trim())
    }

    /// The columns that the times come from.
    pub(crate) fn columns(&self) -> impl Iterator<Item = usize> {
        [Some(self.date_column), self.clock_column, self.zone_column].into_iter().flatten()
    }

    /// The column with an example, so that the operator can check it in the preview.
    pub(crate) fn shown(&self, table: &Table) -> TimeColumn {
        let readable = table.lines.iter().find(|line| self.written(line).is_some());
        let first = readable.or_else(|| table.lines.iter().find(|line| self.is_unreadable(line)));
        TimeColumn {
            name: table.columns[self.date_column].clone(),
            example: first.map(|line| self.text(line)).unwrap_or_default(),
            has_zone: first.is_some_and(|line| !self.lacks_zone(line)),
        }
    }

    fn written(&self, line: &Line) -> Option<WrittenTime> {
        let date = line.cell(self.date_column);
        let clock = self.clock_column.map_or("", |column| clock(line.cell(column)));
        if clock.is_empty() {
            return WrittenTime::parse(date);
        }
        // A spreadsheet can give a date the time 00:00:00.
        let day = date.strip_suffix("T00:00:00").unwrap_or(date);
        WrittenTime::parse(&format!("{day} {clock}")).or_else(|| WrittenTime::parse(date))
    }

    /// The zone that the file names: in the time itself, else in the header, else in a column for
    /// zones. The operator's choice settles only what the file leaves open. If the two disagree,
    /// both count, and the zone is disputed.
    fn zone(&self, line: &Line, written: &WrittenTime) -> LineZone {
        let in_column = self.zone_column.map_or("", |column| line.cell(column));
        let named = if !written.zone.is_empty() {
            Zone::parse(&written.zone)
        } else if self.header_zone.is_some() {
            self.header_zone.clone()
        } else if in_column.contains(char::is_alphanumeric) || self.has_unknown_header_zone {
            Zone::parse(in_column)
        } else {
            return LineZone::undisputed(self.chosen_zone.clone().unwrap_or_else(Zone::anywhere));
        };
        let Some(named) = named else {
            return LineZone::disputed(Zone::anywhere());
        };

        // `Z` and `+01:00` are a part of the time, and nobody mistakes them.
        let is_offset = written.zone.starts_with(['Z', '+', '-']);
        let chosen = match &self.chosen_zone {
            Some(chosen) if !is_offset => chosen,
            Some(_) | None => return LineZone::undisputed(named),
        };

        let named = named.narrowed_to(chosen);
        let mut days = self.orders.iter().filter_map(|order| written.first_and_last_moment(*order));
        if days.any(|(wall, _)| named.agrees_with(chosen, wall)) {
            LineZone::undisputed(named)
        } else {
            LineZone::disputed(named.or(chosen))
        }
    }
}

fn chosen_zone(choices: &SettleChoices) -> Result<Option<Zone>, FileError> {
    if choices.time_zone.is_empty() {
        return Ok(None);
    }
    match Zone::parse(&choices.time_zone) {
        Some(zone) if !zone.is_ambiguous() => Ok(Some(zone)),
        Some(_) | None => Err(FileError::Invalid(format!(
            "The time zone {:?} is unknown or ambiguous. Write it like UTC, +01:00 or \
             Europe/Berlin.",
            clipped(&choices.time_zone)
        ))),
    }
}

/// One range for each day that `written` can mean.
fn readings(written: &WrittenTime, orders: &[DateOrder], zone: &Zone) -> Vec<TimeRange> {
    let mut ranges = Vec::new();
    for order in orders {
        if let Some((first, last)) = written.first_and_last_moment(*order)
            && let (Some(earliest), Some(latest)) = (zone.earliest(first), zone.latest(last))
        {
            ranges.push(TimeRange { earliest, latest });
        }
    }
    ranges
}

fn union(one: TimeRange, other: TimeRange) -> TimeRange {
    TimeRange { earliest: one.earliest.min(other.earliest), latest: one.latest.max(other.latest) }
}

/// `27/12/2026` in one line proves that `05/12/2026` in another one is in December.
fn possible_orders(table: &Table, column: usize) -> Vec<DateOrder> {
    let mut orders = DateOrder::ALL.to_vec();
    for line in &table.lines {
        if let Some(written) = WrittenTime::parse(line.cell(column)) {
            orders.retain(|order| written.first_and_last_moment(*order).is_some());
        }
    }
    // The column mixes formats, so no line says anything about another.
    if orders.is_empty() { DateOrder::ALL.to_vec() } else { orders }
}

/// The time of day in `cell`. A spreadsheet stores a time alone on its first day, around 1900, so
/// `1899-12-31T14:30:00` is `14:30:00`.
fn clock(cell: &str) -> &str {
    let is_first_day = cell.starts_with("1899-") || cell.starts_with("190");
    match cell.split_once('T') {
        Some((_, clock)) if is_first_day => clock,
        None if is_first_day => "00:00:00",
        Some(_) | None => cell,
    }
}
