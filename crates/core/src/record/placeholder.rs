//! A *placeholder* is what the store has under a key's name instead of a record, such as a pointer
//! to where the record is. It keeps a gateway that looks under that name from taking the key for
//! new, and running its request.

use crate::key::identity::Identity;
use crate::record::Record;
use crate::record::order::OrderDigest;
use crate::time::StoreTime;

/// The value under a key's storage name: a record, or a placeholder such as a pointer to the
/// record.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "nearly all are records")]
pub enum Stored {
    /// The key's record.
    Record(Record),
    /// A placeholder instead of a record, such as a pointer to where the key's record is stored.
    Mark(Placeholder),
}

/// Reserves one of a key's storage names for a time, for example as a pointer to the key's record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Placeholder {
    /// When this placeholder expires.
    pub until: StoreTime,
    /// Why the store has this placeholder instead of a record.
    pub kind: PlaceholderKind,
}

/// Why a key's storage name holds a placeholder, such as a pointer, instead of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PlaceholderKind {
    /// The key's record belongs under this other name in the store.
    Moved(Identity),
    /// The key belongs to an order.
    Order {
        /// The order's digest.
        digest: OrderDigest,
        /// The storage name of the order's record.
        identity: Identity,
    },
    /// The key's request has passed in observe mode. Nothing writes this kind, and
    /// [`Placeholder::record`] converts it.
    Observed {
        /// The gateway's namespace. The gateway sent only the key's digest, so a server cannot
        /// check that the key is in this namespace.
        namespace: String,
        /// The keyed digest of the request.
        fingerprint: Vec<u8>,
        /// The HTTP status of the request's final response. `None` if the result is unknown.
        status: Option<u16>,
    },
}

impl Placeholder {
    /// Whether this placeholder for a key's record has not expired, and applies to a key in
    /// `namespace`.
    #[must_use]
    pub fn counts(&self, namespace: &str, now: StoreTime) -> bool {
        if let PlaceholderKind::Observed { namespace: observed_in, .. } = &self.kind
            && observed_in != namespace
        {
            return false;
        }
        now <= self.until
    }
}

impl Stored {
    /// The stored record, or `None` if the store holds only a placeholder, such as a pointer to the
    /// record.
    #[must_use]
    pub fn record(self) -> Option<Record> {
        if let Self::Record(record) = self { Some(record) } else { None }
    }
}
