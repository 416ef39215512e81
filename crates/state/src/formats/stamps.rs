//! Stamps (the store's id and last write time) as JSON entries: one for each part of a store that
//! can lose data alone.

use latchkey_core::data_loss::StoreStamp;

use crate::tables::text;
use crate::{Collection, Entry, Kept, Name, Store, StoreError, Value};

/// The error message for a store that a copy or a restore has only partly filled.
const INCOMPLETE: &str = "a copy or a restore into it has not ended. Let it end, or run the same \
                          `latchkey store` command again";

/// Reads the stamps (id and last write time) of `store`, which reveal data loss. Writes nothing.
pub(crate) async fn stamps_of(store: &dyn Store) -> Result<Vec<StoreStamp>, StoreError> {
    let listed = store.list(Collection::Stamps, None, store.parts()).await?;
    Ok(listed.iter().filter_map(|(_, value)| stamp_in(value)).collect())
}

/// Why nobody may use the store that has this stamp.
pub(crate) fn refusal(stamp: &StoreStamp) -> Option<StoreError> {
    match &stamp.moved_to {
        Some(address) => Some(StoreError::moved(address)),
        None => stamp.incomplete.then(|| StoreError::Unfit(INCOMPLETE.to_owned())),
    }
}

pub(crate) fn stamp_in(value: &Value) -> Option<StoreStamp> {
    parse(text::read(value).ok()?)
}

/// The entry that holds `stamp` (the store's id and last write time) in the shard `part`.
#[must_use]
pub fn stamp_entry(part: usize, stamp: &StoreStamp) -> Entry {
    let name = Name::first_in(part);
    let value = text::value(&text(stamp));
    Entry { collection: Collection::Stamps, name, value, kept: Kept::Listed }
}

/// Parses a stamp (the store's id and last write time). A damaged stamp counts as missing.
pub(crate) fn parse(text: &str) -> Option<StoreStamp> {
    serde_json::from_str(text).ok()
}

pub(crate) fn text(stamp: &StoreStamp) -> String {
    // Serialising strings and numbers cannot fail.
    serde_json::to_string(stamp).unwrap_or_default()
}
