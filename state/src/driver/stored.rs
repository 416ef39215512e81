//! Records as values in a store.

use latchkey_core::record::Record;
use latchkey_core::record::mark::Stored;
use latchkey_core::wire::decode_stored;

use crate::{Kept, Name, StoreError, Value};

/// Reads a record or a mark, and says in the log if it cannot be read.
pub(super) fn read(name: &Name, value: &Value) -> Result<Stored, StoreError> {
    decode_stored(&value.bytes).map_err(|error| {
        tracing::error!(identity = ?name, %error, "unreadable record");
        StoreError::Unreadable(error.to_string())
    })
}

/// Open records are listed and have no end of their own: the sweep drops and counts them. It also
/// [unlists](super::waiting) those that wait for a retry.
pub(crate) fn kept(record: &Record) -> Kept {
    if record.unresolved() { Kept::Listed } else { Kept::Until(record.expires_at()) }
}
