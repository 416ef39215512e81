//! `latchkey outages`: shows when upstream services were failing, and which clients' keys still
//! wait for a retry.

use latchkey_api::outages::{Outage, OutageList, OutageQuery};
use latchkey_api::text::many;
use latchkey_core::time::StoreTime;

use crate::commands::shared::arguments::WindowArguments;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::Client;
use crate::commands::shared::table::Table;
use crate::output::{print, print_aside};
use crate::text;

pub(crate) fn run(
    WindowArguments { minutes, since, watched }: &WindowArguments,
) -> Result<(), Failure> {
    let minutes = since.unwrap_or(*minutes);
    let query = OutageQuery { minutes: Some(minutes) };
    Client::new(&watched.server)?.show("/outages", &query, |OutageList { outages, total }| {
        print(&outages.iter().map(card).collect::<Vec<_>>().join("\n"));
        if total == 0 {
            print_aside(&format!("No outages in the last {}.\n", many(minutes, "minute")));
        } else if total > outages.len() {
            print_aside(&format!("These are the latest {} of {total} outages.\n", outages.len()));
        }
    })
}

fn card(outage: &Outage) -> String {
    let title = text::shown(&outage.title(|at_s| text::time(StoreTime::from_unix_s(at_s))));
    let mut card = format!("{title}\n  {}\n", outage.summary.join("\n  "));

    let mut table = Table::new(&["  CLIENT", "KEYS", "WAITS SINCE", "RETRYING"]);
    for client in &outage.clients {
        let retrying = if client.is_retrying { "yes" } else { "no" };
        table.add([
            format!("  {}", client.client),
            client.keys.to_string(),
            text::time(client.since_us),
            retrying.to_owned(),
        ]);
    }
    if !outage.clients.is_empty() {
        card += &table.lines();
    }

    if outage.is_limited && outage.waiting > 0 && !outage.ongoing {
        card += "  If the service can take more retries, use `latchkey budgets --raise`.\n";
    }
    card
}
