//! Reads the cells of the visible sheets of an ods file (an `OpenDocument` spreadsheet), which is
//! XML.
//!
//! Such a file writes equal neighbouring cells or rows once, with a number of repeats. Calamine,
//! the library for Excel files, would fill in all repeats first: gigabytes for a file of a few
//! hundred bytes. It would also show a sheet that is hidden by its own attribute, or by the parent of
//! its style.

use std::collections::HashMap;

use quick_xml::Reader;
use quick_xml::escape::unescape;
use quick_xml::events::{BytesStart, Event};

use super::cells::CellWriter;
use super::value;
use crate::error::{FileError, damaged};

/// How many parents of a style are asked. Styles can inherit in a circle.
const STYLE_PARENTS_MAX: usize = 16;

/// A cell, which fills several columns if it is repeated.
#[derive(Default)]
struct Cell {
    /// The number, date or time. The text is only how it is shown.
    value: Option<String>,
    text: String,
    columns: usize,
}

/// The row that is being read, which fills several lines if it is repeated.
struct Row {
    first_line: usize,
    lines: usize,
    next_column: usize,
    /// The cells that have content, with their columns.
    cells: Vec<(usize, String)>,
}

/// The styles of sheets, by name. A sheet is hidden through its style.
#[derive(Default)]
struct SheetStyles(HashMap<String, SheetStyle>);

struct SheetStyle {
    parent: Option<String>,
    is_displayed: Option<bool>,
}

/// Reads `content.xml`. A sheet's style can also be in `styles.xml`.
pub(crate) fn read(
    content: &[u8],
    shared_styles: &[u8],
    writer: &mut CellWriter<'_>,
) -> Result<(), FileError> {
    let mut styles = SheetStyles::default();
    let mut reader = xml_reader(shared_styles)?;
    while let Some(tag) = next_tag(&mut reader)? {
        styles.add(&tag, &mut reader)?;
    }

    let mut reader = xml_reader(content)?;
    while let Some(tag) = next_tag(&mut reader)? {
        match tag.name().into_inner() {
            "table:table" if styles.is_visible(&tag) => {
                writer.begin_sheet(&attribute(&tag, "table:name").unwrap_or_default())?;
                read_sheet(&mut reader, writer)?;
            }
            // The table in a link is a copy of another program's data, which nobody sees.
            "table:table" | "table:dde-links" => skip(&tag, &mut reader)?,
            "table:table-row" | "table:table-cell" | "table:covered-table-cell" => {
                return Err(damaged(&"it has cells outside of a sheet"));
            }
            _ => styles.add(&tag, &mut reader)?,
        }
    }
    Ok(())
}

/// Reads up to the end of the sheet that has just begun.
fn read_sheet(reader: &mut Reader<&[u8]>, writer: &mut CellWriter<'_>) -> Result<(), FileError> {
    let mut cell = Cell::default();
    let mut row = Row { first_line: 0, lines: 1, next_column: 0, cells: Vec::new() };

    loop {
        match reader.read_event().map_err(|why| damaged(&why))? {
            Event::Start(tag) => match tag.name().into_inner() {
                "table:table-row" => {
                    row.lines = repeats(&tag, "table:number-rows-repeated");
                    row.next_column = 0;
                }
                "table:table-cell" | "table:covered-table-cell" => {
                    let columns = repeats(&tag, "table:number-columns-repeated");
                    cell = Cell { value: cell_value(&tag), text: String::new(), columns };
                }
                // A comment, or a table in a drawing.
                "office:annotation" | "table:table" => skip(&tag, reader)?,
                // A further paragraph, or a run of spaces, becomes one space.
                "text:p" | "text:s" if !cell.text.is_empty() => cell.text.push(' '),
                _ => {}
            },
            Event::Text(text) => cell.text.push_str(&text),
            // An entity such as `&amp;`.
            Event::GeneralRef(name) => {
                cell.text.push_str(&unescape(&format!("&{};", &*name)).unwrap_or_default());
            }
            Event::End(tag) => match tag.name().into_inner() {
                "table:table-cell" | "table:covered-table-cell" => {
                    row.write_cell(std::mem::take(&mut cell), writer)?;
                }
                "table:table-row" => row.finish(writer)?,
                "table:table" => return Ok(()),
                _ => {}
            },
            Event::Eof => return Err(damaged(&"it ends in the middle of a sheet")),
            Event::Empty(_)
            | Event::CData(_)
            | Event::Comment(_)
            | Event::Decl(_)
            | Event::PI(_)
            | Event::DocType(_) => {}
        }
    }
}

