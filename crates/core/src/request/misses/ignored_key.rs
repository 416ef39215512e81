//! Finds a request that asks for protection with a key, which its rule ignores: the request has
//! another method, or has its key in another header.

use super::{CHANGING, Reason, first_header};
use crate::config::Rule;
use crate::request::headers::ours;
use crate::wire::TEXT_BYTES_MAX;

/// The headers in which clients commonly send a key.
const USUAL_KEY_HEADERS: [&str; 2] = [ours::KEY, "x-idempotency-key"];

/// The values with which a rule would guard a request whose key it has ignored. At least one of
/// them is not empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct IgnoredKey {
    /// The new `match.methods`, with spaces between them. Empty if the rule has the method.
    pub methods: String,
    /// The new `key.also`, with spaces between them. Empty if the rule reads the key's header.
    pub also: String,
}

impl IgnoredKey {
    /// The most values for one rule: for each method or none, and for each header or none.
    pub const KINDS_MAX: usize = (CHANGING.len() + 1) * (USUAL_KEY_HEADERS.len() + 1);

    /// For a request with this changing `method`, which has missed `rule` for the `reason` `Method`
    /// or `NoKey`. `None` if it has no key, or if the rule takes no keys from clients' headers.
    pub(super) fn of<T: AsRef<[u8]>>(
        rule: &Rule,
        reason: Reason,
        method: &str,
        headers: &[(T, T)],
    ) -> Option<Self> {
        let own_headers = &rule.key.headers;
        if own_headers.is_empty() || rule.is_for_events() {
            return None;
        }

        let mut needed = Self::default();
        // A request with the rule's method has missed it because its own headers have no key.
        let has_own_key = reason == Reason::Method
            && own_headers.iter().any(|name| first_header(headers, name).is_some());
        if !has_own_key {
            let is_unread = |sent: &&str| own_headers.iter().all(|own| own != sent);
            let sent = usual_key_header(headers).filter(is_unread)?;
            // The first of the rule's headers is `key.header`.
            let also = own_headers.iter().skip(1).map(String::as_str).chain([sent]);
            needed.also = also.collect::<Vec<_>>().join(" ");
        }
        if reason == Reason::Method && !rule.matches.lists_keyed_method(method.as_bytes()) {
            needed.methods = format!("{} {method}", rule.matches.methods.join(" "));
        }

        // A server refuses a whole report if one of its texts is too long.
        let fits_report = needed.methods.len().max(needed.also.len()) <= TEXT_BYTES_MAX;
        (fits_report && needed != Self::default()).then_some(needed)
    }
}

/// The first of the usual key headers in the request. A rule needs to read only one of them.
#[must_use]
pub fn usual_key_header<T: AsRef<[u8]>>(headers: &[(T, T)]) -> Option<&'static str> {
    headers.iter().find_map(|(name, _)| {
        USUAL_KEY_HEADERS.into_iter().find(|usual| usual.as_bytes() == name.as_ref())
    })
}
