//! Finds a request's key: in a header, in its query, in a field of its body, or in several parts.

mod order;
mod session;
mod spelling;
mod when;

pub use order::{Order, OrderError};
pub use spelling::Spelling;
pub use when::{Arrived, BEGINNING_BYTES, SMALL_BYTES, Selection};

use std::borrow::Cow;

use sha2::{Digest as _, Sha256};

use super::headers::ours;
use crate::config::{KeyRule, Match, Part, Target};
use crate::fingerprint::{cookie_values, decoded};
use crate::http::body_fields::{Body, Field, Fields, Reading, pairs};
use crate::key::identity::framed_digest;
use crate::key::{FieldError, Key, KeyError, checked, parse, printable};

/// The longest label (a searchable name such as an order number), in bytes.
const LABEL_BYTES_MAX: usize = 128;

/// The request data in which an idempotency key is looked for.
#[derive(Clone, Copy, Debug)]
pub struct Request<'a, T> {
    /// The request's headers, with names in lower case.
    pub headers: &'a [(T, T)],
    /// The request's body. Empty if it has not arrived.
    pub body: &'a [u8],
    /// The rule's path patterns, which define the named path parameters.
    pub matches: &'a Match,
}

/// A request's key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// The idempotency key, or the last part of a composite key.
    pub key: Key,
    /// The parts of a composite key before its last one, as text for operators.
    pub other_parts: String,
    /// The digest of the parts of a composite key before its last one.
    within: Option<[u8; 32]>,
    /// Whether 0.2.0 stored this webhook event under only the last part of its composite key.
    had_one_part: bool,
    /// The key as 0.3.0 read it, if that differs. 0.3.0 could parse fewer bodies, and then used the
    /// rule's `key.fallback`.
    former: Option<Box<Self>>,
    /// Whether this is a session whose credential is no secret, so that many guests may send it.
    is_of_guests: bool,
}

impl Found {
    const fn alone(key: Key) -> Self {
        Self {
            key,
            other_parts: String::new(),
            within: None,
            had_one_part: false,
            former: None,
            is_of_guests: false,
        }
    }

    /// The digest of what the key is unique within: its rule's `scope`, and the leading parts of a composite key.
    #[must_use]
    pub fn scope(&self, scope: Option<&str>) -> Option<[u8; 32]> {
        match &self.within {
            Some(within) => Some(framed_digest([scope.unwrap_or_default().as_bytes(), within])),
            None => scope.map(|scope| Sha256::digest(scope).into()),
        }
    }

    /// The keys that earlier releases read from this request, where they differ from the current key.
    #[must_use]
    pub fn former_names(&self) -> Vec<Self> {
        self.former.as_deref().cloned().into_iter().chain(self.with_one_part()).collect()
    }

    fn with_one_part(&self) -> Option<Self> {
        self.had_one_part.then(|| Self::alone(self.key.clone()))
    }

    fn has_name_of(&self, other: &Self) -> bool {
        self.key == other.key && self.within == other.within
    }
}

