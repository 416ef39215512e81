//! Turns the bytes of a body into text.
//!
//! An invalid byte becomes U+FFFD where it stands, so it changes no other field. A value with that
//! character is unreadable: otherwise `Müller` and `Möller` in Latin-1 would be one order.

use std::borrow::Cow;
use std::str::FromStr;

use encoding_rs::{Encoding, UTF_8};

use super::field::Field;
use crate::fingerprint::multipart::HeaderValue;
use crate::key::FieldError;

/// A character encoding, such as UTF-8.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Charset(&'static Encoding);

/// How a body becomes text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decoding {
    /// By its byte order mark, or else by its declared charset, or else by this one.
    Declared(Charset),
    /// By its bytes. This only finds old keys: see `request::old_keys`.
    Guessed,
}

impl Default for Charset {
    fn default() -> Self {
        Self(UTF_8)
    }
}

impl Default for Decoding {
    fn default() -> Self {
        Self::Declared(Charset::default())
    }
}

impl Charset {
    fn named(label: &[u8]) -> Option<Self> {
        Encoding::for_label_no_replacement(label).map(Self)
    }
}

impl FromStr for Charset {
    type Err = String;

    fn from_str(label: &str) -> Result<Self, String> {
        let unknown = "is unknown. Use a name such as `utf-8`, `windows-1252` or `shift_jis`";
        Self::named(label.as_bytes()).ok_or_else(|| unknown.to_owned())
    }
}

impl Decoding {
    /// The decoding for a body, or a part of it, with this `content_type`.
    pub(crate) fn for_type(self, content_type: &HeaderValue) -> Self {
        match (self, content_type.parameter("charset").and_then(Charset::named)) {
            (Self::Declared(_), Some(declared)) => Self::Declared(declared),
            (Self::Declared(_), None) | (Self::Guessed, _) => self,
        }
    }

    /// Whether bytes in the range of ASCII can mean other characters, as in UTF-16.
    pub(crate) fn is_wide(self) -> bool {
        matches!(self, Self::Declared(Charset(encoding)) if !encoding.is_ascii_compatible())
    }

    pub(super) fn text(self, bytes: &[u8]) -> Cow<'_, str> {
        match self {
            Self::Declared(Charset(encoding)) => encoding.decode(bytes).0,
            Self::Guessed => Self::guess_text(bytes),
        }
    }

    /// A form's value, after its escapes are removed.
    pub(super) fn form_value(self, bytes: &[u8]) -> Cow<'_, str> {
        match self {
            // A page in UTF-16 sends its forms in UTF-8.
            Self::Declared(Charset(encoding)) => encoding.output_encoding().decode(bytes).0,
            Self::Guessed => Self::guess_form_value(bytes),
        }
    }

    /// Makes each of the `fields` unreadable that had an invalid byte.
    pub(crate) fn check(self, fields: &mut [Field]) {
        let is_invalid =
            |text: &String| self != Self::Guessed && text.contains(char::REPLACEMENT_CHARACTER);
        for field in fields {
            let has_invalid_text = match &*field {
                Field::Text(text) => is_invalid(text),
                Field::Nested(texts) => texts.iter().flatten().any(is_invalid),
                Field::Missing | Field::Flag(_) | Field::Unread(_) => false,
            };
            if has_invalid_text {
                *field = Field::Unread(FieldError::NotText);
            }
        }
    }
}
