//! The spellings of a cookie's value. Express and PHP read `a%3Ab` and `a:b` as one value.
//!
//! Version 0.6.0 has stored keys, orders and labels as the client spelled them. So the two usual spellings are still
//! stored as they are, and a claim has the other spellings as previous names.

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
    pub(super) fn of(self, sent: &[u8]) -> Vec<u8> {
        if self == Self::Sent || self != Self::Escaped && !sent.contains(&b'%') {
            return sent.to_vec();
        }
        let plain: Vec<_> = percent_decode(sent).collect();
        let escaped = percent_encode(&plain, ESCAPED).to_string().into_bytes();
        if self == Self::Escaped || self == Self::Preferred && escaped == sent {
            escaped
        } else {
            plain
        }
    }
}

impl<T: AsRef<[u8]>> Request<'_, T> {
    /// The further spellings under which the request's key, order or label may be stored. Usually there are none.
    #[must_use]
    pub fn other_spellings(&self, rule: &Rule) -> &'static [Spelling] {
        let has_escapes = |part: &Part| {
            let Part::Cookie(name) = part else { return false };
            cookie_values(self.lines("cookie"), name).into_iter().any(|sent| {
                percent_encode(sent, ESCAPED).next().is_some_and(|start| start.as_bytes() != sent)
            })
        };
        let orders = rule.once_per.iter().chain(rule.previous.iter().flat_map(|old| &old.once_per));
        let mut lists = rule
            .keys()
            .flat_map(|key| &key.forms)
            .chain(orders.map(|order| &order.parts))
            .chain([&rule.label]);
        // A session is always named without escapes.
        if !rule.key.is_session && lists.any(|parts| parts.iter().any(has_escapes)) {
            &[Spelling::Plain, Spelling::Escaped, Spelling::Sent]
        } else {
            &[]
        }
    }
}
