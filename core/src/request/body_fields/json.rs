//! Reads fields of JSON, all of them in one pass.

use std::borrow::Cow;
use std::fmt;

use serde::Deserialize as _;
use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

use super::field::{Field, INVALID, TWICE};
use super::lenient;

/// The fields at `paths`, and whether `json` is valid. Invalid JSON has the fields that came before its
/// mistake.
pub(super) fn read(json: &[u8], paths: &[&[String]]) -> (Vec<Field>, bool) {
    let mut fields = vec![Field::Missing; paths.len()];
    let wanted = paths.iter().copied().enumerate().collect();
    let is_valid = Value { wanted, fields: &mut fields }.read(json);
    (fields, is_valid)
}

/// The fields at `paths`, if a lenient parser accepts `json`.
pub(super) fn read_leniently(json: &[u8], paths: &[&[String]]) -> Option<Vec<Field>> {
    let (fields, is_valid) = read(&lenient::to_strict(json)?, paths);
    is_valid.then_some(fields)
}

/// Whether each line of `text` is a document.
pub(super) fn is_lines(text: &[u8]) -> bool {
    let mut lines = text.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii);
    lines.all(|line| line.is_empty() || read(line, &[]).1)
}

/// Whether `text` begins like an object, or like a list of objects.
pub(super) fn is_likely(text: &[u8]) -> bool {
    let text = text.trim_ascii_start();
    text.strip_prefix(b"[").unwrap_or(text).trim_ascii_start().starts_with(b"{")
}

/// Looks for paths in one JSON value, and reads past everything else without keeping it.
struct Value<'a> {
    /// The places in `fields`, each with the rest of its path.
    wanted: Vec<(usize, &'a [String])>,
    fields: &'a mut [Field],
}

impl Value<'_> {
    fn read(self, json: &[u8]) -> bool {
        let mut reader = serde_json::Deserializer::from_slice(json);
        self.deserialize(&mut reader).and_then(|()| reader.end()).is_ok()
    }

    /// The member or item whose name `is_it`.
    fn inner(&mut self, is_it: impl Fn(&str) -> bool) -> Value<'_> {
        let wanted = self.wanted.iter().filter_map(|(at, path)| {
            path.split_first().filter(|(name, _)| is_it(name)).map(|(_, rest)| (*at, rest))
        });
        Value { wanted: wanted.collect(), fields: self.fields }
    }

    fn set(&mut self, value: &Field) {
        for (at, _) in &self.wanted {
            if let Some(field) = self.fields.get_mut(*at) {
                field.clone_from(value);
            }
        }
    }
}

impl<'de> DeserializeSeed<'de> for Value<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(mut self, reader: D) -> Result<(), D::Error> {
        if self.wanted.is_empty() {
            return IgnoredAny::deserialize(reader).map(drop);
        }
        if self.wanted.iter().all(|(_, path)| !path.is_empty()) {
            return reader.deserialize_any(self);
        }
        // Raw, because parsing would round long numbers.
        let json = <&RawValue>::deserialize(reader)?.get();
        let deeper: Vec<_> = self.wanted.extract_if(.., |(_, path)| !path.is_empty()).collect();
        self.set(&match json.as_bytes().first() {
            Some(b'"') => serde_json::from_slice(json.as_bytes()).map_or(INVALID, Field::Text),
            Some(b'-' | b'0'..=b'9') => Field::Text(json.to_owned()),
            Some(b't' | b'f') => Field::Flag(json == "true"),
            Some(b'n') => Field::Missing,
            Some(_) | None => INVALID,
        });
        if !deeper.is_empty() {
            Value { wanted: deeper, ..self }.read(json.as_bytes());
        }
        Ok(())
    }
}

/// Values in which a path cannot go on.
macro_rules! dead_ends {
    ($($visit:ident($($kind:ty)?))*) => {$(
        fn $visit<E>(mut self $(, _: $kind)?) -> Result<(), E> {
            self.set(&INVALID);
            Ok(())
        }
    )*};
}

impl<'de> Visitor<'de> for Value<'_> {
    type Value = ();

    fn expecting(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        to.write_str("JSON")
    }

    dead_ends! { visit_unit() visit_bool(bool) visit_i64(i64) visit_u64(u64) visit_f64(f64) visit_str(&str) }

    fn visit_map<A: MapAccess<'de>>(mut self, mut members: A) -> Result<(), A::Error> {
        let mut seen = Vec::new();
        while let Some(name) = members.next_key::<Cow<'_, str>>()? {
            let mut member = self.inner(|it| it == name);
            if seen.contains(&name) {
                member.set(&TWICE);
                member.wanted.clear();
            } else if !member.wanted.is_empty() {
                seen.push(name);
            }
            members.next_value_seed(member)?;
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<(), A::Error> {
        let index = |name: &str| name.parse::<usize>().ok();
        self.inner(|it| index(it).is_none()).set(&INVALID);
        let last = self.wanted.iter().filter_map(|(_, path)| index(path.first()?)).max();
        for at in last.into_iter().flat_map(|last| 0..=last) {
            if items.next_element_seed(self.inner(|it| index(it) == Some(at)))?.is_none() {
                return Ok(());
            }
        }
        while items.next_element::<IgnoredAny>()?.is_some() {}
        Ok(())
    }
}
