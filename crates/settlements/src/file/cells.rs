//! An uploaded table's limits for sheets, lines and columns, and the format in which the reader
//! (the child process that parses the upload) sends the cells to the server.
//!
//! The reader writes one record for each sheet, line and cell, and keeps none of them. The server
//! does not trust these records: it counts them against the same limits as the reader did.
//!
//! A record is a tag, a number, the length of a text, and the text.

use std::io::Write;

use super::{Line, Sheet};
use crate::error::{FileError, too_large};

pub(crate) const COLUMNS_MAX: usize = 256;
const SHEETS_MAX: usize = 16;

/// The lines of one sheet: 100,000, and a title above them.
const LINES_MAX: usize = 100_000 + super::TITLE_LINES_MAX;

/// What the cells may cost, in bytes: [`CELL_BYTES`] for each, and all copies of their texts.
pub(crate) const TABLE_BYTES_MAX: usize = 96 << 20;
pub(crate) const CELL_BYTES: usize = 48;
/// The server copies a cell's text while it works on the table, so the limit counts each text this
/// often.
const COPIES: usize = 4;

/// No file within the limits has longer records. The longest are those of lines with one short
/// cell.
pub const RECORDS_BYTES_MAX: usize = TABLE_BYTES_MAX / 2;

/// Longer names of sheets and longer refusals are cut off, in characters. Both can quote the file.
const MESSAGE_MAX: usize = 400;

/// How the records begin. Change the number when the records or their meaning change: on macOS, a
/// running server starts the new program as its reader after an upgrade.
const FORMAT: &[u8] = b"latchkey cells 2\n";

/// A sheet begins. The text is its name.
const SHEET: u8 = b'S';
/// A line begins. The number is the line's.
const LINE: u8 = b'L';
/// A cell of the current line. The number is its column, from 0.
const CELL: u8 = b'C';
/// The current line has at least this number of cells.
const WIDTH: u8 = b'W';
/// The last record of a text file. The number is its separator.
const END_OF_TEXT: u8 = b'T';
/// The last record of a workbook.
const END_OF_WORKBOOK: u8 = b'B';
/// The last record of a file that cannot be read. The text says why. The number is
/// [`WRONG_ENCODING`] or 0.
const INVALID_FILE: u8 = b'R';
const WRONG_ENCODING: usize = 1;

/// The kinds of files.
#[derive(Clone, Copy)]
pub(crate) enum Format {
    Text { separator: u8 },
    Workbook,
}

/// All visible sheets of a file. A text file has one.
pub(crate) struct Content {
    pub(crate) format: Format,
    pub(crate) sheets: Vec<Sheet>,
}

/// How much of the limits a file has used so far. All sheets share the limit for bytes.
#[derive(Default)]
struct Size {
    sheets: usize,
    lines_in_sheet: usize,
    cells_in_line: usize,
    bytes: usize,
}

impl Size {
    fn add_sheet(&mut self) -> Result<(), FileError> {
        self.sheets += 1;
        self.lines_in_sheet = 0;
        if self.sheets > SHEETS_MAX {
            return Err(too_large(&format!("has more than {SHEETS_MAX} sheets")));
        }
        Ok(())
    }

    fn add_line(&mut self) -> Result<(), FileError> {
        self.lines_in_sheet += 1;
        self.cells_in_line = 0;
        self.check()
    }

    /// Gives the line with this number at least `width` cells.
    fn widen(&mut self, number: usize, width: usize) -> Result<(), FileError> {
        if width > COLUMNS_MAX {
            let why = format!("has more than {COLUMNS_MAX} columns in line {number}");
            return Err(too_large(&why));
        }
        let added = width.saturating_sub(self.cells_in_line);
        self.cells_in_line += added;
        self.add_bytes(added * CELL_BYTES)
    }

    fn add_bytes(&mut self, bytes: usize) -> Result<(), FileError> {
        self.bytes = self.bytes.saturating_add(bytes);
        self.check()
    }

    fn check(&self) -> Result<(), FileError> {
        if self.lines_in_sheet > LINES_MAX || self.bytes > TABLE_BYTES_MAX {
            return Err(too_large("has more than 100,000 lines, or too many cells"));
        }
        Ok(())
    }
}

/// Writes the records. It rejects cells as soon as they cost too much.
pub(crate) struct CellWriter<'a> {
    output: &'a mut dyn Write,
    size: Size,
    /// The number of the last line that has content.
    line_number: Option<usize>,
}

impl<'a> CellWriter<'a> {
    pub(crate) fn new(output: &'a mut dyn Write) -> Result<Self, FileError> {
        output.write_all(FORMAT).map_err(|why| FileError::Process(why.to_string()))?;
        Ok(Self { output, size: Size::default(), line_number: None })
    }

    pub(crate) fn begin_sheet(&mut self, name: &str) -> Result<(), FileError> {
        self.size.add_sheet()?;
        self.line_number = None;
        self.write(SHEET, 0, &shortened(name))
    }

    /// Adds a cell. Lines and columns count from 0, and lines come in their order.
    pub(crate) fn add(&mut self, line: usize, column: usize, text: &str) -> Result<(), FileError> {
        if text.trim().is_empty() {
            // A blank cell takes no memory, but time: a million cells can share megabytes of
            // spaces.
            return self.size.add_bytes(text.len());
        }

        let number = line.saturating_add(1);
        if self.line_number != Some(number) {
            self.size.add_line()?;
            self.line_number = Some(number);
            self.write(LINE, number, "")?;
        }

        self.size.widen(number, column.saturating_add(1))?;
        self.size.add_bytes(COPIES * text.len())?;
        self.write(CELL, column, text)
    }

