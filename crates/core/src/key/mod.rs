//! Which keys are valid: their syntax, characters and length, and the errors for invalid keys.
//!
//! The draft (draft-ietf-httpapi-idempotency-key-header-06 §2.1) wants a Structured Field String in
//! quotes (RFC 9651 §3.3.3), but most providers document bare keys. `"abc"` and `abc` are one key.
//! Otherwise a client library that is upgraded between two attempts would pay twice.
//!
//! An invalid header is an error. RFC 9651 §4.2 lets servers ignore it, but then it would run
//! unguarded.

mod accident;
pub mod identity;

use std::fmt;

pub(crate) use accident::placeholder;
pub use accident::template;

/// The longest key that a rule may allow, in bytes: the length that RFC 9651 §3.3.3 asks
/// parsers to support.
pub const KEY_LENGTH_MAX_BYTES: usize = 1024;

/// A client's key, unescaped and without its quotes: 1 to [`KEY_LENGTH_MAX_BYTES`] bytes of
/// printable ASCII. Case counts.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Key(String);

impl Key {
    /// The key's text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// Prints only the key's length. Keys name other people's payments, so they stay out of logs.
impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Key({} bytes)", self.0.len())
    }
}

/// How strictly a rule reads keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum KeySyntax {
    /// The key must be in quotes, as the IETF draft asks (a Structured Field String).
    Strict,
    /// The key is printable ASCII, with or without quotes: `"a"` and `a` are the same key, and
    /// invalid quotes are an error.
    #[default]
    Lenient,
    /// The key is printable ASCII, and any quotes are part of the key.
    Opaque,
    /// Quotes are optional as with `lenient`, but invalid quotes become part of the key.
    Any,
}

/// Why a header or field does not have a valid idempotency key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// The key's header appears more than once, which is invalid even with equal values (RFC 9651 §4.2).
    /// Or several of the rule's headers have different keys.
    #[error("the request has {0} of these headers. Send one")]
    SeveralLines(usize),
    /// The value is empty, or is only a pair of quotes.
    #[error("the key is empty")]
    Empty,
    /// The key is longer than the rule allows.
    #[error("the key has {length} bytes; at most {max} are allowed")]
    TooLong {
        /// The key's length in bytes.
        length: usize,
        /// The rule's limit in bytes.
        max: usize,
    },
    /// The key is not a valid quoted string (a Structured Field String, RFC 9651).
    #[error("write the key in double quotes, with ASCII characters only")]
    NotAString,
    /// A byte that keys may not have.
    #[error("byte {position} of the key is {byte:#04x}. Use only printable ASCII characters")]
    NotAscii {
        /// The invalid byte's position in the key, counted from 1.
        position: usize,
        /// The first byte that is not printable ASCII.
        byte: u8,
    },
    /// A value such as `undefined`, which a program sends if it has failed to make a key.
    #[error(
        "`{0}` is a placeholder, which different operations would share. Make a unique key for \
         each operation, such as a UUID"
    )]
    Placeholder(&'static str),
    /// The field of the body or the query cannot be read.
    #[error("{0}")]
    Field(#[from] FieldError),
}

/// Why a field of the body or the query is not read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FieldError {
    /// The body is not what its content type says, or the field is no text.
    #[error("the body is invalid, or the field is neither a string nor a number")]
    Invalid,
    /// The body repeats the field, and servers could read either value.
    #[error("the body has this field more than once. Send it once")]
    Twice,
    /// The query repeats the parameter, and servers could read either value.
    #[error("the query has this parameter more than once. Send it once")]
    TwiceInQuery,
    /// The cookie has several values, and servers could read any of them.
    #[error("the request has this cookie with several values. Send one")]
    TwiceInCookies,
    /// The body is not what its content type says, so it may have a key that only the service finds.
    #[error("the body is not valid JSON, a valid form or valid multipart. Correct the body")]
    Malformed,
    /// The field has a byte that is invalid in the body's charset.
    #[error(
        "the field has a byte that is invalid in the body's charset. Send UTF-8, or name your \
         charset in `Content-Type`"
    )]
    NotText,
    /// The filter cannot decompress the body.
    #[error(
        "the body is damaged, or is compressed with something else than gzip or deflate. Send it \
         uncompressed"
    )]
    Compressed,
    /// The decompressed body exceeds the filter's size limit.
    #[error("the body has more than 4 MiB after decompression. Send it uncompressed")]
    TooLarge,
}

