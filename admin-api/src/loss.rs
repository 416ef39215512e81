//! A loss of data in the store, as people read it.

use latchkey_api::store::{StoreLoss, StoreStatus};
use latchkey_core::stamp::{Cause, Loss};
use latchkey_state::{Driver, StoreError};

use crate::client::time;

pub(crate) const ADVICE: &str =
    "Restore your latest backup, if you have not yet. Then run `latchkey store acknowledge`.";

pub(crate) async fn status(driver: &Driver) -> Result<StoreStatus, StoreError> {
    Ok(StoreStatus { loss: Loss::open_in(&driver.stamps().await?).as_ref().map(view) })
}

pub(crate) fn view(loss: &Loss) -> StoreLoss {
    let cause = match loss.cause {
        Cause::Empty => "The store came back empty",
        Cause::Older => "The store went back to an earlier state",
        Cause::Other => "The store is another one than before",
    };
    StoreLoss { cause: cause.to_owned(), from_us: loss.from_us, until_us: loss.until_us }
}

pub(crate) fn sentence(StoreLoss { cause, from_us, until_us }: &StoreLoss) -> String {
    // Whole seconds that contain all of it.
    let (from, until) = (time(*from_us), time(until_us.saturating_add(999_999)));
    format!(
        "{cause}. It has lost keys from {from} to {until}, so retries of these requests can run again."
    )
}
