//! Bounds the memory for parsing untrusted JSON.
//!
//! A tree takes over a hundred times the bytes of `[{"a":0},{"a":0},…]`, so a limit on bytes is not
//! enough.

use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

/// An upper bound for the number of values in `json`: each but the first follows a comma or an
/// opening bracket. It needs no memory, and does not check that `json` is valid.
pub(crate) fn count_values(json: &[u8]) -> usize {
    let mut values = 1;
    let mut is_in_text = false;
    let mut is_escaped = false;
    for byte in json {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = is_in_text,
            b'"' => is_in_text = !is_in_text,
            b',' | b'[' | b'{' if !is_in_text => values += 1,
            _ => {}
        }
    }
    values
}

/// The tree of the first `values_max` values of `json`. `None` if `json` is invalid.
pub(crate) fn start_of(json: &str, values_max: usize) -> Option<Value> {
    let mut reader = serde_json::Deserializer::from_str(json);
    let mut values_left = values_max;
    let tree = Tree { values_left: &mut values_left }.deserialize(&mut reader).ok()?;
    reader.end().ok().map(|()| tree)
}

/// Reads one value, and skips the items and members for which no room is left.
struct Tree<'a> {
    values_left: &'a mut usize,
}

impl<'de> DeserializeSeed<'de> for Tree<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, reader: D) -> Result<Value, D::Error> {
        *self.values_left = self.values_left.saturating_sub(1);
        reader.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Tree<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Value, A::Error> {
        let mut items = Vec::new();
        while *self.values_left > 0 {
            match list.next_element_seed(Tree { values_left: self.values_left })? {
                Some(item) => items.push(item),
                None => return Ok(items.into()),
            }
        }
        IgnoredAny.visit_seq(list).map(|_| items.into())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Value, A::Error> {
        let mut members = Map::new();
        while *self.values_left > 0 {
            let Some(name) = object.next_key()? else { return Ok(members.into()) };
            members.insert(name, object.next_value_seed(Tree { values_left: self.values_left })?);
        }
        IgnoredAny.visit_map(object).map(|_| members.into())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn commas_and_brackets_in_texts_are_no_values() {
        assert_eq!(count_values(br#""a,[{\",""#), 1);
        assert_eq!(count_values(br#"{"a\\": [1, 2], "b": {"c": ","}}"#), 6);
    }

    #[test]
    fn a_tree_ends_at_its_limit_but_all_of_the_text_must_be_valid() {
        let text = r#"{"a": [1, -2, 0.5, null], "b": {"c": true, "d": "e"}}"#;
        assert_eq!(start_of(text, 9), serde_json::from_str(text).ok());
        assert_eq!(start_of(text, 4), Some(json!({ "a": [1, -2] })));
        for invalid in ["[1, 2, 3", "[1, 2] 3", "[1, 2, x]"] {
            assert_eq!(start_of(invalid, 2), None, "{invalid}");
        }
    }
}
