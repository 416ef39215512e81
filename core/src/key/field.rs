//! Reads a key from a field of the body.

use std::borrow::Cow;
use std::fmt;

use serde::Deserialize as _;
use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, Visitor};

/// Why a body's field is not read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FieldError {
    /// The body is not what its content type says, or the field is no text.
    #[error("the body is invalid, or the field is not a string")]
    Invalid,
    /// Servers could read either of them.
    #[error("the body has this field more than once. Send it once")]
    Twice,
}

/// The text of the field at `path` in a JSON or form body. `None` if the field is missing.
///
/// # Errors
/// If servers could read the field differently.
pub fn read(
    content_type: &[u8],
    body: &[u8],
    path: &[String],
) -> Result<Option<String>, FieldError> {
    let essence = content_type.split(|byte| *byte == b';').next().unwrap_or_default();
    let is_form = essence.trim_ascii().eq_ignore_ascii_case(b"application/x-www-form-urlencoded");
    let in_form = if is_form { form(body, &path.join("."))? } else { None };
    // Many servers read JSON whatever the content type says.
    let is_json = !is_form || body.trim_ascii_start().starts_with(b"{");
    if in_form.is_some() || !is_json || body.trim_ascii().is_empty() {
        return Ok(in_form);
    }
    let mut reader = serde_json::Deserializer::from_slice(body);
    let read = Member(path).deserialize(&mut reader).and_then(|text| reader.end().map(|()| text));
    read.map_err(|error| {
        if error.to_string().starts_with(TWICE) { FieldError::Twice } else { FieldError::Invalid }
    })
}

fn form(body: &[u8], name: &str) -> Result<Option<String>, FieldError> {
    let mut found = form_urlencoded::parse(body).filter(|(it, _)| it == name);
    let first = found.next().map(|(_, value)| value.into_owned());
    if found.next().is_some() { Err(FieldError::Twice) } else { Ok(first) }
}

const TWICE: &str = "twice";

/// Finds one member, and reads past all others without keeping them.
struct Member<'a>(&'a [String]);

impl<'de> DeserializeSeed<'de> for Member<'_> {
    type Value = Option<String>;

    fn deserialize<D: Deserializer<'de>>(self, reader: D) -> Result<Self::Value, D::Error> {
        if self.0.is_empty() {
            Option::<String>::deserialize(reader)
        } else {
            reader.deserialize_map(self)
        }
    }
}

impl<'de> Visitor<'de> for Member<'_> {
    type Value = Option<String>;

    fn expecting(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        to.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Self::Value, A::Error> {
        let Some((wanted, rest)) = self.0.split_first() else { return Ok(None) };
        let mut found = None;
        while let Some(name) = members.next_key::<Cow<'_, str>>()? {
            if name != wanted.as_str() {
                members.next_value::<IgnoredAny>()?;
            } else if found.is_some() {
                return Err(A::Error::custom(TWICE));
            } else {
                found = Some(members.next_value_seed(Member(rest))?);
            }
        }
        Ok(found.flatten())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn json(body: &str, path: &str) -> Result<Option<String>, FieldError> {
        let path: Vec<_> = path.split('.').map(str::to_owned).collect();
        read(b"application/json", body.as_bytes(), &path)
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
    fn a_missing_field_is_no_key() {
        for body in ["{}", "", r#"{"id": null}"#, r#"{"other": {"id": "x"}}"#] {
            assert_eq!(json(body, "id"), Ok(None), "{body}");
        }
    }

    #[test]
    fn rejects_what_servers_could_read_differently() {
        assert_eq!(json(r#"{"id": "a", "id": "b"}"#, "id"), Err(FieldError::Twice));
        for body in [r#"{"id": 17}"#, r#"{"id": "a"} {}"#, r#"{"id": "a",}"#, "[]", "id=a"] {
            assert_eq!(json(body, "id"), Err(FieldError::Invalid), "{body}");
        }
    }

    #[test]
    fn reads_forms() {
        let form = |body: &str| {
            let path = ["idempotency_key".to_owned()];
            read(b"application/x-www-form-urlencoded; charset=utf-8", body.as_bytes(), &path)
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
