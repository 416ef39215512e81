//! `latchkey keys errors`: lists the stored errors and redirects that retries keep getting, as after
//! a bad deploy.

use latchkey_api::keys::stored_errors::ReplayedErrorList;

use crate::commands::shared::arguments::Watched;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::Client;
use crate::commands::shared::table::Table;
use crate::output::print_aside;
use crate::text;

pub(super) fn list(watched: &Watched) -> Result<(), Failure> {
    Client::new(&watched.server)?.show("/stored-errors", &(), print_list)
}

fn print_list(ReplayedErrorList { errors, is_cut }: ReplayedErrorList) {
    let heads = ["NAMESPACE", "RULE", "STATUS", "REPLAYS", "FIRST", "LAST", "RERUN", "IN A RUN"];
    let mut table = Table::new(&heads);
    for error in errors {
        table.add([
            error.namespace,
            error.rule,
            error.status.to_string(),
            error.replays.to_string(),
            text::time(error.first_at_us),
            text::time(error.last_at_us),
            error.rerun_at_us.map(text::time).unwrap_or_default(),
            error.run.to_string(),
        ]);
    }
    table.print("No stored error was replayed in the last day.\n");
    if is_cut {
        print_aside("The list is full. Errors with older replays may be missing.\n");
    }
}
