//! One line in a stuck key's history.

use latchkey_core::doubt::TimeRange;
use latchkey_core::time::StoreTime;

use super::meaning::Role;
use crate::settlements::file::Line;

/// A line, with what it says.
pub(crate) struct Entry<'a> {
    /// Its place in the table.
    pub(crate) place: usize,
    pub(crate) line: &'a Line,
    pub(crate) role: Role,
    /// Its cell in the column with the result.
    pub(crate) value: &'a str,
    pub(crate) time: Option<TimeRange>,
    pub(crate) has_unreadable_time: bool,
    /// The provider's id for the payment. Empty if the file has none.
    pub(crate) payment_id: &'a str,
}

impl Entry<'_> {
    /// The lines of one file have the same zone, so this orders them even if that zone is unknown.
    pub(super) fn at(&self) -> Option<StoreTime> {
        self.time.map(|range| range.earliest)
    }

    pub(super) fn is_later_than(&self, other: &Entry<'_>) -> bool {
        self.at().zip(other.at()).is_some_and(|(own, other)| own > other)
    }

    pub(super) fn is_copy_of(&self, other: &Entry<'_>) -> bool {
        let width = self.line.cells.len().max(other.line.cells.len());
        (0..width).all(|column| self.line.cell(column) == other.line.cell(column))
    }
}
