//! `latchkey observations`: shows what rules in observe mode, a dry run, would have done to the
//! last day's requests.

use latchkey_api::observations::{EndpointOverLimit, ObservationList, ObservedAs};

use crate::commands::shared::arguments::ServerArguments;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::Client;
use crate::commands::shared::table::Table;
use crate::output::print;
use crate::text;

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
    let is_clear = list.over_limits.is_empty();
    table.print(if is_clear { "Enforcing would have stopped none of them.\n" } else { "" });
    list.over_limits.iter().for_each(print_over_limit);
}

fn print_over_limit(found: &EndpointOverLimit) {
    let EndpointOverLimit { rule, endpoint, request_id, effects, rule_that_fits, count, .. } =
        found;
    let mut lines = vec![format!(
        "Over a limit of the rule {rule}: {endpoint}. Requests: {count}, the last with the ID \
         {request_id}."
    )];
    lines.extend(effects.iter().map(|effect| format!("  {effect}")));
    if !rule_that_fits.is_empty() {
        lines.push(format!(
            "  Add this rule above the rule {rule}, and run `latchkey envoy-config --into` again:"
        ));
        lines.push(format!("  {rule_that_fits}"));
    }

    print("\n");
    for line in lines {
        print(&format!("{}\n", text::shown(&line)));
    }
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
