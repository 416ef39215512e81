//! `latchkey observations`: shows what rules in observe mode, a dry run, would have done to the
//! last day's requests.

use latchkey_api::observations::{ObservationList, ObservedAs};

use crate::commands::shared::arguments::ServerArguments;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::Client;
use crate::commands::shared::table::Table;
use crate::output::print;

pub(crate) fn run(server: &ServerArguments) -> Result<(), Failure> {
    Client::new(server)?.show("/observations", &(), print_observations)
}

fn print_observations(mut list: ObservationList) {
    // Servers write their sums a few seconds after their lists, so the sum may still be too low.
    list.day.orders_paid_twice =
        list.day.orders_paid_twice.max(list.orders_paid_twice.len() as u64);
    let Some(summary) = list.day.summary() else {
        return print("No request was observed in the last 24 hours.\n");
    };
    print(&format!("{summary}\n\n"));

    let mut table =
        Table::new(&["FINDING", "IF ENFORCED", "COUNT", "RULE", "CLIENT", "REQUEST", "REQUEST ID"]);
    for row in list.requests {
        let finding = if row.resent { "Envoy retried" } else { row.observed_as.text(label) };
        table.add([
            finding.to_owned(),
            row.code,
            row.count.to_string(),
            row.rule,
            row.client,
            row.request,
            row.request_id,
        ]);
    }
    for row in list.orders_paid_twice {
        let order = format!("order {}", row.order);
        table.add([
            "Paid twice".to_owned(),
            String::new(),
            row.payments.to_string(),
            row.rule,
            row.client,
            order,
            row.request_ids.join(" "),
        ]);
    }
    for row in list.cannot_tell {
        table.add([
            format!("Cannot tell: {}", row.reason),
            String::new(),
            row.count.to_string(),
            row.rule,
            row.client,
            row.request,
            row.request_id,
        ]);
    }
    table.print("Enforcing would have stopped none of them.\n");
}

const fn label(finding: ObservedAs) -> &'static str {
    match finding {
        ObservedAs::Prevented => "Preventable",
        ObservedAs::Allowed => "Would run again",
        ObservedAs::Blocked => "Would block",
        ObservedAs::Alike => "Like a retry",
        ObservedAs::KeyReused | ObservedAs::Rejected => "Would reject",
    }
}
