//! Which cells the store keeps of a file that an operator uploads to decide stuck keys (a
//! settlement).
//!
//! A provider's export has names, addresses and more that a settlement does not need. So the store
//! keeps only the columns that the operator's options (the *choices*) name. The other columns stay
//! in their places, but empty.

use csv::ReaderBuilder;
use latchkey_api::csv::{BYTE_ORDER_MARK, csv_line};

use super::NOT_IN_FILE;
use crate::file::Table;
use crate::file::reader::Cells;
use crate::file::template::Template;
use crate::file::time::LineTimes;
use crate::plan::Plan;

/// Empties the cells that the settlement neither needs nor was asked to return.
pub(super) fn empty_unneeded(plan: &mut Plan) {
    let needed = needed(plan);
    for line in &mut plan.table.lines {
        for (column, cell) in line.cells.iter_mut().enumerate() {
            if needed.get(column) != Some(&true) {
                *cell = String::new();
            }
        }
    }
}

/// For each column, whether the plan rests on it, or the choices name it.
fn needed(plan: &Plan) -> Vec<bool> {
    let Plan { table, choices, .. } = plan;
    let mut needed = vec![false; table.columns.len()];

    let mut templates = vec![&choices.template, &choices.client];
    if let Some(response) = &choices.response {
        templates.push(&response.body);
        templates.extend(response.headers.iter().map(|header| &header.value));
    }
    for template in templates.into_iter().filter_map(|text| Template::parse(text, table).ok()) {
        for column in template.columns() {
            needed[column] = true;
        }
    }

    let mut names: Vec<_> = choices.keep_columns.iter().collect();
    names.extend(&choices.column);
    for column in names.into_iter().filter_map(|name| table.column(name).ok()) {
        needed[column] = true;
    }
    // These can be guesses, which the choices do not have.
    let time_columns = plan.times.iter().flat_map(LineTimes::columns);
    for column in time_columns.chain(plan.meanings.type_column(table)) {
        needed[column] = true;
    }
    needed
}

/// Fills the emptied columns of a settlement's CSV `result` from the original file, which is in
/// `base64`. `None` if the result is not about that file.
///
/// This parses the file in the calling process, without limits on memory, so a server must not call
/// it.
#[must_use]
pub fn restore_columns(result: &str, base64: &str, sheet: &str, encoding: &str) -> Option<String> {
    let table = Cells::read(base64, encoding).ok()?.table(sheet).ok()?;
    let Table { lines, separator, .. } = &table;

    let mut reader = ReaderBuilder::new()
        .delimiter(u8::try_from(*separator).ok()?)
        .from_reader(result.strip_prefix(BYTE_ORDER_MARK)?.as_bytes());
    let header = reader.headers().ok()?.clone();
    let mut restored = BYTE_ORDER_MARK.to_owned();
    restored.extend([&csv_line(&header.iter().collect::<Vec<_>>(), *separator), "\r\n"]);

    let mut rows = reader.into_records();
    for line in lines {
        let row = rows.next()?.ok()?;
        let mut cells: Vec<_> = row.iter().collect();
        for (column, original) in line.cells.iter().enumerate() {
            let kept = cells.get_mut(column)?;
            // The result has a `'` before each cell that a spreadsheet would run as a formula.
            let is_same = *kept == original || kept.strip_prefix('\'') == Some(original);
            if !kept.is_empty() && !is_same {
                return None;
            }
            *kept = original;
        }
        restored.extend([&csv_line(&cells, *separator), "\r\n"]);
    }
    // Only stuck keys without a line may follow. Their result is in the last column but one.
    for row in rows {
        let row = row.ok()?;
        if row.iter().nth_back(1) != Some(NOT_IN_FILE) {
            return None;
        }
        restored.extend([&csv_line(&row.iter().collect::<Vec<_>>(), *separator), "\r\n"]);
    }
    Some(restored)
}
