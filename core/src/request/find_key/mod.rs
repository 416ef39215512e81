//! Finds a request's key: in a header, in a field of its body, or in several parts.

use sha2::{Digest as _, Sha256};

use super::body_fields;
use super::body_fields::Field;
use super::headers::ours;
use crate::config::{KeyRule, Part};
use crate::key::identity::framed_digest;
use crate::key::{FieldError, Key, KeyError, checked, parse, printable};

/// The longest label, in bytes.
const LABEL_BYTES_MAX: usize = 128;

/// What a key is read from.
#[derive(Clone, Copy, Debug)]
pub struct Request<'a, T> {
    /// With names in lower case.
    pub headers: &'a [(T, T)],
    /// Empty if it has not arrived.
    pub body: &'a [u8],
}

/// A request's key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// The key, or its last part.
    pub key: Key,
    /// The other parts, for people.
    pub other_parts: String,
    /// The digest of the other parts.
    within: Option<[u8; 32]>,
    /// Whether 0.2.0 stored this event under its last part alone.
    had_one_part: bool,
}

impl Found {
    const fn alone(key: Key) -> Self {
        Self { key, other_parts: String::new(), within: None, had_one_part: false }
    }

    /// The digest of what the key belongs to: its rule's `scope`, and its other parts.
    #[must_use]
    pub fn scope(&self, scope: Option<&str>) -> Option<[u8; 32]> {
        match &self.within {
            Some(within) => Some(framed_digest([scope.unwrap_or_default().as_bytes(), within])),
            None => scope.map(|scope| Sha256::digest(scope).into()),
        }
    }

    /// The key as 0.2.0 read it, if that gave it another name.
    #[must_use]
    pub fn with_one_part(&self) -> Option<Self> {
        self.had_one_part.then(|| Self::alone(self.key.clone()))
    }
}

