//! Finds a request's idempotency key: in a header, in its query, in a field of its body, or in
//! several parts.
//!
//! A *part* is one place in a request, such as a header or a body field. A *form* is a list of
//! parts that make one composite key, with the id last: `["x-depot", "body:event.id"]`. A
//! *spelling* is how a cookie's value is written: with or without `%` escapes.

mod label;
mod order;
mod session;
mod spelling;
mod values;
mod when;

pub use label::may_be_altered;
pub use order::{Order, OrderError};
pub(super) use spelling::ESCAPED;
pub use spelling::Spelling;
pub use when::{Arrived, BEGINNING_BYTES, SMALL_BYTES, Selection};

use std::borrow::Cow;

use sha2::{Digest as _, Sha256};

use crate::config::{KeyRule, Match, Part, Rule};
use crate::http::body_fields::{Decoding, Field, Fields, Reading};
use crate::key::identity::framed_digest;
use crate::key::{FieldError, KEY_LENGTH_MAX_BYTES, Key, KeyError, checked, parse, printable};

/// The value of one part of a request, or why it is invalid.
type PartValue<'a> = Result<Cow<'a, [u8]>, KeyError>;

/// The request data in which an idempotency key is looked for.
#[derive(Clone, Copy, Debug)]
pub struct Request<'a, T> {
    /// The request's headers, with names in lower case.
    pub headers: &'a [(T, T)],
    /// The request's body. Empty if it has not arrived.
    pub body: &'a [u8],
    /// The rule's path patterns, which define the named path parameters.
    pub matches: &'a Match,
    /// How the body becomes text.
    pub decoding: Decoding,
}

/// A request's key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// The idempotency key, or the last part of a composite key.
    pub key: Key,
    /// The parts of a composite key before its last one, as text for operators.
    pub other_parts: String,
    /// The digest of the parts of a composite key before its last one.
    pub(super) within: Option<[u8; 32]>,
    /// Whether an old key of this webhook event has only the last part of the composite key.
    pub(super) had_one_part: bool,
    /// The key that an old record may have instead, because its body was read differently.
    pub(super) former: Option<Box<Self>>,
    /// Whether this is a session whose credential is no secret, so that many guests may send it.
    pub(super) is_of_guests: bool,
}

impl Found {
    /// A key that has no other parts.
    pub(super) const fn alone(key: Key) -> Self {
        Self {
            key,
            other_parts: String::new(),
            within: None,
            had_one_part: false,
            former: None,
            is_of_guests: false,
        }
    }

    /// The digest of what the key is unique within: its rule's `scope`, and the leading parts of a
    /// composite key.
    #[must_use]
    pub fn scope(&self, scope: Option<&str>) -> Option<[u8; 32]> {
        match &self.within {
            Some(within) => Some(framed_digest([scope.unwrap_or_default().as_bytes(), within])),
            None => scope.map(|scope| Sha256::digest(scope).into()),
        }
    }
}

