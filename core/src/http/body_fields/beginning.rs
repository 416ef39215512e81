//! Reads the fields in the beginning of a body. A field that has not arrived whole is open, and never missing.

use memchr::memmem;

use super::{Body, Field, decode, form, json};
use crate::fingerprint::multipart::HeaderValue;
use crate::key::FieldError;

/// A field that the rest of the body may have.
pub(crate) const OPEN: Field = Field::Unread(FieldError::TooLarge);

/// The part of a body's beginning in which no value is cut.
pub(crate) struct Beginning {
    pub(crate) bytes: Vec<u8>,
    /// Whether a field may come again with another value. In a form, a button after the files can repeat a hidden
    /// field.
    pub(crate) may_repeat_fields: bool,
}

impl Body<'_> {
    /// `None` if the body's format has no fields, as with a picture.
    pub(crate) fn beginning(self, is_read_again: bool) -> Option<Beginning> {
        let content_type = HeaderValue::parse(self.content_type);
        let content = decode::decompress_beginning(self.codings, self.bytes, is_read_again);
        // Skip byte order marks, and the zeros of UTF-16.
        let first = content
            .iter()
            .find(|byte| !byte.is_ascii_whitespace() && !b"\0\xef\xbb\xbf\xfe\xff".contains(byte));
        let up_to_last = |is_end: fn(&u8) -> bool| {
            content
                .iter()
                .rposition(is_end)
                .and_then(|end| content.get(..=end))
                .unwrap_or_default()
                .to_vec()
        };
        if content_type.is_multipart() && !json::is_likely(&content) {
            let delimiter = [b"\n--", content_type.parameter("boundary")?].concat();
            let whole_parts =
                memmem::rfind(&content, &delimiter).and_then(|end| content.get(..end));
            Some(Beginning {
                bytes: whole_parts
                    .map(|parts| [parts, &delimiter, b"--"].concat())
                    .unwrap_or_default(),
                may_repeat_fields: true,
            })
        } else if matches!(first, None | Some(b'{' | b'[')) {
            Some(Beginning {
                bytes: up_to_last(|byte| b",\"}]".contains(byte)),
                may_repeat_fields: false,
            })
        } else if content_type.kind.is_empty() && form::is_likely(&content) {
            Some(Beginning { bytes: up_to_last(|byte| *byte == b'&'), may_repeat_fields: true })
        } else {
            None
        }
    }
}
