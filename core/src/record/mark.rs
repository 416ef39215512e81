//! Marks: placeholders that are stored instead of a record, so that no request runs under that name.

use crate::key::identity::Identity;
use crate::record::Record;
use crate::record::order::OrderDigest;
use crate::time::StoreTime;

/// The value that the store has under a key's name.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "nearly all are records")]
pub enum Stored {
    /// The key's record.
    Record(Record),
    /// A placeholder instead of a record.
    Mark(Mark),
}

/// A placeholder that reserves one of a key's names in the store until it expires.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mark {
    /// When the placeholder expires.
    pub until: StoreTime,
    /// Why the store has this placeholder instead of a record.
    pub kind: MarkKind,
}

/// Why a name in the store has a placeholder instead of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MarkKind {
    /// The key's record belongs under this other name in the store.
    Moved(Identity),
    /// The key belongs to an order.
    Order {
        /// The order's digest.
        digest: OrderDigest,
        /// The name of the order's record.
        identity: Identity,
    },
    /// A version up to 0.5.0 has let the request pass in observe mode. See [`crate::transition::observed::deprecated`].
    Observed {
        /// The gateway's namespace. The gateway sent only the key's digest, so a server cannot check that the key is in
        /// this namespace.
        namespace: String,
        /// The keyed digest of the request.
        fingerprint: Vec<u8>,
        /// The final status. `None` if the result is unknown.
        status: Option<u16>,
    },
}

impl Mark {
    /// Whether the placeholder has not expired, and applies to a key in `namespace`.
    #[must_use]
    pub fn counts(&self, namespace: &str, now: StoreTime) -> bool {
        let is_foreign =
            matches!(&self.kind, MarkKind::Observed { namespace: its, .. } if its != namespace);
        now <= self.until && !is_foreign
    }
}

impl Stored {
    /// The record, or `None` for a placeholder.
    #[must_use]
    pub fn record(self) -> Option<Record> {
        if let Self::Record(record) = self { Some(record) } else { None }
    }
}
