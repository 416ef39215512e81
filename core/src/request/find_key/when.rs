//! Decides whether a request fits its rule's `match.when`, with as little of its body as possible.

use super::{Field, Reading, Request};
use crate::fingerprint::multipart::HeaderValue;
use crate::fingerprint::{decoded, in_brackets};
use crate::http::body_fields::{FORM, pairs};
use crate::http::condition::{Condition, Fit, accept};
use crate::http::syntax::is_media_type;
use crate::key::FieldError;

/// Up to this `Content-Length`, a body of any type is read. Browsers send ordinary forms as multipart too.
const SMALL_BYTES: u64 = 64 * 1024;

/// How much of a request has arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Arrived {
    /// Only the request's headers have arrived.
    Headers,
    /// Only the start of the request's body is available, because the body is too large to read.
    TooMuch,
    /// The headers and the whole body.
    Whole,
}

/// What `match.when` says about a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Selection {
    /// The rule applies.
    Fits,
    /// The request does not match the rule's `match.when`.
    Other,
    /// The condition needs the body, which has not arrived yet.
    NeedsBody,
    /// The condition needs the body, which is too large.
    TooLarge,
    /// The condition needs the body, which is invalid or ambiguous.
    Unreadable(FieldError),
    /// The body is a JSON batch with an operation that may match the rule's condition. The batch's single response
    /// cannot give that operation's outcome.
    Batch,
}

impl<T: AsRef<[u8]>> Request<'_, T> {
    /// Whether the request fits `match.when`. A rule without a condition takes every request.
    #[must_use]
    pub fn selection(&self, arrived: Arrived) -> Selection {
        let Some(when) = &self.matches.when else { return Selection::Fits };
        if !when.fits_head(|part| self.head_values(part)) {
            return Selection::Other;
        }
        let paths: Vec<_> = when.fields().collect();
        let kind = HeaderValue::parse(self.lines("content-type").next().unwrap_or_default()).kind;
        let declares_fields =
            kind.ends_with(b"/json") || kind.ends_with(b"+json") || kind == FORM.as_bytes();
        let length = self
            .lines("content-length")
            .next()
            .and_then(|line| std::str::from_utf8(line).ok()?.parse::<u64>().ok());
        // `fetch` sends JSON as text/plain unless it is told otherwise.
        let may_have_fields = declares_fields
            || matches!(&kind[..], b"" | b"text/plain")
            || length.is_some_and(|length| length <= SMALL_BYTES);
        let without_fields =
            || selection(when.fits_body(&paths, &vec![Field::Missing; paths.len()]));
        match arrived {
            _ if paths.is_empty() || !may_have_fields => without_fields(),
            Arrived::Headers => Selection::NeedsBody,
            Arrived::TooMuch
                if declares_fields || self.with_body(|body| body.looks_like_json()) =>
            {
                Selection::TooLarge
            }
            Arrived::TooMuch => without_fields(),
            Arrived::Whole => self.selection_by_body(when, &paths, declares_fields),
        }
    }

    fn selection_by_body(
        &self,
        when: &Condition,
        paths: &[&[String]],
        declares_fields: bool,
    ) -> Selection {
        self.with_body(|body| {
            let mut fields = body.read(paths);
            if is_media_type(body.content_type, FORM) {
                choose_among_repeated(when, &fields.content, &mut fields.values);
            }
            match fields.reading {
                Reading::Unreadable(FieldError::TooLarge) => Selection::TooLarge,
                Reading::Unreadable(error) if declares_fields => Selection::Unreadable(error),
                Reading::Complete if fields.is_batch(paths) => match fields.of_members(paths) {
                    Some(members)
                        if members
                            .iter()
                            .all(|member| when.fits_body(paths, member) == Fit::No) =>
                    {
                        Selection::Other
                    }
                    Some(_) | None => Selection::Batch,
                },
                Reading::Complete | Reading::OtherFormat | Reading::Unreadable(_) => {
                    selection(when.fits_body(paths, &fields.values))
                }
            }
        })
    }
}

/// Of a repeated `form` field, picks a value that matches the condition: as in a query, one match
/// is enough. Forms often have a hidden field and a button with one name.
fn choose_among_repeated(when: &Condition, form: &[u8], fields: &mut [Field]) {
    let wanted = when.parts.iter().filter_map(|(part, choices)| Some((part.path()?, choices)));
    for ((path, choices), field) in
        wanted.zip(fields).filter(|(_, field)| **field == Field::Unread(FieldError::Twice))
    {
        let names = [in_brackets(&path.join(".")), Some(path.join("."))];
        let named = pairs(form)
            .filter(|(name, _)| names.iter().flatten().any(|wanted| wanted.as_bytes() == name));
        if let Some(value) =
            named.map(|(_, value)| decoded(value)).max_by_key(|value| accept(choices, value))
        {
            *field = Field::Text(String::from_utf8_lossy(&value).into_owned());
        }
    }
}

const fn selection(fit: Fit) -> Selection {
    match fit {
        Fit::Yes => Selection::Fits,
        Fit::No => Selection::Other,
        Fit::Unreadable => Selection::Unreadable(FieldError::Twice),
    }
}
