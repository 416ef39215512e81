//! The ways in which upstream servers may normalize a path. Rules match all of them, so Envoy need
//! not rewrite paths.
//!
//! Servers differ in what they decode, and in how they resolve segments. `/a%2Fb/../pay` is `/pay`
//! for a server that keeps `%2F`, and `/a/pay` for a server that decodes it first.

/// Whether an upstream server treats `%2F` and backslashes as path separators.
#[derive(Clone, Copy)]
struct Slashes {
    encoded: bool,
    backslash: bool,
}

const SLASHES: [Slashes; 4] = [
    Slashes { encoded: false, backslash: false },
    Slashes { encoded: false, backslash: true },
    Slashes { encoded: true, backslash: false },
    Slashes { encoded: true, backslash: true },
];

/// What a server removes from a path before it resolves `.` and `..`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Removes {
    /// The upstream server removes nothing from a path before it resolves `.` and `..`, as in
    /// RFC 3986.
    Nothing,
    EmptySegments,
    /// Removes empty segments and `;name=value` parameters, as Java's servlets do.
    EmptySegmentsAndParameters,
}

/// The distinct normalizations of `path`, apart from `path` itself. There are fewer than 20.
pub(super) fn readings(path: &[u8]) -> Vec<Vec<u8>> {
    // Without escapes, backslashes, dot segments and empty segments, there is nothing to try.
    let has_special_byte = path.iter().any(|byte| matches!(byte, b'%' | b'\\'));
    if !has_special_byte && !path.windows(2).any(|pair| matches!(pair, b"/." | b"//")) {
        return Vec::new();
    }

    let mut decodings = vec![path.to_vec()];
    for slashes in SLASHES {
        add_new(&mut decodings, decode(path, slashes));
    }

    let mut readings = decodings.clone();
    for decoding in &decodings {
        for removes in
            [Removes::Nothing, Removes::EmptySegments, Removes::EmptySegmentsAndParameters]
        {
            add_new(&mut readings, resolve(decoding, removes));
        }
    }

    readings.retain(|reading| reading != path);
    readings
}

/// A path without path parameters, empty segments and dots: `/;a/x/..;/payments` is `/payments`.
pub(super) fn resolved(path: &[u8]) -> Vec<u8> {
    resolve(path, Removes::EmptySegmentsAndParameters)
}

/// What Envoy's `normalize_path` and `merge_slashes` make of `path`. `None` if they leave it alone.
#[must_use]
pub fn normalized_path(path: &[u8]) -> Option<Vec<u8>> {
    let is_special = |pair: &[u8]| matches!(pair, b"/." | b"//" | [b'%' | b'\\', _] | [_, b'\\']);
    if !path.windows(2).any(is_special) {
        return None;
    }

    // `normalize_path` decodes and resolves dots. Then `merge_slashes` drops empty segments.
    let decoded = decode_unreserved(path);
    let normal = resolve(&resolve(&decoded, Removes::Nothing), Removes::EmptySegments);
    (normal != path).then_some(normal)
}

/// The fully normalized forms of `path`. The first form leaves `%2F` and `%3B` encoded, as part of
/// a segment.
pub(super) fn normal_readings(path: &[u8]) -> [Vec<u8>; 3] {
    [
        decode_unreserved(path),
        decode(path, Slashes { encoded: false, backslash: true }),
        decode(path, Slashes { encoded: true, backslash: true }),
    ]
    .map(|decoded| resolved(&decoded))
}

/// Decodes only unreserved characters, and turns `\` into `/`, as Envoy's `normalize_path` does.
fn decode_unreserved(path: &[u8]) -> Vec<u8> {
    let is_backslash_slash = true;
    decode_if(path, is_unreserved, is_backslash_slash)
}

/// Whether `byte` is an unreserved URI character (RFC 3986 §2.3).
fn is_unreserved(byte: &u8) -> bool {
    byte.is_ascii_alphanumeric() || b"-._~".contains(byte)
}

/// Whether a segment is `..`, perhaps with parameters.
pub(super) fn is_parent(segment: &[u8]) -> bool {
    without_parameters(segment) == b".."
}

fn add_new(paths: &mut Vec<Vec<u8>>, path: Vec<u8>) {
    if !paths.contains(&path) {
        paths.push(path);
    }
}

/// Percent-decodes letters, digits and punctuation. Other bytes and `%25` stay encoded, as they are
/// in a rule's paths.
fn decode(path: &[u8], slashes: Slashes) -> Vec<u8> {
    let is_decoded = |byte: &u8| match byte {
        b'/' | b'\\' => slashes.encoded,
        b'%' => false,
        _ => byte.is_ascii_graphic(),
    };
    decode_if(path, is_decoded, slashes.backslash)
}

/// Decodes each escape whose byte `is_decoded`. With `is_backslash_slash`, `\` becomes `/`.
fn decode_if(path: &[u8], is_decoded: impl Fn(&u8) -> bool, is_backslash_slash: bool) -> Vec<u8> {
    let mut decoded = Vec::with_capacity(path.len());
    let mut rest = path;
    while let Some((first, after_first)) = rest.split_first() {
        let escape = leading_escape(rest).filter(|(byte, _)| is_decoded(byte));
        let (byte, after) = escape.unwrap_or((*first, after_first));
        decoded.push(if byte == b'\\' && is_backslash_slash { b'/' } else { byte });
        rest = after;
    }
    decoded
}

/// If `text` begins with an escape such as `%2F`: its byte, and the text after it.
fn leading_escape(text: &[u8]) -> Option<(u8, &[u8])> {
    let [b'%', high, low, after @ ..] = text else { return None };
    let byte = char::from(*high).to_digit(16)? * 16 + char::from(*low).to_digit(16)?;
    Some((u8::try_from(byte).ok()?, after))
}

/// Resolves `.` and `..`: `/a/b/../c` becomes `/a/c`, and `/a/b/..` becomes `/a/`.
fn resolve(path: &[u8], removes: Removes) -> Vec<u8> {
    let mut segments: Vec<&[u8]> = Vec::new();
    let mut ends_with_slash = true;

    for mut segment in path.strip_prefix(b"/").unwrap_or(path).split(|byte| *byte == b'/') {
        if removes == Removes::EmptySegmentsAndParameters {
            segment = without_parameters(segment);
        }

        ends_with_slash = true;
        match segment {
            b".." => {
                segments.pop();
            }
            b"." => {}
            b"" if removes != Removes::Nothing => {}
            _ => {
                segments.push(segment);
                ends_with_slash = false;
            }
        }
    }

    let mut resolved = vec![b'/'];
    resolved.extend(segments.join(&b'/'));
    if ends_with_slash && !segments.is_empty() {
        resolved.push(b'/');
    }
    resolved
}

fn without_parameters(segment: &[u8]) -> &[u8] {
    segment.split(|byte| *byte == b';').next().unwrap_or_default()
}
