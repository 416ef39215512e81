//! Parses an uploaded CSV file or spreadsheet into a table with named columns.
//!
//! This folder knows neither keys nor the store, and not what a value means for a payment.
//!
//! Parsing has two halves. `write_cells` runs in a child process (the *reader*) and encodes the
//! file's cells as *records*. In the server, `table` builds the table from these records.

use std::io::Write;

use data_encoding::BASE64;
use encoding_rs::Encoding;
use latchkey_api::settlements::FILE_BYTES_MAX;

use crate::error::{FileError, too_large};

mod archive;
mod cells;
pub(crate) mod encoding;
mod excel;
pub(crate) mod number;
mod ods;
pub(crate) mod reader;
pub(crate) mod template;
mod text;
pub(crate) mod time;
mod value;
pub(crate) mod words;

pub use cells::RECORDS_BYTES_MAX;
use cells::{CELL_BYTES, CellWriter, Content, Format, TABLE_BYTES_MAX};

/// Longer names of columns are cut off, in characters. The detail of each line can repeat a name.
const COLUMN_NAME_MAX: usize = 200;

/// The header is among the first lines with content.
const TITLE_LINES_MAX: usize = 30;

/// A line with content.
pub(crate) struct Line {
    /// Its number in an editor or a spreadsheet, from 1.
    pub(crate) number: usize,
    pub(crate) cells: Vec<String>,
}

/// A visible sheet of a workbook.
#[derive(Default)]
pub(crate) struct Sheet {
    pub(crate) name: String,
    /// All lines with content, also titles and headers. They can differ in their widths.
    pub(crate) lines: Vec<Line>,
}

/// The lines below the header. Of a workbook, these are from one visible sheet.
///
/// Dates and times of a workbook are `2026-12-01T14:02:05`, `2026-12-01` or `14:02:05`. In Excel's
/// formats, midnight is only a date. A file that stores a date as ISO text can add fractions or a
/// zone.
pub(crate) struct Table {
    pub(crate) columns: Vec<String>,
    /// The number of the header's line. It is 0 if the file has no header.
    header_line: usize,
    pub(crate) lines: Vec<Line>,
    pub(crate) separator: char,
    /// The name of their sheet, if the file is a workbook.
    pub(crate) sheet: Option<String>,
    /// The other visible sheets that have content. Hidden sheets are never read.
    pub(crate) other_sheets: Vec<Sheet>,
    /// What was left out.
    pub(crate) note: Option<String>,
}

/// Writes the cells of a file in Base64 as records, or why the file cannot be read. It fails only
/// if `output` does, or if memory runs out. A server calls it only in [a reader](reader).
///
/// `encoding` is the operator's choice for a CSV file.
fn write_cells(
    base64: Vec<u8>,
    encoding: Option<&'static Encoding>,
    output: &mut dyn Write,
) -> Result<(), FileError> {
    let mut writer = CellWriter::new(output)?;
    let bytes = decode(&base64);
    drop(base64);
    let format = bytes.and_then(|bytes| read_any_format(&bytes, encoding, &mut writer));
    writer.finish(format)
}

/// A file as requests carry it.
#[must_use]
pub fn encode_file(bytes: &[u8]) -> String {
    BASE64.encode(bytes)
}

fn decode(base64: &[u8]) -> Result<Vec<u8>, FileError> {
    let bytes =
        BASE64.decode(base64).map_err(|_| FileError::Invalid("file: it is not Base64.".into()))?;
    if bytes.len() > FILE_BYTES_MAX {
        return Err(too_large("is larger than 8 MiB"));
    }
    Ok(bytes)
}

fn read_any_format(
    bytes: &[u8],
    encoding: Option<&'static Encoding>,
    writer: &mut CellWriter<'_>,
) -> Result<Format, FileError> {
    if bytes.starts_with(excel::XLS_START) {
        excel::read_xls(bytes, writer)?;
    } else if bytes.starts_with(archive::ZIP_START) {
        let mut archive = archive::Archive::open(bytes)?;
        // Both ods and xlsx files are ZIP archives. Only ods has `content.xml`.
        if let Some(content) = archive.unpack("content.xml")? {
            ods::read(&content, &archive.unpack("styles.xml")?.unwrap_or_default(), writer)?;
        } else if archive.has_only_text_files() {
            return Err(FileError::Invalid(
                "The file is a ZIP archive of text files. Unpack it, and settle each of them."
                    .into(),
            ));
        } else {
            excel::read_xlsx(bytes, writer)?;
        }
    } else {
        return Ok(Format::Text { separator: text::read(bytes, encoding, writer)? });
    }
    Ok(Format::Workbook)
}

