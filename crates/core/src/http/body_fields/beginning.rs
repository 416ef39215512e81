//! Prepares the beginning of a large body, so that a rule's condition can read its fields before
//! the rest has arrived.
//!
//! A field that has not arrived whole is *open*: it must not count as missing.

use memchr::memmem;

use super::{Body, Field, decode, form, json};
use crate::fingerprint::multipart::HeaderValue;
use crate::key::FieldError;

/// A field that the rest of the body may have. It reuses the value for "too large to read", so a
/// condition neither matches it nor fails on it.
pub(crate) const OPEN: Field = Field::Unread(FieldError::TooLarge);

/// The part of a body's beginning in which no value is cut.
pub(crate) struct Beginning {
    pub(crate) bytes: Vec<u8>,
    /// Whether a field may come again with another value. In a form, a button after the files can
    /// repeat a hidden field.
    pub(crate) may_repeat_fields: bool,
}

impl Body<'_> {
    /// Cuts a partial body after its last whole value. `None` if the body's format has no fields,
    /// as with a picture.
    ///
    /// `is_read_again` says that the caller will come back with more of the body, so that less of
    /// it is decompressed now.
    pub(crate) fn beginning(self, is_read_again: bool) -> Option<Beginning> {
        let content_type = HeaderValue::parse(self.content_type);
        let content = decode::decompress_beginning(self.codings, self.bytes, is_read_again);

        if content_type.is_multipart() && !json::is_likely(&content) {
            let bytes = whole_parts(&content, content_type.parameter("boundary")?);
            return Some(Beginning { bytes, may_repeat_fields: true });
        }

        if may_be_json(&content) {
            // A number may go on, as `12` in `1250`, so stop at the last byte that ends a value.
            let bytes = up_to_last(&content, |byte| b",\"}]".contains(byte));
            return Some(Beginning { bytes, may_repeat_fields: false });
        }

        if content_type.kind.is_empty() && form::is_likely(&content) {
            let bytes = up_to_last(&content, |byte| *byte == b'&');
            return Some(Beginning { bytes, may_repeat_fields: true });
        }

        None
    }
}

/// The parts of a multipart body that have arrived whole, with a closing delimiter after them.
fn whole_parts(content: &[u8], boundary: &[u8]) -> Vec<u8> {
    let delimiter = [b"\n--", boundary].concat();
    let parts = memmem::rfind(content, &delimiter).and_then(|end| content.get(..end));
    match parts {
        Some(parts) => [parts, &delimiter, b"--"].concat(),
        None => Vec::new(),
    }
}

/// Whether `content` begins like a JSON object or array, or is still blank.
fn may_be_json(content: &[u8]) -> bool {
    // Skip byte order marks, and the zeros of UTF-16.
    let first = content
        .iter()
        .find(|byte| !byte.is_ascii_whitespace() && !b"\0\xef\xbb\xbf\xfe\xff".contains(byte));
    matches!(first, None | Some(b'{' | b'['))
}

/// `content` up to and including the last byte that ends a value. Empty if there is no such byte.
fn up_to_last(content: &[u8], ends_value: fn(&u8) -> bool) -> Vec<u8> {
    let Some(end) = content.iter().rposition(ends_value) else { return Vec::new() };
    content.get(..=end).unwrap_or_default().to_vec()
}
