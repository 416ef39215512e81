//! Writes xlsx and ods files, also ones that are gigabytes when they are unpacked.

use std::io::Write as _;

use flate2::write::DeflateEncoder;
use flate2::{Compression, Crc};

const FORMATS: &str = "http://schemas.openxmlformats.org";

/// The last block of a deflated stream, without content.
const LAST_BLOCK: [u8; 5] = [1, 0, 0, 0xff, 0xff];

/// A deflated part of a zip file.
#[derive(Default)]
pub(crate) struct Xml {
    deflated: Vec<u8>,
    checksum: Crc,
}

impl Xml {
    pub(crate) fn new(text: &str) -> Self {
        Self::default().then(text)
    }

    pub(crate) fn then(self, text: &str) -> Self {
        self.blocks(text, 1)
    }

    /// Appends `text` a million times, for each of `millions`.
    pub(crate) fn then_millions(self, text: &str, millions: usize) -> Self {
        self.blocks(&text.repeat(1_000_000), millions)
    }

    /// Flushed blocks refer to nothing before them, so `text` is compressed only once.
    fn blocks(mut self, text: &str, times: usize) -> Self {
        let mut encoder = DeflateEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(text.as_bytes()).unwrap();
        encoder.flush().unwrap();
        let mut checksum = Crc::new();
        checksum.update(text.as_bytes());
        for _ in 0..times {
            self.deflated.extend(encoder.get_ref());
            self.checksum.combine(&checksum);
        }
        self
    }
}

fn zip(parts: Vec<(String, Xml)>) -> Vec<u8> {
    let four = |number: usize| u32::try_from(number).unwrap().to_le_bytes();
    let two = |number: usize| u16::try_from(number).unwrap().to_le_bytes();
    let count = two(parts.len());
    let (mut file, mut directory) = (Vec::new(), Vec::new());
    for (name, Xml { mut deflated, checksum }) in parts {
        deflated.extend(LAST_BLOCK);
        let header = [
            // The version, no flags, deflated, and 1 January 1980.
            &[20, 0, 0, 0, 8, 0, 0, 0, 33, 0][..],
            &checksum.sum().to_le_bytes(),
            &four(deflated.len()),
            &checksum.amount().to_le_bytes(),
            &two(name.len()),
            &[0, 0],
        ]
        .concat();
        let (name, offset) = (name.as_bytes(), four(file.len()));
        directory.extend([&b"PK\x01\x02\x14\0"[..], &header, &[0; 10], &offset, name].concat());
        file.extend([&b"PK\x03\x04"[..], &header, name, &deflated].concat());
    }
    let (length, offset) = (four(directory.len()), four(file.len()));
    [&file[..], &directory, b"PK\x05\x06\0\0\0\0", &count, &count, &length, &offset, &[0, 0]]
        .concat()
}

/// An ods file around the XML of its sheets and their styles.
pub(crate) fn ods(styles: &str, sheets: &str) -> Vec<u8> {
    let content = format!(
        "<office:document-content><office:automatic-styles>{styles}</office:automatic-styles>\
         <office:body><office:spreadsheet>{sheets}</office:spreadsheet></office:body>\
         </office:document-content>"
    );
    zip(vec![("content.xml".to_owned(), Xml::new(&content))])
}

/// The parts of an xlsx file.
pub(crate) struct Xlsx {
    /// For each sheet, its state, such as `visible`, and its place in `contents`.
    pub(crate) sheets: Vec<(&'static str, usize)>,
    pub(crate) contents: Vec<Xml>,
    pub(crate) styles: Xml,
    pub(crate) strings: Xml,
}

impl Default for Xlsx {
    fn default() -> Self {
        Self {
            sheets: vec![("visible", 0)],
            contents: vec![xlsx_sheet("order,status\n1,paid")],
            styles: Xml::new("<styleSheet></styleSheet>"),
            strings: Xml::new("<sst></sst>"),
        }
    }
}

impl Xlsx {
    pub(crate) fn bytes(self) -> Vec<u8> {
        let related = format!("{FORMATS}/officeDocument/2006/relationships");
        let link = |id: usize, kind: &str, target: &str| {
            format!(r#"<Relationship Id="r{id}" Type="{related}/{kind}" Target="{target}"/>"#)
        };
        let all_links = |links: &str| Xml::new(&format!("<Relationships>{links}</Relationships>"));
        let (mut parts, mut links, mut sheets) = (Vec::new(), String::new(), String::new());
        for (id, content) in self.contents.into_iter().enumerate() {
            links += &link(id, "worksheet", &format!("worksheets/{id}.xml"));
            parts.push((format!("xl/worksheets/{id}.xml"), content));
        }
        for (number, (state, id)) in self.sheets.into_iter().enumerate() {
            sheets += &format!(r#"<sheet name="Sheet {number}" state="{state}" r:id="r{id}"/>"#);
        }
        let book = format!(r#"<workbook xmlns:r="{related}"><sheets>{sheets}</sheets></workbook>"#);
        let fixed_parts = [
            ("_rels/.rels", all_links(&link(0, "officeDocument", "xl/workbook.xml"))),
            ("xl/workbook.xml", Xml::new(&book)),
            ("xl/_rels/workbook.xml.rels", all_links(&links)),
            ("xl/styles.xml", self.styles),
            ("xl/sharedStrings.xml", self.strings),
        ];
        parts.extend(fixed_parts.map(|(name, xml)| (name.to_owned(), xml)));
        zip(parts)
    }
}

/// The lines of `csv`, with these texts around each row and each cell.
fn rows(csv: &str, row: [&str; 2], cell: [&str; 2]) -> String {
    let mut xml = String::new();
    for line in csv.lines() {
        xml += row[0];
        line.split(',').for_each(|text| xml.extend([cell[0], text, cell[1]]));
        xml += row[1];
    }
    xml
}

pub(crate) fn xlsx_sheet(csv: &str) -> Xml {
    let rows = rows(csv, ["<row>", "</row>"], [r#"<c t="inlineStr"><is><t>"#, "</t></is></c>"]);
    Xml::new(&format!("<worksheet><sheetData>{rows}</sheetData></worksheet>"))
}

pub(crate) fn ods_sheet(attributes: &str, csv: &str) -> String {
    let row = ["<table:table-row>", "</table:table-row>"];
    let rows = rows(csv, row, ["<table:table-cell><text:p>", "</text:p></table:table-cell>"]);
    format!("<table:table {attributes}>{rows}</table:table>")
}
