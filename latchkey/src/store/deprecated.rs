//! Public functions of earlier releases that the program itself no longer calls.

use std::sync::Arc;
use std::time::Duration;

use latchkey_state::open::{connect, drive};
use latchkey_state::transfer::find;
use latchkey_state::{Driver, StoreUrl};

use super::{OpenError, admit, retry_while_unavailable};

/// Opens the store, and waits for up to `wait` if it is unavailable.
///
/// # Errors
/// If the store is still unavailable after `wait`, or if waiting cannot help, as when its keys have
/// moved to another store.
#[deprecated = "use `latchkey_state::open`"]
pub async fn open(url: &StoreUrl, wait: Duration) -> Result<Arc<Driver>, OpenError> {
    let attempt = || async {
        let store = connect(url).await?;
        // Accept a store with any id, and a new one too.
        let expected_store = None;
        let must_exist = false;
        admit(&find(&*store).await?, expected_store, must_exist)?;
        drive(store).await
    };
    retry_while_unavailable(url, wait, attempt).await
}
