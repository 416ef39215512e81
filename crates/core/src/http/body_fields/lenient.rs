//! Turns JSON that only lenient parsers accept into strict JSON, in one pass. The filter can then
//! find each field that a service with such a parser finds.
//!
//! Python writes and reads `NaN` and `Infinity`. Templates leave line breaks in strings and commas
//! after the last member. JSON5 also has comments, single quotes and bare names. Only the filter
//! sees the result.

use memchr::{memchr2, memmem};

/// How much a body may grow when it is rewritten as strict JSON, where an escape has six bytes in
/// place of one.
const GROWTH_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Rewrites lenient JSON as strict JSON. `None` if a string or a comment has no end, or if the
/// result is too long. Other syntax errors stay in the result.
pub(super) fn to_strict(text: &[u8]) -> Option<Vec<u8>> {
    let length_max = text.len().saturating_add(GROWTH_BYTES_MAX);
    let mut strict = Vec::with_capacity(text.len());

    let mut rest = skip_blanks(text)?;
    while let Some((&byte, after)) = rest.split_first() {
        if matches!(byte, b'"' | b'\'') {
            let after_string = copy_string(byte, after, &mut strict, length_max)?;
            rest = skip_blanks(after_string)?;
        } else if is_in_word(byte) {
            let length = rest.iter().take_while(|byte| is_in_word(**byte)).count();
            let (word, after_word) = rest.split_at_checked(length)?;
            rest = skip_blanks(after_word)?;
            copy_word(word, rest.starts_with(b":"), &mut strict);
        } else {
            rest = skip_blanks(after)?;
            let is_trailing_comma = byte == b',' && matches!(rest.first(), Some(b'}' | b']'));
            if !is_trailing_comma {
                strict.push(byte);
            }
        }

        if strict.len() > length_max {
            return None;
        }
    }

    Some(strict)
}

const fn is_in_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$' | b'+' | b'-' | b'.')
}

/// `text` without the white space and the comments at its start. `None` if a comment has no end.
fn skip_blanks(mut text: &[u8]) -> Option<&[u8]> {
    loop {
        text = match text.trim_ascii_start() {
            [b'/', b'/', rest @ ..] => {
                rest.get(memchr2(b'\n', b'\r', rest).unwrap_or(rest.len())..)?
            }
            [b'/', b'*', rest @ ..] => rest.get(memmem::find(rest, b"*/")? + 2..)?,
            rest => return Some(rest),
        };
    }
}

/// Appends text without quotes, such as `12` or `true`. `is_name` says that a `:` follows it.
fn copy_word(word: &[u8], is_name: bool, strict: &mut Vec<u8>) {
    if is_name {
        strict.push(b'"');
        strict.extend_from_slice(word);
        strict.push(b'"');
    } else if matches!(word, b"NaN" | b"Infinity" | b"+Infinity" | b"-Infinity") {
        // Replace `NaN` and `Infinity` with an empty object, which cannot be an idempotency key
        // either.
        strict.extend_from_slice(b"{}");
    } else {
        strict.extend_from_slice(word);
        // `1 2` must not become `12`.
        strict.push(b' ');
    }
}

/// Copies the string that ends at `quote`, and returns what follows it.
fn copy_string<'a>(
    quote: u8,
    mut text: &'a [u8],
    strict: &mut Vec<u8>,
    length_max: usize,
) -> Option<&'a [u8]> {
    strict.push(b'"');
    while strict.len() <= length_max {
        text = match text {
            [] => return None,
            [byte, rest @ ..] if *byte == quote => {
                strict.push(b'"');
                return Some(rest);
            }
            // Strict JSON allows neither `\'`, nor a bare `"` or control character in a string.
            // Write these as `\u00XX`.
            [b'\\', byte @ b'\'', rest @ ..] | [byte @ (b'"' | 0..b' '), rest @ ..] => {
                let mut escape = *br"\u0000";
                base16ct::lower::encode(&[*byte], escape.get_mut(4..)?).ok()?;
                strict.extend_from_slice(&escape);
                rest
            }
            [b'\\', byte, rest @ ..] => {
                strict.extend_from_slice(&[b'\\', *byte]);
                rest
            }
            [byte, rest @ ..] => {
                strict.push(*byte);
                rest
            }
        };
    }
    None
}
