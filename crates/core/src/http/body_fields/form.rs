//! Reads fields of forms, whether they are URL-encoded or multipart.
//!
//! A rule names a field by its *path*, such as `["data", "id"]` for `data.id`. Functions return one
//! value for each path.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;

use super::field::Field;
use super::{Body, Decoding, FORM, json};
use crate::fingerprint::multipart::{self, BodyPart, HeaderValue};
use crate::fingerprint::{decoded, in_brackets};
use crate::key::FieldError;

/// The pairs of a URL-encoded form or a query, such as `a=1`.
fn pairs(form: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut start = 0;
    memchr::memchr_iter(b'&', form).chain([form.len()]).filter_map(move |end| {
        let pair = form.get(std::mem::replace(&mut start, end + 1)..end)?;
        (!pair.is_empty()).then_some(pair)
    })
}

/// The value of `pair` without its escapes, if the pair has this `name`.
fn value_if_named(pair: &[u8], name: &str) -> Option<Vec<u8>> {
    // A form can have many thousands of pairs, so decode only those that begin like `name`.
    let mut plain = pair.iter().take_while(|byte| !matches!(byte, b'%' | b'+' | b'='));
    let mut wanted = name.bytes();
    if !plain.all(|byte| wanted.next() == Some(*byte)) {
        return None;
    }

    let mut halves = pair.splitn(2, |byte| *byte == b'=');
    let is_named = decoded(halves.next()?) == name.as_bytes();
    is_named.then(|| decoded(halves.next().unwrap_or_default()))
}

/// The values of the field `name` in a URL-encoded form or a query, without their escapes.
pub(crate) fn values_named(form: &[u8], name: &str) -> impl Iterator<Item = Vec<u8>> {
    pairs(form).filter_map(move |pair| value_if_named(pair, name))
}

/// Each value in `form` that has one of the `names`, with that name.
fn values_of<'n>(form: &[u8], names: &'n [String]) -> impl Iterator<Item = (&'n str, Vec<u8>)> {
    pairs(form).filter_map(move |pair| {
        names.iter().find_map(|name| Some((name.as_str(), value_if_named(pair, name)?)))
    })
}

/// Whether `text` can be a URL-encoded form. False for markup or prose, even if it contains a URL.
pub(super) fn is_likely(text: &[u8]) -> bool {
    text.trim_ascii().iter().all(|byte| !matches!(byte, 0..=b' ' | b'<' | b'>'))
}

pub(super) fn url_encoded(
    form: &[u8],
    decoding: Decoding,
    paths: &[&[String]],
) -> Result<Vec<Field>, FieldError> {
    let mut search = Search::new(paths);
    let names: Vec<_> = search.candidates.iter().map(|candidate| candidate.name.clone()).collect();
    for (name, value) in values_of(form, &names) {
        search.add(name.as_bytes(), &decoding.form_value(&value))?;
    }
    Ok(search.fields)
}

/// The fields of a multipart body: its named parts, and the JSON in its [`root`]. `None` if it has
/// neither and is not `multipart/form-data`, as in a batch.
pub(super) fn multipart(
    content_type: &HeaderValue,
    body: Body<'_>,
    paths: &[&[String]],
) -> Result<Option<Vec<Field>>, FieldError> {
    let parts = multipart::parts(content_type, body.bytes).ok_or(FieldError::Malformed)?;
    let mut search = Search::new(paths);
    let mut has_fields = content_type.kind == b"multipart/form-data";

    for part in &parts {
        let Some(name) = part.name() else { continue };
        has_fields = true;
        if search.wants(&name) {
            search.add(&name, &decoding_of(part, body.decoding).text(content(part)?))?;
        }
    }

    if let Some(root) = root(content_type, &parts) {
        let text = decoding_of(root, body.decoding).text(content(root)?);
        if json::is_likely(text.as_bytes()) {
            has_fields = true;
            for (field, path) in search.fields.iter_mut().zip(paths) {
                field.add(json_field(&text, path)?);
            }
        }
    }

    Ok(has_fields.then_some(search.fields))
}

/// All values of the form field at `path`. Empty if `body` is no form.
pub(super) fn values(
    content_type: &HeaderValue,
    body: &[u8],
    decoding: Decoding,
    path: &[String],
) -> Vec<String> {
    let names: Vec<_> = in_brackets(&path.join(".")).into_iter().chain([path.join(".")]).collect();
    let is_wanted = |name: &[u8]| names.iter().any(|wanted| wanted.as_bytes() == name);

    if let Some(parts) = multipart::parts(content_type, body) {
        let mut values = Vec::new();
        for part in &parts {
            if part.name().is_some_and(|name| is_wanted(&name)) {
                let text = |bytes: &[u8]| decoding_of(part, decoding).text(bytes).into_owned();
                values.push(text(part.content));
                values.extend(without_encoding(part).as_deref().map(text));
            }
        }
        return values;
    }

    let is_form = content_type.kind == FORM.as_bytes()
        || (content_type.kind.is_empty() && !json::is_likely(body));
    if !is_form {
        return Vec::new();
    }

    values_of(body, &names).map(|(_, value)| decoding.form_value(&value).into_owned()).collect()
}

