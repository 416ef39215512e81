//! `latchkey check`: whether clients get header names in the service's spelling, which the filter
//! cannot see or store.

use latchkey_core::config::Execute;

use crate::checks::{Case, Findings, Lint};
use crate::node::Node;
use crate::read::http_options;

const FORMATTER: &str = "http_protocol_options.header_key_format.stateful_formatter";

pub(in crate::checks) fn check(case: &Case<'_>, found: &mut Findings) {
    for rule in &case.config.rules {
        let responses =
            if rule.execute == Execute::Attached { "replays" } else { "guarded responses" };
        let what = format!("{responses} lose the case of header names that this setting keeps");
        let instead = "no change if your clients ignore the case of header names";

        for route in case.routes(rule) {
            for formatter in case.gateway.clusters_of(&route).into_iter().filter_map(formatter) {
                let place = case.gateway.place(formatter.path(), None);
                found.add(Lint::HeaderCaseLost, place, &what, instead);
            }
        }
    }
}

/// Envoy records the spelling where it decodes a message. So the cluster's formatter decides for
/// responses, and that of the connection manager only for requests.
fn formatter<'a>(cluster: &Node<'a>) -> Option<Node<'a>> {
    let Some(options) = http_options(cluster) else { return cluster.at(FORMATTER) };
    ["explicit_http_config", "use_downstream_protocol_config", "auto_config"]
        .into_iter()
        .find_map(|choice| options.get(choice)?.at(FORMATTER))
}
