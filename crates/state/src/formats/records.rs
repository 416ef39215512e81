//! Reads a key's stored value: its record, or a placeholder, such as a pointer to where the record
//! is.

use latchkey_core::record::Record;
use latchkey_core::record::placeholder::Stored;
use latchkey_core::wire::decode_stored;

use crate::{Kept, Name, StoreError, Value, Version};

/// A key's record, and the version that a compare-and-swap must expect to replace it.
#[derive(Clone, Debug)]
pub(crate) struct VersionedRecord {
    pub(crate) version: Version,
    pub(crate) record: Record,
}

impl VersionedRecord {
    /// Decodes a key's record. `None` if the value is a pointer to another entry, or is unreadable.
    pub(crate) fn read(name: &Name, value: &Value) -> Option<Self> {
        Some(Self { version: value.version, record: read_record(name, value)? })
    }
}

/// Decodes a key's record or a pointer to another entry, and logs an error if the value is
/// unreadable.
pub(crate) fn read(name: &Name, value: &Value) -> Result<Stored, StoreError> {
    decode_stored(&value.bytes).map_err(|error| {
        tracing::error!(identity = ?name, %error, "unreadable record");
        StoreError::Unreadable(error.to_string())
    })
}

/// Decodes a key's record. `None` if the value is a pointer to another entry, or is unreadable.
pub(crate) fn read_record(name: &Name, value: &Value) -> Option<Record> {
    read(name, value).ok()?.record()
}

/// How long the store keeps `record`. Records without a final result are in the list of keys in
/// flight, and the store does not expire them: the background sweep deletes and counts them, and
/// takes those that wait for a retry off that list. A request that only ran in observe mode needs
/// no operator, so it is not in that list.
pub(crate) fn kept(record: &Record) -> Kept {
    if record.unresolved() && !record.is_only_observed() {
        Kept::Listed
    } else {
        Kept::Until(record.expires_at())
    }
}

/// The version that a record gets when it is taken off the list of keys in flight. It follows from
/// the old version, so that the eviction queues for unauthenticated keys can tell that the record
/// itself has not changed.
pub(crate) fn unlisted_version(listed: Version) -> Version {
    // Invert the bits. A version is never 0.
    Version((!listed.0).max(1))
}
