//! Hashes a multipart body by its parts, so that a retry with a new boundary counts as the same
//! request.
//!
//! In every subtype of `multipart`, an encoder chooses the boundary freely, and receivers ignore
//! the text before the first part and after the last (RFC 2046 §5.1.1). That also holds for a
//! multipart body in a part, such as a change set in a batch. Everything else counts: the subtype,
//! its other parameters, and the order, headers and content of the parts. So does a `Content-ID`,
//! because responses refer to it.

mod split;

pub(crate) use split::{BodyPart, HeaderValue, parts};

use latchkey_basics::sort::sort_by;

use super::query::field_names;

/// The deepest nesting of multipart bodies. Deeper parts are hashed raw, because each level rescans
/// the body.
const DEPTH_MAX: usize = 4;

/// The digest of a multipart body's normalized parts, without the `excluded` form fields. `None` if
/// the body must be hashed raw.
pub(super) fn digest(content_type: &[u8], body: &[u8], excluded: &[String]) -> Option<[u8; 32]> {
    digest_at(0, &HeaderValue::parse(content_type), body, &field_names(excluded))
}

/// Whether the multipart `body` has neither a nested multipart body nor an `excluded` form field.
pub(super) fn is_flat(content_type: &[u8], body: &[u8], excluded: &[String]) -> bool {
    let excluded = field_names(excluded);

    // An invalid multipart body counts as having no nested or excluded parts, because it has no
    // parts to compare.
    let parts = parts(&HeaderValue::parse(content_type), body).unwrap_or_default();
    parts.iter().all(|part| !is_nested(part) && !is_excluded(part, &excluded))
}

/// [`digest`] for a body that is nested `depth` levels deep.
fn digest_at(
    depth: usize,
    content_type: &HeaderValue,
    body: &[u8],
    excluded: &[String],
) -> Option<[u8; 32]> {
    if depth >= DEPTH_MAX {
        return None;
    }
    let parts = parts(content_type, body)?;

    let mut hash = blake3::Hasher::new();
    add_tagged(&mut hash, b't', &content_type.kind);
    let mut parameters: Vec<_> =
        content_type.parameters.iter().filter(|parameter| parameter.name != b"boundary").collect();
    sort_by(&mut parameters, |one, other| one.name.cmp(&other.name));
    for parameter in parameters {
        add_tagged(&mut hash, b'p', &parameter.name);
        add_tagged(&mut hash, b'v', &parameter.value);
    }

    for part in parts.iter().filter(|part| !is_excluded(part, excluded)) {
        let inner_type = HeaderValue::parse(part.header("content-type"));
        // `None` unless the part is itself a multipart body. Only top-level fields are excluded.
        let nested = digest_at(depth + 1, &inner_type, part.content, &[]);
        for header in &part.headers {
            // For a nested body, these two headers change with its boundary.
            let is_wrapping = header.name == b"content-type" || header.name == b"content-length";
            if nested.is_none() || !is_wrapping {
                add_tagged(&mut hash, b'h', &header.name);
                add_tagged(&mut hash, b'v', header.value);
            }
        }
        match nested {
            Some(digest) => add_tagged(&mut hash, b'm', &digest),
            None => add_tagged(&mut hash, b'c', part.content),
        }
    }

    Some(hash.finalize().into())
}

/// A tag and a length prefix make the hash input unambiguous. The tags are `t` for a type, `p` for
/// a parameter, `h` for a header, `v` for their values, `m` for a nested body, and `c` for content.
fn add_tagged(hash: &mut blake3::Hasher, tag: u8, bytes: &[u8]) {
    hash.update(&[tag]).update(&(bytes.len() as u64).to_be_bytes()).update(bytes);
}

fn is_nested(part: &BodyPart<'_>) -> bool {
    HeaderValue::parse(part.header("content-type")).is_multipart()
}

fn is_excluded(part: &BodyPart<'_>, excluded: &[String]) -> bool {
    !excluded.is_empty()
        && part.name().is_some_and(|name| excluded.iter().any(|field| field.as_bytes() == name))
}

#[cfg(test)]
mod tests;
