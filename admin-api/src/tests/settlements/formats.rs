//! Writes the same cells as CSV, xlsx and ods.

use std::fmt::Write as _;
use std::io::{Cursor, Write as _};

use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipWriter};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    Csv,
    Xlsx,
    Ods,
}

/// A sheet's lines, with `;` between their cells.
pub(super) struct Sheet<'a> {
    pub(super) text: &'a str,
    pub(super) is_hidden: bool,
}

impl Format {
    pub(super) const ALL: [Self; 3] = [Self::Csv, Self::Xlsx, Self::Ods];

    /// The sheets are called `Sheet1` and so on. CSV has only the first one.
    pub(super) fn write(self, sheets: &[Sheet<'_>]) -> Vec<u8> {
        match self {
            Self::Csv => sheets[0].text.as_bytes().to_vec(),
            Self::Xlsx => xlsx(sheets),
            Self::Ods => ods(sheets),
        }
    }
}

fn xlsx(sheets: &[Sheet<'_>]) -> Vec<u8> {
    const KINDS: &str = "http://schemas.openxmlformats.org/officeDocument/2006/relationships";
    let (mut files, mut names, mut links) = (Vec::new(), String::new(), String::new());
    for (number, sheet) in (1..).zip(sheets) {
        let mut rows = String::new();
        for (row, line) in (1..).zip(sheet.text.lines()) {
            write!(rows, "<row r='{row}'>").unwrap();
            for (column, cell) in ('A'..).zip(line.split(';')) {
                write!(rows, "<c r='{column}{row}' t='inlineStr'><is><t>{cell}</t></is></c>")
                    .unwrap();
            }
            rows += "</row>";
        }
        let path = format!("worksheets/sheet{number}.xml");
        let state = if sheet.is_hidden { "hidden" } else { "visible" };
        write!(names, "<sheet name='Sheet{number}' state='{state}' r:id='s{number}'/>").unwrap();
        write!(links, "<Relationship Id='s{number}' Type='{KINDS}/worksheet' Target='{path}'/>")
            .unwrap();
        files.push((
            format!("xl/{path}"),
            format!("<worksheet><sheetData>{rows}</sheetData></worksheet>"),
        ));
    }
    let book =
        format!("<Relationship Id='b' Type='{KINDS}/officeDocument' Target='xl/workbook.xml'/>");
    for (path, content) in [
        ("_rels/.rels", format!("<Relationships>{book}</Relationships>")),
        ("xl/_rels/workbook.xml.rels", format!("<Relationships>{links}</Relationships>")),
        (
            "xl/workbook.xml",
            format!("<workbook xmlns:r='{KINDS}'><sheets>{names}</sheets></workbook>"),
        ),
    ] {
        files.push((path.to_owned(), content));
    }
    zip(&files)
}

fn ods(sheets: &[Sheet<'_>]) -> Vec<u8> {
    let mut tables = String::new();
    for (number, sheet) in (1..).zip(sheets) {
        let style = if sheet.is_hidden { "hidden" } else { "shown" };
        write!(tables, "<table:table table:name='Sheet{number}' table:style-name='{style}'>")
            .unwrap();
        for line in sheet.text.lines() {
            tables += "<table:table-row>";
            for cell in line.split(';') {
                write!(tables, "<table:table-cell><text:p>{cell}</text:p></table:table-cell>")
                    .unwrap();
            }
            tables += "</table:table-row>";
        }
        tables += "</table:table>";
    }
    let content = format!(
        "<office:document-content><office:automatic-styles>\
         <style:style style:name='hidden' style:family='table'>\
         <style:table-properties table:display='false'/></style:style></office:automatic-styles>\
         <office:body><office:spreadsheet>{tables}</office:spreadsheet></office:body>\
         </office:document-content>"
    );
    zip(&[("content.xml".to_owned(), content)])
}

/// An archive of paths and their contents, without compression.
pub(super) fn zip(files: &[(String, String)]) -> Vec<u8> {
    let options = SimpleFileOptions::default().compression_method(CompressionMethod::Stored);
    let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
    for (path, content) in files {
        archive.start_file(path, options).unwrap();
        archive.write_all(content.as_bytes()).unwrap();
    }
    archive.finish().unwrap().into_inner()
}
