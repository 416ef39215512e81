//! Version 0.6.0 has stored keys, orders and labels as the client spelled its cookie. So the gateway
//! gives the server a cookie's other spellings, as previous names under which to look for the record.

use percent_encoding::percent_encode;

use crate::config::{Part, Rule};
use crate::fingerprint::cookie_values;
use crate::request::find_key::{ESCAPED, Request, Spelling};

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
