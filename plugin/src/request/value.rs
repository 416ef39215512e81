//! Header values as text. They can have any bytes above ASCII (RFC 9110 §5.5), as a cookie in
//! Latin-1 has.
//!
//! UTF-8 stays as it is. Other values get one character for each byte, and a final NUL. So
//! different values have different fingerprints, and the service gets the client's bytes.

use std::borrow::Cow;

/// Appended to the text form of a header value that was not UTF-8. No valid header value contains
/// NUL.
pub(super) const MARK: char = '\0';

/// Converts a header value to its text form.
pub(super) fn text(value: Vec<u8>) -> String {
    match String::from_utf8(value) {
        // Escape this too, or `bytes` would take its last character for the mark.
        Ok(text) if text.ends_with(MARK) => escape(text.as_bytes()),
        Ok(text) => text,
        Err(error) => escape(error.as_bytes()),
    }
}

fn escape(bytes: &[u8]) -> String {
    bytes.iter().copied().map(char::from).chain([MARK]).collect()
}

/// Converts a header value from its text form back to the bytes that the client sent.
pub(crate) fn bytes(text: &str) -> Cow<'_, [u8]> {
    match text.strip_suffix(MARK) {
        Some(text) => text.chars().filter_map(|character| u8::try_from(character).ok()).collect(),
        None => text.as_bytes().into(),
    }
}

#[cfg(test)]
mod tests {
    use super::{bytes, text};

    #[test]
    fn any_header_value_survives_the_round_trip_through_text() {
        for value in (0..=u16::MAX).map(u16::to_be_bytes) {
            assert_eq!(*bytes(&text(value.to_vec())), value);
        }
        assert_eq!(text("café".into()), "café");
    }
}
