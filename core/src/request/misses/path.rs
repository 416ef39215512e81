//! Shortens the path of an unguarded request for statistics and logs, which must not have its ids
//! and secrets. Only segments that read like words stay.

/// Beyond this length, further segments are left out.
pub(super) const BYTES_MAX: usize = 80;

const SEGMENT_BYTES_MAX: usize = 32;

/// A longer run of letters could be a secret.
const WORD_LETTERS_MAX: u8 = 15;

/// More consonants in a row look like random letters.
const CONSONANTS_IN_A_ROW_MAX: u8 = 4;

/// Appends `path`, with `{id}` for each segment that is not words: `/v2/orders/{id}/pay`.
pub(super) fn push_without_ids(path: &[u8], text: &mut String) {
    for segment in path.split(|byte| *byte == b'/').skip(1) {
        if text.len() > BYTES_MAX {
            text.push_str("/...");
            return;
        }

        text.push('/');
        if is_words(segment)
            && let Ok(words) = std::str::from_utf8(segment)
        {
            text.push_str(words);
        } else {
            text.push_str("{id}");
        }
    }
}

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
