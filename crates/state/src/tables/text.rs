//! How a string is stored as an entry's value.

use latchkey_core::network::WRITE_LIVES;
use latchkey_core::time::StoreTime;

use crate::{Change, Kept, Name, StoreError, Value, Write};

/// The format version, which is the first byte of every string value in the store. A server treats
/// any other version as unreadable.
const FORMAT: u8 = 1;

/// A write or deletion of a store entry whose value is a string.
#[derive(Debug)]
pub enum Text {
    /// Sets the store entry's value to this string.
    Put(String, Kept),
    /// Deletes the store entry.
    Delete,
}

impl Text {
    /// Builds a conditional write that expects no store entry under `name`. Its deadline counts
    /// from `now`.
    pub(crate) fn write(self, name: Name, now: StoreTime) -> Write {
        let change = match self {
            Self::Put(text, kept) => Change::Put(value(&text), kept),
            Self::Delete => Change::Delete,
        };
        let void_after = now.plus(WRITE_LIVES);
        Write { change, void_after, ..Write::check(name, None) }
    }
}

/// Encodes `text` for the store, with a new version.
pub(crate) fn value(text: &str) -> Value {
    Value::new([&[FORMAT], text.as_bytes()].concat())
}

/// Decodes the text in a stored `value`.
pub(crate) fn read(value: &Value) -> Result<&str, StoreError> {
    let text = value.bytes.strip_prefix(&[FORMAT]).map(std::str::from_utf8);
    match text {
        Some(Ok(text)) => Ok(text),
        Some(Err(_)) => Err(StoreError::Unreadable("it is not text".to_owned())),
        None => Err(StoreError::Unreadable("a newer version of Latchkey wrote it".to_owned())),
    }
}
