//! Normalizes bodies before they are hashed, so that a retry counts as the same request. That
//! removes what differs between two encodings of the same content, such as a multipart boundary.
//!
//! The setting `normalize: ["multipart"]` covers every multipart body, and the comment on
//! [`Format::Multipart`] describes that setting for users. In the code, it takes two formats, and a
//! request gets a fingerprint with each. `Multipart` only strips the boundary from the lines of a
//! `multipart/form-data` body (an *upload*). [`Format::MultipartByParts`] parses the
//! parts, so it also handles nesting, other subtypes and excluded fields.

use super::json::media_type;
use super::query::{decoded, field_names};
use super::{Parts, multipart};

/// Size limits, because sorting a form or scanning an upload blocks the worker's other requests.
const FORM_MAX_BYTES: usize = 64 * 1024;
const MULTIPART_MAX_BYTES: usize = 4 * 1024 * 1024;

/// A format in which the same content can have different bytes.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize,
)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Format {
    /// The time stamp, file name and operating system in a gzip header can differ.
    Gzip,
    /// A retry's boundaries can differ, in every kind of multipart body, also a nested one.
    Multipart,
    /// The order and the escapes of fields can differ, in forms of up to 64 KiB.
    Form,
    /// Normalizes every multipart body, whereas `Multipart` handles only uploads without nesting.
    /// This format cannot be configured: [`super::Recipe::variants`] selects it.
    #[serde(skip)]
    MultipartByParts,
}

/// What is hashed in place of a request's content type and body.
pub(super) struct Normalized {
    pub(super) content_type: Vec<u8>,
    pub(super) body: Vec<u8>,
}

impl Format {
    /// The format that a rule writes for this one.
    pub(super) const fn as_written(self) -> Self {
        if let Self::MultipartByParts = self { Self::Multipart } else { self }
    }

    /// The normalized content type and body. `None` if the body has another format, or cannot be
    /// normalized safely. `coding` is its `Content-Encoding`, and `excluded` are the form fields to
    /// leave out.
    pub(super) fn normalize(
        self,
        content_type: &[u8],
        coding: &[u8],
        body: &[u8],
        excluded: &[String],
    ) -> Option<Normalized> {
        let has_type = |wanted: &[u8]| coding.is_empty() && media_type(content_type) == wanted;
        let body = match self {
            Self::Gzip if coding.eq_ignore_ascii_case(b"gzip") => gzip(body)?,
            Self::Form if has_type(b"application/x-www-form-urlencoded") => form(body, excluded)?,
            Self::Multipart if has_type(b"multipart/form-data") => {
                return upload(content_type, body);
            }
            Self::MultipartByParts if coding.is_empty() => {
                let digest = multipart::digest(content_type, body, excluded)?;
                // Headers cannot contain NUL, so this never collides with the content type of a
                // request that is hashed raw.
                let content_type = b"\0multipart".to_vec();
                return Some(Normalized { content_type, body: digest.to_vec() });
            }
            Self::Gzip | Self::Form | Self::Multipart | Self::MultipartByParts => return None,
        };
        Some(Normalized { content_type: content_type.to_vec(), body })
    }
}

/// The gzip stream with a blank header (RFC 1952 §2.3). Inflating it would let a small body keep a worker busy.
fn gzip(body: &[u8]) -> Option<Vec<u8>> {
    // The header has ten bytes: two magic bytes, the compression method, flags, four bytes of time,
    // extra flags, and the operating system.
    const ID1: u8 = 0x1f;
    const ID2: u8 = 0x8b;
    const DEFLATE: u8 = 8;
    const NO_FLAGS: u8 = 0;
    const HAS_NAME: u8 = 8;
    const UNKNOWN_OS: u8 = 0xff;
    const BLANK_HEADER: [u8; 10] = [ID1, ID2, DEFLATE, NO_FLAGS, 0, 0, 0, 0, 0, UNKNOWN_OS];

    let stream = match body.split_first_chunk::<10>()? {
        ([ID1, ID2, DEFLATE, NO_FLAGS, ..], rest) => rest,
        // Skip the file name, which ends with a zero byte.
        ([ID1, ID2, DEFLATE, HAS_NAME, ..], rest) => rest.splitn(2, |byte| *byte == 0).nth(1)?,
        _ => return None,
    };
    Some([&BLANK_HEADER[..], stream].concat())
}

