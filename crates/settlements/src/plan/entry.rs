//! One parsed line of a payment provider's export, among the lines about one stuck key: its result,
//! time and ids.

use latchkey_core::doubt::TimeRange;
use latchkey_core::time::StoreTime;

use super::meaning::Role;
use crate::file::Line;

/// A line, with what it says.
pub(crate) struct Entry<'a> {
    /// Its index in the table.
    pub(crate) index: usize,
    pub(crate) line: &'a Line,
    /// Whether it counts as paid, as not paid, or not at all.
    pub(crate) role: Role,
    /// Its cell in the column with the result.
    pub(crate) value: &'a str,
    /// The earliest and the latest moment that its time can mean. `None` if it has no usable time.
    pub(crate) time: Option<TimeRange>,
    pub(crate) has_unreadable_time: bool,
    /// Set if the file names an unknown zone, or another one than the operator does: the line's
    /// time in the zone that makes it earliest.
    pub(crate) earliest_reading: Option<TimeRange>,
    /// The provider's id in this line. Empty if the file has none.
    pub(crate) own_id: &'a str,
    /// The id of an earlier step of the same payment, as when a capture refers to its
    /// authorisation. Can be empty.
    pub(crate) referred_id: &'a str,
    /// The id of the first step that the file has of the line's payment. Empty if the file has no
    /// ids.
    pub(crate) payment_id: &'a str,
    /// Its cells in the columns that name a line's type, such as `General Authorization`.
    pub(crate) line_type: Vec<&'a str>,
}

impl Entry<'_> {
    /// The earliest moment that the line's time can mean. The lines of one file have the same zone,
    /// so this orders them even if that zone is unknown.
    pub(super) fn at(&self) -> Option<StoreTime> {
        self.time.map(|range| range.earliest)
    }

    pub(super) fn is_later_than(&self, other: &Entry<'_>) -> bool {
        match (self.at(), other.at()) {
            (Some(own), Some(other)) => own > other,
            _ => false,
        }
    }

    pub(super) fn is_copy_of(&self, other: &Entry<'_>) -> bool {
        let width = self.line.cells.len().max(other.line.cells.len());
        (0..width).all(|column| self.line.cell(column) == other.line.cell(column))
    }
}
