//! Reads fields of JSON, all of them in one pass.
//!
//! A *path* names a field by its segments, such as `["order", "id"]`. The document is never built
//! in memory: a visitor descends only where a path leads.
//!
//! The path `a.b` can be reached in two ways: through *nested* members, as in `{"a": {"b": 1}}`, or
//! through a member with a *dotted* name, as in `{"a.b": 1}`.
//!
//! The variant `Field::Nested` is unrelated to that. It says what was found, by either way:
//!
//! | found at `a.b` | field |
//! |---|---|
//! | nothing, or `null` | `Missing` |
//! | a string or a number | `Text` |
//! | a boolean | `Flag` |
//! | an array of plain values | `Nested(Some(texts))` |
//! | an object, another array with items, or a string that does not decode | `Nested(None)` |
//! | an empty array, or a *dead end* on the way, as in `{"a": 7}` | `INVALID` |
//! | a repeated member | `TWICE` |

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

/// The values that a document has at the requested paths. For invalid JSON, the values before the
/// syntax error.
pub(crate) struct Parsed {
    /// Values found through nested JSON members, one for each path segment: `a.b` in
    /// `{"a": {"b": 1}}`.
    pub(crate) nested: Vec<Field>,
    /// Values found through a member whose dotted name spans several segments:
    /// `_meta.com.example/key`.
    dotted: Vec<Field>,
    /// The indexes of paths that reach an object or an array through a member with a dotted name.
    /// Such values are ignored when an idempotency key is read. Only a rule's conditions use them
    /// (`conditions.rs`).
    pub(super) dotted_objects: Vec<(usize, Field)>,
    pub(crate) is_valid: bool,
}

/// One value for each requested path.
pub(super) struct Merged {
    pub(super) values: Vec<Field>,
    /// Whether all values are from [`Parsed::nested`].
    pub(super) are_all_nested: bool,
}

impl Parsed {
    /// Picks the value at each path. For `a.b`, a nested member wins over a member named `a.b`, so
    /// that retries still find the idempotency keys that are already stored. The dotted member is
    /// used only if the nested way has found nothing, a value without text, or a dead end.
    pub(super) fn merge(self) -> Merged {
        let mut merged = Merged { values: self.nested, are_all_nested: true };
        for (field, dotted) in merged.values.iter_mut().zip(self.dotted) {
            if dotted != Field::Missing
                && matches!(*field, Field::Missing | Field::Nested(_) | INVALID)
            {
                *field = dotted;
                merged.are_all_nested = false;
            }
        }
        merged
    }
}

/// Looks up all `paths` in strict JSON.
pub(crate) fn read(json: &[u8], paths: &[&[String]]) -> Parsed {
    let missing = vec![Field::Missing; paths.len()];
    let mut parsed = Parsed {
        nested: missing.clone(),
        dotted: missing,
        dotted_objects: Vec::new(),
        is_valid: false,
    };

    let wanted = paths
        .iter()
        .enumerate()
        .map(|(index, path)| WantedPath { index, rest: path, is_dotted: false })
        .collect();
    parsed.is_valid = PathVisitor { wanted, parsed: &mut parsed }.read(json);
    parsed
}

/// The fields at `paths`, if a lenient parser accepts `json`.
pub(super) fn read_leniently(json: &[u8], paths: &[&[String]]) -> Option<Vec<Field>> {
    let parsed = read(&lenient::to_strict(json)?, paths);
    parsed.is_valid.then(|| parsed.merge().values)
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
struct WantedPath<'a> {
    /// The index of the path among the requested field paths.
    index: usize,
    /// The segments that are still to be matched.
    rest: &'a [String],
    /// Whether a member with a dotted name has matched several segments at once.
    is_dotted: bool,
}

/// Looks for paths in one JSON value, and reads past everything else without keeping it.
struct PathVisitor<'a> {
    wanted: Vec<WantedPath<'a>>,
    parsed: &'a mut Parsed,
}

