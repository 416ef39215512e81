//! Opens an uploaded zip file, such as an xlsx or ods spreadsheet, within a limit. Calamine, the
//! library that reads xlsx, has none.

use std::io::{Cursor, Read as _};

use zip::ZipArchive;

use crate::error::{FileError, damaged, too_large};

/// How a zip file begins: the signature of its first entry.
pub(super) const ZIP_START: &[u8] = b"PK\x03\x04";

const UNPACKED_BYTES_MAX: u64 = 64 << 20;
const ENTRIES_MAX: usize = 1_000;

/// A zip file that is within the limit.
pub(super) struct Archive<'a>(ZipArchive<Cursor<&'a [u8]>>);

impl<'a> Archive<'a> {
    /// Checks the sizes that the entries declare. A false size gains nothing: `zip`, which Calamine
    /// uses too, fails as soon as an entry exceeds it.
    pub(super) fn open(bytes: &'a [u8]) -> Result<Self, FileError> {
        let archive = ZipArchive::new(Cursor::new(bytes)).map_err(|why| damaged(&why))?;

        let mut unpacked_bytes = 0_u64;
        for index in 0..archive.len() {
            let entry = archive.by_index_data(index).map_err(|why| damaged(&why))?;
            unpacked_bytes = unpacked_bytes.saturating_add(entry.size());
        }
        if unpacked_bytes > UNPACKED_BYTES_MAX || archive.len() > ENTRIES_MAX {
            return Err(too_large("is larger than 64 MiB when it is unpacked"));
        }
        Ok(Self(archive))
    }

    /// Whether it has CSV files or similar ones, and no workbook. Some providers deliver a long
    /// report like that. An xlsx file has entries that end with `.rels`.
    pub(super) fn has_only_text_files(&self) -> bool {
        let has = |ending: &[u8]| {
            self.0.file_names_raw().any(|name| name.to_ascii_lowercase().ends_with(ending))
        };
        [b".csv", b".tsv", b".txt", b".tab"].into_iter().any(|ending| has(ending)) && !has(b".rels")
    }

    /// The content of the entry with this name, if there is one.
    pub(super) fn unpack(&mut self, name: &str) -> Result<Option<Vec<u8>>, FileError> {
        let Some(index) = self.0.index_for_name(name) else { return Ok(None) };
        let mut entry = self.0.by_index(index).map_err(|why| damaged(&why))?;
        // A buffer that grows would need up to three times the memory.
        let mut content = Vec::with_capacity(entry.size() as usize);
        entry.read_to_end(&mut content).map_err(|why| damaged(&why))?;
        Ok(Some(content))
    }
}
