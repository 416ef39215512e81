//! Lower-case hexadecimal, for ids and digests that people read.

use base16ct::{lower, mixed};

/// `bytes` in lower-case hexadecimal.
#[must_use]
pub fn encode(bytes: &[u8]) -> String {
    lower::encode_string(bytes)
}

/// Decodes hexadecimal in upper or lower case. `None` if it is invalid.
#[must_use]
pub fn decode(text: &str) -> Option<Vec<u8>> {
    mixed::decode_vec(text).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hex_round_trips_and_invalid_text_is_rejected() {
        assert_eq!(encode(&[0, 255, 16]), "00ff10");
        assert_eq!(decode("00FF10"), Some(vec![0, 255, 16]));
        assert_eq!(decode("0"), None);
        assert_eq!(decode("zz"), None);
        assert_eq!(decode("é"), None);
    }
}