impl PathVisitor<'_> {
    /// Returns whether `json` is valid.
    fn read(self, json: &[u8]) -> bool {
        let mut reader = serde_json::Deserializer::from_slice(json);
        self.deserialize(&mut reader).and_then(|()| reader.end()).is_ok()
    }

    /// Descends into a JSON object member or array item. `steps` returns how many leading segments
    /// of a requested field path that child matches.
    fn child(&mut self, steps: impl Fn(&[String]) -> Option<usize>) -> PathVisitor<'_> {
        let wanted = self.wanted.iter().filter_map(|path| {
            let matched = steps(path.rest)?;
            Some(WantedPath {
                index: path.index,
                rest: path.rest.get(matched..)?,
                is_dotted: path.is_dotted || matched > 1,
            })
        });
        PathVisitor { wanted: wanted.collect(), parsed: self.parsed }
    }

    /// Descends with the paths whose next segment is the array index `index`. `None` selects the
    /// paths whose next segment is not a number.
    fn item(&mut self, index: Option<usize>) -> PathVisitor<'_> {
        self.child(|rest| (array_index(rest.first()?) == index).then_some(1))
    }

    /// Records `value` for all wanted paths. It goes into `nested`, unless the path went through a
    /// dotted name. Then an object or an array goes into `dotted_objects`, a dead end (`INVALID`)
    /// is dropped, and any other value goes into `dotted`.
    fn set(&mut self, value: &Field) {
        for path in &self.wanted {
            if !path.is_dotted
                && let Some(field) = self.parsed.nested.get_mut(path.index)
            {
                // Overwrite: there is only one nested way, so a second value can only be `TWICE`.
                field.clone_from(value);
            } else if let Field::Nested(_) = value {
                self.parsed.dotted_objects.push((path.index, value.clone()));
            } else if *value != INVALID
                && let Some(field) = self.parsed.dotted.get_mut(path.index)
            {
                // Several dotted ways can reach one path, as in `{"a.b": {"c": 1}, "a.b.c": 2}`.
                // `add` turns a second value into `TWICE`.
                field.add(value.clone());
            }
        }
    }
}

impl<'de> DeserializeSeed<'de> for PathVisitor<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(mut self, reader: D) -> Result<(), D::Error> {
        if self.wanted.is_empty() {
            return IgnoredAny::deserialize(reader).map(drop);
        }
        // No path ends at this value, so descend into it.
        if self.wanted.iter().all(|path| !path.rest.is_empty()) {
            return reader.deserialize_any(self);
        }

        // Take the value's raw text, because parsing would round long numbers.
        let json = <&RawValue>::deserialize(reader)?.get();
        let deeper: Vec<_> = self.wanted.extract_if(.., |path| !path.rest.is_empty()).collect();
        let field =
            if has_items(json.as_bytes()) { Field::Nested(texts_of(json)) } else { field_of(json) };
        self.set(&field);

        // One path can end here while another goes on, as with `order` and `order.id`.
        if !deeper.is_empty() {
            PathVisitor { wanted: deeper, ..self }.read(json.as_bytes());
        }
        Ok(())
    }
}

fn array_index(segment: &str) -> Option<usize> {
    segment.parse().ok()
}

/// Converts one JSON value, whose first byte gives its type. `null` counts as missing.
fn field_of(json: &str) -> Field {
    match json.as_bytes().first() {
        // A string that does not decode, as with a lone surrogate, is present but has no text.
        Some(b'"') => {
            serde_json::from_slice(json.as_bytes()).map_or(Field::Nested(None), Field::Text)
        }
        Some(b'-' | b'0'..=b'9') => Field::Text(json.to_owned()),
        Some(b't' | b'f') => Field::Flag(json == "true"),
        Some(b'n') => Field::Missing,
        Some(b'[') if !has_items(json.as_bytes()) => INVALID,
        // An object, or an array with items.
        Some(_) | None => Field::Nested(None),
    }
}

/// The texts in an array, without its `null`s. `None` if it has too many items, or an item without
/// text, such as an object or another array.
fn texts_of(array: &str) -> Option<Vec<String>> {
    let items: Vec<&RawValue> = serde_json::from_slice(array.as_bytes()).ok()?;
    if items.len() > ITEMS_MAX {
        return None;
    }

    let mut texts = Vec::new();
    for item in items {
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

impl<'de> Visitor<'de> for PathVisitor<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    dead_ends! {
        visit_unit() visit_bool(bool) visit_i64(i64) visit_u64(u64) visit_f64(f64) visit_str(&str)
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut members: A) -> Result<(), A::Error> {
        // The wanted names so far. A repeated one is ambiguous, so its second value is not read.
        let mut seen = Vec::new();
        while let Some(Name(name)) = members.next_key()? {
            let mut member = self.child(|path| steps_in(name.as_bytes(), path));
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
        // A path cannot descend into an array by a name.
        self.item(None).set(&INVALID);

        let last_wanted =
            self.wanted.iter().filter_map(|path| array_index(path.rest.first()?)).max();
        if let Some(last_wanted) = last_wanted {
            for index in 0..=last_wanted {
                if items.next_element_seed(self.item(Some(index)))?.is_none() {
                    return Ok(());
                }
            }
        }

        while items.next_element::<IgnoredAny>()?.is_some() {}
        Ok(())
    }
}
