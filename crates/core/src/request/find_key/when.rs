//! Decides whether a request fits its rule's condition (`match.when`), with as little of its body
//! as possible.
//!
//! JSON, URL-encoded forms and small bodies are read whole. Any other body may be a large *upload*,
//! such as a multipart form with a file, so it is read only until its fields decide.

use std::borrow::Cow;

use super::{Field, Reading, Request, Spelling};
use crate::config::Part;
use crate::fingerprint::multipart::HeaderValue;
use crate::http::body_fields::{Body, FORM, Fields, OPEN};
use crate::http::condition::{Condition, Fit, accept, searched};
use crate::key::FieldError;

/// Up to this `Content-Length`, a body of any type is read whole. Browsers send ordinary forms as
/// multipart too.
pub const SMALL_BYTES: usize = 64 * 1024;

/// How much of an upload is searched for fields. By default, Envoy stops reading a request when it
/// holds more.
pub const BEGINNING_BYTES: usize = 1024 * 1024;

const NOT_TEXT: Field = Field::Unread(FieldError::NotText);

/// How much of a request has arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Arrived {
    /// Only the request's headers have arrived.
    Headers,
    /// The beginning of the request's body has arrived, and more follows.
    Beginning,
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
    /// The beginning of an upload lacks a field of the condition, and no more is read. The rule
    /// does not apply.
    Undecided,
    /// The condition needs the body, which has not arrived yet.
    NeedsBody,
    /// The condition needs the body, which is too large.
    TooLarge,
    /// The condition needs the body, which is invalid or ambiguous.
    Unreadable(FieldError),
    /// The body is a JSON batch with an operation that may match the rule's condition. The batch's
    /// single response cannot give that operation's outcome.
    Batch,
}

/// What a request's headers say about its body.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Declared {
    /// JSON or a URL-encoded form.
    Fields,
    /// Another type, of up to [`SMALL_BYTES`].
    Small,
    /// Plain text, or no type. `fetch` sends JSON like this unless it is told otherwise.
    Text,
    /// A stream of gRPC, whose client may wait for the service before it sends anything.
    Grpc,
    /// Any other type, with a larger or an unknown length.
    Upload,
}

impl<T: AsRef<[u8]>> Request<'_, T> {
    /// Whether the request fits `match.when`. A rule without a condition takes every request.
    #[must_use]
    pub fn selection(&self, arrived: Arrived) -> Selection {
        let selection = self.selection_as_decoded(arrived);
        // An old key may have fitted because its body was read differently. Its retry must find it.
        if matches!(selection, Selection::Other | Selection::Unreadable(_))
            && self.matches.when.as_ref().is_some_and(|when| when.fields().next().is_some())
            && !self.is_json_as_form()
            && let Some(guessed) = self.as_guessed()
            && guessed.selection_as_decoded(arrived) == Selection::Fits
        {
            return Selection::Fits;
        }
        selection
    }

    /// [`Self::selection`], only by the request's own decoding.
    #[must_use]
    pub fn selection_as_decoded(&self, arrived: Arrived) -> Selection {
        let Some(when) = &self.matches.when else { return Selection::Fits };
        if !self.fits_head(when) {
            return Selection::Other;
        }

        let paths: Vec<_> = when.fields().collect();
        if paths.is_empty() {
            return Selection::Fits;
        }

        self.with_body(|body| by_body(when, &paths, body, self.declared(), arrived))
    }

    /// Whether the body may be a large upload, whose beginning can decide.
    #[must_use]
    pub fn may_be_upload(&self) -> bool {
        matches!(self.declared(), Declared::Text | Declared::Upload)
    }

    /// The request's `Content-Length`.
    #[must_use]
    pub fn length(&self) -> Option<u64> {
        let value = self.lines("content-length").next()?;
        std::str::from_utf8(value).ok()?.parse().ok()
    }

    /// Whether the request fits what `when` says about everything but its body.
    pub(in crate::request) fn fits_head<'a>(&'a self, when: &'a Condition) -> bool {
        when.fits_head(
            |part| self.values_to_match(part),
            |_, choices, value| accept(choices, value),
        )
    }

    /// The values of `part` with which a condition is compared.
    fn values_to_match<'a>(&'a self, part: &'a Part) -> Vec<Cow<'a, [u8]>> {
        let mut values = self.head_values(part, Spelling::Plain);
        // A condition may have a cookie's escapes, as the browser's tools show them.
        if let Part::Cookie(_) = part {
            values.extend(self.head_values(part, Spelling::Sent));
            values.extend(self.head_values(part, Spelling::Escaped));
        }
        values
    }

    fn declared(&self) -> Declared {
        let kind = HeaderValue::parse(self.lines("content-type").next().unwrap_or_default()).kind;
        if kind.ends_with(b"/json") || kind.ends_with(b"+json") || kind == FORM.as_bytes() {
            Declared::Fields
        } else if self.length().is_some_and(|length| length <= SMALL_BYTES as u64) {
            Declared::Small
        } else if matches!(&kind[..], b"" | b"text/plain") {
            Declared::Text
        } else if kind.starts_with(b"application/grpc") {
            Declared::Grpc
        } else {
            Declared::Upload
        }
    }
}

