//! Reads a body as releases up to 0.9.0 did. They guessed its encoding from its bytes, so one
//! invalid byte anywhere could give a key, an order or a label another name.

use std::borrow::Cow;

use encoding_rs::Encoding;

use crate::config::{Part, Rule};
use crate::fingerprint::multipart::HeaderValue;
use crate::http::body_fields::{Decoding, FORM};
use crate::request::find_key::Request;

impl<T: AsRef<[u8]>> Request<'_, T> {
    /// Whether the body is JSON with a form's content type. Old keys could take a part of a link in
    /// it for a field, although the request is valid without that field.
    #[must_use]
    pub fn is_json_as_form(&self) -> bool {
        let content_type = self.lines("content-type").next().unwrap_or_default();
        self.body.trim_ascii_start().starts_with(b"{")
            && HeaderValue::parse(content_type).kind == FORM.as_bytes()
    }

    /// This request as old keys have read it. `None` if that surely gives the same fields.
    #[must_use]
    pub fn as_guessed(&self) -> Option<Self> {
        let content_type =
            HeaderValue::parse(self.lines("content-type").next().unwrap_or_default());

        // Both ways read ASCII alike, and valid UTF-8 unless it has the character for invalid bytes.
        // A compressed body is neither, and the parts of a multipart body have their own charsets.
        let decoding = self.decoding.for_type(&content_type);
        let is_utf8 = decoding == Decoding::default()
            && !content_type.is_multipart()
            && Encoding::utf8_valid_up_to(self.body) == self.body.len();
        let is_alike = is_utf8 || (self.body.is_ascii() && !decoding.is_wide());

        let may_differ = !is_alike
            || has_zero_or_replacement(self.body)
            || has_escape_beyond_ascii(self.body)
            || self.is_json_as_form();
        may_differ.then_some(Self { decoding: Decoding::Guessed, ..*self })
    }
}

/// Whether `body` may have a zero byte, or the character for invalid bytes.
fn has_zero_or_replacement(body: &[u8]) -> bool {
    // Most bodies lack the first byte of each of these texts, which one pass shows.
    let Some(rest) = memchr::memchr3(0, 0xef, b'\\', body).and_then(|first| body.get(first..))
    else {
        return false;
    };
    let has = |text: &&str| memchr::memmem::find(rest, text.as_bytes()).is_some();
    ["\0", "\u{fffd}", "\\uff", "\\uFF"].iter().any(has)
}

/// Whether `body` has an escape such as `%C3` or `%00`.
fn has_escape_beyond_ascii(body: &[u8]) -> bool {
    let Some(rest) = memchr::memchr(b'%', body).and_then(|first| body.get(first..)) else {
        return false;
    };

    // A form can have an escape every few bytes. Without a branch, the compiler checks 16 at once.
    rest.iter().zip(rest.iter().skip(1)).fold(false, |has_any, (&first, &digit)| {
        let is_letter = (digit | 0x20).wrapping_sub(b'a') < 6;
        has_any | ((first == b'%') & (is_letter | (digit == b'0') | (digit | 1 == b'9')))
    })
}

impl Rule {
    /// Whether a name under which a record may be stored comes from a field of the body.
    #[must_use]
    pub fn has_names_in_body(&self) -> bool {
        let previous_orders = self.previous.iter().flat_map(|previous| &previous.once_per);
        let order_parts =
            self.once_per.iter().chain(previous_orders).flat_map(|order| &order.parts);
        let is_field = |part: &Part| part.path().is_some();
        self.keys().any(|key| key.reads_body()) || order_parts.chain(&self.label).any(is_field)
    }
}

impl Decoding {
    pub(crate) fn guess_text(bytes: &[u8]) -> Cow<'_, str> {
        text(bytes)
    }

    pub(crate) fn guess_form_value(bytes: &[u8]) -> Cow<'_, str> {
        utf8_or_latin1(bytes)
    }

    /// The JSON in `bytes` without what only looks like its escapes. `None` if it has none of that.
    pub(crate) fn guess_json(self, content_type: &HeaderValue, bytes: &[u8]) -> Option<String> {
        let charset = content_type.parameter("charset").filter(|_| self == Self::Guessed)?;
        escape_second_bytes(charset, bytes)
    }
}

/// `bytes` as text, without a byte order mark (RFC 8259 §8.1).
///
/// Without a mark, the zeros of the first character show UTF-16 and UTF-32 (RFC 4627 §3).
fn text(bytes: &[u8]) -> Cow<'_, str> {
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
fn utf8_or_latin1(bytes: &[u8]) -> Cow<'_, str> {
    match std::str::from_utf8(bytes) {
        Ok(text) => Cow::Borrowed(text),
        Err(_) => bytes.iter().copied().map(char::from).collect(),
    }
}

/// Decodes JSON in Shift JIS, GBK or Big5 as if it were Latin-1, and escapes a character's second
/// byte if it looks like a backslash. `None` for other charsets, and for UTF-8 that is declared
/// wrongly.
fn escape_second_bytes(charset: &[u8], json: &[u8]) -> Option<String> {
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
