//! The cells of an ods file. Calamine would fill in all repeated cells first: gigabytes for a file
//! of a few hundred bytes.

use quick_xml::Reader;
use quick_xml::escape::unescape;
use quick_xml::events::{BytesStart, Event};

use super::damaged;
use super::workbook::{Sheets, number};

/// A cell, which fills several columns if it is repeated.
#[derive(Default)]
struct Cell {
    /// The number or date. The text is only how it is shown.
    value: Option<String>,
    text: String,
    columns: usize,
}

/// Reads `content.xml`.
pub(super) fn read(content: &[u8]) -> Result<Sheets, String> {
    let mut reader = Reader::from_str(str::from_utf8(content).map_err(|why| damaged(&why))?);
    reader.config_mut().expand_empty_elements = true;
    let (mut sheets, mut cell) = (Sheets::default(), Cell::default());
    let mut row: Vec<(usize, String)> = Vec::new();
    let (mut line, mut lines, mut column) = (0_usize, 1, 0_usize);
    loop {
        match reader.read_event().map_err(|why| damaged(&why))? {
            Event::Start(tag) => match tag.name().into_inner() {
                "table:table" => {
                    sheets.begin(attribute(&tag, "table:name").unwrap_or_default())?;
                    line = 0;
                }
                "table:table-row" => {
                    (lines, column) = (repeats(&tag, "table:number-rows-repeated"), 0)
                }
                "table:table-cell" | "table:covered-table-cell" => {
                    let value = attribute(&tag, "office:value").and_then(|it| it.parse().ok());
                    let value = value.map(number).or_else(|| attribute(&tag, "office:date-value"));
                    let columns = repeats(&tag, "table:number-columns-repeated");
                    cell = Cell { value, text: String::new(), columns };
                }
                "office:annotation" => {
                    reader.read_to_end(tag.name()).map_err(|why| damaged(&why))?;
                }
                "text:p" | "text:s" if !cell.text.is_empty() => cell.text.push(' '),
                _ => {}
            },
            Event::Text(text) => cell.text.push_str(&text),
            Event::GeneralRef(name) => {
                cell.text.push_str(&unescape(&format!("&{};", &*name)).unwrap_or_default());
            }
            Event::End(tag) => match tag.name().into_inner() {
                "table:table-cell" | "table:covered-table-cell" => {
                    let Cell { value, text, columns } = std::mem::take(&mut cell);
                    let (text, end) = (value.unwrap_or(text), column.saturating_add(columns));
                    // Adding checks the limits, before anything is repeated.
                    for at in (column..end).take_while(|_| !text.trim().is_empty()) {
                        sheets.add(line, at, &text)?;
                        row.push((at, text.clone()));
                    }
                    column = end;
                }
                "table:table-row" => {
                    let end = line.saturating_add(lines);
                    for at in (line..end).skip(1).take_while(|_| !row.is_empty()) {
                        row.iter().try_for_each(|(column, text)| sheets.add(at, *column, text))?;
                    }
                    row.clear();
                    line = end;
                }
                _ => {}
            },
            Event::Eof => return Ok(sheets),
            Event::Empty(_)
            | Event::CData(_)
            | Event::Comment(_)
            | Event::Decl(_)
            | Event::PI(_)
            | Event::DocType(_) => {}
        }
    }
}

fn attribute(tag: &BytesStart<'_>, name: &str) -> Option<String> {
    Some(unescape(&tag.try_get_attribute(name).ok()??.value).ok()?.into_owned())
}

fn repeats(tag: &BytesStart<'_>, name: &str) -> usize {
    attribute(tag, name).and_then(|it| it.parse().ok()).unwrap_or(1)
}
