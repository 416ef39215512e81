//! Writes a JSON body in a canonical form for its fingerprint, so that requests are compared by
//! value: the order of members, white space and escapes do not count.
//!
//! Numbers count as they are written, since `1`, `1.0` and `1e0` can differ for an upstream. A rule
//! can compare their exact values instead. They are never compared as doubles: 2^53 and 2^53+1
//! would be the same amount. JSON that two parsers could understand differently is compared by its
//! bytes: duplicate names, lone surrogates, and everything that RFC 8259 does not allow.

mod reader;

use sha2::{Digest as _, Sha256};

use super::{Parts, Recipe};
use reader::Reader;

/// The largest body that is read as JSON, in bytes: the worker's other requests wait meanwhile.
const BODY_MAX_BYTES: usize = 1024 * 1024;

/// Ends a string or a number in the canonical form of JSON. UTF-8 has no such byte.
const END: u8 = 0xff;

/// A parsed JSON value, without white space, escapes or the original order of members.
enum Value<'a> {
    /// `null`, `true`, `false` or a number, as written.
    Plain(&'a [u8]),
    /// A string without its escapes.
    Text(Text<'a>),
    Array(Vec<Value<'a>>),
    /// A JSON object's members, sorted by name.
    Object(Vec<(Text<'a>, Value<'a>)>),
}

/// Whether a fingerprint compares JSON numbers as written or by value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Numbers {
    AsWritten,
    ByValue,
}

type Text<'a> = std::borrow::Cow<'a, [u8]>;

/// The canonical form of a request's body. `None` if the body must be hashed raw.
pub(super) fn canonical(request: &Parts<'_>, numbers: Numbers, recipe: &Recipe) -> Option<Vec<u8>> {
    let coding = request.content_encoding;
    let is_encoded = !coding.is_empty() && !coding.eq_ignore_ascii_case(b"identity");
    if is_encoded || !is_json(request.content_type) || request.body.len() > BODY_MAX_BYTES {
        return None;
    }

    let mut out = Vec::with_capacity(request.body.len() + 1);
    let mut value = Reader::read(request.body)?;
    // `steps_max` is how many segments of a path one member's name may match. With 1, `meta.ts`
    // excludes only `{"meta": {"ts": 1}}`. With more, it also excludes `{"meta.ts": 1}`.
    let steps_max = if recipe.dotted_names.are_excluded { usize::MAX } else { 1 };
    for path in &recipe.body_exclude {
        value.remove(&path.split('.').collect::<Vec<_>>(), steps_max);
    }
    value.write(numbers, &mut out);
    Some(out)
}

/// How many leading segments of `path` the member `name` matches: two for the name `com.example`
/// and the path `com.example.id`. `None` if it does not match.
pub(crate) fn steps_in(name: &[u8], path: &[impl AsRef<str>]) -> Option<usize> {
    let mut rest = name;
    for (taken, step) in (1..).zip(path) {
        match rest.strip_prefix(step.as_ref().as_bytes())? {
            [] => return Some(taken),
            [b'.', more @ ..] => rest = more,
            _ => return None,
        }
    }
    None
}

/// Whether `body` may have a member whose dotted name spans several segments of `path`.
pub(crate) fn may_have_dotted_name(body: &[u8], path: &str) -> bool {
    // Search only for the letters and digits next to each dot, because JSON can escape other
    // characters, such as `/`.
    let is_other = |letter: char| !letter.is_ascii_alphanumeric();
    path.split('.').zip(path.split('.').skip(1)).any(|(before, after)| {
        let end = before.rsplit(is_other).next().unwrap_or_default();
        let start = after.split(is_other).next().unwrap_or_default();
        memchr::memmem::find(body, format!("{end}.{start}").as_bytes()).is_some()
    })
}

/// `application/json`, or a type that ends in `+json` (RFC 6839 §3.1).
pub(crate) fn is_json(content_type: &[u8]) -> bool {
    let media_type = media_type(content_type);
    media_type == b"application/json" || media_type.ends_with(b"+json")
}

/// A content type without its parameters, in lower case.
pub(super) fn media_type(content_type: &[u8]) -> Vec<u8> {
    let media_type = content_type.split(|byte| *byte == b';').next().unwrap_or_default();
    media_type.trim_ascii().to_ascii_lowercase()
}

/// The digest of a JSON body in the first format of fingerprints, which old keys have.
pub(crate) fn tree_digest(body: &[u8]) -> Option<[u8; 32]> {
    Some(Reader::read(body)?.tree_digest())
}

impl Value<'_> {
    /// Removes the JSON member at `path`, also from each element of an array. A member name with
    /// dots, such as `a.b`, can match up to `steps_max` segments of `path`.
    fn remove(&mut self, path: &[&str], steps_max: usize) {
        match self {
            Self::Array(items) => {
                for item in items {
                    item.remove(path, steps_max);
                }
            }
            Self::Object(members) => members.retain_mut(|(name, value)| {
                let Some(rest) = path_inside(name, path, steps_max) else { return true };
                if rest.is_empty() {
                    // The path ends at this member, so drop it.
                    return false;
                }
                value.remove(rest, steps_max);
                true
            }),
            Self::Plain(_) | Self::Text(_) => {}
        }
    }

    /// Hashes each value with a tag for its type, and each container from its children's digests.
    fn tree_digest(&self) -> [u8; 32] {
        let tagged = |tag: u8| Sha256::new_with_prefix([tag]);
        let hash = match self {
            // `true`, `false` and `null` are tagged with their first letter.
            Self::Plain([word @ (b't' | b'f' | b'n'), ..]) => tagged(*word),
            Self::Plain(number) => tagged(b'0').chain_update(number),
            Self::Text(text) => tagged(b's').chain_update(text),
            Self::Array(items) => {
                items.iter().map(Self::tree_digest).fold(tagged(b'['), Sha256::chain_update)
            }
            Self::Object(members) => members.iter().fold(tagged(b'{'), |hash, (name, value)| {
                hash.chain_update((name.len() as u64).to_be_bytes())
                    .chain_update(name)
                    .chain_update(value.tree_digest())
            }),
        };
        hash.finalize().into()
    }

    /// Appends the value's canonical form to `out`. The parser's depth limit bounds the recursion.
    fn write(&self, numbers: Numbers, out: &mut Vec<u8>) {
        match self {
            Self::Plain(text) => {
                let number = match numbers {
                    Numbers::ByValue => exact(text),
                    Numbers::AsWritten => None,
                };
                out.extend_from_slice(number.as_deref().unwrap_or(text));
                out.push(END);
            }
            Self::Text(text) => write_text(text, out),
            Self::Array(items) => {
                out.push(b'[');
                for item in items {
                    item.write(numbers, out);
                }
                out.push(b']');
            }
            Self::Object(members) => {
                out.push(b'{');
                for (name, value) in members {
                    write_text(name, out);
                    value.write(numbers, out);
                }
                out.push(b'}');
            }
        }
    }
}

