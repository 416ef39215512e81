//! Reads fields of a body, such as the idempotency key or an order's id. A *path* names a field by
//! its steps: `["order", "id"]` for `order.id`.
//!
//! If a service can find a field, so must the filter. Otherwise a request with an optional key
//! would pass unguarded, and its retry would run again. So the filter undoes what frameworks undo:
//! compression (`decode.rs`), byte order marks and charsets (`text.rs`). Then it reads JSON, a form or a
//! multipart body. It also accepts the JSON that only lenient parsers accept (`lenient.rs`).
//!
//! If that fails, the body is unreadable, which is never the same as a body without the field.

mod beginning;
mod conditions;
mod decode;
mod field;
mod form;
pub(crate) mod json;
mod lenient;
mod text;

use std::borrow::Cow;

pub(crate) use beginning::OPEN;
pub(crate) use field::Field;
pub(crate) use form::values_named;
pub use text::{Charset, Decoding};

use crate::fingerprint::multipart::HeaderValue;
use crate::key::FieldError;

pub(crate) const FORM: &str = "application/x-www-form-urlencoded";

/// Suffixes of the media types for a sequence of JSON documents, such as NDJSON.
const JSON_SERIES: [&str; 6] =
    ["ndjson", "jsonl", "jsonlines", "json-lines", "json-seq", "stream+json"];

/// A body as the client has sent it.
#[derive(Clone, Copy)]
pub(crate) struct Body<'a> {
    pub(crate) content_type: &'a [u8],
    /// All lines of `Content-Encoding`, with commas between them.
    pub(crate) codings: &'a [u8],
    pub(crate) bytes: &'a [u8],
    pub(crate) decoding: Decoding,
}

/// The values that a body has at the requested field paths.
pub(crate) struct Fields<'a> {
    /// One value for each path. For invalid JSON, the values before the syntax error.
    pub(crate) values: Vec<Field>,
    pub(crate) reading: Reading,
    /// The body without its compression.
    pub(crate) content: Cow<'a, [u8]>,
    /// How `content` becomes text.
    pub(crate) decoding: Decoding,
    /// Whether [`Body::read_plain`], by which old keys are found, is known to return the same
    /// values.
    pub(crate) is_plain: bool,
}

/// Whether the filter could parse a body to look up the requested fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reading {
    /// The body was read. A field that was not found is really missing.
    Complete,
    /// The body has a format, such as XML, from which rules cannot read fields.
    OtherFormat,
    /// The body may contain the requested fields, but the filter cannot read it.
    Unreadable(FieldError),
}

impl<'a> Body<'a> {
    /// The fields at `paths`.
    pub(crate) fn read(self, paths: &[&[String]]) -> Fields<'a> {
        if paths.is_empty() || self.bytes.is_empty() {
            return Fields { is_plain: true, ..self.without_fields(paths, Reading::Complete) };
        }

        let content = match decode::decompress(self.codings, self.bytes) {
            Ok(content) => content,
            Err(error) => return self.without_fields(paths, Reading::Unreadable(error)),
        };

        let content_type = HeaderValue::parse(self.content_type);
        let decoding = self.decoding.for_type(&content_type);
        let Fields { mut values, reading, is_plain, .. } =
            Body { bytes: &content, decoding, ..self }.read_uncompressed(&content_type, paths);
        decoding.check(&mut values);

