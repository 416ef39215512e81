//! Tables for people, and lists of fields.

use latchkey_api::statistics::Outcomes;

use crate::output::{print, print_aside};
use crate::text;

/// Stands for all rules or clients.
pub(crate) const ALL: &str = "(all)";

/// Stands for requests that are counted under no rule.
pub(crate) const NO_RULE: &str = "(no rule)";

/// A table. It escapes control characters in its cells.
pub(crate) struct Table {
    rows: Vec<Vec<String>>,
}

/// The gap between columns.
const GAP: &str = "  ";

/// An empty cell.
const NOTHING: &str = "-";

impl Table {
    pub(crate) fn new(head: &[&str]) -> Self {
        Self { rows: vec![head.iter().map(|name| (*name).to_owned()).collect()] }
    }

    pub(crate) fn add(&mut self, cells: impl IntoIterator<Item = String>) {
        let cell = |cell: String| {
            if cell.is_empty() { NOTHING.to_owned() } else { text::shown(&cell) }
        };
        self.rows.push(cells.into_iter().map(cell).collect());
    }

    /// Prints it, or `nothing` if it has no rows.
    pub(crate) fn print(&self, nothing: &str) {
        if self.rows.len() > 1 { print(&self.lines()) } else { print_aside(nothing) }
    }

    /// Its lines, without trailing spaces.
    pub(crate) fn lines(&self) -> String {
        let columns = self.rows.first().map_or(0, Vec::len);
        let widths: Vec<_> = (0..columns).map(|column| self.width(column)).collect();

        let mut lines = String::new();
        for row in &self.rows {
            let cells: Vec<_> =
                row.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}")).collect();
            lines += &format!("{}\n", cells.join(GAP).trim_end());
        }
        lines
    }

    fn width(&self, column: usize) -> usize {
        let cells = self.rows.iter().filter_map(|row| row.get(column));
        cells.map(|cell| cell.chars().count()).max().unwrap_or(0)
    }
}

/// Fields, a line each, with the values below each other.
pub(crate) fn fields(fields: &[(&str, String)]) -> String {
    let mut table = Table { rows: Vec::new() };
    for (name, value) in fields {
        table.add([(*name).to_owned(), value.clone()]);
    }
    table.lines()
}

/// A table with a column for each of [`Outcomes`], between other columns.
pub(crate) fn outcome_heads(before: &[&str], after: &[&str]) -> Table {
    let heads = before.iter().chain(&Outcomes::LABELS).chain(after);
    Table { rows: vec![heads.map(|head| head.to_uppercase()).collect()] }
}

pub(crate) fn rule_name(rule: &str) -> String {
    if rule.is_empty() { NO_RULE } else { rule }.to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_aligned() {
        let mut table = Table::new(&["A", "LONGER", "C"]);
        table.add(["ß\u{1b}".to_owned(), String::new(), "x".to_owned()]);
        table.add(["y".to_owned(), "z".to_owned(), String::new()]);
        insta::assert_snapshot!(table.lines(), @r"
        A        LONGER  C
        ß\u{1b}  -       x
        y        z       -
        ");
    }

    #[test]
    fn fields_are_below_each_other() {
        let found = fields(&[("a", "1\n2".to_owned()), ("longer", String::new())]);
        assert_eq!(found, "a       1\\u{a}2\nlonger  -\n");
    }
}