/// Parses the idempotency key from the values of its header's lines.
///
/// `Ok(None)` only where there is no line at all. `length_max` is in bytes of the key itself,
/// without quotes and escapes.
///
/// # Errors
/// If the field exists, but is not one valid key.
pub fn parse(
    lines: &[&[u8]],
    syntax: KeySyntax,
    length_max: usize,
) -> Result<Option<Key>, KeyError> {
    let value = match lines {
        [] => return Ok(None),
        [line] => line.trim_ascii(),
        several => return Err(KeyError::SeveralLines(several.len())),
    };
    if value.is_empty() {
        return Err(KeyError::Empty);
    }

    let text = printable(value)?;
    let text = match (syntax, value.first()) {
        (KeySyntax::Strict, _) | (KeySyntax::Lenient, Some(b'"')) => structured_string(value)?,
        (KeySyntax::Any, Some(b'"')) => structured_string(value).or_else(|_| bare(text))?,
        (KeySyntax::Lenient | KeySyntax::Any, _) => bare(text)?,
        (KeySyntax::Opaque, _) => text,
    };
    checked(text, length_max).map(Some)
}

/// Makes a key of `text`, unless it is empty, too long, or a placeholder such as `undefined`.
pub(crate) fn checked(text: String, length_max: usize) -> Result<Key, KeyError> {
    if text.is_empty() {
        return Err(KeyError::Empty);
    }
    if let Some(placeholder) = accident::placeholder(&text) {
        return Err(KeyError::Placeholder(placeholder));
    }
    if text.len() > length_max {
        return Err(KeyError::TooLong { length: text.len(), max: length_max });
    }
    Ok(Key(text))
}

/// Parses a Structured Field String (RFC 9651 §4.2.5). Its parameters are ignored: they are not part of the key.
fn structured_string(value: &[u8]) -> Result<String, KeyError> {
    let item: sfv::Item =
        sfv::Parser::new(value).parse().map_err(|_: sfv::Error| KeyError::NotAString)?;
    match item.bare_item {
        sfv::BareItem::String(text) => Ok(text.as_str().to_owned()),
        sfv::BareItem::Boolean(_)
        | sfv::BareItem::ByteSequence(_)
        | sfv::BareItem::Date(_)
        | sfv::BareItem::Decimal(_)
        | sfv::BareItem::DisplayString(_)
        | sfv::BareItem::Integer(_)
        | sfv::BareItem::Token(_) => Err(KeyError::NotAString),
    }
}

/// Accepts a key without quotes, unless it is a repeated header that a proxy has joined: `k, k`.
fn bare(text: String) -> Result<String, KeyError> {
    match accident::joined_lines(&text) {
        Some(lines) => Err(KeyError::SeveralLines(lines)),
        None => Ok(text),
    }
}

