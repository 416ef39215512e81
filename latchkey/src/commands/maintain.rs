//! `latchkey store`: commands for a whole store.

mod copy;
mod inspect;
mod opened;
mod restore;

use serde_json::{Value, json};

use super::failure::Failure;
use super::store::{self, Absent};
use super::{print, print_json, terminal};
use crate::cli::store::StoreCommand;
use crate::cli::token::StoreArguments;
use crate::loss;
use latchkey_admin_api::acknowledge_loss;

pub(super) async fn run(command: &StoreCommand) -> Result<(), Failure> {
    match command {
        StoreCommand::Copy { from, to, json } => copy::copy(from, to, *json).await,
        StoreCommand::Backup { file, store } => copy::backup(file, store).await,
        StoreCommand::Restore { file, merge, store } => restore::restore(file, *merge, store).await,
        StoreCommand::Check(store) => inspect::check(store).await,
        StoreCommand::Size(store) => inspect::size(store).await,
        StoreCommand::Acknowledge { reason, store } => acknowledge(reason, store).await,
    }
}

async fn acknowledge(reason: &str, arguments: &StoreArguments) -> Result<(), Failure> {
    let reason = terminal::valid_reason(reason)?;
    let (driver, location) = store::open(arguments, Absent::Tell).await?;
    let log = store::audit_log_to_append(&driver, arguments).await?;
    let failed = |error| opened::failure(&location, &error);
    let seen = loss::status(&driver).await.map_err(failed)?.loss;
    let mut text = format!("{location} has no loss to acknowledge.\n");
    if let Some(seen) = &seen {
        let status = acknowledge_loss(&driver, &log, &store::actor(), seen.until_us, &reason).await;
        if let Some(more) = status.map_err(failed)?.loss {
            let advice = "It is still losing data. Check that all servers use the same store.";
            return Err(Failure::NotDone(format!("{} {advice}", loss::sentence(&more))));
        }
        text = format!("Acknowledged: {}\n", loss::sentence(seen));
    }
    report(arguments.json, &json!({ "acknowledged": seen }), &text);
    Ok(())
}

fn report(as_json: bool, json: &Value, text: &str) {
    if as_json { print_json(&json.to_string()) } else { print(text) }
}