/// A part can declare its own charset.
fn decoding_of(part: &BodyPart<'_>, of_body: Decoding) -> Decoding {
    of_body.for_type(&HeaderValue::parse(part.header("content-type")))
}

/// The main part of a `multipart/related` body. There, one part is the document, and the others are
/// attached to it (RFC 2387 §3.2).
fn root<'p, 'b>(content_type: &HeaderValue, parts: &'p [BodyPart<'b>]) -> Option<&'p BodyPart<'b>> {
    if content_type.kind != b"multipart/related" {
        return None;
    }
    match content_type.parameter("start") {
        Some(start) => parts.iter().find(|part| part.header("content-id") == start),
        None => parts.first(),
    }
}

/// The content of a multipart part. A transfer encoding such as base64 is an error: HTTP has no use
/// for it, and only some servers decode it (RFC 7578 §4.7).
fn content<'b>(part: &BodyPart<'b>) -> Result<&'b [u8], FieldError> {
    match part.header("content-transfer-encoding").to_ascii_lowercase().as_slice() {
        b"" | b"7bit" | b"8bit" | b"binary" => Ok(part.content),
        _ => Err(FieldError::Malformed),
    }
}

/// A part's content with its transfer encoding undone, as some servers read it.
fn without_encoding(part: &BodyPart<'_>) -> Option<Vec<u8>> {
    let text = || String::from_utf8_lossy(part.content);
    match part.header("content-transfer-encoding").to_ascii_lowercase().as_slice() {
        b"base64" => STANDARD_NO_PAD.decode(text().replace(['\r', '\n', '='], "")).ok(),
        b"quoted-printable" => {
            // `=41` means what `%41` does in a URL. So join the soft line breaks, protect `%`, and
            // use the URL decoder.
            let escaped = text().replace("=\r\n", "").replace('%', "%25").replace('=', "%");
            Some(percent_encoding::percent_decode_str(&escaped).collect())
        }
        _ => None,
    }
}

/// The field at `path` in the JSON that a form's field or part holds.
fn json_field(text: &str, path: &[String]) -> Result<Field, FieldError> {
    let parsed = json::read(text.as_bytes(), &[path]);
    let fields = if parsed.is_valid {
        parsed.merge().values
    } else {
        json::read_leniently(text.as_bytes(), &[path]).ok_or(FieldError::Malformed)?
    };
    fields.into_iter().next().ok_or(FieldError::Malformed)
}

/// Collects the values at the requested field paths, such as `data.id`, from a form body.
struct Search<'a> {
    candidates: Vec<Candidate<'a>>,
    fields: Vec<Field>,
}

/// A form field that may hold the value of a field path. For `data.id`, the candidates are
/// `data.id`, `data[id]`, and `data` with JSON in it.
struct Candidate<'a> {
    /// The index of the path among the requested field paths.
    index: usize,
    name: String,
    /// The rest of the path, to look up in the JSON that the form field holds. Empty if the field
    /// itself is the value.
    in_json: &'a [String],
}

impl<'a> Search<'a> {
    fn new(paths: &[&'a [String]]) -> Self {
        let mut candidates = Vec::new();
        for (index, path) in paths.iter().enumerate() {
            let name = path.join(".");
            if let Some(nested) = in_brackets(&name)
                && let Some((first, in_json)) = path.split_first()
            {
                candidates.push(Candidate { index, name: nested, in_json: &[] });
                candidates.push(Candidate { index, name: first.clone(), in_json });
            }
            candidates.push(Candidate { index, name, in_json: &[] });
        }
        Self { candidates, fields: vec![Field::Missing; paths.len()] }
    }

    fn wants(&self, name: &[u8]) -> bool {
        self.candidates.iter().any(|candidate| candidate.name.as_bytes() == name)
    }

    /// Takes the `value` of the form field `name` for each path that it is a candidate for.
    fn add(&mut self, name: &[u8], value: &str) -> Result<(), FieldError> {
        for candidate in
            self.candidates.iter().filter(|candidate| candidate.name.as_bytes() == name)
        {
            let Some(field) = self.fields.get_mut(candidate.index) else { continue };
            if candidate.in_json.is_empty() {
                field.add(Field::Text(value.to_owned()));
            } else if json::is_likely(value.as_bytes()) {
                field.add(json_field(value, candidate.in_json)?);
            }
        }
        Ok(())
    }
}