    /// Gives `line` empty cells up to `width`, if the line has content.
    pub(crate) fn widen(&mut self, line: usize, width: usize) -> Result<(), FileError> {
        let number = line.saturating_add(1);
        if self.line_number != Some(number) || width <= self.size.cells_in_line {
            return Ok(());
        }
        self.size.widen(number, width)?;
        self.write(WIDTH, width, "")
    }

    /// Writes the last record. An error that says nothing about the file gets none, and is returned.
    pub(crate) fn finish(mut self, result: Result<Format, FileError>) -> Result<(), FileError> {
        match result {
            Ok(Format::Text { separator }) => self.write(END_OF_TEXT, separator.into(), "")?,
            Ok(Format::Workbook) => self.write(END_OF_WORKBOOK, 0, "")?,
            Err(FileError::Invalid(why)) => self.write(INVALID_FILE, 0, &shortened(&why))?,
            Err(FileError::Encoding(why)) => {
                self.write(INVALID_FILE, WRONG_ENCODING, &shortened(&why))?
            }
            Err(error @ (FileError::Memory | FileError::Time | FileError::Process(_))) => {
                return Err(error);
            }
        }
        self.output.flush().map_err(|why| FileError::Process(why.to_string()))
    }

    fn write(&mut self, tag: u8, number: usize, text: &str) -> Result<(), FileError> {
        // Only a line of an ods file can have a number over `u32::MAX`, and no spreadsheet shows
        // that line.
        let number = u32::try_from(number).unwrap_or(u32::MAX);
        let length =
            u32::try_from(text.len()).map_err(|why| FileError::Process(why.to_string()))?;
        for bytes in [&[tag][..], &number.to_le_bytes(), &length.to_le_bytes(), text.as_bytes()] {
            self.output.write_all(bytes).map_err(|why| FileError::Process(why.to_string()))?;
        }
        Ok(())
    }
}

fn shortened(text: &str) -> String {
    text.chars().take(MESSAGE_MAX).collect()
}

struct Record<'a> {
    tag: u8,
    number: usize,
    text: &'a str,
}

/// Takes the first record off `records`.
fn next_record<'a>(records: &mut &'a [u8]) -> Option<Record<'a>> {
    let (tag, rest) = records.split_first()?;
    let (number, rest) = rest.split_first_chunk()?;
    let (length, rest) = rest.split_first_chunk()?;
    let (text, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    *records = rest;
    let number = u32::from_le_bytes(*number) as usize;
    Some(Record { tag: *tag, number, text: str::from_utf8(text).ok()? })
}

/// Estimates what the table in `records` will cost in bytes, without building it. Each line counts
/// as wide as the widest one, and costs `line_bytes` more.
pub(crate) fn cost(records: &[u8], line_bytes: usize) -> usize {
    let mut rest = records.strip_prefix(FORMAT).unwrap_or_default();
    let mut lines = 0_usize;
    let mut width = 0;
    while let Some(record) = next_record(&mut rest) {
        match record.tag {
            LINE => lines += 1,
            CELL | WIDTH => width = width.max(record.number.min(COLUMNS_MAX) + 1),
            _ => {}
        }
    }
    lines.saturating_mul(width * CELL_BYTES + line_bytes).saturating_add(records.len())
}

/// Reads what a [`CellWriter`] wrote. Without the last record, the file may be incomplete, and a
/// missing line could be the one that says "paid". So that is an error.
pub(crate) fn read(records: &[u8]) -> Result<Content, FileError> {
    let invalid = || {
        let why = "The server did not understand the process that read the file. If Latchkey was \
                   upgraded, restart the server.";
        FileError::Invalid(why.to_owned())
    };

    let mut records = records.strip_prefix(FORMAT).ok_or_else(invalid)?;
    let mut size = Size::default();
    let mut sheets: Vec<Sheet> = Vec::new();

    loop {
        let Record { tag, number, text } = next_record(&mut records).ok_or_else(invalid)?;
        match tag {
            SHEET => {
                size.add_sheet()?;
                sheets.push(Sheet { name: shortened(text), lines: Vec::new() });
            }
            LINE => {
                size.add_line()?;
                let lines = &mut sheets.last_mut().ok_or_else(invalid)?.lines;
                if let Some(previous) = lines.last_mut() {
                    // Free the vector's spare capacity, because the limits count only real cells.
                    previous.cells.shrink_to_fit();
                }
                lines.push(Line { number, cells: Vec::new() });
            }
            CELL | WIDTH => {
                let line = sheets.last_mut().and_then(|sheet| sheet.lines.last_mut());
                let line = line.ok_or_else(invalid)?;
                let width = if tag == CELL { number.saturating_add(1) } else { number };
                size.widen(line.number, width)?;
                size.add_bytes(COPIES * text.len())?;
                line.cells.resize(width.max(line.cells.len()), String::new());
                if tag == CELL {
                    line.cells[number] = text.to_owned();
                }
            }
            END_OF_TEXT => {
                let separator = u8::try_from(number).ok().filter(u8::is_ascii);
                let format = Format::Text { separator: separator.ok_or_else(invalid)? };
                return Ok(Content { format, sheets });
            }
            END_OF_WORKBOOK => return Ok(Content { format: Format::Workbook, sheets }),
            INVALID_FILE if number == WRONG_ENCODING => {
                return Err(FileError::Encoding(shortened(text)));
            }
            INVALID_FILE => return Err(FileError::Invalid(shortened(text))),
            _ => return Err(invalid()),
        }
    }
}
