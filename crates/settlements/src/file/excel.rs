//! The cells of the visible sheets of xlsx and xls files.

use std::borrow::Cow;
use std::error::Error;
use std::io::{self, Cursor};

use calamine::{Data, DataRef, Reader, SheetType, SheetVisible, Xls, XlsOptions, Xlsx};

use super::cells::CellWriter;
use super::value;
use crate::error::{FileError, damaged};

/// How an xls file begins: the signature of Microsoft's compound file format.
pub(super) const XLS_START: &[u8] = b"\xd0\xcf\x11\xe0";

/// An xls file is read as a whole, with its empty cells.
const XLS_CELLS_MAX: usize = 2_000_000;

pub(super) fn read_xlsx(bytes: &[u8], writer: &mut CellWriter<'_>) -> Result<(), FileError> {
    let mut book = Xlsx::new(Cursor::new(bytes)).map_err(|error| not_read(&error))?;
    for name in visible_sheets(&book)? {
        writer.begin_sheet(&name)?;
        // Cell by cell, so that one far away costs no more than another.
        let mut cells = book.worksheet_cells_reader(&name).map_err(|error| not_read(&error))?;
        while let Some(cell) = cells.next_cell().map_err(|error| not_read(&error))? {
            let (line, column) = cell.get_position();
            let content = if let DataRef::SharedString(shared) = cell.get_value() {
                Cow::Borrowed(*shared)
            } else {
                Cow::Owned(text(&cell.get_value().clone().into()))
            };
            writer.add(line as usize, column as usize, &content)?;
        }
    }
    Ok(())
}

pub(super) fn read_xls(bytes: &[u8], writer: &mut CellWriter<'_>) -> Result<(), FileError> {
    let mut options = XlsOptions::default();
    options.max_cells = XLS_CELLS_MAX;
    let mut book =
        Xls::new_with_options(Cursor::new(bytes), options).map_err(|error| not_read(&error))?;
    for name in visible_sheets(&book)? {
        let range = book.worksheet_range(&name).map_err(|error| not_read(&error))?;
        let (top, left) = range.start().unwrap_or_default();
        writer.begin_sheet(&name)?;
        for (line, column, cell) in range.used_cells() {
            writer.add(top as usize + line, left as usize + column, &text(cell))?;
        }
    }
    Ok(())
}

/// Calamine reports a failed allocation like damage. But with more memory, the file may be read.
fn not_read(error: &(dyn Error + 'static)) -> FileError {
    let causes = std::iter::successors(Some(error), |cause| (*cause).source());
    let mut io_errors = causes.filter_map(|cause| cause.downcast_ref::<io::Error>());
    if io_errors.any(|cause| cause.kind() == io::ErrorKind::OutOfMemory) {
        return FileError::Memory;
    }
    damaged(error)
}

fn visible_sheets<'a>(book: &impl Reader<Cursor<&'a [u8]>>) -> Result<Vec<String>, FileError> {
    let mut all_names = std::collections::HashSet::new();
    let mut visible = Vec::new();
    for sheet in book.sheets_metadata() {
        // Calamine finds a sheet by its name, so it could return a hidden sheet that has the name
        // of a visible one.
        if !all_names.insert(sheet.name.to_lowercase()) {
            return Err(damaged(&"two of its sheets have the same name"));
        }
        if sheet.visible == SheetVisible::Visible && sheet.typ == SheetType::WorkSheet {
            visible.push(sheet.name.clone());
        }
    }
    Ok(visible)
}

fn text(cell: &Data) -> String {
    if let Data::Float(number) = cell {
        value::number(*number)
    } else if let Data::DateTime(time) = cell {
        value::excel_time(time)
    } else {
        cell.to_string()
    }
}

#[cfg(test)]
mod tests {
    use calamine::{XlsError, XlsxError};

    use super::*;

    #[test]
    fn only_a_failed_allocation_asks_for_more_memory() {
        let failed = || io::Error::from(io::ErrorKind::OutOfMemory);
        assert_eq!(not_read(&XlsxError::Zip(failed().into())), FileError::Memory);
        assert_eq!(not_read(&XlsError::Io(failed())), FileError::Memory);

        let quoting_the_file = XlsxError::WorksheetNotFound(failed().to_string());
        assert!(matches!(not_read(&quoting_the_file), FileError::Invalid(_)));
    }
}
