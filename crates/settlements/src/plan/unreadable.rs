//! Rejects a provider's CSV file if an invalid byte is in a cell that decides about a key.
//!
//! Read as UTF-8, a file in Windows-1252 has the *unreadable* cells `Ren\u{fffd}` and
//! `R\u{fffd}ckzahlung`. A payer's name does no harm. But in the column with the type, the second
//! cell would hide a refund, and the key of a paid order would be released.
//!
//! A workbook names its own encoding, so nothing here applies to it.

use std::collections::HashSet;

use latchkey_api::settlements::{MatchBy, SettleChoices};

use super::keys::OpenKey;
use super::matching::Match;
use super::meaning::Role;
use super::width::Widths;
use super::{Plan, guess};
use crate::error::FileError;
use crate::file::encoding::{is_unreadable, unreadable_cell};
use crate::file::template::Template;
use crate::file::time::LineTimes;
use crate::file::words::outline;
use crate::file::{Line, Table, plain};

/// The stuck keys' names that are not ASCII. Only their digits are the same in every encoding.
struct NonAsciiNames {
    digits: HashSet<String>,
}

impl NonAsciiNames {
    fn new(keys: &[OpenKey], kinds: &[MatchBy]) -> Self {
        let mut all_digits = HashSet::new();
        for key in keys.iter().filter(|key| key.is_stuck()) {
            let names = kinds.iter().map(|by| key.name(*by));
            all_digits.extend(names.filter(|name| !name.is_ascii()).map(digits));
        }
        Self { digits: all_digits }
    }

    /// Whether an unreadable `text` may be one of the names: `Z\u{fffd}rich-1` may be `Zürich-1`,
    /// but not `Zürich-2`.
    fn may_have(&self, text: &str) -> bool {
        self.digits.contains(&digits(text))
    }
}

fn digits(name: &str) -> String {
    outline(name).chars().filter(char::is_ascii_digit).skip_while(|digit| *digit == '0').collect()
}

/// Fails if an unreadable cell could change the guess of the keys' column or of the result's.
pub(super) fn check_guesses(
    table: &Table,
    keys: &[OpenKey],
    choices: &SettleChoices,
) -> Result<(), FileError> {
    if table.is_workbook() {
        return Ok(());
    }

    if choices.template.is_empty() {
        let names = NonAsciiNames::new(keys, &[MatchBy::Label, MatchBy::Key]);
        check_table(table, |cell| names.may_have(cell))?;
    }
    if choices.column.is_none() {
        // `best\u{fffd}tigt` may be the value `bestätigt`, because both begin with `best`.
        let values = choices.paid.iter().chain(&choices.unpaid).filter(|value| !value.is_ascii());
        let starts: HashSet<String> = values.map(|value| ascii_start(value)).collect();
        check_table(table, |cell| starts.contains(&ascii_start(cell)))?;
    }
    Ok(())
}

fn ascii_start(text: &str) -> String {
    plain(text).chars().take_while(char::is_ascii).collect()
}

/// Fails at the first unreadable cell that `decides`, in any column.
fn check_table(table: &Table, decides: impl Fn(&str) -> bool) -> Result<(), FileError> {
    for line in &table.lines {
        let columns = 0..line.cells.len();
        let mut cells = columns.map(|column| line.cell(column));
        if let Some(cell) = cells.find(|cell| is_unreadable(cell) && decides(cell)) {
            return Err(unreadable_cell(line.number, cell));
        }
    }
    Ok(())
}

/// Fails if `plan` has matched a line by an unreadable cell, or would rule by one.
pub(super) fn check_plan(plan: &Plan) -> Result<(), FileError> {
    if plan.table.is_workbook() {
        return Ok(());
    }

    let columns = deciding_columns(plan)?;
    for column in &columns {
        plan.table.check_header(*column)?;
    }
    for line in &plan.table.lines {
        check_cells(line, columns.iter().copied())?;
    }

    check_other_columns(plan)?;
    check_paid_lines(plan)
}

/// The columns that match and classify every line.
fn deciding_columns(plan: &Plan) -> Result<Vec<usize>, FileError> {
    let Plan { table, choices, matches, .. } = plan;
    let mut columns = matches.name_columns.clone();
    columns.extend(plan.meanings.columns());
    columns.extend(plan.times.iter().flat_map(LineTimes::columns));

    // Without a template, no line has a key, and nothing reads clients or ids.
    if !choices.template.is_empty() {
        columns.extend(Template::parse(&choices.client, table)?.columns());
        columns.extend(guess::payment_id_column(table, &matches.name_columns));
        columns.extend(guess::reference_column(table, &matches.name_columns));
    }
    Ok(columns)
}

/// Checks the lines in which matching has looked for a key's name in every column.
fn check_other_columns(plan: &Plan) -> Result<(), FileError> {
    let widths = Widths::of(&plan.table);
    let template = Template::parse(&plan.choices.template, &plan.table)?;
    let names = NonAsciiNames::new(&plan.keys, &[plan.choices.by]);

    for (line, found) in plan.table.lines.iter().zip(&plan.matches.lines) {
        // In a line with shifted cells, any cell can be the one with the key.
        if widths.is_wrong(line, &plan.meanings) {
            check_cells(line, 0..line.cells.len())?;
        }

        let has_no_key = matches!(found, Match::NoKey | Match::NoName(_));
        if !has_no_key || plan.meanings.is_harmless(line) {
            continue;
        }
        // Matching finds an ASCII name by itself, because it takes U+FFFD for punctuation.
        for column in 0..line.cells.len() {
            let cell = line.cell(column);
            if is_unreadable(cell)
                && cell.contains(char::is_numeric)
                && let Some(name) = template.fill_from(line, column, plan.matches.name_bytes_max)
                && names.may_have(&name)
            {
                return Err(unreadable_cell(line.number, cell));
            }
        }
    }
    Ok(())
}

/// Checks what is read only in the paid lines of stuck keys.
fn check_paid_lines(plan: &Plan) -> Result<(), FileError> {
    let Plan { table, choices, matches, .. } = plan;
    if matches.lines.is_empty() {
        return Ok(());
    }

    let id_column = guess::payment_id_column(table, &matches.name_columns);
    let mut response_columns = Vec::new();
    if let Some(response) = &choices.response {
        response_columns.extend(Template::parse(&response.body, table)?.columns());
        for header in &response.headers {
            response_columns.extend(Template::parse(&header.value, table)?.columns());
        }
    }

    let mut lines_without_id = HashSet::new();
    for (line, found) in table.lines.iter().zip(&matches.lines) {
        let is_stuck = matches!(found, Match::Key(key) if plan.keys[*key].is_stuck());
        if !is_stuck || plan.meanings.role(line) != Role::Paid {
            continue;
        }
        check_cells(line, response_columns.iter().copied())?;

        // Without ids, only an exact copy is the same payment. Two payments, by `Müller` and by
        // `Möller`, would look like one.
        if id_column.is_none_or(|column| line.cell(column).is_empty()) {
            let cells: Vec<_> = (0..table.columns.len()).map(|column| line.cell(column)).collect();
            let is_copy = !lines_without_id.insert(cells);
            if is_copy {
                check_cells(line, 0..line.cells.len())?;
            }
        }
    }
    Ok(())
}

fn check_cells(line: &Line, columns: impl Iterator<Item = usize>) -> Result<(), FileError> {
    match columns.map(|column| line.cell(column)).find(|cell| is_unreadable(cell)) {
        Some(cell) => Err(unreadable_cell(line.number, cell)),
        None => Ok(()),
    }
}
