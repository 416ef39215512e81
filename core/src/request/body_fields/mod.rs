//! Reads fields of a body.
//!
//! If a service can find a field, so must the filter. Otherwise a request with an optional key would pass
//! unguarded, and its retry would run again. So the filter undoes what frameworks undo: compression,
//! byte order marks and charsets (`decode.rs`). Then it reads JSON, a form or a multipart body.
//!
//! If that fails, the body is unreadable, which is never the same as a body without the field.

mod decode;
mod field;
mod form;
mod json;

use std::borrow::Cow;

pub(crate) use field::Field;
pub(super) use form::pairs;

use crate::fingerprint::multipart::HeaderValue;
use crate::http::syntax::is_media_type;
use crate::key::FieldError;

const FORM: &str = "application/x-www-form-urlencoded";

/// A body as the client has sent it.
#[derive(Clone, Copy)]
pub(crate) struct Body<'a> {
    pub(crate) content_type: &'a [u8],
    /// All lines of `Content-Encoding`, with commas between them.
    pub(crate) codings: &'a [u8],
    pub(crate) bytes: &'a [u8],
}

/// What a body has at some paths.
pub(crate) struct Fields<'a> {
    /// One for each path. Invalid JSON has the fields that came before its mistake.
    pub(crate) values: Vec<Field>,
    pub(crate) reading: Reading,
    /// The body without its compression.
    pub(crate) content: Cow<'a, [u8]>,
    /// Whether [`Body::read_plain`] is known to find the same.
    pub(crate) is_plain: bool,
}

/// Whether the fields of a body are known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reading {
    Complete,
    /// Rules cannot name a field of this format, such as XML.
    OtherFormat,
    /// The body can have the fields, but the filter cannot tell.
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
        let Fields { values, reading, is_plain, .. } =
            Body { bytes: &content, ..self }.read_uncompressed(paths);
        let is_plain = is_plain && matches!(content, Cow::Borrowed(_));
        Fields { values, reading, content, is_plain }
    }

    /// The fields as 0.3.0 read them, which knew only JSON and flat forms in UTF-8. Its keys are named by
    /// these.
    pub(crate) fn read_plain(self, paths: &[&[String]]) -> Fields<'a> {
        let mut fields = self.without_fields(paths, Reading::Complete);
        if is_media_type(self.content_type, FORM) {
            let names: Vec<_> = paths.iter().map(|path| path.join(".")).collect();
            for (name, value) in form_urlencoded::parse(self.bytes) {
                for (_, field) in
                    names.iter().zip(&mut fields.values).filter(|(it, _)| **it == name)
                {
                    field.add(Field::Text(value.clone().into_owned()));
                }
            }
            if is_form(self.bytes, &fields.values) {
                return fields;
            }
        }
        let (values, is_valid) = json::read(self.bytes, paths);
        let reading = if is_valid { Reading::Complete } else { Reading::OtherFormat };
        Fields { values, reading, ..fields }
    }

    fn read_uncompressed(self, paths: &[&[String]]) -> Fields<'a> {
        let content_type = HeaderValue::parse(self.content_type);
        let none = |reading| self.without_fields(paths, reading);
        // Many servers read JSON whatever the content type says.
        if content_type.is_multipart() && !json::is_likely(self.bytes) {
            return match form::multipart(&content_type, self.bytes, paths) {
                Ok(Some(values)) => Fields { values, ..none(Reading::Complete) },
                Ok(None) => none(Reading::OtherFormat),
                Err(error) => none(Reading::Unreadable(error)),
            };
        }
        let text = decode::text(self.bytes);
        let text = text.as_bytes();
        let is_declared_form = content_type.kind == FORM.as_bytes();
        if is_declared_form {
            match form::url_encoded(text, paths) {
                Ok(values) if is_form(text, &values) => {
                    return Fields { values, ..none(Reading::Complete) };
                }
                Ok(_) => {}
                Err(error) => return none(Reading::Unreadable(error)),
            }
        }
        let (values, is_valid) = json::read(text, paths);
        let is_declared_json =
            content_type.kind == b"application/json" || content_type.kind.ends_with(b"+json");
        let reading = if is_valid || text.trim_ascii().is_empty() {
            Reading::Complete
        } else if is_declared_json || json::is_likely(text) {
            Reading::Unreadable(FieldError::Malformed)
        } else {
            Reading::OtherFormat
        };
        Fields { values, is_plain: !is_declared_form && text == self.bytes, ..none(reading) }
    }

    fn without_fields(self, paths: &[&[String]], reading: Reading) -> Fields<'a> {
        let values = vec![Field::Missing; paths.len()];
        Fields { values, reading, content: Cow::Borrowed(self.bytes), is_plain: false }
    }
}

/// `curl -d` sends JSON with the content type of a form.
fn is_form(body: &[u8], fields_as_form: &[Field]) -> bool {
    !body.trim_ascii_start().starts_with(b"{")
        || fields_as_form.iter().any(|it| *it != Field::Missing)
}

impl Fields<'_> {
    /// The text of its only field. `None` if the field is missing.
    pub(crate) fn text(&self) -> Result<Option<String>, FieldError> {
        match (self.values.first().unwrap_or(&Field::Missing), self.reading) {
            (Field::Unread(error), _) => Err(*error),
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
