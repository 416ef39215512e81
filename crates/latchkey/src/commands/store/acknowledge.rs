//! `latchkey store acknowledge`: records that an operator knows that the store has lost keys. The
//! alert then ends, and rules that reject requests after a loss accept them again.

use latchkey_admin_api::acknowledge_loss;
use serde_json::json;

use super::{opened, report};
use crate::commands::shared::failure::Failure;
use crate::commands::shared::open_store::{Absent, StoreArguments};
use crate::commands::shared::{open_store, terminal};
use crate::data_loss;

pub(super) async fn acknowledge(reason: &str, arguments: &StoreArguments) -> Result<(), Failure> {
    let reason = terminal::valid_reason(reason)?;
    let store = open_store::locate(arguments, Absent::Tell)?;
    let (driver, location) = store.open().await?;
    let log = open_store::audit_log_to_append(&driver, arguments).await?;
    let failed = |error| opened::failure(&location, &error);

    // A store's stamp has the time of its last write. If this machine has seen a later one, the
    // store has lost data. Record that loss first, in case no server has.
    let stamps = driver.stamps().await.map_err(failed)?;
    if let Some(stamp) = stamps.first()
        && let Some(seen_here) = store.expected.and_then(|expected| expected.seen)
        && let Some(loss) = stamp.unrecorded_loss(&seen_here, None)
    {
        let recorded = driver
            .change_stamps(|stamp, moment| stamp.record_unwitnessed(loss.clone(), moment.now));
        recorded.await.map_err(failed)?;
    }

    let seen = data_loss::status(&driver).await.map_err(failed)?.loss;
    let mut text = format!("{location} has no loss to acknowledge.\n");
    if let Some(seen) = &seen {
        let status =
            acknowledge_loss(&driver, &log, &open_store::actor(), seen.until_us, &reason).await;
        if let Some(more) = status.map_err(failed)?.loss {
            let advice = "It is still losing data. Check that all servers use the same store.";
            return Err(Failure::NotDone(format!("{} {advice}", data_loss::sentence(&more))));
        }
        text = format!("Acknowledged: {}\n", data_loss::sentence(seen));
    }

    report(arguments.json, &json!({ "acknowledged": seen }), &text);
    Ok(())
}
