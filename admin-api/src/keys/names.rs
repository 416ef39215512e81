//! Parses how operators refer to a key: by its `Idempotency-Key` value, or by its identity (its
//! digest in the store).

use latchkey_api::problem::Code;
use latchkey_core::key::identity::Identity;
use latchkey_core::key::{Key, KeySyntax, parse};

use crate::http::problem::ApiError;

/// The longest text, in characters: as long as keys can be.
pub(super) const TEXT_MAX: usize = 1024;

/// The identity that a path names.
pub(crate) fn identity(text: &str) -> Result<Identity, ApiError> {
    Identity::from_hex(text).ok_or_else(|| {
        ApiError::new(Code::BadRequest, "An identity has 64 hexadecimal digits.".to_owned())
    })
}

/// Reads a key as the gateway does. One that clients have to quote may also come without quotes,
/// as it is shown.
pub(super) fn read_key(text: &str) -> Option<Key> {
    let read = |text: &str| parse(&[text.as_bytes()], KeySyntax::Lenient, TEXT_MAX).ok().flatten();
    let quoted = || format!("\"{}\"", text.replace('\\', r"\\").replace('"', "\\\""));
    read(text).or_else(|| read(&quoted()))
}