/// Decides by as much of the `body` as has arrived. `paths` are the condition's body fields.
fn by_body(
    when: &Condition,
    paths: &[&[String]],
    body: Body<'_>,
    declared: Declared,
    arrived: Arrived,
) -> Selection {
    if declared == Declared::Grpc {
        return without_fields(when, paths);
    }

    let is_upload = declared == Declared::Upload;
    let needs_whole = declared == Declared::Fields || (!is_upload && body.looks_like_json());
    match arrived {
        Arrived::Headers => Selection::NeedsBody,
        Arrived::Beginning if needs_whole => Selection::NeedsBody,
        Arrived::Beginning if is_upload && body.bytes.len() > BEGINNING_BYTES => {
            by_beginning(when, paths, body, Arrived::TooMuch)
        }
        Arrived::TooMuch if needs_whole => Selection::TooLarge,
        Arrived::Beginning | Arrived::TooMuch => by_beginning(when, paths, body, arrived),
        Arrived::Whole => by_whole(when, paths, body, declared),
    }
}

/// Decides by the complete `body`.
fn by_whole(
    when: &Condition,
    paths: &[&[String]],
    body: Body<'_>,
    declared: Declared,
) -> Selection {
    let fields = read_fields(when, paths, body);
    match fields.reading {
        Reading::Unreadable(FieldError::TooLarge) if declared != Declared::Upload => {
            Selection::TooLarge
        }
        Reading::Unreadable(error) if declared == Declared::Fields => Selection::Unreadable(error),
        // A service may act on the fields before the damage.
        Reading::Unreadable(_)
            if by_beginning(when, paths, body, Arrived::Whole) == Selection::Fits =>
        {
            Selection::Fits
        }
        Reading::Complete if fields.is_batch(paths) => by_batch(when, paths, &fields),
        Reading::Complete | Reading::OtherFormat | Reading::Unreadable(_) => {
            by_fields(when, paths, &fields.values)
        }
    }
}

/// Decides for a batch, which is a JSON list of operations. It passes only if none of them can fit.
fn by_batch(when: &Condition, paths: &[&[String]], fields: &Fields<'_>) -> Selection {
    let Some(members) = fields.of_batch(paths) else { return Selection::Batch };
    let none_fits = members.iter().all(|member| when.fits_body(paths, member) == Fit::No);
    if none_fits { Selection::Other } else { Selection::Batch }
}