impl<'a, T> Request<'a, T> {
    /// A request as `rule` reads it.
    #[must_use]
    pub const fn new(rule: &'a Rule, headers: &'a [(T, T)], body: &'a [u8]) -> Self {
        Self { headers, body, matches: &rule.matches, decoding: Decoding::Declared(rule.charset) }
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
            return self.key_from_forms(rule, spelling);
        }
        if let Some(path) = &rule.body {
            return self.key_from_body_field(rule, path);
        }
        self.key_from_headers(rule)
    }

    /// The key from the first of the rule's `forms` that the request has. A form lists the parts of
    /// one key, such as a header and a body field.
    fn key_from_forms(
        &self,
        rule: &KeyRule,
        spelling: Spelling,
    ) -> Result<Option<Found>, KeyError> {
        // First try the key locations outside the body, so that a large body is parsed only if they
        // have no key.
        let outside_body = rule.forms.iter().take_while(|form| !has_body_field(form)).count();
        let (first, others) = rule.forms.split_at(outside_body);

        for forms in [first, others] {
            let paths: Vec<_> = forms.iter().flatten().filter_map(Part::path).collect();
            let found =
                self.key_in(&paths, |fields| self.key_of_parts(rule, forms, fields, spelling))?;
            if found.is_some() {
                return Ok(found);
            }
        }

        if self.has_empty_parameter(rule) { Err(KeyError::Empty) } else { Ok(None) }
    }

    /// The key in the one body field at `path`. `None` if the body lacks it.
    fn key_from_body_field(
        &self,
        rule: &KeyRule,
        path: &[String],
    ) -> Result<Option<Found>, KeyError> {
        self.key_in(&[path], |fields| {
            let Some(text) = fields.text()? else { return Ok(None) };
            let key = checked(printable(text.as_bytes())?, rule.length_max)?;
            Ok(Some(Found::alone(key)))
        })
    }

    /// The key from the rule's headers. Several of them may have it, if they agree.
    fn key_from_headers(&self, rule: &KeyRule) -> Result<Option<Found>, KeyError> {
        let mut found: Option<Key> = None;
        for name in &rule.headers {
            let lines: Vec<_> = self.lines(name).collect();
            let Some(key) = parse(&lines, rule.syntax, rule.length_max)? else { continue };

            if found.is_some_and(|earlier| earlier != key) {
                let all_lines = rule.headers.iter().flat_map(|name| self.lines(name));
                return Err(KeyError::SeveralLines(all_lines.count()));
            }
            found = Some(key);
        }
        Ok(found.map(Found::alone))
    }

    /// The event's id as its sender displays it, even if the id is invalid or the body is
    /// truncated.
    #[must_use]
    pub fn shown_id(&self, rule: &KeyRule) -> Option<String> {
        if rule.is_credential {
            return None;
        }

        let in_headers = rule.headers.iter().cloned().map(Part::Header);
        let in_body = rule.body.clone().map(Part::Field);
        let last_parts = rule.forms.iter().filter_map(|form| form.last().cloned());
        let ids: Vec<_> = in_headers.chain(in_body).chain(last_parts).collect();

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

    /// The key that `find` builds from the body fields at `paths`.
    fn key_in(
        &self,
        paths: &[&[String]],
        find: impl Fn(&Fields<'_>) -> Result<Option<Found>, KeyError>,
    ) -> Result<Option<Found>, KeyError> {
        self.with_body(|body| {
            let fields = body.read(paths);
            let found = find(&fields);
            // The old parser replaces invalid bytes, and so would give two keys one name.
            if fields.is_plain || found == Err(FieldError::NotText.into()) {
                return found;
            }
            match find(&body.read_plain(paths)) {
                Ok(Some(former)) => Ok(Some(Found::with_former(found, former))),
                Ok(None) | Err(_) => found,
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
            let Some(values) = self.values_of_form(form, fields, &mut next_fields, spelling) else {
                continue;
            };
            let values = values.into_iter().collect::<Result<Vec<_>, _>>()?;
            let values: Vec<&[u8]> = values.iter().map(|value| &**value).collect();
            return key_from_values(rule, form, &values);
        }

        // No form fits. If the body is unreadable, it may still have a key, which must not be
        // missed.
        match fields.reading {
            Reading::Unreadable(error) => Err(error.into()),
            Reading::Complete | Reading::OtherFormat => Ok(None),
        }
    }

    /// The value of each part of `form`. `None` if the request lacks one, or the last part is
    /// `true` or `false`, which cannot be an id.
    ///
    /// Takes one of the `next_fields` for each body field in `form`, whatever the result.
    fn values_of_form<'v>(
        &'v self,
        form: &'v [Part],
        fields: &'v Fields<'_>,
        next_fields: &mut std::slice::Iter<'v, Field>,
        spelling: Spelling,
    ) -> Option<Vec<PartValue<'v>>> {
        // If the key reads body fields, use the decompressed body: compressing an event again can
        // give other bytes.
        let body = if has_body_field(form) { &*fields.content } else { self.body };

        let mut values = Vec::new();
        let mut ends_with_flag = false;
        for part in form {
            let next_field = if part.path().is_some() { next_fields.next() } else { None };
            // Fields count only if the whole body could be read.
            let field = match next_field {
                Some(field) if fields.reading == Reading::Complete => field,
                Some(_) | None => &Field::Missing,
            };
            ends_with_flag = matches!(field, Field::Flag(_));
            if let Some(value) = self.value(part, field, body, spelling) {
                values.push(value);
            }
        }

        let has_all_parts = values.len() == form.len();
        (has_all_parts && !ends_with_flag).then_some(values)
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
}

/// Builds a key from `values`, one for each request part (header, body field and so on) that `form`
/// lists.
fn key_from_values(
    rule: &KeyRule,
    form: &[Part],
    values: &[&[u8]],
) -> Result<Option<Found>, KeyError> {
    let Some((id, leading_values)) = values.split_last() else { return Ok(None) };
    let other_parts = shown_parts(form, leading_values);

    let mut hashed_values = leading_values.to_vec();
    let key = if let Some(Part::Header(_)) = form.last() {
        let Some(key) = parse(&[id], rule.syntax, rule.length_max)? else { return Ok(None) };
        key
    } else {
        let text = escaped(id);
        // Hash the raw id too, so that `é` and a literal `%C3%A9` stay different keys.
        if text.len() != id.len() {
            hashed_values.push(id);
        }
        checked(text, rule.length_max)?
    };

    let within = digest_of_parts(hashed_values);
    let had_one_part = within.is_some() && form.last() == rule.first_id.as_ref();
    Ok(Some(Found { key, other_parts, within, had_one_part, former: None, is_of_guests: false }))
}

/// The digest of a composite key's `values`. `None` if there are none.
fn digest_of_parts(values: Vec<&[u8]>) -> Option<[u8; 32]> {
    // Hash the key's parts with BLAKE3: one can be a large body, and SHA-256 is much slower in the
    // filter.
    let digests: Vec<_> = values.into_iter().map(blake3::hash).collect();
    if digests.is_empty() {
        return None;
    }
    Some(framed_digest(digests.iter().map(|digest| digest.as_bytes().as_slice())))
}

/// The `values` of the parts in `form` as text for operators, without bodies and credentials.
fn shown_parts(form: &[Part], values: &[&[u8]]) -> String {
    let shown: Vec<_> = values
        .iter()
        .zip(form)
        .filter(|(_, part)| **part != Part::Body && !part.is_credential())
        .map(|(value, _)| escaped(value))
        .collect();
    shown.join(" ")
}

fn has_body_field(form: &[Part]) -> bool {
    form.iter().any(|part| part.path().is_some())
}

/// `id` with `%XX` for bytes that keys cannot have, as `CloudEvents` writes an id in a header (HTTP
/// binding, "HTTP Header Values"). A long id is cut one byte past the longest valid key.
fn escaped(id: &[u8]) -> String {
    id.iter().take(KEY_LENGTH_MAX_BYTES + 1).copied().map(escaped_byte).collect()
}

fn escaped_byte(byte: u8) -> String {
    match byte {
        b' '..=b'~' => char::from(byte).to_string(),
        _ => format!("%{byte:02X}"),
    }
}

#[cfg(test)]
mod tests;
