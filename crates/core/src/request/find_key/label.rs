//! Finds a request's label: the name by which operators search for it, such as an order number.

use super::{Request, Spelling, escaped_byte};
use crate::config::Part;
use crate::fingerprint::MASK;

/// The longest label (a searchable name such as an order number), in bytes.
const LABEL_BYTES_MAX: usize = 128;

impl<T: AsRef<[u8]>> Request<'_, T> {
    /// The request's searchable label, such as an order number: the first of `parts` that has a
    /// value, as one line. A label never makes a request invalid.
    #[must_use]
    pub fn label(&self, parts: &[Part]) -> String {
        self.label_as(parts, one_line)
    }

    /// The request's searchable label: the first of `parts` that has a value, formatted by `show`.
    pub fn label_as(&self, parts: &[Part], show: impl Fn(&[u8]) -> String) -> String {
        self.label_spelled(parts, Spelling::Preferred, show)
    }

    /// [`Self::label_as`], with this `spelling` of cookies.
    pub fn label_spelled(
        &self,
        parts: &[Part],
        spelling: Spelling,
        show: impl Fn(&[u8]) -> String,
    ) -> String {
        for part in parts {
            // Only a body field has a path. For any other part, this reads nothing.
            let field = self.with_body(|body| body.read(part.path().as_slice()).values.pop());
            let field = field.unwrap_or_default();
            let Some(Ok(value)) = self.value(part, &field, self.body, spelling) else { continue };

            let label = show(&value);
            if !label.is_empty() {
                return label;
            }
        }
        String::new()
    }
}

/// Whether a stored `label` may be cut or masked, and so not be what its request had.
#[must_use]
pub fn may_be_altered(label: &str) -> bool {
    label.len() > LABEL_BYTES_MAX - char::MAX_LEN_UTF8 || label.contains(MASK)
}

/// `value` as one trimmed line of text, cut to the length limit of labels.
pub(super) fn one_line(value: &[u8]) -> String {
    let value = value.trim_ascii();
    // Cut twice: roughly, to bound the work, and below at a character's boundary.
    let value = value.get(..2 * LABEL_BYTES_MAX).unwrap_or(value);

    // Escape invalid bytes, so that `M%FCller` and `M%F6ller` in a query stay two labels.
    let mut text = String::with_capacity(value.len());
    for chunk in value.utf8_chunks() {
        text += &chunk.valid().replace(char::is_control, " ");
        text.extend(chunk.invalid().iter().copied().map(escaped_byte));
    }
    text.truncate(text.floor_char_boundary(LABEL_BYTES_MAX));
    text.trim().to_owned()
}
