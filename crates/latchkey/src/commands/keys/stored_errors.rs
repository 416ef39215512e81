//! `latchkey keys errors`: lists the errors and redirects that were stored or replayed, as after a
//! bad deploy.

use latchkey_api::keys::stored_errors::{ListedError, ReplayedErrorList};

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
    let mut table = Table::new(&[
        "NAMESPACE",
        "RULE",
        "STATUS",
        "REPLAYS",
        "FIRST",
        "LAST",
        "RERUN",
        "IN A RUN",
        "STORED",
        "STORED FROM",
        "STORED UNTIL",
    ]);
    for ListedError { error, stored, .. } in errors {
        // Without replays, these times would only repeat those of the stored responses.
        let replay_time = |at| {
            if error.replays == 0 && stored.is_some() { String::new() } else { text::time(at) }
        };
        let (first, last) = (replay_time(error.first_at_us), replay_time(error.last_at_us));
        table.add([
            error.namespace,
            error.rule,
            error.status.to_string(),
            error.replays.to_string(),
            first,
            last,
            error.rerun_at_us.map(text::time).unwrap_or_default(),
            error.run.to_string(),
            stored.map_or(0, |stored| stored.keys).to_string(),
            stored.map(|stored| text::time(stored.first_at_us)).unwrap_or_default(),
            stored.map(|stored| text::time(stored.last_at_us)).unwrap_or_default(),
        ]);
    }
    table.print("No error was stored or replayed in the last day.\n");
    if is_cut {
        print_aside("The list is full. Older errors may be missing.\n");
    }
}
