//! The spellings of a cookie's value. Express and PHP read `a%3Ab` and `a:b` as one value.
//!
//! Version 0.6.0 has stored keys, orders and labels as the client spelled them. Those records must
//! still be found. So a value that comes plain, or with the usual escapes, is still stored as it
//! was sent. The gateway also gives the server the other spellings, as previous names under which
//! to look for the record.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode, percent_encode};

use super::Request;
use crate::config::{Part, Rule};
use crate::fingerprint::cookie_values;

/// What `encodeURIComponent` escapes.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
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

impl<T: AsRef<[u8]>> Request<'_, T> {
    /// The further spellings under which the request's key, order or label may be stored. Usually
    /// there are none.
    #[must_use]
    pub fn other_spellings(&self, rule: &Rule) -> &'static [Spelling] {
        // A session is always named without escapes.
        if rule.key.is_session {
            return &[];
        }

        let key_parts = rule.keys().flat_map(|key| &key.forms);
        let previous_orders = rule.previous.iter().flat_map(|previous| &previous.once_per);
        let order_parts = rule.once_per.iter().chain(previous_orders).map(|order| &order.parts);
        let mut lists = key_parts.chain(order_parts).chain([&rule.label]);

        if lists.any(|parts| parts.iter().any(|part| self.has_several_spellings(part))) {
            &[Spelling::Plain, Spelling::Escaped, Spelling::Sent]
        } else {
            &[]
        }
    }

    /// Whether `part` is a cookie with a value that escaping would change.
    fn has_several_spellings(&self, part: &Part) -> bool {
        let Part::Cookie(name) = part else { return false };
        cookie_values(self.lines("cookie"), name).into_iter().any(needs_escapes)
    }
}

fn needs_escapes(value: &[u8]) -> bool {
    // The encoder's first chunk is the whole value if nothing needs an escape.
    percent_encode(value, ESCAPED).next().is_some_and(|chunk| chunk.as_bytes() != value)
}
