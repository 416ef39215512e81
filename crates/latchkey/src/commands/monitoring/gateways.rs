//! `latchkey gateways`: lists the Envoy workers that have called this server, and whether their
//! rules are enforced.

use std::time::Duration;

use latchkey_api::gateways::{GatewayList, GatewayRule};

use crate::commands::shared::arguments::ServerArguments;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::Client;
use crate::commands::shared::table::Table;
use crate::output::{print, print_aside};
use crate::text;
use crate::text::short;

pub(crate) fn run(server: &ServerArguments) -> Result<(), Failure> {
    Client::new(server)?.show("/gateways", &(), print_gateways)
}

fn print_gateways(GatewayList { workers, rules, .. }: GatewayList) {
    let head = ["NODE", "WORKER", "FILTER", "CONFIGURATION", "RUNNING", "SEEN", "LIVE"];
    let mut table = Table::new(&head);
    for worker in workers {
        table.add([
            worker.node,
            worker.worker,
            worker.filter_version,
            short(&worker.configuration_hash),
            worker.executions_in_flight.to_string(),
            format!("{} ago", text::span(Duration::from_secs(worker.silent_s))),
            text::yes_no(worker.live),
        ]);
    }
    table.print("No gateways since this server started, or for over a day.\n");

    if !rules.is_empty() {
        print(&format!("\n{}", modes(rules).lines()));
    }
    print_aside(
        "\nThis list has only the gateways that call this server. `latchkey status` covers \
             those of all servers.\n",
    );
}

fn modes(rules: Vec<GatewayRule>) -> Table {
    let mut table = Table::new(&["RULE", "MODE", "WORKERS"]);
    for GatewayRule { rule, observes, workers } in rules {
        table.add([
            rule,
            if observes { "observe" } else { "enforce" }.to_owned(),
            workers.to_string(),
        ]);
    }
    table
}