        let is_plain = is_plain && matches!(content, Cow::Borrowed(_));
        Fields { values, reading, content, decoding, is_plain }
    }

    /// Tries the body as multipart, as a declared form, as strict JSON, and then as anything else.
    fn read_uncompressed(self, content_type: &HeaderValue, paths: &[&[String]]) -> Fields<'a> {
        // Many servers read JSON whatever the content type says.
        if content_type.is_multipart() && !json::is_likely(self.bytes) {
            return match form::multipart(content_type, self, paths) {
                Ok(Some(values)) => self.with_fields(values, Reading::Complete),
                Ok(None) => self.without_fields(paths, Reading::OtherFormat),
                Err(error) => self.without_fields(paths, Reading::Unreadable(error)),
            };
        }

        let text = self.decoding.text(self.bytes);
        let text = text.as_bytes();

        let is_declared_form = content_type.kind == FORM.as_bytes();
        if is_declared_form {
            match self.read_form(text, paths) {
                Ok(values) if self.is_form(text, &values) => {
                    return self.with_fields(values, Reading::Complete);
                }
                // This is JSON with a form's content type.
                Ok(_) => {}
                Err(_) if !self.is_form(text, &[]) && self.decoding != Decoding::Guessed => {}
                Err(error) => return self.without_fields(paths, Reading::Unreadable(error)),
            }
        }

        let parsed = json::read(text, paths);
        let is_valid = parsed.is_valid;
        let json::Merged { values, are_all_nested } = parsed.merge();
        if is_valid || text.trim_ascii().is_empty() {
            // `read_plain` knows no names with dots, and decodes no charsets.
            let is_plain = are_all_nested && !is_declared_form && std::ptr::eq(text, self.bytes);
            return Fields { is_plain, ..self.with_fields(values, Reading::Complete) };
        }

        self.read_other(content_type, text, paths, values)
    }

    /// Reads a `text` that is neither a declared form nor strict JSON. `values` are the fields that
    /// the strict parser found before its syntax error.
    ///
    /// It tries three formats in turn: a series of JSON documents, lenient JSON, and a form without
    /// a content type. Anything else is `OtherFormat`.
    fn read_other(
        self,
        content_type: &HeaderValue,
        text: &[u8],
        paths: &[&[String]],
        values: Vec<Field>,
    ) -> Fields<'a> {
        let kind = &content_type.kind;

        // Rules cannot read fields from a series of documents, so it is `OtherFormat`. A content
        // type such as NDJSON always makes the body a series. Without one, a body with a document
        // on each line is a series only if its first line has no requested field. If it has one,
        // the body goes on to the lenient parser: a service may read only that line, and find an
        // idempotency key there.
        let is_series = JSON_SERIES.iter().any(|end| kind.ends_with(end.as_bytes()))
            || (!has_any(&values) && json::is_lines(text));
        if is_series {
            return self.with_fields(values, Reading::OtherFormat);
        }

        if kind == b"application/json" || kind.ends_with(b"+json") || json::is_likely(text) {
            return self.read_lenient_json(content_type, text, paths, values);
        }

        // Some servers take a body without a content type for a form.
        if kind.is_empty() && form::is_likely(text) {
            match self.read_form(text, paths) {
                Ok(found) if has_any(&found) => return self.with_fields(found, Reading::Complete),
                Ok(_) => {}
                Err(error) => return self.with_fields(values, Reading::Unreadable(error)),
            }
        }

        self.with_fields(values, Reading::OtherFormat)
    }

    /// Reads a `text` that is meant as JSON, but that the strict parser has rejected. If the
    /// lenient parser fails too, the result keeps the strict parser's `values`.
    fn read_lenient_json(
        self,
        content_type: &HeaderValue,
        text: &[u8],
        paths: &[&[String]],
        values: Vec<Field>,
    ) -> Fields<'a> {
        let escaped = self.decoding.guess_json(content_type, self.bytes);
        let document = escaped.as_ref().map_or(text, String::as_bytes);
        match json::read_leniently(document, paths) {
            Some(found) => self.with_fields(found, Reading::Complete),
            None if may_hold_fields(text) => {
                self.with_fields(values, Reading::Unreadable(FieldError::Malformed))
            }
            None => self.with_fields(values, Reading::OtherFormat),
        }
    }

    /// Reads the body as a URL-encoded form, whose values become text one by one. Old keys have
    /// decoded the whole body first, which gave `text`.
    fn read_form(self, text: &[u8], paths: &[&[String]]) -> Result<Vec<Field>, FieldError> {
        let unmarked = self.bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(self.bytes);
        let form = if self.decoding == Decoding::Guessed { text } else { unmarked };
        form::url_encoded(form, self.decoding, paths)
    }

    /// Whether a body that is declared as a form really is one. `curl -d` sends JSON with that content
    /// type. Old keys took it for a form if it seemed to have a field, as in a link with `&order=desc`.
    pub(crate) fn is_form(self, text: &[u8], fields_as_form: &[Field]) -> bool {
        !text.trim_ascii_start().starts_with(b"{")
            || (self.decoding == Decoding::Guessed && has_any(fields_as_form))
    }

    pub(crate) fn without_fields(self, paths: &[&[String]], reading: Reading) -> Fields<'a> {
        self.with_fields(vec![Field::Missing; paths.len()], reading)
    }

    fn with_fields(self, values: Vec<Field>, reading: Reading) -> Fields<'a> {
        let Self { bytes, decoding, .. } = self;
        Fields { values, reading, content: Cow::Borrowed(bytes), decoding, is_plain: false }
    }
}

/// Whether invalid JSON could still have fields. Some senders declare plain text as JSON, as the
/// input transformers of `EventBridge` do. No parser finds a field in text without a bracket. But a
/// service may read `key=1` as a form.
fn may_hold_fields(text: &[u8]) -> bool {
    text.iter().any(|byte| matches!(byte, b'{' | b'[' | b'='))
}

fn has_any(fields: &[Field]) -> bool {
    fields.iter().any(|field| *field != Field::Missing)
}

impl Fields<'_> {
    /// The text of the only requested field. `None` if the body lacks that field.
    pub(crate) fn text(&self) -> Result<Option<String>, FieldError> {
        match (self.values.first().unwrap_or(&Field::Missing), self.reading) {
            (Field::Unread(error), _) => Err(*error),
            (Field::Nested(_), _) => Err(FieldError::Invalid),
            (_, Reading::Unreadable(error)) => Err(error),
            (Field::Missing, Reading::Complete) => Ok(None),
            (Field::Text(text), Reading::Complete) => Ok(Some(text.clone())),
            (Field::Flag(_), Reading::Complete) | (_, Reading::OtherFormat) => {
                Err(FieldError::Invalid)
            }
        }
    }
}

#[cfg(test)]
mod tests;
