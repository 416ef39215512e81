//! Tells the words in a request's path from its ids and secrets.

const SEGMENT_BYTES_MAX: usize = 32;

/// A longer run of letters could be a secret.
const WORD_LETTERS_MAX: u8 = 15;

/// More consonants in a row look like random letters.
const CONSONANTS_IN_A_ROW_MAX: u8 = 4;

/// Whether a segment of a path reads like words, and not like an id or a secret.
#[must_use]
pub fn is_words(segment: &[u8]) -> bool {
    if segment.len() > SEGMENT_BYTES_MAX {
        return false;
    }

    // The letters of the current word, and the consonants in a row at its end.
    let mut letters = 0;
    let mut consonants = 0;
    let mut previous = b'/';
    for &byte in segment {
        (letters, consonants) = match byte {
            b'a' | b'e' | b'i' | b'o' | b'u' | b'y' => (letters + 1, 0),
            b'a'..=b'z' => (letters + 1, consonants + 1),
            // A capital begins a word, as in `createPayment`. After only one or two letters, as in
            // `aXbQ`, it suggests a random id.
            b'A'..=b'Z' if letters == 0 || letters >= 3 => (1, 0),
            // A version, as in `v2`.
            b'0'..=b'9' if letters == 1 && matches!(previous, b'v' | b'V') => (0, 0),
            b'-' | b'_' | b'.' => (0, 0),
            _ => return false,
        };
        if letters > WORD_LETTERS_MAX || consonants > CONSONANTS_IN_A_ROW_MAX {
            return false;
        }
        previous = byte;
    }
    true
}