/// The table in the records of [`write_cells`]. Without a name in `sheet`, it is the longest sheet.
fn table(records: &[u8], sheet: &str) -> Result<Table, FileError> {
    let Content { format, mut sheets } = cells::read(records)?;
    sheets.retain(|sheet| !sheet.lines.is_empty());

    let chosen =
        if sheet.is_empty() { longest_sheet(&sheets) } else { Some(find_sheet(&sheets, sheet)?) };
    let Sheet { name, mut lines } = chosen.map(|index| sheets.remove(index)).unwrap_or_default();

    let sheet = matches!(format, Format::Workbook).then(|| name.clone());
    let separator = match format {
        Format::Text { separator } => separator.into(),
        Format::Workbook => {
            fill_rows(&mut lines)?;
            ','
        }
    };

    let Line { number: header_line, cells } = take_header(&mut lines);
    let columns = names(cells);
    if lines.is_empty() {
        return Err(FileError::Invalid(
            "The file has no lines to settle. Check that the export is complete.".into(),
        ));
    }

    let mut table =
        Table { columns, header_line, lines, separator, sheet, other_sheets: sheets, note: None };
    if !table.other_sheets.is_empty() {
        table.note = Some(format!(
            "Only the sheet {name:?} was read. A key that another sheet names does not change."
        ));
    }
    Ok(table)
}

/// The index of the sheet with the most lines. Of equally long sheets, it is the first one.
fn longest_sheet(sheets: &[Sheet]) -> Option<usize> {
    (0..sheets.len()).rev().max_by_key(|index| sheets[*index].lines.len())
}

fn find_sheet(sheets: &[Sheet], name: &str) -> Result<usize, FileError> {
    sheets.iter().position(|sheet| plain(&sheet.name) == plain(name)).ok_or_else(|| {
        FileError::Invalid(format!(
            "The file has no visible sheet {name:?} with content. Check its name."
        ))
    })
}

/// How many cells the widest line has.
fn width(lines: &[Line]) -> usize {
    lines.iter().map(|line| line.cells.len()).max().unwrap_or(0)
}

/// Gives all rows of a workbook the same width. A short line of a CSV file may have been cut off,
/// but a short row only ends with empty cells.
fn fill_rows(rows: &mut [Line]) -> Result<(), FileError> {
    let width = width(rows);
    if width * rows.len() * CELL_BYTES > TABLE_BYTES_MAX {
        return Err(too_large("has too many cells"));
    }
    for row in rows {
        row.cells.reserve_exact(width - row.cells.len());
        row.cells.resize(width, String::new());
    }
    Ok(())
}

/// Removes the header and the title above it from `lines`, and returns the header. Its cells are
/// all empty if the file has no header.
fn take_header(lines: &mut Vec<Line>) -> Line {
    let Some(index) = find_header(lines) else {
        return Line { number: 0, cells: vec![String::new(); width(lines)] };
    };
    let header = lines.remove(index);
    lines.drain(..index);
    // Exports of several pages repeat it.
    lines.retain(|line| line.cells != header.cells);
    header
}

/// The index of the header: among the first lines, the one with the most words and the fewest
/// numbers. `None` if that line looks like the data below it.
fn find_header(lines: &[Line]) -> Option<usize> {
    let rank = |(index, line): &(usize, &Line)| {
        // Of lines with the same score, prefer one after an empty line, because a title above the
        // table ends with one. Then prefer the first.
        let follows_gap = *index > 0 && lines[index - 1].number + 1 < line.number;
        (header_score(line), follows_gap, std::cmp::Reverse(*index))
    };
    let (index, best) = lines.iter().enumerate().take(TITLE_LINES_MAX).max_by_key(rank)?;

    let score = header_score(best);
    // A file may have no header. The best line is data if not all of its cells look like names, and
    // a line below repeats one of them, as with `paid` under `paid`.
    let is_data = score < best.cells.len().cast_signed()
        && lines[index + 1..].iter().take(TITLE_LINES_MAX).any(|line| shares_a_cell(line, best));
    (score > 0 && !is_data).then_some(index)
}

