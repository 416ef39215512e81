//! The encoding that an operator chooses for a CSV file, and the errors that ask for that choice.
//!
//! Decoding replaces each invalid byte with U+FFFD. A cell with that character is *unreadable*:
//! `M\u{fffd}ller` could be `Müller` or `Möller`.

use encoding_rs::Encoding;

use super::words::clipped;
use crate::error::FileError;

/// The end of each [`FileError::Encoding`].
const ADVICE: &str = "Choose the file's encoding (--encoding), such as windows-1252, windows-1250, \
                      shift_jis, gbk, utf-16le or utf-16be. Or save the file as CSV UTF-8 or xlsx.";

/// The encoding with this WHATWG `label`. `None` if the label is empty.
pub(crate) fn chosen(label: &str) -> Result<Option<&'static Encoding>, FileError> {
    if label.is_empty() {
        return Ok(None);
    }
    match Encoding::for_label_no_replacement(label.as_bytes()) {
        Some(encoding) => Ok(Some(encoding)),
        None => {
            Err(FileError::Encoding(format!("Unknown encoding {:?}. {ADVICE}", clipped(label))))
        }
    }
}

pub(crate) fn is_unreadable(cell: &str) -> bool {
    cell.contains(char::REPLACEMENT_CHARACTER)
}

/// The error for an unreadable `cell` that decides.
pub(crate) fn unreadable_cell(line_number: usize, cell: &str) -> FileError {
    FileError::Encoding(format!(
        "Line {line_number} has an invalid character in \"{}\", and Latchkey needs that cell. \
         Either the cell is damaged, or the file has another encoding. {ADVICE}",
        clipped(cell)
    ))
}

/// The error for a text with U+0000, which no CSV file has.
pub(super) fn null_characters() -> FileError {
    FileError::Encoding(format!(
        "The file has null characters, so it is UTF-16 without a byte order mark, or a binary \
         file. {ADVICE}"
    ))
}