/// What is left of `path` inside the member `name`. `None` if `path` does not lead through that
/// member, or its name spans more than `steps_max` segments.
fn path_inside<'p>(name: &[u8], path: &'p [&'p str], steps_max: usize) -> Option<&'p [&'p str]> {
    let steps = steps_in(name, path)?;
    if steps > steps_max {
        return None;
    }
    path.get(steps..)
}

/// A number's exact value: its digits without zeros at either end, and its exponent. `1.50` and
/// `0.15e1` both give `15e-1`. `None` if it is not a number, or out of range.
fn exact(number: &[u8]) -> Option<Vec<u8>> {
    let (sign, number): (&[u8], _) = match number.strip_prefix(b"-") {
        Some(rest) => (b"-", rest),
        None => (b"", number),
    };
    if !number.first()?.is_ascii_digit() {
        return None;
    }

    let mut halves = number.splitn(2, |byte| matches!(byte, b'e' | b'E'));
    let mantissa = halves.next()?;
    let exponent: i64 = match halves.next() {
        Some(text) => std::str::from_utf8(text).ok()?.parse().ok()?,
        None => 0,
    };
    let decimals = match mantissa.iter().position(|byte| *byte == b'.') {
        Some(point) => mantissa.len().saturating_sub(point).saturating_sub(1),
        None => 0,
    };

    let mut digits: Vec<u8> = mantissa.iter().copied().filter(u8::is_ascii_digit).collect();
    let trailing_zeros = digits.iter().rev().take_while(|digit| **digit == b'0').count();
    digits.truncate(digits.len().saturating_sub(trailing_zeros));
    let digits: Vec<u8> = digits.into_iter().skip_while(|digit| *digit == b'0').collect();
    if digits.is_empty() {
        return Some(b"0".to_vec());
    }

    let exponent = exponent.checked_add(i64::try_from(trailing_zeros).ok()?)?;
    let exponent = exponent.checked_sub(i64::try_from(decimals).ok()?)?;
    Some([sign, &digits, b"e", exponent.to_string().as_bytes()].concat())
}

fn write_text(text: &[u8], out: &mut Vec<u8>) {
    out.push(b'"');
    out.extend_from_slice(text);
    out.push(END);
}

#[cfg(test)]
mod tests;