/// How many cells look like a column's name, minus the other cells with content.
fn header_score(line: &Line) -> isize {
    let mut score = 0;
    for cell in line.cells.iter().map(|cell| cell.trim()).filter(|cell| !cell.is_empty()) {
        let is_name = !cell.contains(|c: char| c.is_ascii_digit()) && !cell.ends_with(':');
        score += if is_name { 1 } else { -1 };
    }
    score
}

/// Whether two different lines have the same content in one column.
fn shares_a_cell(line: &Line, other: &Line) -> bool {
    let mut pairs = line.cells.iter().zip(&other.cells);
    line.cells != other.cells && pairs.any(|(a, b)| a == b && !a.trim().is_empty())
}

/// Names that differ from each other, and can stand between the braces of a template such as
/// `order-{id}`. An empty or repeated name gets its column's number: `column 3`, `Date 4`.
fn names(header: Vec<String>) -> Vec<String> {
    let tidy = |name: String| {
        let name: String = name.trim().chars().take(COLUMN_NAME_MAX).collect();
        name.replace(['{', '}', '"'], " ").split_whitespace().collect::<Vec<_>>().join(" ")
    };
    let names: Vec<_> = header.into_iter().map(tidy).collect();

    let plain: Vec<_> = names.iter().map(|name| plain(name)).collect();

    let mut unique = Vec::with_capacity(names.len());
    for (index, name) in names.into_iter().enumerate() {
        let uses = plain.iter().filter(|other| **other == plain[index]).count();
        if name.is_empty() {
            unique.push(format!("column {}", index + 1));
        } else if uses == 1 {
            unique.push(name);
        } else {
            unique.push(format!("{name} {}", index + 1));
        }
    }
    unique
}

/// `text` without what people spell differently: `Not_found ` is `not found`.
pub(crate) fn plain(text: &str) -> String {
    text.to_lowercase().replace('_', " ").split_whitespace().collect::<Vec<_>>().join(" ")
}

impl Table {
    /// The index of the column with this name.
    pub(crate) fn column(&self, name: &str) -> Result<usize, FileError> {
        if let Some(column) = self.columns.iter().position(|column| plain(column) == plain(name)) {
            self.check_header(column)?;
            return Ok(column);
        }

        // An unreadable name may be the wanted one.
        for column in 0..self.columns.len() {
            self.check_header(column)?;
        }
        Err(FileError::Invalid(format!(
            "The file has no column {name:?}. Use one of: {}.",
            self.columns.join(", ")
        )))
    }

    /// Fails if the name of this column of a CSV file has an invalid byte.
    pub(crate) fn check_header(&self, column: usize) -> Result<(), FileError> {
        let name = &self.columns[column];
        if !self.is_workbook() && encoding::is_unreadable(name) {
            return Err(encoding::unreadable_cell(self.header_line, name));
        }
        Ok(())
    }

    pub(crate) const fn is_workbook(&self) -> bool {
        self.sheet.is_some()
    }
}

impl Line {
    /// A cell, without the spaces around it, and without the marks that keep a number's leading
    /// zeros in a spreadsheet: `="007"`, `"007"` and `'007` are all `007`.
    pub(crate) fn cell(&self, column: usize) -> &str {
        let is_blank = |c: char| c.is_whitespace() || ['\u{200b}', '\u{feff}'].contains(&c);
        let text = self.cells.get(column).map_or("", |cell| cell.trim_matches(is_blank));

        for opening in ["=\"", "\""] {
            if let Some(rest) = text.strip_prefix(opening)
                && let Some(quoted) = rest.strip_suffix('"')
            {
                return quoted;
            }
        }
        if let Some(digits) = text.strip_prefix('\'')
            && digits.bytes().all(|byte| byte.is_ascii_digit())
        {
            return digits;
        }
        text
    }
}
