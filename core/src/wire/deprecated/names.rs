//! Names that programs for 0.6.0 use.

use crate::record::placeholder::Placeholder;
use crate::wire::stored::{encode_placeholder, is_placeholder};

/// The name of [`encode_placeholder`] up to 0.6.0.
#[deprecated = "use `encode_placeholder`"]
#[must_use]
pub fn encode_mark(mark: Placeholder) -> Vec<u8> {
    encode_placeholder(mark)
}

/// The name of [`is_placeholder`] up to 0.6.0.
#[deprecated = "use `is_placeholder`"]
#[must_use]
pub const fn is_mark(bytes: &[u8]) -> bool {
    is_placeholder(bytes)
}
