//! Undoes a body's compression and its character encoding, so that the filter can read its fields.
//! A *coding* is one entry of `Content-Encoding`, such as `gzip`.

use std::borrow::Cow;
use std::io::Read;

use flate2::bufread::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};

use crate::http::inflate::{InflateError, inflate};
use crate::key::FieldError;

/// The largest decompressed body. A few kilobytes can expand to this much, while the worker's other
/// requests wait.
pub(super) const INFLATED_BYTES_MAX: usize = 4 * 1024 * 1024;

/// How much of a compressed body is read while more pieces are awaited.
const INFLATED_BEGINNING_BYTES: u64 = 64 * 1024;

/// The most layers of `Content-Encoding` that are decoded for one body.
const CODINGS_MAX: usize = 2;

/// `body` without the codings that its `Content-Encoding` lists (RFC 9110 §8.4).
pub(super) fn decompress<'a>(codings: &[u8], body: &'a [u8]) -> Result<Cow<'a, [u8]>, FieldError> {
    decompress_with(codings, body, &inflate_whole)
}

/// Reads the output of one coding's decoder, either whole or only its beginning.
type Inflate<'a> = &'a dyn Fn(&mut dyn Read) -> Result<Vec<u8>, FieldError>;

/// Undoes the `codings`, last one first. The result is borrowed if nothing was decompressed.
fn decompress_with<'a>(
    codings: &[u8],
    body: &'a [u8],
    read_decoder: Inflate<'_>,
) -> Result<Cow<'a, [u8]>, FieldError> {
    let codings = codings.to_ascii_lowercase();
    let outermost_first = codings
        .rsplit(|byte| *byte == b',')
        .map(<[u8]>::trim_ascii)
        .filter(|coding| !is_identity(coding));

    let mut content = Cow::Borrowed(body);
    for (count, coding) in outermost_first.enumerate() {
        let inflated = match coding {
            _ if count >= CODINGS_MAX => Err(FieldError::Compressed),
            b"gzip" | b"x-gzip" => read_decoder(&mut MultiGzDecoder::new(&*content)),
            // Some senders leave out the zlib header (RFC 9110 §8.4.1.2).
            b"deflate" => match read_decoder(&mut ZlibDecoder::new(&*content)) {
                Err(FieldError::Compressed) => read_decoder(&mut DeflateDecoder::new(&*content)),
                result => result,
            },
            _ => Err(FieldError::Compressed),
        };

        match inflated {
            Ok(inflated) => content = Cow::Owned(inflated),
            // Use a plain text body as it is: some senders write `Content-Encoding: UTF-8`, and
            // compress nothing.
            Err(_) if is_plain_text(body) => return Ok(Cow::Borrowed(body)),
            Err(error) => return Err(error),
        }
    }

    Ok(content)
}

/// As much of the content as the beginning of a body has. Empty if its coding is unknown.
///
/// A beginning that `is_read_again` with the next piece is decompressed only in part, which bounds
/// the work.
pub(super) fn decompress_beginning<'a>(
    codings: &[u8],
    beginning: &'a [u8],
    is_read_again: bool,
) -> Cow<'a, [u8]> {
    let bytes_max =
        if is_read_again { INFLATED_BEGINNING_BYTES } else { INFLATED_BYTES_MAX as u64 };
    let inflate_beginning = |decoder: &mut dyn Read| inflate_up_to(decoder, bytes_max);

    match decompress_with(codings, beginning, &inflate_beginning) {
        // A borrowed result means that the body passed for plain text. The first bytes of a
        // compressed body can look like that, so return nothing until more has arrived.
        Ok(Cow::Borrowed(_)) if is_read_again && !is_identity(codings) => Cow::default(),
        content => content.unwrap_or_default(),
    }
}

fn is_identity(coding: &[u8]) -> bool {
    let coding = coding.trim_ascii();
    coding.is_empty() || coding.eq_ignore_ascii_case(b"identity")
}

fn inflate_whole(decoder: &mut dyn Read) -> Result<Vec<u8>, FieldError> {
    inflate(decoder, INFLATED_BYTES_MAX).map_err(|error| match error {
        InflateError::TooLarge => FieldError::TooLarge,
        InflateError::Invalid => FieldError::Compressed,
    })
}

