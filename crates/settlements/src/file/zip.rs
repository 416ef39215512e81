//! Unpacks an uploaded zip file, such as an xlsx or ods spreadsheet, within a limit. The sizes that
//! a file declares can be false, and calamine, the library that reads xlsx, has no limit.

use std::borrow::Cow;
use std::io::{self, Read as _};

use flate2::bufread::DeflateDecoder;

use crate::error::{FileError, damaged, too_large};

/// How an entry begins: the signature of its local header.
pub(super) const ENTRY: &[u8] = b"PK\x03\x04";

const UNPACKED_BYTES_MAX: u64 = 64 << 20;
const ENTRIES_MAX: usize = 1_000;

/// The length of an entry's header, up to its name.
const HEADER_BYTES: usize = 30;

// Where the header has its fields, in bytes from its start.
const METHOD_AT: usize = 8;
const SIZE_LOW_AT: usize = 18;
const SIZE_HIGH_AT: usize = 20;
const NAME_LENGTH_AT: usize = 26;
const EXTRA_LENGTH_AT: usize = 28;

/// The compression method of an entry that is not compressed.
const METHOD_STORED: usize = 0;

/// The entries of a zip file that is within the limit.
pub(super) struct Archive<'a>(Vec<Entry<'a>>);

struct Entry<'a> {
    name: &'a [u8],
    data: Data<'a>,
}

enum Data<'a> {
    Stored(&'a [u8]),
    Deflated { input: &'a [u8], unpacked_bytes: usize },
    Damaged,
}

/// A 16-bit field of an entry's header. It is 0 if the file ends before it.
fn field(entry: &[u8], offset: usize) -> usize {
    match entry.get(offset..offset + 2) {
        Some(&[low, high]) => usize::from(u16::from_le_bytes([low, high])),
        _ => 0,
    }
}

impl<'a> Archive<'a> {
    /// Checks that all entries together are within the limit.
    pub(super) fn open(bytes: &'a [u8]) -> Result<Self, FileError> {
        let mut bytes_left = UNPACKED_BYTES_MAX;
        let mut entries = Vec::new();
        // The file's own directory can be false too. But an entry can only begin with this
        // signature, so each place that has it counts as an entry.
        let starts = (0..bytes.len()).filter(|start| bytes[*start..].starts_with(ENTRY));
        for entry in starts.map(|start| &bytes[start..]) {
            let is_stored = field(entry, METHOD_AT) == METHOD_STORED;
            let stored_bytes = field(entry, SIZE_LOW_AT) | field(entry, SIZE_HIGH_AT) << 16;
            let name_end = HEADER_BYTES + field(entry, NAME_LENGTH_AT);
            let input = entry.get(name_end + field(entry, EXTRA_LENGTH_AT)..).unwrap_or_default();

            // Unpack the entry without keeping it, to learn its real size.
            let mut stream = DeflateDecoder::new(input);
            let unpacked = io::copy(&mut stream.by_ref().take(bytes_left), &mut io::sink());
            // The input counts too, because the entries of a crafted file can all read the same
            // bytes.
            let cost = stream.total_out() + stream.total_in();
            if cost >= bytes_left || entries.len() >= ENTRIES_MAX {
                return Err(too_large("is larger than 64 MiB when it is unpacked"));
            }
            bytes_left -= cost;

            let data = match (input.get(..stored_bytes), unpacked) {
                (Some(stored), _) if is_stored => Data::Stored(stored),
                (_, Ok(length)) => Data::Deflated { input, unpacked_bytes: length as usize },
                (_, Err(_)) => Data::Damaged,
            };
            let name = entry.get(HEADER_BYTES..name_end).unwrap_or_default();
            entries.push(Entry { name, data });
        }
        Ok(Self(entries))
    }

    /// Whether it has CSV files or similar ones, and no workbook. Some providers deliver a long
    /// report like that. An xlsx file has entries that end with `.rels`.
    pub(super) fn has_only_text_files(&self) -> bool {
        let has = |ending: &[u8]| {
            self.0.iter().any(|entry| entry.name.to_ascii_lowercase().ends_with(ending))
        };
        [b".csv", b".tsv", b".txt", b".tab"].into_iter().any(|ending| has(ending)) && !has(b".rels")
    }

    /// The content of the last entry with this name, if there is one.
    pub(super) fn unpack(&self, name: &str) -> Result<Option<Cow<'a, [u8]>>, FileError> {
        let Some(entry) = self.0.iter().rfind(|entry| entry.name == name.as_bytes()) else {
            return Ok(None);
        };
        match entry.data {
            Data::Stored(content) => Ok(Some(content.into())),
            Data::Deflated { input, unpacked_bytes } => {
                // A buffer that grows would need up to three times the memory.
                let mut content = vec![0; unpacked_bytes];
                DeflateDecoder::new(input).read_exact(&mut content).map_err(|why| damaged(&why))?;
                Ok(Some(content.into()))
            }
            Data::Damaged => Err(damaged(&format!("its part {name} is damaged"))),
        }
    }
}