impl<T: AsRef<[u8]>> Request<'_, T> {
    /// The key by this rule, or `None` if the request has none.
    ///
    /// # Errors
    /// If it has an invalid one, or one that servers could read differently.
    pub fn key(&self, rule: &KeyRule) -> Result<Option<Found>, KeyError> {
        if !rule.forms.is_empty() {
            // If the headers name the request, a large body is not read.
            let in_headers =
                rule.forms.iter().take_while(|it| it.iter().all(|it| it.path().is_none()));
            let (first, others) = rule.forms.split_at(in_headers.count());
            let found = self.key_of_parts(rule, first).transpose();
            return found.or_else(|| self.key_of_parts(rule, others).transpose()).transpose();
        }
        let key = match &rule.body {
            Some(path) => body_fields::text(self.content_type(), self.body, path)?
                .map(|text| checked(printable(text.as_bytes())?, rule.length_max))
                .transpose()?,
            None => {
                let mut lines: Vec<_> =
                    rule.headers.iter().flat_map(|name| self.lines(name)).collect();
                // A Latchkey in front of this one puts its derived key into several headers.
                if lines.len() > 1 && self.lines(ours::FENCE).next().is_some() {
                    lines.dedup();
                }
                parse(&lines, rule.syntax, rule.length_max)?
            }
        };
        Ok(key.map(Found::alone))
    }

    /// The id that its sender shows, also if it is invalid or the body is cut short.
    #[must_use]
    pub fn shown_id(&self, rule: &KeyRule) -> Option<String> {
        let plain = rule.headers.iter().cloned().map(Part::Header);
        let last = rule.forms.iter().filter_map(|form| form.last().cloned());
        let ids: Vec<_> = plain.chain(rule.body.clone().map(Part::Field)).chain(last).collect();
        let (mut fields, _) = self.fields(ids.iter());
        ids.iter().find_map(|id| match (id, fields.next()?) {
            (Part::Header(name), _) => self.lines(name).next().map(escaped),
            (Part::Field(_), Field::Text(text)) => Some(escaped(text.as_bytes())),
            (Part::Field(_) | Part::Body, _) => None,
        })
    }

    /// The first of `parts` that has a value, as one line. A label never makes a request invalid.
    #[must_use]
    pub fn label(&self, parts: &[Part]) -> String {
        let value = |part: &Part| {
            let (mut fields, _) = self.fields([part].into_iter());
            let field = fields.next()?;
            let value = self.value(part, &field)?.ok()?.trim_ascii();
            let text = String::from_utf8_lossy(value.get(..2 * LABEL_BYTES_MAX).unwrap_or(value));
            let mut text = text.replace(char::is_control, " ");
            text.truncate(text.floor_char_boundary(LABEL_BYTES_MAX));
            Some(text.trim().to_owned()).filter(|it| !it.is_empty())
        };
        parts.iter().find_map(value).unwrap_or_default()
    }

    fn key_of_parts(&self, rule: &KeyRule, forms: &[Vec<Part>]) -> Result<Option<Found>, KeyError> {
        let (mut fields, is_valid) = self.fields(forms.iter().flatten());
        for form in forms {
            let fields: Vec<_> = fields.by_ref().take(form.len()).collect();
            let has_id = !matches!(fields.last(), Some(Field::Flag(_)));
            let fields = fields.iter().map(|it| if is_valid { it } else { &Field::Missing });
            let values = form.iter().zip(fields).map(|(part, field)| self.value(part, field));
            if let Some(values) = values.collect::<Option<Vec<_>>>().filter(|_| has_id) {
                return found(rule, form, &values.into_iter().collect::<Result<Vec<_>, _>>()?);
            }
        }
        Ok(None)
    }

    /// `None` if the part is missing or empty.
    fn value<'a>(&'a self, part: &'a Part, field: &'a Field) -> Option<Result<&'a [u8], KeyError>> {
        let value: &[u8] = match (part, field) {
            (Part::Header(name), _) => match self.lines(name).count() {
                0 | 1 => self.lines(name).next()?.trim_ascii(),
                lines => return Some(Err(KeyError::SeveralLines(lines))),
            },
            (Part::Body, _) => self.body,
            (Part::Field(_), Field::Text(text)) => text.as_bytes(),
            (Part::Field(_), Field::Flag(true)) => b"true",
            (Part::Field(_), Field::Flag(false)) => b"false",
            (Part::Field(_), Field::Missing | Field::Unread(FieldError::Invalid)) => return None,
            (Part::Field(_), Field::Unread(error)) => return Some(Err((*error).into())),
        };
        (!value.is_empty()).then_some(Ok(value))
    }

    /// One field for each of `parts`, and whether the body is valid.
    fn fields<'p>(
        &self,
        parts: impl Iterator<Item = &'p Part> + Clone,
    ) -> (impl Iterator<Item = Field>, bool) {
        let paths: Vec<_> = parts.clone().filter_map(Part::path).collect();
        let body = if paths.is_empty() { &[] } else { self.body };
        let (fields, is_valid) = body_fields::read(self.content_type(), body, &paths);
        let mut fields = fields.into_iter();
        (parts.map(move |it| it.path().and_then(|_| fields.next()).unwrap_or_default()), is_valid)
    }

    fn lines<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a [u8]> {
        let named = self.headers.iter().filter(move |(it, _)| it.as_ref() == name.as_bytes());
        named.map(|(_, value)| value.as_ref())
    }

    fn content_type(&self) -> &[u8] {
        self.lines("content-type").next().unwrap_or_default()
    }
}

/// The key of a request that has these `values` for all parts of `form`.
fn found(rule: &KeyRule, form: &[Part], values: &[&[u8]]) -> Result<Option<Found>, KeyError> {
    let Some((id, others)) = values.split_last() else { return Ok(None) };
    let shown = others.iter().zip(form).filter(|(_, part)| **part != Part::Body);
    let other_parts = shown.map(|(value, _)| escaped(value)).collect::<Vec<_>>().join(" ");
    let mut others = others.to_vec();
    let key = if let Some(Part::Header(_)) = form.last() {
        parse(&[id], rule.syntax, rule.length_max)?
    } else {
        let text = escaped(id);
        // Another id could look like its escapes.
        others.extend((text.len() != id.len()).then_some(id));
        Some(checked(text, rule.length_max)?)
    };
    // One of them can be a large body, and BLAKE3 is much faster than SHA-256 in the filter.
    let digests: Vec<_> = others.into_iter().map(blake3::hash).collect();
    let within =
        (!digests.is_empty()).then(|| framed_digest(digests.iter().map(|it| &it.as_bytes()[..])));
    let had_one_part = within.is_some() && form.last() == rule.first_id.as_ref();
    Ok(key.map(|key| Found { key, other_parts, within, had_one_part }))
}

/// With `%XX` for bytes that keys cannot have, as `CloudEvents` writes an id in a header (HTTP binding,
/// "HTTP Header Values"). It ends where it is too long for any key.
fn escaped(id: &[u8]) -> String {
    let byte = |byte: &u8| match byte {
        b' '..=b'~' => char::from(*byte).to_string(),
        _ => format!("%{byte:02X}"),
    };
    id.iter().take(crate::key::KEY_LENGTH_MAX_BYTES + 1).map(byte).collect()
}

#[cfg(test)]
mod tests;
