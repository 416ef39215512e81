//! Spreadsheets. Only the visible sheet with the most lines is read.

use std::io::Cursor;

use calamine::{Data, Reader, SheetType, SheetVisible, Xls, XlsOptions, Xlsx};

use super::{Grid, TABLE_BYTES_MAX, damaged, ods, too_large, zip};

const SHEETS_MAX: usize = 16;

/// An xls file is read as a whole, with its empty cells.
const XLS_CELLS_MAX: usize = 2_000_000;

/// Spreadsheets keep 15 digits of a number.
const EXACT_BELOW: f64 = 1e15;

/// The sheets with their names.
#[derive(Default)]
pub(super) struct Sheets(Vec<(String, Grid)>);

/// The lines and a note on other sheets, or `None` if `bytes` are not a spreadsheet.
pub(super) fn read(bytes: &[u8]) -> Result<Option<(Grid, Option<String>)>, String> {
    let Sheets(mut sheets) = if bytes.starts_with(b"\xd0\xcf\x11\xe0") {
        xls(bytes)?
    } else if !bytes.starts_with(zip::ENTRY) {
        return Ok(None);
    } else if let Some(content) = zip::check(bytes, b"content.xml")? {
        ods::read(&content)?
    } else {
        xlsx(bytes)?
    };
    sheets.retain(|(_, grid)| !grid.lines.is_empty());
    let others = sheets.len() > 1;
    let longest = sheets.into_iter().rev().max_by_key(|(_, grid)| grid.lines.len());
    let (name, mut grid) = longest.unwrap_or_default();
    // Unlike a line of a CSV file, a row cannot be cut off.
    let width = grid.lines.iter().map(|it| it.cells.len()).max().unwrap_or(0);
    if width * grid.lines.len() * super::CELL_BYTES > TABLE_BYTES_MAX {
        return Err(too_large("has too many cells"));
    }
    grid.lines.iter_mut().for_each(|it| it.cells.resize(width, String::new()));
    let note =
        format!("Only the sheet {name:?} was read. To use another, save it as its own file.");
    Ok(Some((grid, others.then_some(note))))
}

impl Sheets {
    /// A new sheet. All sheets share one limit.
    pub(super) fn begin(&mut self, name: String) -> Result<(), String> {
        if self.0.len() == SHEETS_MAX {
            return Err(too_large(&format!("has more than {SHEETS_MAX} sheets")));
        }
        let bytes = self.0.last().map_or(0, |(_, grid)| grid.bytes);
        self.0.push((name, Grid { lines: Vec::new(), bytes }));
        Ok(())
    }

    pub(super) fn add(&mut self, line: usize, column: usize, text: &str) -> Result<(), String> {
        self.0.last_mut().map_or(Ok(()), |(_, grid)| grid.add(line, column, text))
    }
}

fn visible<'a>(book: &impl Reader<Cursor<&'a [u8]>>) -> Vec<String> {
    let sheets = book.sheets_metadata().iter();
    let shown =
        sheets.filter(|it| it.visible == SheetVisible::Visible && it.typ == SheetType::WorkSheet);
    shown.map(|it| it.name.clone()).collect()
}

fn xlsx(bytes: &[u8]) -> Result<Sheets, String> {
    let mut book = Xlsx::new(Cursor::new(bytes)).map_err(|why| damaged(&why))?;
    let mut sheets = Sheets::default();
    for name in visible(&book) {
        sheets.begin(name.clone())?;
        // Cell by cell, so that one far away costs no more than another.
        let mut cells = book.worksheet_cells_reader(&name).map_err(|why| damaged(&why))?;
        while let Some(cell) = cells.next_cell().map_err(|why| damaged(&why))? {
            let (line, column) = cell.get_position();
            sheets.add(line as usize, column as usize, &text(&cell.get_value().clone().into()))?;
        }
    }
    Ok(sheets)
}

fn xls(bytes: &[u8]) -> Result<Sheets, String> {
    let mut options = XlsOptions::default();
    options.max_cells = XLS_CELLS_MAX;
    let mut book =
        Xls::new_with_options(Cursor::new(bytes), options).map_err(|why| damaged(&why))?;
    let mut sheets = Sheets::default();
    for name in visible(&book) {
        let range = book.worksheet_range(&name).map_err(|why| damaged(&why))?;
        let (top, left) = range.start().unwrap_or_default();
        sheets.begin(name)?;
        for (line, column, cell) in range.used_cells() {
            sheets.add(top as usize + line, left as usize + column, &text(cell))?;
        }
    }
    Ok(sheets)
}

fn text(cell: &Data) -> String {
    if let Data::Float(value) = cell {
        return number(*value);
    }
    let Data::DateTime(time) = cell else { return cell.to_string() };
    match time.to_ymd_hms_milli() {
        (year, month, day, 0, 0, 0, _) => format!("{year:04}-{month:02}-{day:02}"),
        (year, month, day, hour, minute, second, _) => {
            format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}")
        }
    }
}

/// A number as a spreadsheet shows it. With an exponent, it counts as damaged later.
pub(super) fn number(value: f64) -> String {
    if value.abs() >= EXACT_BELOW {
        return format!("{value:.5E}").replace('E', "E+");
    }
    // Formulas leave errors in the 17th digit.
    format!("{value:.14e}").parse().unwrap_or(value).to_string()
}
