//! Shortens the path of an unguarded request for statistics and logs, which must not have its ids
//! and secrets. Only segments that read like words stay.

pub use latchkey_basics::path::is_words;

/// Beyond this length, further segments are left out.
pub(super) const BYTES_MAX: usize = 80;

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
