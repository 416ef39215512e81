//! The storage name under which a key's record is kept.
//!
//! It is the SHA-256 of namespace, client, key and scope. If a rule builds its key from several
//! request parts, all but the last count as the scope. An order's storage name is made of
//! namespace, client and the order's digest.

use sha2::{Digest, Sha256};

use crate::hex;
use crate::key::Key;

/// The name of one client's key: SHA-256 over the length-framed namespace, client and raw key.
///
/// The client is part of it, so that one client can never see another's response. Method, path and
/// body are not: the same key on another request is a mistake to report, not a new operation, and
/// they are in the fingerprint. A rule can make a key belong to one endpoint, as some APIs do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Identity(pub [u8; 32]);

impl Identity {
    /// The identity of `client`'s `key` in `namespace`.
    #[must_use]
    pub fn new(namespace: &str, client: &str, key: &Key) -> Self {
        Self(framed_digest([namespace, client, key.as_str()].map(str::as_bytes)))
    }

    /// The identity digest in hexadecimal, as operators see it.
    #[must_use]
    pub fn to_hex(&self) -> String {
        hex::encode(&self.0)
    }

    /// Parses 64 hexadecimal digits. `None` for any other text.
    #[must_use]
    pub fn from_hex(text: &str) -> Option<Self> {
        hex::decode(text)?.try_into().ok().map(Self)
    }
}

/// SHA-256 over length-prefixed `parts`, so that different lists never give the same input.
pub fn framed_digest<'a>(parts: impl IntoIterator<Item = &'a [u8]>) -> [u8; 32] {
    let mut hash = Sha256::new();
    for part in parts {
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    hash.finalize().into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::{KeySyntax, parse};

    fn key(text: &str) -> Key {
        parse(&[text.as_bytes()], KeySyntax::Lenient, 255).unwrap().unwrap()
    }

    #[test]
    fn a_keys_identity_covers_each_input_and_the_boundaries_between_them() {
        let base = Identity::new("prod", "acme", &key("k1"));
        assert_eq!(base, Identity::new("prod", "acme", &key("\"k1\"")));
        assert_ne!(base, Identity::new("prod", "acme", &key("k2")));
        assert_ne!(base, Identity::new("prod", "acm", &key("ek1")));
        assert_ne!(base, Identity::new("proda", "cme", &key("k1")));
    }

    #[test]
    fn a_keys_identity_digest_round_trips_through_hex() {
        let identity = Identity::new("prod", "acme", &key("k1"));
        assert_eq!(Identity::from_hex(&identity.to_hex()), Some(identity));
        assert_eq!(Identity::from_hex("ab"), None);
    }
}