impl Row {
    /// Writes `cell` into the row's first line, once for each of its columns.
    fn write_cell(&mut self, cell: Cell, writer: &mut CellWriter<'_>) -> Result<(), FileError> {
        let Cell { value, text, columns } = cell;
        let text = value.unwrap_or(text);
        let end = self.next_column.saturating_add(columns);
        if !text.trim().is_empty() {
            // Adding checks the limits, before anything is repeated.
            for column in self.next_column..end {
                writer.add(self.first_line, column, &text)?;
                self.cells.push((column, text.clone()));
            }
        }
        self.next_column = end;
        Ok(())
    }

    /// Copies the first line into the row's other lines, and moves on to the next row.
    fn finish(&mut self, writer: &mut CellWriter<'_>) -> Result<(), FileError> {
        let end = self.first_line.saturating_add(self.lines);
        // An empty row can be repeated a million times.
        if !self.cells.is_empty() {
            for line in (self.first_line..end).skip(1) {
                for (column, text) in &self.cells {
                    writer.add(line, *column, text)?;
                }
            }
        }
        self.cells.clear();
        self.first_line = end;
        Ok(())
    }
}

fn cell_value(tag: &BytesStart<'_>) -> Option<String> {
    if let Some(number) = attribute(tag, "office:value").and_then(|text| text.parse().ok()) {
        return Some(value::number(number));
    }
    attribute(tag, "office:date-value")
        .or_else(|| value::ods_time(&attribute(tag, "office:time-value")?))
}

impl SheetStyles {
    /// If `tag` begins the style of a sheet, reads up to the end of that style.
    fn add(&mut self, tag: &BytesStart<'_>, reader: &mut Reader<&[u8]>) -> Result<(), FileError> {
        let is_for_sheets = tag.name().into_inner() == "style:style"
            && attribute(tag, "style:family").is_none_or(|family| family == "table");
        if !is_for_sheets {
            return Ok(());
        }

        let mut is_displayed = None;
        loop {
            let event = reader.read_event().map_err(|why| damaged(&why))?;
            if let Event::Start(properties) = &event {
                is_displayed = display(properties).or(is_displayed);
                skip(properties, reader)?;
            } else if matches!(event, Event::End(_) | Event::Eof) {
                break;
            }
        }

        let style = SheetStyle { parent: attribute(tag, "style:parent-style-name"), is_displayed };
        self.0.insert(attribute(tag, "style:name").unwrap_or_default(), style);
        Ok(())
    }

    fn is_visible(&self, sheet: &BytesStart<'_>) -> bool {
        if display(sheet) == Some(false) {
            return false;
        }
        let mut name = attribute(sheet, "table:style-name");
        for _ in 0..STYLE_PARENTS_MAX {
            let Some(style) = name.and_then(|name| self.0.get(&name)) else { break };
            if let Some(is_displayed) = style.is_displayed {
                return is_displayed;
            }
            name = style.parent.clone();
        }
        true
    }
}

/// Whether `tag` says to show a sheet. `None` if it does not say.
fn display(tag: &BytesStart<'_>) -> Option<bool> {
    attribute(tag, "table:display").map(|text| !matches!(text.trim(), "false" | "0"))
}

fn xml_reader(bytes: &[u8]) -> Result<Reader<&[u8]>, FileError> {
    let mut reader = Reader::from_str(str::from_utf8(bytes).map_err(|why| damaged(&why))?);
    reader.config_mut().expand_empty_elements = true;
    Ok(reader)
}

/// The next element that begins, at any depth.
fn next_tag<'a>(reader: &mut Reader<&'a [u8]>) -> Result<Option<BytesStart<'a>>, FileError> {
    loop {
        let event = reader.read_event().map_err(|why| damaged(&why))?;
        if let Event::Start(tag) = event {
            return Ok(Some(tag));
        } else if matches!(event, Event::Eof) {
            return Ok(None);
        }
    }
}

/// Reads up to the end of the element that `tag` begins.
fn skip(tag: &BytesStart<'_>, reader: &mut Reader<&[u8]>) -> Result<(), FileError> {
    reader.read_to_end(tag.name()).map(drop).map_err(|why| damaged(&why))
}

fn attribute(tag: &BytesStart<'_>, name: &str) -> Option<String> {
    Some(unescape(&tag.try_get_attribute(name).ok()??.value).ok()?.into_owned())
}

fn repeats(tag: &BytesStart<'_>, name: &str) -> usize {
    attribute(tag, name).and_then(|text| text.parse().ok()).unwrap_or(1)
}
