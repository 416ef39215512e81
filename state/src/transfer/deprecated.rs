//! Functions of earlier releases, which Latchkey itself no longer calls.

use latchkey_core::data_loss::StoreStamp;

use crate::formats::stamps::stamps_of;
use crate::{Store, StoreError};

/// If `store` has moved: its new address, and the stamp that it had before.
///
/// # Errors
/// If the store cannot be read.
#[deprecated = "use `find`"]
pub async fn moved(store: &dyn Store) -> Result<Option<(String, StoreStamp)>, StoreError> {
    for mut stamp in stamps_of(store).await? {
        if let Some(address) = stamp.moved_to.take() {
            stamp.incomplete = false;
            return Ok(Some((address, stamp)));
        }
    }
    Ok(None)
}