/// The URL-encoded form without its `excluded` fields, sorted by name. Values of one name keep their order.
fn form(body: &[u8], excluded: &[String]) -> Option<Vec<u8>> {
    // Do not normalize JSON: `curl -d` sends it with a form's content type, and there `+` is not a
    // space. Skip bodies with `;` too, because some parsers split there (HTML 4.01, B.2.2).
    if body.len() > FORM_MAX_BYTES
        || body.contains(&b';')
        || matches!(body.trim_ascii_start(), [b'{' | b'[', ..])
    {
        return None;
    }

    let mut fields: Vec<_> = body.split(|byte| *byte == b'&').map(decoded_field).collect();
    let excluded = field_names(excluded);
    fields
        .retain(|(name, _)| !excluded.iter().any(|excluded_name| excluded_name.as_bytes() == name));

    // Do not sort if a name has `[]`: in `items[][id]=1&items[][count]=2`, the order says which
    // fields belong together.
    let has_list = fields.iter().any(|(name, _)| name.windows(2).any(|pair| pair == b"[]"));
    if !has_list {
        fields.sort_by(|(one, _), (other, _)| one.cmp(other));
    }

    let mut out = String::new();
    for (name, value) in fields {
        out.extend(form_urlencoded::byte_serialize(&name));
        if let Some(value) = value {
            out.push('=');
            out.extend(form_urlencoded::byte_serialize(&value));
        }
        out.push('&');
    }
    out.pop();
    Some(out.into_bytes())
}

/// The name of a form's field, and its value if it has a `=`.
fn decoded_field(field: &[u8]) -> (Vec<u8>, Option<Vec<u8>>) {
    let mut halves = field.splitn(2, |byte| *byte == b'=').map(decoded);
    let name = halves.next().unwrap_or_default();
    (name, halves.next())
}

impl Parts<'_> {
    /// Whether the body is declared as multipart.
    #[must_use]
    pub fn is_multipart(&self) -> bool {
        let start = self.content_type.trim_ascii_start().first_chunk::<10>();
        start.is_some_and(|start| start.eq_ignore_ascii_case(b"multipart/"))
    }
}

/// Whether the body needs [`Format::MultipartByParts`], because [`Format::Multipart`] cannot fully normalize it.
pub(crate) fn needs_parts(request: &Parts<'_>, excluded: &[String]) -> bool {
    let Parts { content_type, content_encoding, body, .. } = *request;
    if !request.is_multipart() || !content_encoding.is_empty() {
        return false;
    }

    let is_upload = media_type(content_type) == b"multipart/form-data"
        && split_type_if_small(content_type, body).is_some();
    !is_upload || !multipart::is_flat(content_type, body, excluded)
}

/// The content type of an upload without its boundary, and the delimiter of its parts. `None` if
/// the type has no boundary, or `body` is too large to normalize.
fn split_type_if_small(content_type: &[u8], body: &[u8]) -> Option<(String, String)> {
    let (before, rest) = std::str::from_utf8(content_type).ok()?.split_once("boundary=")?;
    let (boundary, after) = rest.split_once(';').unwrap_or((rest, ""));
    if body.len() > MULTIPART_MAX_BYTES || !before.trim_ascii_end().ends_with(';') {
        return None;
    }

    // Headers cannot contain NUL, so this never collides with the content type of a request that is
    // hashed raw.
    let without_boundary = format!("{before}\0{after}");
    let delimiter = format!("--{}", boundary.trim_ascii().trim_matches('"'));
    Some((without_boundary, delimiter))
}

/// Normalizes a multipart upload by stripping the boundary (RFC 2046 §5.1.1) from its delimiter lines. A flag
/// byte marks those lines, so content cannot imitate a boundary.
fn upload(content_type: &[u8], body: &[u8]) -> Option<Normalized> {
    let (content_type, delimiter) = split_type_if_small(content_type, body)?;
    let mut out = Vec::with_capacity(body.len());
    for line in body.split_inclusive(|byte| *byte == b'\n') {
        let rest = line.strip_prefix(delimiter.as_bytes());
        out.push(u8::from(rest.is_some()));
        out.extend_from_slice(rest.unwrap_or(line));
    }
    Some(Normalized { content_type: content_type.into_bytes(), body: out })
}
