//! Detects lines of an uploaded table with shifted columns, for example after an unquoted comma in
//! a name.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::meaning::{Meaning, Meanings};
use crate::file::{Line, Table};

/// How wide the lines of one table should be.
pub(super) struct Widths {
    /// How many cells the header has.
    header: usize,
    /// What most lines have. Some exports end each line with a separator, but not the header.
    usual: usize,
    /// The header's width without the last columns if they have no name and are mostly empty. A
    /// spreadsheet makes such a column for a line that is too long.
    named: usize,
}

impl Widths {
    pub(super) fn of(table: &Table) -> Self {
        let header = table.columns.len();
        let mut lines_by_width = BTreeMap::<usize, usize>::new();
        for line in &table.lines {
            *lines_by_width.entry(line.cells.len()).or_default() += 1;
        }
        let most_common = lines_by_width
            .into_iter()
            .max_by_key(|(width, lines)| (*lines, Reverse(width.abs_diff(header))));

        // A column without a name in the file has got one such as `column 7`.
        let is_spare = |column: usize| {
            let filled = table.lines.iter().filter(|line| !line.cell(column).is_empty());
            table.columns[column] == format!("column {}", column + 1)
                && 2 * filled.count() <= table.lines.len()
        };
        let spare_columns = (0..header).rev().take_while(|column| is_spare(*column)).count();
        let usual = most_common.map_or(header, |(width, _)| width);
        Self { header, usual, named: header - spare_columns }
    }

    /// Whether the cells of `line` may not be in their columns.
    pub(super) fn is_wrong(&self, line: &Line, meanings: &Meanings) -> bool {
        let is_too_long =
            filled_width(line) > self.header || line.cells.len() > self.usual.max(self.header);
        // Exports leave out empty cells at the end, and people write notes next to a table. Such a
        // line is intact if its cells make sense.
        let is_unusual =
            line.cells.len() < self.usual.min(self.header) || filled_width(line) > self.named;
        // The cells with the line's type and its result have values that the operator has named.
        let makes_sense = meanings.is_selected(line) && meanings.of(line) != Meaning::Unstated;
        is_too_long || meanings.is_cut_off(line) || (is_unusual && !makes_sense)
    }

    pub(super) fn complaint(&self, line: &Line) -> String {
        format!(
            "The line has {}, but the header has {}. Complete the line, or put cells that \
             contain the separator in quotes.",
            latchkey_api::text::many(line.cells.len() as u64, "cell"),
            self.named
        )
    }
}

/// The number of cells up to the last one that is not empty.
fn filled_width(line: &Line) -> usize {
    line.cells.iter().rposition(|cell| !cell.is_empty()).map_or(0, |last| last + 1)
}