/// What `decoder` gives before it fails or reaches `bytes_max`. Fails only if that is nothing.
fn inflate_up_to(decoder: &mut dyn Read, bytes_max: u64) -> Result<Vec<u8>, FieldError> {
    let mut content = Vec::new();
    // The decoder fails where the beginning ends.
    let _ = decoder.take(bytes_max).read_to_end(&mut content);
    if content.is_empty() { Err(FieldError::Compressed) } else { Ok(content) }
}

fn is_plain_text(body: &[u8]) -> bool {
    let is_binary = |byte: &u8| byte.is_ascii_control() && !byte.is_ascii_whitespace();
    !body.iter().any(is_binary) && std::str::from_utf8(body).is_ok()
}

/// `bytes` as text, without a byte order mark (RFC 8259 §8.1).
///
/// The bytes decide, because a declared `charset` is often missing or wrong. Without a mark, the
/// zeros of the first character show UTF-16 and UTF-32 (RFC 4627 §3).
pub(super) fn text(bytes: &[u8]) -> Cow<'_, str> {
    // Each arm has an encoding's byte order mark, and then its pattern for an ASCII character.
    let wide = match bytes {
        // UTF-8's mark.
        [0xef, 0xbb, 0xbf, rest @ ..] => return utf8_or_latin1(rest),
        [0, 0, 0xfe, 0xff, ..] | [0, 0, 0, _, ..] => utf32(bytes, u32::from_be_bytes),
        [0xff, 0xfe, 0, 0, ..] | [_, 0, 0, 0, ..] => utf32(bytes, u32::from_le_bytes),
        [0xfe, 0xff, ..] | [0, _, ..] => utf16(bytes, u16::from_be_bytes),
        [0xff, 0xfe, ..] | [_, 0, ..] => utf16(bytes, u16::from_le_bytes),
        _ => None,
    };

    match wide {
        Some(text) => Cow::Owned(text.trim_start_matches('\u{feff}').to_owned()),
        None => utf8_or_latin1(bytes),
    }
}

/// Decodes UTF-8, or else Latin-1. The fallback preserves ASCII, and maps different bytes to
/// different text.
pub(super) fn utf8_or_latin1(bytes: &[u8]) -> Cow<'_, str> {
    match std::str::from_utf8(bytes) {
        Ok(text) => Cow::Borrowed(text),
        Err(_) => bytes.iter().copied().map(char::from).collect(),
    }
}

/// Decodes JSON in Shift JIS, GBK or Big5 as if it were Latin-1, and escapes a character's second
/// byte if it looks like a backslash. `None` for other charsets, and for UTF-8 that is declared
/// wrongly.
pub(super) fn escape_second_bytes(charset: &[u8], json: &[u8]) -> Option<String> {
    let mut charset = charset.to_ascii_lowercase();
    charset.retain(u8::is_ascii_alphanumeric);
    // A lead byte begins a character of two bytes.
    let is_lead_byte: fn(u8) -> bool = match charset.as_slice() {
        b"shiftjis" | b"sjis" | b"xsjis" | b"windows31j" | b"cp932" | b"ms932" => {
            |byte| matches!(byte, 0x81..=0x9f | 0xe0..=0xfc)
        }
        b"gbk" | b"gb2312" | b"gb18030" | b"cp936" | b"big5" | b"big5hkscs" | b"cp950" => {
            |byte| matches!(byte, 0x81..=0xfe)
        }
        _ => return None,
    };

    if std::str::from_utf8(json).is_ok() {
        return None;
    }

    let mut text = String::with_capacity(json.len());
    let mut is_second_byte = false;
    for &byte in json {
        if is_second_byte && byte == b'\\' {
            text.push('\\');
        }
        text.push(char::from(byte));
        is_second_byte = !is_second_byte && is_lead_byte(byte);
    }
    Some(text)
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Option<String> {
    let (units, []) = bytes.as_chunks::<2>() else { return None };
    char::decode_utf16(units.iter().copied().map(unit)).map(Result::ok).collect()
}

fn utf32(bytes: &[u8], unit: fn([u8; 4]) -> u32) -> Option<String> {
    let (units, []) = bytes.as_chunks::<4>() else { return None };
    units.iter().copied().map(unit).map(char::from_u32).collect()
}