impl<T: AsRef<[u8]>> Request<'_, T> {
    /// The key by this rule, or `None` if the request has none.
    ///
    /// # Errors
    /// If the key is invalid or ambiguous, or if an unreadable body may contain a key.
    pub fn key(&self, rule: &KeyRule) -> Result<Option<Found>, KeyError> {
        self.key_spelled(rule, Spelling::Preferred)
    }

    /// [`Self::key`], with this `spelling` of cookies.
    ///
    /// # Errors
    /// As [`Self::key`].
    pub fn key_spelled(
        &self,
        rule: &KeyRule,
        spelling: Spelling,
    ) -> Result<Option<Found>, KeyError> {
        if rule.is_session {
            return self.session(rule);
        }
        if !rule.forms.is_empty() {
            // First try the key locations outside the body, so that a large body is parsed only if they have no key.
            let in_headers =
                rule.forms.iter().take_while(|form| form.iter().all(|part| part.path().is_none()));
            let (first, others) = rule.forms.split_at(in_headers.count());
            for forms in [first, others] {
                let paths: Vec<_> = forms.iter().flatten().filter_map(Part::path).collect();
                let found =
                    self.key_in(&paths, |fields| self.key_of_parts(rule, forms, fields, spelling))?;
                if found.is_some() {
                    return Ok(found);
                }
            }
            return if self.has_empty_parameter(rule) { Err(KeyError::Empty) } else { Ok(None) };
        }
        if let Some(path) = &rule.body {
            return self.key_in(&[path], |fields| {
                let Some(text) = fields.text()? else { return Ok(None) };
                Ok(Some(Found::alone(checked(printable(text.as_bytes())?, rule.length_max)?)))
            });
        }
        let mut lines: Vec<_> = rule.headers.iter().flat_map(|name| self.lines(name)).collect();
        // Accept identical key headers from another Latchkey in front: it puts its derived key into several headers.
        if lines.len() > 1 && self.lines(ours::FENCE).next().is_some() {
            lines.dedup();
        }
        Ok(parse(&lines, rule.syntax, rule.length_max)?.map(Found::alone))
    }

    /// The event's id as its sender displays it, even if the id is invalid or the body is truncated.
    #[must_use]
    pub fn shown_id(&self, rule: &KeyRule) -> Option<String> {
        if rule.is_credential {
            return None;
        }
        let plain = rule.headers.iter().cloned().map(Part::Header);
        let last = rule.forms.iter().filter_map(|form| form.last().cloned());
        let ids: Vec<_> = plain.chain(rule.body.clone().map(Part::Field)).chain(last).collect();
        let paths: Vec<_> = ids.iter().filter_map(Part::path).collect();
        let mut fields = self.with_body(|body| body.read(&paths).values).into_iter();
        ids.iter().find_map(|id| match id {
            Part::Header(name) => self.lines(name).next().map(escaped),
            Part::Cookie(_) | Part::Query(_) | Part::Path(_) => {
                self.head_values(id, Spelling::Plain).first().map(|value| escaped(value))
            }
            Part::Field(_) => match fields.next()? {
                Field::Text(text) => Some(escaped(text.as_bytes())),
                Field::Missing | Field::Nested(_) | Field::Flag(_) | Field::Unread(_) => None,
            },
            Part::Body => None,
        })
    }

    /// The request's searchable label, such as an order number: the first of `parts` that has a
    /// value, as one line. A label never makes a request invalid.
    #[must_use]
    pub fn label(&self, parts: &[Part]) -> String {
        self.label_as(parts, one_line)
    }

    /// The request's searchable label: the first of `parts` that has a value, formatted by `show`.
    pub fn label_as(&self, parts: &[Part], show: impl Fn(&[u8]) -> String) -> String {
        self.label_spelled(parts, Spelling::Preferred, show)
    }

    /// [`Self::label_as`], with this `spelling` of cookies.
    pub fn label_spelled(
        &self,
        parts: &[Part],
        spelling: Spelling,
        show: impl Fn(&[u8]) -> String,
    ) -> String {
        let value = |part: &Part| {
            let field = self.with_body(|body| body.read(part.path().as_slice()).values.pop());
            let field = field.unwrap_or_default();
            let value = self.value(part, &field, self.body, spelling)?.ok()?;
            Some(show(&value)).filter(|it| !it.is_empty())
        };
        parts.iter().find_map(value).unwrap_or_default()
    }

    /// The key that `find` builds from the body fields at `paths`. If the parser of 0.3.0 finds a
    /// different key, that key is kept too, so that its record is still found.
    fn key_in(
        &self,
        paths: &[&[String]],
        find: impl Fn(&Fields<'_>) -> Result<Option<Found>, KeyError>,
    ) -> Result<Option<Found>, KeyError> {
        self.with_body(|body| {
            let fields = body.read(paths);
            let found = find(&fields);
            if fields.is_plain {
                return found;
            }
            let Ok(Some(former)) = find(&body.read_plain(paths)) else { return found };
            match found {
                Ok(Some(found)) if !found.has_name_of(&former) => {
                    Ok(Some(Found { former: Some(Box::new(former)), ..found }))
                }
                Ok(_) | Err(_) => Ok(Some(former)),
            }
        })
    }

    /// Builds the key from the first list in `forms` whose parts are all in the request. `fields`
    /// has a value for each body field in `forms`.
    fn key_of_parts(
        &self,
        rule: &KeyRule,
        forms: &[Vec<Part>],
        fields: &Fields<'_>,
        spelling: Spelling,
    ) -> Result<Option<Found>, KeyError> {
        let mut next_fields = fields.values.iter();
        for form in forms {
            // If the key reads body fields, use the decompressed body: compressing an event again can give other bytes.
            let has_fields = form.iter().any(|part| part.path().is_some());
            let body = if has_fields { &*fields.content } else { self.body };
            let mut values = Vec::new();
            let mut has_id = true;
            for part in form {
                let field = part.path().and_then(|_| next_fields.next());
                let field = field.filter(|_| fields.reading == Reading::Complete);
                has_id = !matches!(field, Some(Field::Flag(_)));
                values.extend(self.value(part, field.unwrap_or(&Field::Missing), body, spelling));
            }
            if has_id && values.len() == form.len() {
                let values = values.into_iter().collect::<Result<Vec<_>, _>>()?;
                return found(rule, form, &values.iter().map(|it| &**it).collect::<Vec<_>>());
            }
        }
        match fields.reading {
            Reading::Unreadable(error) => Err(error.into()),
            Reading::Complete | Reading::OtherFormat => Ok(None),
        }
    }

    /// The value of one `part` of the request, such as a header or a body field. `None` if it is missing or empty.
    fn value<'a>(
        &'a self,
        part: &'a Part,
        field: &'a Field,
        body: &'a [u8],
        spelling: Spelling,
    ) -> Option<Result<Cow<'a, [u8]>, KeyError>> {
        let value: Cow<'a, [u8]> = match (part, field) {
            (Part::Header(_) | Part::Query(_) | Part::Cookie(_) | Part::Path(_), _) => {
                let mut values = self.head_values(part, spelling);
                match (values.len(), part) {
                    (0 | 1, _) => values.pop()?,
                    (lines, Part::Header(_)) => return Some(Err(KeyError::SeveralLines(lines))),
                    (_, Part::Query(_)) => return Some(Err(FieldError::TwiceInQuery.into())),
                    (_, _) => return Some(Err(FieldError::TwiceInCookies.into())),
                }
            }
            (Part::Body, _) => body.into(),
            (Part::Field(_), Field::Text(text)) => text.as_bytes().into(),
            (Part::Field(_), Field::Flag(flag)) => flag.to_string().into_bytes().into(),
            (
                Part::Field(_),
                Field::Missing | Field::Nested(_) | Field::Unread(FieldError::Invalid),
            ) => return None,
            (Part::Field(_), Field::Unread(error)) => return Some(Err((*error).into())),
        };
        (!value.is_empty()).then_some(Ok(value))
    }

    /// All values of a header, cookie, query parameter or path parameter. Every field of a rule reads them here.
    fn head_values<'a>(&'a self, part: &'a Part, spelling: Spelling) -> Vec<Cow<'a, [u8]>> {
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
                let target =
                    Target::new(Vec::new(), b"", self.lines(":path").next().unwrap_or_default());
                self.matches.path_value(&target, name).map(Cow::Owned).into_iter().collect()
            }
            Part::Field(_) | Part::Body => Vec::new(),
        }
    }

    /// Whether the key's query parameter is present but empty, as in `?requestid=`. The client has
    /// then failed to make its key, and its request must not pass unguarded.
    fn has_empty_parameter(&self, rule: &KeyRule) -> bool {
        rule.forms.iter().any(|form| match form.last() {
            Some(Part::Query(name)) => self.parameters(name).any(|value| value.is_empty()),
            Some(
                Part::Header(_) | Part::Cookie(_) | Part::Path(_) | Part::Field(_) | Part::Body,
            )
            | None => false,
        })
    }

    /// The values of the query parameter `name`, without their escapes.
    fn parameters<'a>(&'a self, name: &'a str) -> impl Iterator<Item = Vec<u8>> {
        let target = self.lines(":path").next().unwrap_or_default();
        let target = target.split(|byte| *byte == b'#').next().unwrap_or_default();
        let query = target.splitn(2, |byte| *byte == b'?').nth(1).unwrap_or_default();
        pairs(query).filter(move |(it, _)| it == name.as_bytes()).map(|(_, value)| decoded(value))
    }

    fn with_body<R>(&self, then: impl FnOnce(Body<'_>) -> R) -> R {
        let content_type = self.lines("content-type").next().unwrap_or_default();
        let codings = self.lines("content-encoding").collect::<Vec<_>>().join(&b',');
        then(Body { content_type, codings: &codings, bytes: self.body })
    }

    fn lines<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a [u8]> {
        let named = self.headers.iter().filter(move |(it, _)| it.as_ref() == name.as_bytes());
        named.map(|(_, value)| value.as_ref())
    }
}

