//! Reads fields of JSON, all of them in one pass.

use std::borrow::Cow;
use std::fmt;

use serde::Deserialize;
use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

use super::field::{Field, INVALID, TWICE};
use super::lenient;
use crate::fingerprint::steps_in;

/// The most items of an array that are read one by one. The worker's other requests wait meanwhile.
pub(super) const ITEMS_MAX: usize = 10_000;

/// The values that a document has at the requested paths. For invalid JSON, the values before the syntax error.
pub(super) struct Found {
    /// Values found through nested JSON members, one for each path segment: `a.b` in `{"a": {"b": 1}}`.
    pub(super) nested: Vec<Field>,
    /// Values found through a member whose dotted name spans several segments: `_meta.com.example/key`.
    dotted: Vec<Field>,
    /// The indexes of paths that reach an object or an array through a member with a dotted name.
    /// Such values are ignored when an idempotency key is read.
    pub(super) dotted_objects: Vec<(usize, Field)>,
    pub(super) is_valid: bool,
}

impl Found {
    /// The value at each path, and whether all are from [`Self::nested`]. For `a.b`, a nested member wins over a
    /// member named `a.b`, so that retries still find the idempotency keys that are already stored.
    pub(super) fn fields(self) -> (Vec<Field>, bool) {
        let (mut fields, mut is_nested) = (self.nested, true);
        for (field, dotted) in fields.iter_mut().zip(self.dotted) {
            if dotted != Field::Missing
                && matches!(*field, Field::Missing | Field::Nested(_) | INVALID)
            {
                (*field, is_nested) = (dotted, false);
            }
        }
        (fields, is_nested)
    }
}

pub(super) fn read(json: &[u8], paths: &[&[String]]) -> Found {
    let missing = vec![Field::Missing; paths.len()];
    let mut found = Found {
        nested: missing.clone(),
        dotted: missing,
        dotted_objects: Vec::new(),
        is_valid: false,
    };
    let wanted = paths.iter().enumerate().map(|(at, rest)| Wanted { at, rest, is_dotted: false });
    found.is_valid = Value { wanted: wanted.collect(), found: &mut found }.read(json);
    found
}

/// The fields at `paths`, if a lenient parser accepts `json`.
pub(super) fn read_leniently(json: &[u8], paths: &[&[String]]) -> Option<Vec<Field>> {
    let found = read(&lenient::to_strict(json)?, paths);
    found.is_valid.then(|| found.fields().0)
}

/// Whether each line of `text` is a JSON document.
pub(super) fn is_lines(text: &[u8]) -> bool {
    let mut lines = text.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii);
    lines.all(|line| line.is_empty() || read(line, &[]).is_valid)
}

/// Whether `text` begins like an object, or like a list of objects.
pub(super) fn is_likely(text: &[u8]) -> bool {
    let text = text.trim_ascii_start();
    text.strip_prefix(b"[").unwrap_or(text).trim_ascii_start().starts_with(b"{")
}

/// Whether `text` begins like an array that is not empty.
pub(super) fn has_items(text: &[u8]) -> bool {
    text.trim_ascii_start()
        .strip_prefix(b"[")
        .is_some_and(|items| !items.trim_ascii_start().starts_with(b"]"))
}

/// A member's name. A bare `Cow` would always allocate.
#[derive(Deserialize)]
struct Name<'a>(#[serde(borrow)] Cow<'a, str>);

/// A requested field path whose first segments have led to the current JSON value.
#[derive(Clone, Copy)]
struct Wanted<'a> {
    /// The index of the path among the requested field paths.
    at: usize,
    rest: &'a [String],
    is_dotted: bool,
}

/// Looks for paths in one JSON value, and reads past everything else without keeping it.
struct Value<'a> {
    wanted: Vec<Wanted<'a>>,
    found: &'a mut Found,
}

impl Value<'_> {
    fn read(self, json: &[u8]) -> bool {
        let mut reader = serde_json::Deserializer::from_slice(json);
        self.deserialize(&mut reader).and_then(|()| reader.end()).is_ok()
    }

    /// Descends into a JSON object member or array item. `steps` returns how many leading segments of a
    /// requested field path that child matches.
    fn inner(&mut self, steps: impl Fn(&[String]) -> Option<usize>) -> Value<'_> {
        let wanted = self.wanted.iter().filter_map(|it| {
            let taken = steps(it.rest)?;
            Some(Wanted {
                rest: it.rest.get(taken..)?,
                is_dotted: it.is_dotted || taken > 1,
                ..*it
            })
        });
        Value { wanted: wanted.collect(), found: self.found }
    }

    fn item(&mut self, is_it: impl Fn(&str) -> bool) -> Value<'_> {
        self.inner(|path| is_it(path.first()?).then_some(1))
    }

    fn set(&mut self, value: &Field) {
        for Wanted { at, is_dotted, .. } in &self.wanted {
            if !is_dotted && let Some(field) = self.found.nested.get_mut(*at) {
                field.clone_from(value);
            } else if let Field::Nested(_) = value {
                self.found.dotted_objects.push((*at, value.clone()));
            } else if *value != INVALID
                && let Some(field) = self.found.dotted.get_mut(*at)
            {
                field.add(value.clone());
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
        if self.wanted.iter().all(|it| !it.rest.is_empty()) {
            return reader.deserialize_any(self);
        }
        // Take the value's raw text, because parsing would round long numbers.
        let json = <&RawValue>::deserialize(reader)?.get();
        let deeper: Vec<_> = self.wanted.extract_if(.., |it| !it.rest.is_empty()).collect();
        let is_list = has_items(json.as_bytes());
        self.set(&if is_list { Field::Nested(texts_of(json)) } else { field_of(json) });
        if !deeper.is_empty() {
            Value { wanted: deeper, ..self }.read(json.as_bytes());
        }
        Ok(())
    }
}

fn field_of(json: &str) -> Field {
    match json.as_bytes().first() {
        Some(b'"') => {
            serde_json::from_slice(json.as_bytes()).map_or(Field::Nested(None), Field::Text)
        }
        Some(b'-' | b'0'..=b'9') => Field::Text(json.to_owned()),
        Some(b't' | b'f') => Field::Flag(json == "true"),
        Some(b'n') => Field::Missing,
        Some(b'[') if !has_items(json.as_bytes()) => INVALID,
        Some(_) | None => Field::Nested(None),
    }
}

/// The texts in an array. `None` if it has a nested member, or too many.
fn texts_of(array: &str) -> Option<Vec<String>> {
    let items: Vec<&RawValue> = serde_json::from_slice(array.as_bytes()).ok()?;
    let mut texts = Vec::new();
    for item in (items.len() <= ITEMS_MAX).then_some(items)? {
        match field_of(item.get()) {
            Field::Text(text) => texts.push(text),
            Field::Flag(flag) => texts.push(flag.to_string()),
            Field::Missing => {}
            Field::Nested(_) | Field::Unread(_) => return None,
        }
    }
    Some(texts)
}

/// Implements the visitor for scalars, which a path cannot descend into.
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
        while let Some(Name(name)) = members.next_key()? {
            let mut member = self.inner(|path| steps_in(name.as_bytes(), path));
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
        self.item(|it| index(it).is_none()).set(&INVALID);
        let last = self.wanted.iter().filter_map(|it| index(it.rest.first()?)).max();
        for at in last.into_iter().flat_map(|last| 0..=last) {
            if items.next_element_seed(self.item(|it| index(it) == Some(at)))?.is_none() {
                return Ok(());
            }
        }
        while items.next_element::<IgnoredAny>()?.is_some() {}
        Ok(())
    }
}