/// Decides by the fields at the beginning of the `body`.
///
/// A field that has not come is `OPEN`, and the condition waits for it. But after too much has
/// arrived, no more of the body is read, so such a field counts as missing.
fn by_beginning(
    when: &Condition,
    paths: &[&[String]],
    body: Body<'_>,
    arrived: Arrived,
) -> Selection {
    let is_final = arrived == Arrived::TooMuch;
    let more_follows = arrived == Arrived::Beginning;
    let Some(beginning) = body.beginning(more_follows) else {
        return without_fields(when, paths);
    };
    // `beginning` is already decompressed, so it has no `codings`.
    let fields = read_fields(when, paths, Body { codings: b"", bytes: &beginning.bytes, ..body });

    if is_final && fields.is_batch(paths) {
        let members = fields.of_cut_batch(paths);
        if members.iter().any(|member| when.fits_body(paths, member) == Fit::Yes) {
            return Selection::Batch;
        }
    }

    let mut values = fields.values;
    let mut lacks_field = false;
    for field in &mut values {
        if matches!(field, Field::Missing | Field::Unread(_)) && *field != NOT_TEXT {
            lacks_field = true;
            *field = if is_final { Field::Missing } else { OPEN };
        }
    }

    match when.fits_body(paths, &values) {
        Fit::Yes => Selection::Fits,
        Fit::No if is_final && lacks_field => Selection::Undecided,
        Fit::No if is_final || !beginning.may_repeat_fields => Selection::Other,
        Fit::Unreadable if is_final => unreadable(&values),
        // The rest of the body may still change the answer, as by repeating a field.
        Fit::No | Fit::Unreadable => Selection::NeedsBody,
    }
}

/// Reads the condition's body fields, more leniently than for a key.
///
/// Forms often have a hidden field and a button with one name. Of such a repeated field, this takes
/// a value that fits: as in a query, one is enough. Likewise, a multipart field with a transfer
/// encoding may fit either as it was sent, or decoded.
fn read_fields<'a>(when: &Condition, paths: &[&[String]], body: Body<'a>) -> Fields<'a> {
    let mut fields = body.read(paths);
    let mut values = std::mem::take(&mut fields.values);

    let wanted = when.parts.iter().filter_map(|(part, choices)| Some((part.path()?, choices)));
    for ((path, choices), field) in wanted.zip(&mut values) {
        // `Body::read` skips a list under a name with dots, as in `{"a.b": ["pay"]}`, because that
        // can be no key. But `contains` can search it.
        if *field == Field::Missing && path.len() > 1 && searched(choices).next().is_some() {
            *field = body.read_json(&[path]).and_then(|mut found| found.pop()).unwrap_or_default();
        }

        let is_unread =
            *field == Field::Missing && matches!(fields.reading, Reading::Unreadable(_));
        let is_repeated = *field == Field::Unread(FieldError::Twice);
        if is_unread || is_repeated {
            let candidates = fields.repeated(body.content_type, path);
            // `true` is the greater key, so this prefers a value that fits.
            let fits = |value: &String| accept(choices, value.as_bytes());
            if let Some(value) = candidates.into_iter().max_by_key(fits) {
                *field = Field::Text(value);
                fields.decoding.check(std::slice::from_mut(field));
            }
        }
    }

    Fields { values, ..fields }
}

/// Decides as if the body had none of the condition's fields.
fn without_fields(when: &Condition, paths: &[&[String]]) -> Selection {
    by_fields(when, paths, &vec![Field::Missing; paths.len()])
}

fn by_fields(when: &Condition, paths: &[&[String]], fields: &[Field]) -> Selection {
    match when.fits_body(paths, fields) {
        Fit::Yes => Selection::Fits,
        Fit::No => Selection::Other,
        Fit::Unreadable => unreadable(fields),
    }
}

/// Names the cause for a condition that cannot be decided by these `fields`.
fn unreadable(fields: &[Field]) -> Selection {
    let mut causes = [FieldError::Twice, FieldError::NotText].into_iter();
    let cause = causes.find(|cause| fields.contains(&Field::Unread(*cause)));
    Selection::Unreadable(cause.unwrap_or(FieldError::Invalid))
}