/// `value` as one trimmed line of text, cut to the length limit of labels.
fn one_line(value: &[u8]) -> String {
    let value = value.trim_ascii();
    let text = String::from_utf8_lossy(value.get(..2 * LABEL_BYTES_MAX).unwrap_or(value));
    let mut text = text.replace(char::is_control, " ");
    text.truncate(text.floor_char_boundary(LABEL_BYTES_MAX));
    text.trim().to_owned()
}

/// Builds a key from `values`, one for each request part (header, body field and so on) that `form` lists.
fn found(rule: &KeyRule, form: &[Part], values: &[&[u8]]) -> Result<Option<Found>, KeyError> {
    let Some((id, others)) = values.split_last() else { return Ok(None) };
    let shown =
        others.iter().zip(form).filter(|(_, part)| **part != Part::Body && !part.is_credential());
    let other_parts = shown.map(|(value, _)| escaped(value)).collect::<Vec<_>>().join(" ");
    let mut others = others.to_vec();
    let key = if let Some(Part::Header(_)) = form.last() {
        parse(&[id], rule.syntax, rule.length_max)?
    } else {
        let text = escaped(id);
        // Hash the raw id too, so that `é` and a literal `%C3%A9` stay different keys.
        others.extend((text.len() != id.len()).then_some(id));
        Some(checked(text, rule.length_max)?)
    };
    // Hash the key's parts with BLAKE3: one can be a large body, and SHA-256 is much slower in the filter.
    let digests: Vec<_> = others.into_iter().map(blake3::hash).collect();
    let within =
        (!digests.is_empty()).then(|| framed_digest(digests.iter().map(|it| &it.as_bytes()[..])));
    let had_one_part = within.is_some() && form.last() == rule.first_id.as_ref();
    Ok(key.map(|key| Found {
        key,
        other_parts,
        within,
        had_one_part,
        former: None,
        is_of_guests: false,
    }))
}

/// `id` with `%XX` for bytes that keys cannot have, as `CloudEvents` writes an id in a header (HTTP
/// binding, "HTTP Header Values"). A long id is cut one byte past the longest valid key.
fn escaped(id: &[u8]) -> String {
    let byte = |byte: &u8| match byte {
        b' '..=b'~' => char::from(*byte).to_string(),
        _ => format!("%{byte:02X}"),
    };
    id.iter().take(crate::key::KEY_LENGTH_MAX_BYTES + 1).map(byte).collect()
}

#[cfg(test)]
mod tests;