pub(crate) fn printable(value: &[u8]) -> Result<String, KeyError> {
    match value.iter().zip(1..).find(|(byte, _)| !matches!(byte, b' '..=b'~')) {
        Some((&byte, position)) => Err(KeyError::NotAscii { position, byte }),
        None => Ok(String::from_utf8(value.to_vec()).unwrap_or_default()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lenient(line: &[u8]) -> Result<Option<String>, KeyError> {
        parse(&[line], KeySyntax::Lenient, 255).map(|key| key.map(|key| key.as_str().to_owned()))
    }

    fn strict(line: &[u8]) -> Result<Option<String>, KeyError> {
        parse(&[line], KeySyntax::Strict, 255).map(|key| key.map(|key| key.as_str().to_owned()))
    }

    #[test]
    fn quoted_and_bare_spellings_are_one_key() {
        let uuid = "8e03978e-40d5-43e8-bc93-6894a57f9324";
        assert_eq!(lenient(uuid.as_bytes()), Ok(Some(uuid.to_owned())));
        assert_eq!(lenient(format!("\"{uuid}\"").as_bytes()), Ok(Some(uuid.to_owned())));
        assert_eq!(strict(format!("\"{uuid}\"").as_bytes()), Ok(Some(uuid.to_owned())));
        assert_eq!(lenient(b"  abc\t"), Ok(Some("abc".to_owned())));
    }

    #[test]
    fn a_quoted_key_is_unescaped_and_its_parameters_are_ignored() {
        assert_eq!(lenient(br#""a\"b\\c";v=1"#), Ok(Some("a\"b\\c".to_owned())));
    }

    #[test]
    fn a_missing_header_is_no_key_but_an_empty_header_is_an_error() {
        assert_eq!(parse(&[], KeySyntax::Lenient, 255), Ok(None));
        assert_eq!(lenient(b""), Err(KeyError::Empty));
        assert_eq!(lenient(b"\"\""), Err(KeyError::Empty));
        assert_eq!(strict(b" "), Err(KeyError::Empty));
    }

    #[test]
    fn two_key_headers_are_an_error_even_if_they_would_join_to_a_valid_key() {
        let lines: [&[u8]; 2] = [b"\"foo", b"bar\""];
        assert_eq!(parse(&lines, KeySyntax::Lenient, 255), Err(KeyError::SeveralLines(2)));
        let equal: [&[u8]; 2] = [b"abc", b"abc"];
        assert_eq!(parse(&equal, KeySyntax::Lenient, 255), Err(KeyError::SeveralLines(2)));
    }

    #[test]
    fn the_key_length_limit_does_not_count_quotes() {
        let long = "k".repeat(255);
        assert_eq!(lenient(format!("\"{long}\"").as_bytes()), Ok(Some(long.clone())));
        let longer = "k".repeat(256);
        let error = Err(KeyError::TooLong { length: 256, max: 255 });
        assert_eq!(lenient(longer.as_bytes()), error);
    }

    #[test]
    fn strict_key_syntax_accepts_only_a_quoted_string() {
        for line in ["8e03978e-40d5", "token", "12", "?1", ":aGk=:", "\"a\", \"b\"", "(\"a\")"] {
            assert_eq!(strict(line.as_bytes()), Err(KeyError::NotAString), "{line}");
        }
    }

    #[test]
    fn lenient_key_syntax_rejects_unprintable_bytes_and_unclosed_quotes() {
        for byte in [0, b'\t', 0x7f, 0xc3, 0xff] {
            let error = Err(KeyError::NotAscii { position: 2, byte });
            assert_eq!(lenient(&[b'a', byte, b'b']), error);
            assert_eq!(lenient(&[b'"', byte, b'"']), error);
        }
        assert_eq!(lenient(b"\"open"), Err(KeyError::NotAString));
    }

    #[test]
    fn opaque_keys_are_taken_as_they_are() {
        let opaque = |line: &[u8]| {
            let key = parse(&[line], KeySyntax::Opaque, 255);
            key.map(|key| key.map(|key| key.as_str().to_owned()))
        };
        for key in ["a b", "key,with,commas", "k\"q", "{\"o\":1}", "~!@#$%^&*()", "\"quoted\""] {
            assert_eq!(opaque(key.as_bytes()), Ok(Some(key.to_owned())));
        }
        assert_eq!(opaque(b"caf\xc3\xa9"), Err(KeyError::NotAscii { position: 4, byte: 0xc3 }));
    }

    #[test]
    fn a_key_in_template_brackets_is_valid_with_a_value_but_not_with_an_unfilled_variable() {
        for key in ["{{order-17}}", "${order_17}", "#{pi_3Nx}", "$(order-abc)", "{{KxQpZrTw}}"] {
            assert_eq!(lenient(key.as_bytes()), Ok(Some(key.to_owned())));
        }
        let names = ["{{$guid}}", "${uuidv4()}", "#{order.id}", "{{ uuid4 }}", "{{orderId}}"];
        for key in names.into_iter().chain(["$(uuidgen)", "$(openssl rand -hex 16)", "undefined"]) {
            assert!(matches!(lenient(key.as_bytes()), Err(KeyError::Placeholder(_))), "{key}");
        }
    }

    #[test]
    fn keys_are_case_sensitive() {
        assert_ne!(lenient(b"Abc"), lenient(b"abc"));
    }

    #[test]
    fn debug_output_hides_the_key() {
        let key = parse(&[b"secret-key"], KeySyntax::Lenient, 255).unwrap().unwrap();
        assert!(!format!("{key:?}").contains("secret"));
    }
}
