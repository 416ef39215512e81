//! The messages that describe a data loss in the store.

pub(crate) use latchkey_admin_api::{loss_view as view, store_status as status};
use std::time::Duration;

use latchkey_api::data_loss::StoreLoss;

use crate::text::time;

pub(crate) const ADVICE: &str = "Restore your latest backup, if you have not yet. Then run \
    `latchkey store acknowledge --reason TEXT`.";

pub(crate) fn sentence(loss: &StoreLoss) -> String {
    let StoreLoss { cause, from_us, until_us, .. } = loss;
    // Times are shown in whole seconds. Round the end up, so that the range covers the whole loss.
    let from = time(*from_us);
    let until = time(until_us.plus(Duration::from_micros(999_999)));
    format!(
        "{cause}. It has lost keys from {from} to {until}, so retries of these requests can run \
         again. {}",
        loss.consequence()
    )
}
