//! Reads the cells of an uploaded CSV file, with any common separator.

use std::collections::BTreeMap;

use csv::{Reader, ReaderBuilder, StringRecord};
use encoding_rs::{Encoding, UTF_8};

use super::cells::{COLUMNS_MAX, CellWriter};
use super::encoding::null_characters;
use crate::error::{FileError, damaged};

/// Of those that fit equally well, the last one wins: commas also occur in numbers.
const SEPARATORS: [u8; 4] = *b",|;\t";

/// How many lines decide about the separator.
const SAMPLE: usize = 200;

const BYTE_ORDER_MARK: char = '\u{feff}';
const DOS_END_OF_FILE: char = '\u{1a}';

/// Writes the lines as one sheet, and returns their separator. A byte order mark overrules the
/// `chosen` encoding.
pub(crate) fn read(
    bytes: &[u8],
    chosen: Option<&'static Encoding>,
    writer: &mut CellWriter<'_>,
) -> Result<u8, FileError> {
    let (text, _encoding, _has_errors) = chosen.unwrap_or(UTF_8).decode(bytes);
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let text = text.trim_start_matches(BYTE_ORDER_MARK).trim_end_matches([DOS_END_OF_FILE, '\0']);
    // Reject XML, HTML, JSON and PDF.
    if text.trim_start().starts_with(['<', '{']) || text.starts_with("%PDF") {
        return Err(damaged(&"it is not CSV, xlsx, xls or ods"));
    }
    if text.contains('\0') {
        return Err(null_characters());
    }

    // For Excel, a first line such as `sep=;` names the separator. The cells then begin in the
    // second line. `line` counts from 0.
    let (first, rest) = text.split_once('\n').unwrap_or((text, ""));
    let (text, separator, mut line) = match first.trim_matches('"').as_bytes() {
        [b's' | b'S', b'e' | b'E', b'p' | b'P', b'=', named, ..] if named.is_ascii() => {
            (rest, *named, 1)
        }
        _ => (text, separator(text), 0),
    };

    let mut record = StringRecord::new();
    let mut reader = reader(text, separator);
    writer.begin_sheet("")?;
    let mut start = 0;
    while reader.read_record(&mut record).map_err(|why| damaged(&why))? {
        // Messages need the line numbers of an editor. So count the empty lines that the CSV reader
        // has skipped, and the line breaks within quotes.
        let end = usize::try_from(reader.position().byte()).unwrap_or(text.len());
        let raw = text.get(start..end).unwrap_or_default();
        let content = raw.trim_start_matches('\n');
        line += raw.len() - content.len();
        if content.trim_end().contains('\n') && content.matches('"').count() % 2 == 1 {
            return Err(FileError::Invalid(format!(
                "Line {} has a quote that does not end. Correct it.",
                line + 1
            )));
        }

        for (column, cell) in record.iter().enumerate() {
            writer.add(line, column, cell)?;
        }
        // Empty cells are not written, so note how many cells the line has.
        writer.widen(line, record.len().min(COLUMNS_MAX))?;
        line += content.matches('\n').count();
        start = end;
    }
    Ok(separator)
}

fn reader(text: &str, separator: u8) -> Reader<&[u8]> {
    let mut builder = ReaderBuilder::new();
    builder.has_headers(false).flexible(true).delimiter(separator).from_reader(text.as_bytes())
}

/// The separator that splits the most lines into the same number of cells. It is a comma if none
/// splits any line.
fn separator(text: &str) -> u8 {
    let best = SEPARATORS.into_iter().max_by_key(|separator| largest_group(text, *separator));
    match best {
        Some(separator) if largest_group(text, separator).is_some() => separator,
        Some(_) | None => b',',
    }
}

/// Lines that have the same number of cells. Groups compare by `lines` first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Group {
    lines: usize,
    cells: usize,
}

/// The largest group of equally wide lines with this `separator`. Lines with one cell do not count.
fn largest_group(text: &str, separator: u8) -> Option<Group> {
    let mut lines_by_width = BTreeMap::<usize, usize>::new();
    for record in reader(text, separator).into_records().take(SAMPLE).flatten() {
        *lines_by_width.entry(record.len()).or_default() += 1;
    }
    let groups = lines_by_width.into_iter().map(|(cells, lines)| Group { lines, cells });
    groups.filter(|group| group.cells > 1).max()
}
