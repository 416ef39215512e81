//! Reads one part of a request: a header, a cookie, a query or path parameter, or a body field.

use std::borrow::Cow;

use super::{Request, Spelling};
use crate::config::{Part, Target};
use crate::fingerprint::cookie_values;
use crate::http::body_fields::{Body, Field, values_named};
use crate::key::{FieldError, KeyError};

impl<T: AsRef<[u8]>> Request<'_, T> {
    /// The value of one `part` of the request, such as a header or a body field. `None` if it is
    /// missing or empty.
    ///
    /// The caller reads the body: `field` is used only if `part` is a body field, and `body` only
    /// if `part` is the whole body.
    pub(super) fn value<'a>(
        &'a self,
        part: &'a Part,
        field: &'a Field,
        body: &'a [u8],
        spelling: Spelling,
    ) -> Option<Result<Cow<'a, [u8]>, KeyError>> {
        let value: Cow<'a, [u8]> = match part {
            Part::Header(_) | Part::Query(_) | Part::Cookie(_) | Part::Path(_) => {
                let mut values = self.head_values(part, spelling);
                if values.len() > 1 {
                    return Some(Err(several_values(part, values.len())));
                }
                values.pop()?
            }
            Part::Body => body.into(),
            Part::Field(_) => match field {
                Field::Text(text) => text.as_bytes().into(),
                Field::Flag(flag) => flag.to_string().into_bytes().into(),
                Field::Missing | Field::Nested(_) | Field::Unread(FieldError::Invalid) => {
                    return None;
                }
                Field::Unread(error) => return Some(Err((*error).into())),
            },
        };

        if value.is_empty() { None } else { Some(Ok(value)) }
    }

    /// All values of a header, cookie, query parameter or path parameter. All settings of a rule
    /// read them through this function. Empty for a part of the body.
    pub(super) fn head_values<'a>(
        &'a self,
        part: &'a Part,
        spelling: Spelling,
    ) -> Vec<Cow<'a, [u8]>> {
        match part {
            Part::Header(name) => {
                let name = if name == "host" { ":authority" } else { name };
                self.lines(name).map(|line| line.trim_ascii().into()).collect()
            }
            Part::Cookie(name) => cookie_values(self.lines("cookie"), name)
                .into_iter()
                .map(|sent| spelling.of(sent).into())
                .collect(),
            Part::Query(name) => self.parameters(name).map(Cow::Owned).collect(),
            Part::Path(name) => {
                let path = self.lines(":path").next().unwrap_or_default();
                let target = Target::new(Vec::new(), b"", path);
                self.matches.path_value(&target, name).map(Cow::Owned).into_iter().collect()
            }
            Part::Field(_) | Part::Body => Vec::new(),
        }
    }

    /// The values of the query parameter `name`, without their escapes.
    pub(super) fn parameters<'a>(&'a self, name: &'a str) -> impl Iterator<Item = Vec<u8>> {
        let target = self.lines(":path").next().unwrap_or_default();
        let target = target.split(|byte| *byte == b'#').next().unwrap_or_default();
        let query = target.splitn(2, |byte| *byte == b'?').nth(1).unwrap_or_default();
        values_named(query, name)
    }

    /// Calls `then` with the body, together with the type and the encodings that the headers
    /// declare.
    pub(super) fn with_body<R>(&self, then: impl FnOnce(Body<'_>) -> R) -> R {
        let content_type = self.lines("content-type").next().unwrap_or_default();
        let codings = self.lines("content-encoding").collect::<Vec<_>>().join(&b',');
        then(Body { content_type, codings: &codings, bytes: self.body, decoding: self.decoding })
    }

    /// The value of each header line with this `name`.
    pub(in crate::request) fn lines<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a [u8]> {
        self.headers
            .iter()
            .filter(move |(header, _)| header.as_ref() == name.as_bytes())
            .map(|(_, value)| value.as_ref())
    }
}

/// The error for a `part` with `count` values. Services differ in which one they read.
fn several_values(part: &Part, count: usize) -> KeyError {
    match part {
        Part::Header(_) => KeyError::SeveralLines(count),
        Part::Query(_) => FieldError::TwiceInQuery.into(),
        // Of these, only a cookie can have several values.
        Part::Cookie(_) | Part::Path(_) | Part::Field(_) | Part::Body => {
            FieldError::TwiceInCookies.into()
        }
    }
}
