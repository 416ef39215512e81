//! Why a server tells a gateway to claim again, as when a changed rule gives a stored key another
//! name.
//!
//! A *claim* asks for the right to run a request. A key's *name*, or *identity*, is the digest
//! under which its record is stored.

use crate::record::subject::OrderDigest;

/// How a gateway must change its claim to reach the key's record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Detour {
    /// The record is stored under one of the key's earlier identities, at this index in
    /// [`super::Claim::previous`].
    Name(usize),
    /// Claim again with the host spelled as in the record's [`crate::record::Subject::host`].
    Host(String),
    /// Claim again with the first format of fingerprints, which the record may
    /// have.
    FirstFraming,
    /// Claim in full, with all that a [brief](super::Claim::is_brief) claim lacks.
    InFull,
    /// The key belongs to the order with this digest. `None` means that the key has a record of its
    /// own, from before the rule had `once_per`.
    Order(Option<OrderDigest>),
    /// The order's record is stored under an identity from the rule's earlier settings. Unless the
    /// setting `orders` names a group of rules that share orders, the record may be another rule's,
    /// which only the gateway can tell.
    OrderName {
        /// The index in [`super::Claim::previous`] of the earlier identity under which the order is
        /// stored.
        index: usize,
        /// The rule's name, as stored in the order's record ([`crate::record::Subject::rule`]).
        rule: String,
        /// The request's method and path, as stored in the order's record
        /// ([`crate::record::Subject::request`]).
        request: String,
    },
}
