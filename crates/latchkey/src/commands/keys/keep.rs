//! `latchkey keys keep`: postpones the expiry of stuck keys while an operator finds out whether
//! their requests ran.

use clap::Args;
use latchkey_api::keys::operations::{BULK_MAX, BulkOperated, OperationOutcome, Selected};
use latchkey_api::keys::requests::{listing, requests_of};
use latchkey_api::keys::retention::{BulkKeep, KEEP_DAYS_DEFAULT, KEEP_DAYS_MAX};

use super::change::{print_progress, report, unknown_if_unreachable};
use super::find;
use super::find::{Selection, Which};
use super::key_table::table;
use crate::commands::shared::arguments::ChangeArguments;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::Client;
use crate::commands::shared::terminal;
use crate::output::print_aside;

/// The arguments of `keys keep`.
#[derive(Args, Debug)]
pub struct KeepArguments {
    /// The keys to change.
    #[command(flatten)]
    pub which: Which,

    /// Keep the keys for at least this many days from now, 1 to 90
    #[arg(long, value_name = "N", default_value_t = KEEP_DAYS_DEFAULT)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=i64::from(KEEP_DAYS_MAX)))]
    pub days: u32,

    /// The reason for the audit log, and the server.
    #[command(flatten)]
    pub change: ChangeArguments,
}

pub(super) fn run(KeepArguments { which, days, change }: &KeepArguments) -> Result<(), Failure> {
    terminal::check(change)?;
    let client = Client::new(&change.server)?;
    let Selection { keys, now, .. } = find::selected(&client, which)?;
    if keys.is_empty() {
        return Err(Failure::NotDone("No matching keys. Nothing was changed.".to_owned()));
    }

    let is_wide = false;
    print_aside(&table(&keys, now, is_wide).lines());
    print_aside(&listing(&requests_of(&keys)));
    let unit = if *days == 1 { "day" } else { "days" };
    print_aside(&format!("\nThese keys will stay for at least {days} {unit} from now.\n\n"));
    let reason = terminal::reason(change)?;
    terminal::confirm(change)?;

    let mut results = Vec::new();
    for chunk in keys.chunks(BULK_MAX) {
        let selected = chunk.iter().map(Selected::of).collect();
        let request = BulkKeep { keys: selected, reason: reason.clone(), days: *days };
        match client.post::<BulkOperated>("/keys/keep", &request) {
            Ok(response) => results.extend(response.results),
            Err(failure) => {
                if !results.is_empty() {
                    report(&results, change.server.json);
                }
                return Err(unknown_if_unreachable(failure));
            }
        }
        print_progress(results.len(), keys.len());
    }
    report(&results, change.server.json);

    let count =
        |outcome| results.iter().filter(|result| result.outcome.or_unknown() == outcome).count();
    let all = results.len();
    let kept = count(OperationOutcome::Kept);
    match count(OperationOutcome::Unknown) {
        0 if kept == all => Ok(()),
        0 => Err(Failure::NotDone(format!("{} of {all} keys were not kept.", all - kept))),
        unknown => Err(Failure::Unknown(format!(
            "We don't know whether {unknown} of {all} keys were kept. You can safely run the \
             command again."
        ))),
    }
}
