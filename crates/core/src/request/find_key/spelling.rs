//! The spellings of a cookie's value. Express and PHP read `a%3Ab` and `a:b` as one value.
//!
//! A value that comes plain, or with the usual escapes, is stored as it was sent. A claim also has
//! the [other spellings](super::Request::other_spellings).

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode, percent_encode};

/// What `encodeURIComponent` escapes.
pub(in crate::request) const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'!')
    .remove(b'~')
    .remove(b'*')
    .remove(b'\'')
    .remove(b'(')
    .remove(b')');

/// How a cookie's value is written in the name of a key, an order or a label.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Spelling {
    /// For a new record: `Escaped` if the client has sent that, and otherwise `Plain`.
    Preferred,
    /// Without escapes.
    Plain,
    /// With the escapes of `encodeURIComponent`.
    Escaped,
    /// As the client has sent it.
    Sent,
}

impl Spelling {
    /// The cookie value that the client has `sent`, in this spelling.
    pub(super) fn of(self, sent: &[u8]) -> Vec<u8> {
        let stays_as_sent = match self {
            Self::Sent => true,
            Self::Preferred | Self::Plain => !sent.contains(&b'%'),
            Self::Escaped => false,
        };
        if stays_as_sent {
            return sent.to_vec();
        }

        let plain: Vec<_> = percent_decode(sent).collect();
        let escaped = percent_encode(&plain, ESCAPED).to_string().into_bytes();
        match self {
            Self::Escaped => escaped,
            Self::Preferred if escaped == sent => escaped,
            Self::Preferred | Self::Plain | Self::Sent => plain,
        }
    }
}
