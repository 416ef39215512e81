//! Feeds a configuration's JSON to serde, and says at which field serde has stopped.
//!
//! `serde_json` with `serde_path_to_error` does the same, but copies its parser into the code for
//! each of our structs, and Envoy compiles all copies at every start. Here `serde_json` splits each
//! list and object in one place.

use std::fmt::{self, Display};

use serde::de::value::StrDeserializer;
use serde::de::{self, DeserializeSeed, Error as _, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize as _, Deserializer};
use serde_json::Value;
use serde_json::value::RawValue;

use super::errors::WHOLE;
use super::raw;

/// A serde error in the configuration, with the field at which parsing stopped.
#[derive(Debug, Default, thiserror::Error)]
#[error("{message}")]
pub(super) struct ParseError {
    /// The field's path for users, such as `rules[0].lease_ms`.
    pub(super) path: String,
    /// The field's path as a JSON pointer.
    pub(super) pointer: String,
    pub(super) message: String,
}

/// The error is boxed, so that the many `Result`s in serde's generated code stay small.
type Error = Box<ParseError>;
type Result<T, E = Error> = std::result::Result<T, E>;

/// One JSON value.
#[derive(Clone, Copy)]
struct Reader<'de>(&'de RawValue);

/// The members of an object, in their order and with their duplicates, or the items of a list,
/// which have no names.
#[derive(Default)]
struct Children<'de> {
    all: Vec<Child<'de>>,
    /// How many children serde has read.
    position: usize,
}

struct Child<'de> {
    name: Option<String>,
    value: Reader<'de>,
}

/// Reads a configuration. The caller has parsed `json` as a [`Value`], which limits its depth.
pub(super) fn parse(json: &[u8]) -> Result<raw::Config, ParseError> {
    deserialize(json).map_err(|error| {
        // A field's path begins with a dot, as in `.rules[0]`. Any other error is about the whole
        // document.
        let path = error.path.strip_prefix('.').unwrap_or(WHOLE).to_owned();
        ParseError { path, ..*error }
    })
}

fn deserialize(json: &[u8]) -> Result<raw::Config> {
    let document = serde_json::from_slice(json).map_err(Error::custom)?;
    raw::Config::deserialize(Reader(document))
}

impl de::Error for Error {
    #[inline(never)]
    fn custom<T: Display>(message: T) -> Self {
        Self::new(ParseError { message: message.to_string(), ..ParseError::default() })
    }
}

// === impl Reader ===

impl<'de> Reader<'de> {
    /// The value is valid JSON, so its first character gives its type.
    fn starts_with(self, first: char) -> bool {
        self.0.get().starts_with(first)
    }

    fn is_null(self) -> bool {
        self.starts_with('n')
    }

    #[inline(never)]
    fn value(self) -> Result<Value> {
        serde_json::from_slice(self.0.get().as_bytes()).map_err(Error::custom)
    }

    #[inline(never)]
    fn children(self) -> Result<Children<'de>> {
        let mut parser = serde_json::Deserializer::from_slice(self.0.get().as_bytes());
        // The parser's own error would count lines from this value, and not from the start of the
        // file.
        parser.deserialize_any(Children::default()).map_err(|_| Error::custom("invalid type"))
    }

    /// The name of an enum's variant. As in `serde_json`, `{"hold": null}` means the same as
    /// `"hold"`.
    #[inline(never)]
    fn variant(self) -> Result<String> {
        if self.starts_with('"')
            && let Value::String(name) = self.value()?
        {
            return Ok(name);
        }
        match self.children()?.all.as_slice() {
            [Child { name: Some(name), value }] if value.is_null() => Ok(name.clone()),
            _ => Err(Error::custom("invalid type, expected a string")),
        }
    }
}

impl<'de> Deserializer<'de> for Reader<'de> {
    type Error = Error;

    #[inline(never)]
    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        if self.starts_with('{') || self.starts_with('[') {
            return self.deserialize_seq(visitor);
        }
        match self.value()? {
            Value::Bool(flag) => visitor.visit_bool(flag),
            Value::Number(number) => number.deserialize_any(visitor).map_err(Error::custom),
            Value::String(text) => visitor.visit_string(text),
            Value::Null | Value::Array(_) | Value::Object(_) => visitor.visit_unit(),
        }
    }

    #[inline(never)]
    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let mut children = self.children()?;
        let value = if self.starts_with('{') {
            visitor.visit_map(&mut children)
        } else {
            visitor.visit_seq(&mut children)
        };
        if value.is_ok() && children.position < children.all.len() {
            return Err(Error::custom("too many items"));
        }
        value
    }

    /// As in `serde_json`, a struct can be a list. PHP and Lua write an empty object as `[]`.
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &str,
        _: &[&str],
        visitor: V,
    ) -> Result<V::Value> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &str,
        _: &[&str],
        visitor: V,
    ) -> Result<V::Value> {
        visitor.visit_enum(StrDeserializer::new(&self.variant()?))
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        if self.is_null() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf unit unit_struct
        newtype_struct tuple tuple_struct map identifier ignored_any
    }
}

// === impl Children ===

impl Children<'_> {
    /// Adds the name or the index of the current child to the front of the error's path.
    #[inline(never)]
    fn locate(&self, mut error: Error) -> Error {
        let (in_path, in_pointer) = match self.name() {
            None => (format!("[{}]", self.position), self.position.to_string()),
            Some("") => (".\"\"".to_owned(), String::new()),
            // A JSON pointer escapes `~` and `/` (RFC 6901 §3).
            Some(name) => {
                (format!(".{}", name.escape_debug()), name.replace('~', "~0").replace('/', "~1"))
            }
        };

        error.path = in_path + &error.path;
        error.pointer = format!("/{in_pointer}{}", error.pointer);
        error
    }

    fn name(&self) -> Option<&str> {
        self.all.get(self.position)?.name.as_deref()
    }
}

impl<'de> Visitor<'de> for Children<'de> {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object or a list")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((name, value)) = map.next_entry()? {
            self.all.push(Child { name: Some(name), value: Reader(value) });
        }
        Ok(self)
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut list: A) -> Result<Self, A::Error> {
        while let Some(item) = list.next_element()? {
            self.all.push(Child { name: None, value: Reader(item) });
        }
        Ok(self)
    }
}

impl<'de> MapAccess<'de> for Children<'de> {
    type Error = Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>> {
        let Some(name) = self.name() else { return Ok(None) };
        seed.deserialize(StrDeserializer::new(name)).map(Some).map_err(|error| self.locate(error))
    }

    #[inline(never)]
    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value> {
        let child = self.all.get(self.position).ok_or_else(|| Error::custom("no value"))?;
        let value = seed.deserialize(child.value).map_err(|error| self.locate(error));
        self.position += 1;
        value
    }
}

impl<'de> SeqAccess<'de> for Children<'de> {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>> {
        if self.position >= self.all.len() {
            return Ok(None);
        }
        self.next_value_seed(seed).map(Some)
    }
}
