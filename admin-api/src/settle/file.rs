//! A file as providers and people save it, as a table with named columns.

use std::fmt::Display;

use data_encoding::BASE64;
use latchkey_api::settle::FILE_BYTES_MAX;

mod ods;
mod text;
mod workbook;
mod zip;

const LINES_MAX: usize = 100_000;
const COLUMNS_MAX: usize = 256;

/// What the cells may cost, in bytes: [`CELL_BYTES`] for each, and all copies of their texts.
const TABLE_BYTES_MAX: usize = 96 << 20;
const CELL_BYTES: usize = 48;
const COPIES: usize = 4;

/// The header is among the first lines with content.
const TITLE_LINES_MAX: usize = 30;

/// A line with content.
pub(super) struct Line {
    /// Its number in an editor or a spreadsheet, from 1.
    pub(super) number: usize,
    pub(super) cells: Vec<String>,
}

/// The lines below the header.
pub(super) struct Table {
    pub(super) columns: Vec<String>,
    pub(super) lines: Vec<Line>,
    pub(super) separator: char,
    /// What was left out.
    pub(super) note: Option<String>,
}

/// The lines of one sheet. It rejects cells as soon as they cost too much.
#[derive(Default)]
struct Grid {
    lines: Vec<Line>,
    bytes: usize,
}

/// Reads a file in Base64. The error is for the operator.
pub(super) fn read(base64: &str) -> Result<Table, String> {
    let bytes = BASE64.decode(base64.as_bytes()).map_err(|_| "file: it is not Base64.")?;
    if bytes.len() > FILE_BYTES_MAX {
        return Err(too_large("is larger than 8 MiB"));
    }
    let (grid, separator, note) = match workbook::read(&bytes)? {
        Some((grid, note)) => (grid, ',', note),
        None => text::read(&bytes).map(|(grid, separator)| (grid, separator, None))?,
    };
    let mut lines = grid.lines;
    let columns = match header(&lines) {
        Some(at) => {
            let header = lines.drain(..=at).next_back().map(|it| it.cells).unwrap_or_default();
            // Exports of several pages repeat it.
            lines.retain(|line| line.cells != header);
            names(header)
        }
        None => {
            names(vec![String::new(); lines.iter().map(|it| it.cells.len()).max().unwrap_or(0)])
        }
    };
    if lines.is_empty() {
        return Err("The file has no lines to settle. Check that the export is complete.".into());
    }
    Ok(Table { columns, lines, separator, note })
}

pub(super) fn damaged(why: &dyn Display) -> String {
    format!("The file cannot be read: {why}. Save it as CSV, without a password.")
}

fn too_large(why: &str) -> String {
    format!("The file {why}. Remove what you do not need, or split it.")
}

/// The line with the most words and the fewest numbers, unless it looks like the lines below it.
fn header(lines: &[Line]) -> Option<usize> {
    let score = |line: &Line| -> isize {
        let cells = line.cells.iter().map(|it| it.trim()).filter(|it| !it.is_empty());
        let is_name = |it: &str| !it.contains(|c: char| c.is_ascii_digit()) && !it.ends_with(':');
        cells.map(|it| if is_name(it) { 1 } else { -1 }).sum()
    };
    let rank = |(at, line): &(usize, &Line)| {
        // Titles end with an empty line.
        let follows_gap = *at > 0 && lines[at - 1].number + 1 < line.number;
        (score(line), follows_gap, std::cmp::Reverse(*at))
    };
    let (at, best) = lines.iter().enumerate().take(TITLE_LINES_MAX).max_by_key(rank)?;
    let shares_a_cell = |line: &Line| {
        let mut pairs = line.cells.iter().zip(&best.cells);
        line.cells != best.cells && pairs.any(|(a, b)| a == b && !a.trim().is_empty())
    };
    let is_data = score(best) < best.cells.len().cast_signed()
        && lines[at + 1..].iter().take(TITLE_LINES_MAX).any(shares_a_cell);
    (score(best) > 0 && !is_data).then_some(at)
}

/// Names that differ from each other, and fit into templates.
fn names(header: Vec<String>) -> Vec<String> {
    let tidy = |name: String| {
        name.replace(['{', '}', '"'], " ").split_whitespace().collect::<Vec<_>>().join(" ")
    };
    let names: Vec<_> = header.into_iter().map(tidy).collect();
    let plain: Vec<_> = names.iter().map(|it| plain(it)).collect();
    let name =
        |(at, name): (usize, String)| match plain.iter().filter(|it| **it == plain[at]).count() {
            _ if name.is_empty() => format!("column {}", at + 1),
            1 => name,
            _ => format!("{name} {}", at + 1),
        };
    names.into_iter().enumerate().map(name).collect()
}

/// `text` without what people spell differently: `Not_found ` is `not found`.
pub(super) fn plain(text: &str) -> String {
    text.to_lowercase().replace('_', " ").split_whitespace().collect::<Vec<_>>().join(" ")
}

impl Grid {
    /// Adds a cell. Lines and columns count from 0, and lines come in their order.
    fn add(&mut self, line: usize, column: usize, text: &str) -> Result<(), String> {
        if text.trim().is_empty() {
            return Ok(());
        }
        if column >= COLUMNS_MAX {
            let number = line.saturating_add(1);
            return Err(too_large(&format!(
                "has more than {COLUMNS_MAX} columns in line {number}"
            )));
        }
        if self.lines.last().is_none_or(|last| last.number != line.saturating_add(1)) {
            self.lines.push(Line { number: line.saturating_add(1), cells: Vec::new() });
        }
        self.widen(column + 1);
        self.bytes += COPIES * text.len();
        if self.lines.len() > LINES_MAX + TITLE_LINES_MAX || self.bytes > TABLE_BYTES_MAX {
            return Err(too_large("has more than 100,000 lines, or too many cells"));
        }
        if let Some(last) = self.lines.last_mut() {
            text.clone_into(&mut last.cells[column]);
        }
        Ok(())
    }

    /// Gives the last line at least this many cells.
    fn widen(&mut self, width: usize) {
        if let Some(last) = self.lines.last_mut().filter(|it| it.cells.len() < width) {
            self.bytes += (width - last.cells.len()) * CELL_BYTES;
            last.cells.resize(width, String::new());
        }
    }
}

impl Table {
    /// The place of the column with this name.
    pub(super) fn column(&self, name: &str) -> Result<usize, String> {
        self.columns.iter().position(|it| plain(it) == plain(name)).ok_or_else(|| {
            format!("The file has no column {name:?}. Use one of: {}.", self.columns.join(", "))
        })
    }
}

impl Line {
    /// A cell, without the spaces around it and the ways to keep a number's leading zeros.
    pub(super) fn cell(&self, column: usize) -> &str {
        let is_blank = |it: char| it.is_whitespace() || ['\u{200b}', '\u{feff}'].contains(&it);
        let text = self.cells.get(column).map_or("", |it| it.trim_matches(is_blank));
        let inner = |start| text.strip_prefix(start)?.strip_suffix('"');
        let marked = text.strip_prefix('\'').filter(|it| it.bytes().all(|it| it.is_ascii_digit()));
        inner("=\"").or_else(|| inner("\"")).or(marked).unwrap_or(text)
    }
}
