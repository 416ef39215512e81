//! Reads fields of a body, all of them in one pass.

use std::borrow::Cow;
use std::fmt;

use serde::Deserialize as _;
use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

use crate::http::syntax::is_media_type;
use crate::key::FieldError;

/// What a body has at a path.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Field {
    #[default]
    Missing,
    /// A string, or a number as it is written.
    Text(String),
    /// It can tell two operations apart, but cannot name one.
    Flag(bool),
    Unread(FieldError),
}

/// The fields at `paths` of a JSON or form body, and whether the body is valid. An invalid one has
/// the fields that came before its mistake.
pub(crate) fn read(content_type: &[u8], body: &[u8], paths: &[&[String]]) -> (Vec<Field>, bool) {
    let is_form = is_media_type(content_type, "application/x-www-form-urlencoded");
    let mut fields = vec![Field::Missing; paths.len()];
    if is_form {
        form(body, paths, &mut fields);
    }
    // Many servers read JSON whatever the content type says.
    let is_json = !is_form || body.trim_ascii_start().starts_with(b"{");
    if !is_json || body.trim_ascii().is_empty() || fields.iter().any(|it| *it != Field::Missing) {
        return (fields, true);
    }
    let wanted = paths.iter().copied().enumerate().collect();
    let is_valid = Value { wanted, fields: &mut fields }.read(body);
    (fields, is_valid)
}

fn form(body: &[u8], paths: &[&[String]], fields: &mut [Field]) {
    let names: Vec<_> = paths.iter().map(|path| path.join(".")).collect();
    for (name, value) in form_urlencoded::parse(body) {
        for (_, field) in names.iter().zip(&mut *fields).filter(|(it, _)| **it == name) {
            *field = match field {
                Field::Missing => Field::Text(value.clone().into_owned()),
                Field::Text(_) | Field::Flag(_) | Field::Unread(_) => TWICE,
            };
        }
    }
}

const TWICE: Field = Field::Unread(FieldError::Twice);
const INVALID: Field = Field::Unread(FieldError::Invalid);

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

/// The text of the one field at `path`. `None` if the field is missing.
pub(crate) fn text(
    content_type: &[u8],
    body: &[u8],
    path: &[String],
) -> Result<Option<String>, FieldError> {
    let (mut fields, is_valid) = read(content_type, body, &[path]);
    match fields.pop().unwrap_or_default() {
        Field::Unread(error) => Err(error),
        Field::Missing if is_valid => Ok(None),
        Field::Text(text) if is_valid => Ok(Some(text)),
        Field::Missing | Field::Text(_) | Field::Flag(_) => Err(FieldError::Invalid),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn json(body: &str, path: &str) -> Result<Option<String>, FieldError> {
        let path: Vec<_> = path.split('.').map(str::to_owned).collect();
        text(b"application/json", body.as_bytes(), &path)
    }

    #[test]
    fn finds_members_at_any_depth() {
        let found = |text: &str| Ok(Some(text.to_owned()));
        assert_eq!(json(r#"{"a": [1, {"id": "no"}], "id": "yes"}"#, "id"), found("yes"));
        let pushed = r#"{"message": {"data": "", "messageId": "17"}, "messageId": "no"}"#;
        assert_eq!(json(pushed, "message.messageId"), found("17"));
        assert_eq!(json(r#"{"i\u0064": "escaped"}"#, "id"), found("escaped"));
    }

    #[test]
    fn numbers_are_taken_as_written() {
        for number in ["600000000001", "123456789012345678901234567890", "-1.50", "1e3"] {
            assert_eq!(json(&format!(r#"{{"id": {number} }}"#), "id"), Ok(Some(number.to_owned())));
        }
    }

    #[test]
    fn a_number_in_a_path_is_an_index_or_a_name() {
        let found = |text: &str| Ok(Some(text.to_owned()));
        assert_eq!(json(r#"[{"id": "a"}, {"id": "b"}, 7]"#, "1.id"), found("b"));
        assert_eq!(json(r#"{"1": {"id": "b"}}"#, "1.id"), found("b"));
        assert_eq!(json(r#"[{"id": "a"}]"#, "1.id"), Ok(None));
    }

    #[test]
    fn paths_that_fail_do_not_affect_the_others() {
        let paths = ["a", "a.id", "b.id", "c", "c.id", "d"];
        let paths = paths.map(|it| it.split('.').map(str::to_owned).collect::<Vec<_>>());
        let paths: Vec<_> = paths.iter().map(Vec::as_slice).collect();
        let body = br#"{"a": {"id": 1}, "b": 2, "c": false, "d": 1, "d": 2, "d": 3}"#;
        let one = Field::Text("1".to_owned());
        let expected = vec![INVALID, one, INVALID, Field::Flag(false), INVALID, TWICE];
        assert_eq!(read(b"", body, &paths), (expected, true));
    }

    #[test]
    fn a_missing_field_is_no_key() {
        for body in ["{}", "", r#"{"id": null}"#, r#"{"other": {"id": "x"}}"#] {
            assert_eq!(json(body, "id"), Ok(None), "{body}");
        }
    }

    #[test]
    fn rejects_what_servers_could_read_differently() {
        assert_eq!(json(r#"{"id": "a", "id": "b"}"#, "id"), Err(FieldError::Twice));
        for body in [r#"{"id": true}"#, r#"{"id": "a"} {}"#, r#"{"id": "a",}"#, "[]", "id=a"] {
            assert_eq!(json(body, "id"), Err(FieldError::Invalid), "{body}");
        }
    }

    #[test]
    fn reads_forms() {
        let form = |body: &str| {
            let path = ["idempotency_key".to_owned()];
            text(b"application/x-www-form-urlencoded; charset=utf-8", body.as_bytes(), &path)
        };
        assert_eq!(form("a=1&idempotency%5Fkey=k%201"), Ok(Some("k 1".to_owned())));
        assert_eq!(form("a=1"), Ok(None));
        assert_eq!(
            form(r#"{"idempotency_key": "k"}"#),
            Ok(Some("k".to_owned())),
            "sent by curl -d"
        );
        assert_eq!(form("idempotency_key=1&idempotency_key=1"), Err(FieldError::Twice));
    }
}
