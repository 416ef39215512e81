//! Lenient types for reading HAR files, which are browsers' network logs. Any member may be
//! missing, null, or of another type than the specification says.

use std::fmt;

use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

/// A longer text is not read. No rule's fields are that far inside a body.
const TEXT_BYTES_MAX: usize = 16 * 1024 * 1024;

/// A text or a number, which is decoded only if somebody needs it.
#[derive(Clone, Copy, Default, Deserialize)]
#[serde(transparent)]
pub(super) struct Scalar<'a>(#[serde(borrow)] Option<&'a RawValue>);

/// A list of at most `MAX` items. Null is an empty list.
pub(super) struct Bounded<T, const MAX: usize = 10_000>(pub(super) Vec<T>);

impl Scalar<'_> {
    /// `None` if the value is missing or too long. Firefox writes an object in place of a long
    /// text.
    pub(super) fn bytes(self) -> Option<Vec<u8>> {
        let json = self.0?.get();
        match json.as_bytes() {
            _ if json.len() > TEXT_BYTES_MAX => None,
            [b'"', ..] => {
                serde_json::Deserializer::from_str(json).deserialize_bytes(Unescaped).ok()
            }
            [b'{' | b'[', ..] => None,
            number => Some(number.to_vec()),
        }
    }

    pub(super) fn is_present(self) -> bool {
        self.0.is_some()
    }

    pub(super) fn text(self) -> String {
        String::from_utf8_lossy(&self.bytes().unwrap_or_default()).into_owned()
    }

    /// Exporters write -1 for "unknown", which becomes 0.
    pub(super) fn number(self) -> u64 {
        self.text().parse::<f64>().map_or(0, |number| number as u64)
    }
}

/// Unlike a string, bytes may have the lone surrogates by which mitmproxy escapes binary data.
struct Unescaped;

impl Visitor<'_> for Unescaped {
    type Value = Vec<u8>;

    fn expecting(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        to.write_str("a text")
    }

    fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Vec<u8>, E> {
        Ok(bytes.to_vec())
    }
}

impl<T, const MAX: usize> Default for Bounded<T, MAX> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<'de, T: Deserialize<'de>, const MAX: usize> Deserialize<'de> for Bounded<T, MAX> {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        json.deserialize_any(Self::default())
    }
}

impl<'de, T: Deserialize<'de>, const MAX: usize> Visitor<'de> for Bounded<T, MAX> {
    type Value = Self;

    fn expecting(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(to, "a list of up to {MAX} items")
    }

    fn visit_unit<E>(self) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut list: A) -> Result<Self, A::Error> {
        while let Some(item) = list.next_element()? {
            if self.0.len() == MAX {
                return Err(Error::invalid_length(MAX + 1, &self));
            }
            self.0.push(item);
        }
        Ok(self)
    }
}
